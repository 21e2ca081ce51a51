"""How the results of `backups` are shown."""
