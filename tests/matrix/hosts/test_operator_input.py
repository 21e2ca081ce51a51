"""What people type and save, on one node: an inventory from Windows, a mirror that wants a login, output to a full disk."""

import hashlib
import os
import subprocess
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.cluster import drive
from tests.lab.fixture_types import NEWEST, LabFactory, Release
from tests.unit.mirror import Mirror, serve

pytestmark = pytest.mark.cluster

# Prints files that contain the mirror's password. `bWU6czNjcmV0` is `me:s3cret` in base64, as in an HTTP header.
FIND_LOGIN = (
    "grep -rlE 's3cret|bWU6czNjcmV0' /etc /opt /run /usr/local /var/lib /var/log /tmp 2>/dev/null | head -n 3"
)


def test_mirror_login_is_used_and_never_shown_or_stored(
    lab_factory: LabFactory, release: Release, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = lab_factory(nodes=1)
    archive = release(NEWEST)
    content = archive.read_bytes()
    mirror = Mirror({f"/v{NEWEST}/{archive.name}": content}, login="me:s3cret")
    server = serve(mirror)
    url = mirror.url.replace("://", "://me:s3cret@")
    # Replace the inventory's last section, `release`, with one that names the mirror.
    text = lab.inventory.read_text("utf-8").partition("release:")[0]
    text += (
        f'release:\n  url: "{url}"\n  sha256: {{{archive.name}: "{hashlib.sha256(content).hexdigest()}"}}\n'
    )
    # As Windows saves it: UTF-16 with a byte order mark, and CRLF.
    lab.inventory.write_bytes(b"\xff\xfe" + text.replace("\n", "\r\n").encode("utf-16-le"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    try:
        first_check = drive.ends(lab, 0, "check")
        runs = [first_check, drive.run(lab, "plan"), drive.deploy(lab)]

        # The mirror now rejects the login.
        mirror.login = "me:another"
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "empty"))
        runs += [drive.run(lab, "check"), drive.must(lab, "audit")]
    finally:
        server.shutdown()
        server.server_close()

    # `check` warns that the login crosses the network without TLS.
    warnings = [row["message"] for row in first_check.json()["result"] if row["result"] == "warn"]
    assert any("https" in message for message in warnings), warnings
    output = "".join(done.out + done.err for done in runs)
    # `journal_path` returns the path of the journal.
    assert "s3cret" not in output + journal_path(lab.inventory).read_text("utf-8")
    assert execute(lab.nodes[0], FIND_LOGIN) == ""

    # Standard output is a full disk.
    drive.must(lab, "backup", "--yes")
    environ = {**os.environ, "ETCDCTLREMOTE_INVENTORY": str(lab.inventory), "PYTHONPATH": str(drive.ROOT)}
    for task in ("status", "health", "logs", "etcdctl -c 'get / --prefix --keys-only -w json'"):
        done = subprocess.run(
            ["bash", "-c", f'"$@" {task} >/dev/full', "bash", *drive.PROGRAM],
            cwd=tmp_path, env=environ, capture_output=True, text=True,
        )  # fmt: skip
        assert done.stderr.count("No space left on device") == 1, done  # the kernel's words
        assert "Traceback" not in done.stderr, done
        assert done.returncode == exit_codes.FAILED

    # etcdctl warns of every unknown `ETCDCTL_*` variable. So ours is named ETCDCTLREMOTE_INVENTORY:
    # of these two calls, only the second warns.
    both_spellings = (
        "ETCDCTLREMOTE_INVENTORY=x etcdctl.sh get a 2>&1; ETCDCTL_REMOTE_INVENTORY=x etcdctl.sh get a 2>&1"
    )
    assert execute(lab.nodes[0], both_spellings).count("unrecognized environment variable") == 1
