"""Taking, fetching, listing, verifying, pruning and scheduling backups."""
