"""A made-up release archive: its version, name, content and checksum."""

import hashlib

from etcdctl_remote.desired.inventory.model import Version

VERSION = Version(3, 6, 14)
NAME = "etcd-v3.6.14-linux-amd64.tar.gz"
CONTENT = bytes(range(256)) * 5000
SUM = hashlib.sha256(CONTENT).hexdigest()
