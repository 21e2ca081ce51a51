"""The steps that `backups` adds to plans."""
