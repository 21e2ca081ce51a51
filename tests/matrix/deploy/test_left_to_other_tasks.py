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


def assert_refused(lab: Lab, *fragments: str) -> None:
    """Assert that `plan` and `deploy` both refuse, with one line that has all these fragments."""
    for task in ("plan", "deploy"):
        drive.assert_line(
            drive.assert_fails(lab, exit_codes.REFUSED, "nothing was changed", task=task), *fragments
        )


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
        done = drive.run(lab3, "deploy", "-y", env=cache)
        assert done.code == 0, done
        drive.assert_line(done, f"downloading {mirror.url}/v3.6.18/{archive.name}")
        assert "nothing to do" in drive.run(lab3, "deploy", "-y", env=cache).out
        assert mirror.asked == [archive.name]
    finally:
        server.shutdown()
        server.server_close()

    with drive.assert_untouched(lab3, but=DATA):
        # A new node is a change like any other.
        list_only(lab3, "n1", "n2", "n3")
        planned = drive.run(lab3, "plan")
        assert planned.code == exit_codes.CHANGES, planned
        assert planned.out.startswith(f"deploy {lab3.name}: 1 new node\n"), planned

        # A member that is simply missing.
        list_only(lab3, "n1")
        assert_refused(lab3, "n2:", "is not in the inventory", "remove-node")

        list_only(lab3, "n2", "n1")
        assert "nothing to do" in drive.run(lab3, "plan").out, "their order is no change"

        # A renamed node.
        drive.edit(lab3, nodes=f"\n  m1: {lab3.node('n1').address}\n  n2: {lab3.node('n2').address}")
        assert_refused(lab3, "m1:", "is member n1, not m1", "put the old name back")

        # An older version.
        list_only(lab3, "n1", "n2")
        drive.edit(lab3, version='"3.6.13"', release="{}")
        assert_refused(
            lab3, "n1:", "runs etcd 3.6.18, but the inventory asks for 3.6.13", "`downgrade --to 3.6.13`"
        )
