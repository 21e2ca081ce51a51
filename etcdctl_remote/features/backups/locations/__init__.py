"""Where backups are stored: folders, SFTP servers and buckets. `store.py` has what they all can do."""
