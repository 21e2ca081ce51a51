"""Format the description of a cluster as an inventory, and parse that text again. Pure."""

from pathlib import Path

import yaml

from ...desired.inventory import reader
from ...desired.inventory.init import SshFlags
from ...desired.inventory.model import ClusterSpec
from ...errors import BadInventory, Refused, mark_unchanged
from ...values.codes import Coded
from .describe import Data

HEAD = """\
# Written by `adopt` from what runs on the hosts. Review it; `adopt` then takes the members over.
# Until that is done, change only `ssh`, `backup`, `release` and `service`. A null setting keeps etcd's own default.
"""


def inventory_text(name: str, data: Data, login: SshFlags) -> str:
    """Return an inventory that begins with `cluster`, `version` and `ssh`. PyYAML quotes the hosts' untrusted values."""
    ssh = ssh_section(login)
    inventory = {"cluster": name, "version": data["version"], **({"ssh": ssh} if ssh else {}), **data}
    return HEAD + yaml.safe_dump(inventory, sort_keys=False, width=1000)


def ssh_section(login: SshFlags) -> dict[str, str]:
    values = {"user": login.user, "key": login.key, "known_hosts": login.known_hosts}
    return {key: value for key, value in values.items() if value}


def parse_described(text: str, path: Path) -> ClusterSpec:
    """Read an inventory that was made from a host's facts; Refused if it is not a valid one."""
    try:
        return reader.parse(text, path)
    except BadInventory as error:
        message = Coded("not-adoptable", "an inventory cannot describe this cluster")
        hint = "change that with the tool that installed the cluster, then run the task again"
        raise mark_unchanged(Refused(message, hint), *error.mistakes) from None
