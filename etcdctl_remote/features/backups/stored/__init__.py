"""Backup files, their manifests, and the locations that hold them: folders, SFTP servers and buckets."""
