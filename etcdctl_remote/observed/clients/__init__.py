"""The applications that use the cluster: their accounts, files and connections."""
