"""What one host should have: directories, files, the systemd unit and the backup timer."""
