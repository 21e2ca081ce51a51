"""What lies in a backup location: backups, their manifests and marks, and which of them stay."""
