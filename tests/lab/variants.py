"""Turn a node into a kind of host that operators really have. `faults.reset` undoes it."""

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import LabNode
from tests.lab.scripts import script


def login_shell(node: LabNode, shell: str, user: str = "ops") -> None:
    """Give a user another login shell: `/bin/dash`, `/bin/tcsh`."""
    execute(node, 'usermod -s "$1" "$2"', shell, user)


def umask_077(node: LabNode) -> None:
    """Make 077 the umask of every login, as hardened hosts have it."""
    execute(node, script("umask_077"))


def no_sftp(node: LabNode) -> None:
    """Remove sshd's sftp subsystem."""
    execute(node, "sed -i '/^Subsystem/d' /etc/ssh/sshd_config && systemctl restart ssh")


def foreign_locale(node: LabNode, name: str = "de_DE.UTF-8") -> None:
    """Make another language the default of every login."""
    execute(
        node, 'printf "LANG=%s\\nLC_ALL=%s\\n" "$1" "$1" | tee /etc/default/locale >>/etc/environment', name
    )


def proxies(node: LabNode) -> None:
    """Set proxy variables for every login, as corporate images do. Nothing listens at that proxy."""
    execute(node, script("proxies"))


def architecture(node: LabNode, machine: str) -> None:
    """Have a node report another architecture, such as `aarch64`. See `emulation.emulate`."""
    execute(node, script("architecture"), machine)
