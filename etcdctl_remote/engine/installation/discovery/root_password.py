"""The password of the root user in another tool's etcd."""

from __future__ import annotations

from ....pki.keyring import Passphrase
from ....values.secret import Login

LOST_PASSWORD = (
    "If it is lost, move the data to a new cluster: stop the applications and etcd, copy the data directory of the "  # noqa: S105
    "last leader to this computer, and run `salvage --from DIR --out saved.db`. Then write an inventory of other hosts, "
    "and run `restore --from saved.db --foreign -i NEW_INVENTORY`. On one of those hosts, "
    "`sudo /usr/local/bin/etcdctl.sh user passwd root` then sets a new password"
)


def root_login(password: Passphrase) -> Login:
    """Return root's login. The password is read once, and never stored."""
    return Login("root", password.get("of etcd's root user"))
