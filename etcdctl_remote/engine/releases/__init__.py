"""etcd's release archives: where they come from, their download and their checksums."""
