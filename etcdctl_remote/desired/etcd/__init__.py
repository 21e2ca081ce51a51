"""What is known about etcd's releases: versions, flags, upgrade paths and advisories."""
