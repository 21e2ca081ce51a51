"""`deploy` detects the changes that belong to other tasks, names those tasks, and changes nothing."""

from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import drive
from tests.unit.mirror import Mirror, serve

pytestmark = pytest.mark.cluster

DATA = "/var/lib/etcd"


def list_only(lab: Lab, *names: str) -> None:
    """Write these nodes into the inventory, and no other."""
    text = "".join(f"\n  {lab.node(name).name}: {lab.node(name).address}" for name in names)
    drive.edit(lab, nodes=text)


def assert_refused(lab: Lab, node: str, code: str, command: str) -> None:
    """Assert that `plan` and `deploy` both refuse, and give this code and this advice for the node."""
    for words in (["plan"], ["deploy", "-y"]):
        done = drive.ends(lab, exit_codes.REFUSED, *words)
        assert done.host_codes[node] == code
        assert f"`{command}`" in done.hosts[node]


def test_deploy_refuses_what_an_outdated_inventory_looks_like(
    lab3: Lab, release: Callable[[str], Path]
) -> None:
    archive = release("3.6.18")
    sums = archive.with_name("SHA256SUMS").read_text("utf-8")
    (checksum,) = [line.split()[0] for line in sums.splitlines() if line.endswith(archive.name)]

    # Deploy n1 and n2. The release comes from a mirror, and is downloaded only once.
    mirror = Mirror({f"/v3.6.18/{archive.name}": archive.read_bytes()})
    server = serve(mirror)
    try:
        drive.edit(lab3, release=f"{{url: '{mirror.url}', sha256: {{'{archive.name}': {checksum}}}}}")
        list_only(lab3, "n1", "n2")
        cache = {"XDG_CACHE_HOME": str(lab3.state / "cache")}
        url = f"{mirror.url}/v3.6.18/{archive.name}"
        drive.ends(lab3, 0, "deploy", "-y", naming=[url], env=cache)
        assert drive.ends(lab3, 0, "deploy", "-y", env=cache).json()["changes"] == 0
        assert mirror.asked == [archive.name]
    finally:
        server.shutdown()
        server.server_close()

    with drive.assert_untouched(lab3, but=DATA):
        # A new node is a change like any other.
        list_only(lab3, "n1", "n2", "n3")
        drive.ends(lab3, exit_codes.CHANGES, "plan")

        # A member that is simply missing.
        list_only(lab3, "n1")
        assert_refused(lab3, "n2", "members-differ", "remove-node --name n2")

        # The order of the nodes is no change.
        list_only(lab3, "n2", "n1")
        drive.assert_converged(lab3)

        # A renamed node.
        drive.edit(lab3, nodes=f"\n  m1: {lab3.node('n1').address}\n  n2: {lab3.node('n2').address}")
        assert_refused(lab3, "m1", "not-ours", "n1")  # the advice is to put this name back

        # An older version.
        list_only(lab3, "n1", "n2")
        drive.edit(lab3, version='"3.6.13"', release="{}")
        assert_refused(lab3, "n1", "other-version", "downgrade --to 3.6.13")
