"""The password of the root user in another tool's etcd."""

from ....errors import UsageError
from ....pki.keyring import Passphrase
from ....values.secret import Login

_IF_LOST = (
    "If it is lost, move the data to a new cluster: stop the applications and etcd, copy the data directory of the "
    "last leader to this computer, and run `salvage --from DIR --out saved.db`. Then write an inventory of other hosts, "
    "and run `restore --from saved.db --foreign -i NEW_INVENTORY`. On one of those hosts, "
    "`sudo /usr/local/bin/etcdctl.sh user passwd root` then sets a new password"
)


def root_login(password: Passphrase) -> Login:
    """Return root's login. The password is read once, and never stored."""
    return Login("root", password.get("of etcd's root user"))


def wrong_password(password: Passphrase) -> UsageError:
    return UsageError.unchanged(
        "etcd does not accept that password of its root user",
        f"run the task again with the right one; {password.by} says where it is read from. {_IF_LOST}",
    )
