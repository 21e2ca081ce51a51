"""The password of the root user in another tool's etcd."""

from __future__ import annotations

from ....pki.keyring import Passphrase
from ....values.secret import Login

LOST_PASSWORD = (
    "If it is lost, move the data to a new cluster: stop the applications and etcd, copy member/snap/db from the data "  # noqa: S105
    "directory of the last leader to this computer, and run `restore --from FILE --foreign` with an inventory of other "
    "hosts. On one of those, `sudo /usr/local/bin/etcdctl.sh user passwd root` then sets a new password"
)


def root_login(password: Passphrase) -> Login:
    """Return root's login. The password is read once, and never stored."""
    return Login("root", password.get("of etcd's root user"))
