"""The script that observes a host, run in a real shell on this machine.

The script prints sections, each after a line `@@NAME`. `SYSTEMCTL` is a stand-in that reports a stopped unit, and every
`*.conf` in the test's folder as a drop-in.
"""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.inventory.model import ClusterSpec, Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.observe import Question, command
from etcdctl_remote.observed.state import Data, HostState
from tests.shells import NO_OTHER_PROCESSES, runs, sh
from tests.unit.memory_folders import in_memory
from tests.unit.observed.script_host import NODE, SYSTEMCTL

pytestmark = runs()


def run_script(
    tmp_path: Path, *paths: Path, wal: Path | None = None, systemctl: str = SYSTEMCTL, bin: str = "/nowhere"
) -> HostState:
    """Run the script, which also describes `paths`, and parse its answer. `bin` is the directory of etcdctl."""
    (tmp_path / "bin").mkdir(exist_ok=True)
    stub = tmp_path / "bin" / "systemctl"
    stub.write_text(systemctl)
    stub.chmod(0o755)
    layout = Layout(
        config=f"{tmp_path}/config", data=f"{tmp_path}/data", wal=str(wal) if wal else None, bin=bin
    )
    cluster = ClusterSpec("demo", Version(3, 6, 14), (NODE,), Path("i.yaml"), paths=layout)
    observation = command(cluster, Question(NODE, tuple(str(path) for path in paths)))
    path = f"{tmp_path}/bin:/usr/bin:/bin"
    process = subprocess.run(
        sh(observation.script, *observation.args, swapped=NO_OTHER_PROCESSES),
        env={"PATH": path, "LC_ALL": "C"}, capture_output=True, text=True, check=True,
    )  # fmt: skip
    if systemctl == SYSTEMCTL:
        assert process.stderr == ""
    assert process.stdout.endswith("\n@@end\n")
    return parse("n1", f"{process.stdout}\n{process.stderr}")


@runs("observe/host")
def test_the_script_distinguishes_files_directories_and_links(tmp_path: Path) -> None:
    plain = tmp_path / "plain"
    odd = tmp_path / "with space|bar"
    link = tmp_path / "link"
    dangling = tmp_path / "dangling"
    plain.write_text("hello\n")
    plain.chmod(0o640)
    odd.write_text("odd\n")
    link.symlink_to("plain")
    dangling.symlink_to("nothing")
    states = run_script(tmp_path, plain, odd, link, dangling, tmp_path / "absent", tmp_path).paths

    file_state = states[str(plain)]
    assert (file_state.kind, file_state.mode, file_state.text) == ("file", 0o640, "hello\n")
    assert states[str(odd)].kind == "file"
    link_state = states[str(link)]
    assert (link_state.kind, link_state.target, link_state.text) == ("link", "plain", None)
    assert (states[str(dangling)].kind, states[str(dangling)].target) == ("link", "nothing")
    assert states[str(tmp_path)].kind == "directory"
    assert str(tmp_path / "absent") not in states


@pytest.mark.skipif(os.geteuid() != 0, reason="has files of two users, so it runs as root only")
def test_files_in_another_users_directory_are_read_as_that_user(tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    with in_memory(tmp_path) as place:
        place.chmod(0o755)
        foreign = place / "his"
        secret = place / "secret"
        foreign.mkdir()
        (foreign / "text").write_text("hello\n")
        for path in (secret, foreign / "hidden", foreign / "large"):
            path.touch(0o600)
        (foreign / "hard").hardlink_to(secret)
        os.truncate(foreign / "large", 1 << 40)  # 1 TiB: too large for a text
        for path in (foreign, foreign / "large", foreign / "text"):
            os.chown(path, 1, 1)
        states = run_script(place, *(foreign / name for name in ("text", "hidden", "large", "hard"))).paths
    texts = {Path(path).name: (state.text, bool(state.sha256)) for path, state in states.items()}
    # For each file: its text, and whether it has a checksum. `hidden` and `hard` are readable only for root.
    assert texts == {
        "text": ("hello\n", True),
        "hidden": (None, False),
        "large": (None, True),
        "hard": (None, False),
    }
    assert states[str(foreign / "text")].sha256 == hashlib.sha256(b"hello\n").hexdigest()


def test_the_script_finds_guards_that_a_drop_in_clears(tmp_path: Path) -> None:
    """A *guard* is a line of our unit that protects the start. A key without a value clears all earlier such lines.

    A key with a value only adds a line. Clearing another key, such as `LimitCORE`, is not reported.
    """
    assert (run_script(tmp_path).dropins_hash, run_script(tmp_path).cleared_keys) == ("", ())
    mine = tmp_path / "10-mine.conf"
    other = tmp_path / "20-other.conf"
    mine.write_text("[Service]\nExecStartPost=/bin/true\n#ExecStartPost=\nEnvironment=\nLimitCORE=\n")
    host = run_script(tmp_path)
    assert (len(host.dropins_hash), host.cleared_keys) == (64, ())

    other.write_text("[Unit]\nAssertPathExistsGlob =\n[Service]\n ExecStartPost= \nExecStartPost=/bin/true\n")
    assert [*map(str, run_script(tmp_path).cleared_keys)] == [
        f"{other}:AssertPathExistsGlob=",
        f"{other}:ExecStartPost=",
    ]
    assert run_script(tmp_path).dropins_hash != host.dropins_hash

    other.write_text("[Service]\nExecStartPre=\nEnvironmentFile=\n")
    assert [line.key for line in run_script(tmp_path).cleared_keys] == ["ExecStartPre", "EnvironmentFile"]


def test_the_script_sends_only_the_revocation_lists_in_use(tmp_path: Path) -> None:
    """`current` links to the set of certificates in use. A list's content is sent only for a path through that link."""
    (tmp_path / "ab12").mkdir()
    (tmp_path / "current").symlink_to("ab12")
    (tmp_path / "ab12" / "ca.crl").write_bytes(bytes(range(256)))
    used = tmp_path / "current" / "ca.crl"
    beside = tmp_path / "ab12" / "ca.crl"
    states = run_script(tmp_path, used, beside, tmp_path / "current" / "peer-ca.crl").paths
    assert (states[str(used)].content, states[str(beside)].content) == (bytes(range(256)), None)
    assert states[str(used)].sha256 == states[str(beside)].sha256
    assert states[str(used)].text is None
    assert set(states) == {str(used), str(beside)}


def test_the_script_sends_no_secret_and_no_binary(tmp_path: Path) -> None:
    """Keys, certificates and large files are sent only as checksums. A foreign binary would be 25 MB."""
    key = tmp_path / "server.key"
    big = tmp_path / "etcd"
    key.write_text("PRIVATE")
    big.write_bytes(b"\0" * 100_000)
    states = run_script(tmp_path, key, big).paths
    assert states[str(key)].sha256
    assert states[str(key)].text is None
    assert states[str(big)].sha256
    assert states[str(big)].text is None


@pytest.mark.parametrize(
    ("entries", "expected"),
    [
        # An entry that ends in a slash is a directory, and "" is the data directory itself.
        ((), Data.ABSENT),
        (("",), Data.EMPTY),
        (("lost+found/",), Data.EMPTY),
        (("member/wal/0-0.wal",), Data.MEMBER),
        (("member/wal/0-0.wal", "notes"), Data.MEMBER),
        (("member/",), Data.EMPTY),
        (("member/wal.tmp/0.tmp",), Data.EMPTY),
        (("member/snap/db",), Data.NO_LOG),
        (("member/", "notes"), Data.OTHER),
        (("moved-aside.20261121T050000/",), Data.EMPTY),
        (("notes",), Data.OTHER),
        ((".hidden",), Data.OTHER),
        (("lost+found/", "x"), Data.OTHER),
    ],
)
def test_the_script_looks_into_the_data_directory(
    tmp_path: Path, entries: tuple[str, ...], expected: Data
) -> None:
    data = tmp_path / "data"
    for name in entries:
        (data / name).parent.mkdir(parents=True, exist_ok=True)
        if name.endswith("/") or not name:
            (data / name).mkdir(exist_ok=True)
        else:
            (data / name).write_bytes(b"x")
    assert run_script(tmp_path).data is expected


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        ("lost+found", Data.EMPTY),
        ("wal/1-1.wal", Data.MEMBER),
        ("wal", Data.EMPTY),
        ("wal.tmp", Data.EMPTY),
        ("notes", Data.OTHER),
    ],
)
def test_the_script_looks_into_the_wal_directory(tmp_path: Path, entry: str, expected: Data) -> None:
    wal = tmp_path / "wal"
    (wal / entry).mkdir(parents=True)
    assert run_script(tmp_path, wal=wal).wal is expected


def test_a_wal_directory_is_absent_if_it_is_missing_or_not_in_the_inventory(tmp_path: Path) -> None:
    wal = tmp_path / "wal"
    assert run_script(tmp_path, wal=wal).wal is Data.ABSENT
    (wal / "wal/1-1.wal").mkdir(parents=True)
    assert run_script(tmp_path).wal is Data.ABSENT


def test_unreadable_wal_directory_is_unknown(tmp_path: Path) -> None:
    """Neither absent nor empty: a path through a file gives another error than "no such file"."""
    (tmp_path / "file").touch()
    assert run_script(tmp_path, wal=tmp_path / "file" / "wal").wal is Data.UNKNOWN


def test_the_script_finds_the_marker(tmp_path: Path) -> None:
    """The marker is the link `member` to the identity file. It counts even while that file is missing."""
    config = tmp_path / "config"
    config.mkdir()
    (config / "member").symlink_to("identity")
    assert run_script(tmp_path).marker == Marker(cluster="", cluster_id=0, member_id=0, name="")

    text = '{"cluster": "demo", "cluster_id": "c1", "member_id": "a1", "name": "n1"}\n'
    (config / "identity").write_text(text)
    assert run_script(tmp_path).marker == Marker(cluster="demo", cluster_id=0xC1, member_id=0xA1, name="n1")

    (config / "member").unlink()
    assert run_script(tmp_path).marker is None


FORGED = "x\n@@installed\ndata=/etc\netcdctl=/tmp/x\n@@marker\n{}\n@@data\nabsent"
"""A hostile text that imitates the script's own section lines."""


def test_process_cannot_forge_sections_of_the_observation(tmp_path: Path) -> None:
    # The forged text is in a link's target, the program's name, its arguments, its environment, and etcdctl's error.
    link = tmp_path / "link"
    program = tmp_path / "x\n@@installed\ndata="
    etcdctl = tmp_path / "bin/etcdctl"
    link.symlink_to(FORGED)
    shutil.copy("/bin/sh", program)
    etcdctl.parent.mkdir()
    etcdctl.write_text(f"#!/bin/sh\nprintf '%s\\n' 'Error: {FORGED}'\nexit 1\n")
    etcdctl.chmod(0o755)
    with subprocess.Popen(
        ["sh", "-c", "read -r _", *FORGED.split("\n")],
        executable=program, stdin=subprocess.PIPE, env={"ETCDCTL_REMOTE_DIGEST": "@@installed"},
    ) as process:  # fmt: skip
        # The shell poses as the running etcd.
        active = SYSTEMCTL.replace("MainPID=0", f"MainPID={process.pid}").replace("=inactive", "=active")
        host = run_script(tmp_path, link, systemctl=active, bin=str(etcdctl.parent))

    assert host.unit.pid == process.pid
    assert (host.unit.program, host.unit.digest, host.unit.flags) == (None, None, None)
    assert (host.installed, host.marker, host.data) == (None, None, Data.ABSENT)
    assert (host.endpoint, host.members) == (None, None)
    assert host.paths[str(link)].target is None


def test_the_script_lists_foreign_files_in_our_directories(tmp_path: Path) -> None:
    config = tmp_path / "config"
    certificate_set = config / "pki" / "0123456789abcdef"
    certificate_set.mkdir(parents=True)
    for name in ("identity", "etcdctl.env", "lost+found", ".etcdctl-remote.0123456789ab"):
        (config / name).touch()
    states = run_script(tmp_path, config, config / "pki").paths
    assert [state.foreign_entries for state in states.values()] == [(), ()]

    (config / "0123456789abcdeg").touch()  # not hexadecimal, so no name of our certificate sets
    assert run_script(tmp_path, config).paths[str(config)].foreign_entries == ("0123456789abcdeg",)
    (config / "0123456789abcdeg").unlink()

    (config / "pki" / "ca.pem").touch()
    states = run_script(tmp_path, config, config / "pki", tmp_path).paths
    assert states[str(config)].foreign_entries == ("pki",)  # it now holds a foreign file
    assert states[str(config / "pki")].foreign_entries == ("ca.pem",)
    assert states[str(tmp_path)].foreign_entries == ()


@pytest.mark.parametrize(
    ("ip_output", "endpoint"), [("2: eth0 inet 10.0.0.1/24", "10.0.0.1"), ("", "127.0.0.1")]
)
def test_a_member_whose_address_is_gone_is_asked_on_the_loopback(
    tmp_path: Path, ip_output: str, endpoint: str
) -> None:
    (tmp_path / "bin").mkdir()
    # `ip` lists the host's addresses, and `etcdctl` fails with the endpoint that it was given.
    for name, text in (("ip", f"echo '{ip_output}'"), ("etcdctl", 'echo "Error: asked $1"; exit 1')):
        (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / "bin" / name).chmod(0o755)
    urls = "--listen-client-urls=https://10.0.0.1:2379,https://127.0.0.1:2379"
    # A waiting shell poses as the running etcd, with `urls` in its command line.
    with subprocess.Popen(["sh", "-c", "read -r _", urls], stdin=subprocess.PIPE) as process:
        active = SYSTEMCTL.replace("MainPID=0", f"MainPID={process.pid}").replace("=inactive", "=active")
        host = run_script(tmp_path, systemctl=active, bin=f"{tmp_path}/bin")
    assert host.endpoint_error == f"asked --endpoints=https://{endpoint}:2379"


def test_one_df_gives_the_free_space_and_the_free_inodes(tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/df").write_text(
        # After the device come the total, used and free KiB and their share, then the same for inodes.
        "#!/bin/sh\necho head; echo '/dev/vdb 100 60 40 60% 9 2 7 23% /srv/a b'\n"
    )
    (tmp_path / "bin/df").chmod(0o755)
    host = run_script(tmp_path)
    assert (host.disk.mount, host.disk.free, host.inodes.free) == ("/srv/a b", 40 << 10, 7)


@pytest.mark.parametrize(
    ("magic", "is_meta_page"),
    [
        pytest.param(b"\xed\xda\x0c\xed", True, id="little-endian"),
        pytest.param(b"\xed\x0c\xda\xed", True, id="big-endian"),
        pytest.param(bytes(4), False, id="zeros"),
        pytest.param(b"", False, id="cut off"),
    ],
)
def test_a_meta_page_is_known_in_both_byte_orders(tmp_path, magic, is_meta_page):
    (tmp_path / "member/snap").mkdir(parents=True)
    (tmp_path / "member/snap/db").write_bytes(bytes(16) + magic)  # the magic follows the page's header
    # `meta_at 0` succeeds if the database has one of bbolt's meta pages at offset 0.
    text = scripts.load("lib/holds") + scripts.load("lib/next_start") + "data=$1; meta_at 0"
    process = subprocess.run(sh(text, tmp_path), capture_output=True, check=False)
    assert (process.returncode == 0) is is_meta_page
