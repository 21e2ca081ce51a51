"""Certificates and passwords of the applications that use a cluster."""
