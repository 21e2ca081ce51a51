"""The real script finds a member's data where it was deployed, even if the unit now names another directory.

A deployed unit asserts that the member's log exists, and that line still names the original directory after someone has
edited `--data-dir`. The *marker* is the link `member` to the identity file, which has the member's IDs.
"""

import subprocess
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.desired.inventory.model import ClusterSpec, Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.etcd.api import protobuf
from etcdctl_remote.etcd.files import wal
from etcdctl_remote.observed.diagnosis.start_obstacles import missing_files
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.host.unit_state import WrongDataDir
from etcdctl_remote.observed.observe import Question, command
from etcdctl_remote.observed.state import Data, HostState
from tests.shells import NO_OTHER_PROCESSES, runs, sh
from tests.unit.observed.script_host import NODE, SYSTEMCTL

pytestmark = runs()

OUR_IDS = (0xC1, 0xA1)  # the IDs of the cluster and of the member
OTHER_IDS = (0xC2, 0xA1)


def create_member_data(place: Path, ids: tuple[int, int], log: Path | None = None) -> None:
    """Create a member's data whose log names these IDs of cluster and member. `log` is a separate directory for it."""
    (place / "member" / "snap").mkdir(parents=True)
    (place / "member" / "snap" / "db").write_bytes(b"something")
    wal_dir = log / "wal" if log else place / "member" / "wal"
    wal_dir.mkdir(parents=True)
    cluster_id, member_id = ids
    head, _ = wal.encode_record(wal.METADATA, protobuf.message({1: member_id, 2: cluster_id}), before=0)
    (wal_dir / "0000000000000000-0000000000000000.wal").write_bytes(head + b"entries" * 1000)


def observe_host(
    tmp_path: Path,
    unit_data_dir: str,
    log: str = "",
    dropin: str = "",
    guard: str = "",
    inventory: str = "",
    certificates: str = "",
) -> HostState:
    """Observe a host whose data belongs in `data`, and whose unit names `unit_data_dir`.

    `log` and `certificates` are other directories in the unit, and `guard` is where the unit asserts that the log exists.
    `dropin` has the flags of a drop-in that replaces the command. `inventory` is the inventory's data directory.
    """
    (tmp_path / "bin").mkdir()
    stub = tmp_path / "bin" / "systemctl"
    stub.write_text(SYSTEMCTL)
    stub.chmod(0o755)
    config = tmp_path / "config"
    config.mkdir()
    cluster_id, member_id = OUR_IDS
    (config / "identity").write_bytes(Identity("demo", f"{cluster_id:x}", f"{member_id:x}", "n1").encode())
    (config / "member").symlink_to("identity")

    lines = [
        f"AssertPathIsSymbolicLink=|!{config}/member",
        f"AssertPathExistsGlob=|{guard or tmp_path / 'data/member'}/wal/*.wal",
        "Environment=ETCDCTL_REMOTE_DIGEST=1",
        "ExecStart=/usr/local/bin/etcd \\",
        f"  --cert-file={certificates or config}/pki/current/server.crt \\",
        *([f"  --wal-dir={log}/wal \\"] if log else []),
        f"  --data-dir={unit_data_dir}",
    ]
    (tmp_path / "etcd.service").write_text("\n".join(lines) + "\n")
    if dropin:
        (tmp_path / "mine.conf").write_text(
            f"[Service]\nExecStart=\nExecStart=/usr/local/bin/etcd \\\n  {dropin}\n"
        )

    paths = Layout(config=str(config), data=inventory or f"{tmp_path}/data", wal=None, bin="/nowhere")
    cluster = ClusterSpec("demo", Version(3, 6, 14), (NODE,), Path("i.yaml"), paths=paths)
    observation = command(cluster, Question(NODE, ()))
    path = f"{tmp_path}/bin:/usr/bin:/bin"
    args = [tmp_path / "etcd.service" if arg == Layout.UNIT else arg for arg in observation.args]
    process = subprocess.run(
        sh(observation.script, *args, swapped=NO_OTHER_PROCESSES),
        env={"PATH": path, "LC_ALL": "C"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert process.stderr == ""
    return parse("n1", process.stdout)


@pytest.mark.parametrize(
    "wrong_place", ["nothing", "an empty directory", "another's member", "a log of its own"]
)
def test_data_is_found_although_the_unit_names_another_directory(tmp_path: Path, wrong_place: str) -> None:
    create_member_data(tmp_path / "data", OUR_IDS)
    if wrong_place == "another's member":
        create_member_data(tmp_path / "wrong", OTHER_IDS)
    elif wrong_place == "an empty directory":
        (tmp_path / "wrong").mkdir()
    # In the last case `--data-dir` is right, and the mistake is an added `--wal-dir`.
    log = f"{tmp_path}/log" if wrong_place == "a log of its own" else ""
    unit_data_dir = f"{tmp_path}/data" if log else f"{tmp_path}/wrong"
    host = observe_host(tmp_path, unit_data_dir=unit_data_dir, log=log)
    assert host.installed is not None
    assert (host.installed.data, host.installed.wal) == (f"{tmp_path}/data", "")
    assert (host.data, host.former_directories) == (Data.MEMBER, ())
    assert host.wrong_dir == WrongDataDir(f"{tmp_path}/data and {log}" if log else f"{tmp_path}/wrong")
    assert host.missing_files[-1] == "the right --data-dir or --wal-dir in etcd.service"
    assert str(missing_files(host)).endswith(
        f"but its data is in {tmp_path}/data; run `deploy` to fix the unit"
    )


def test_drop_in_with_a_wrong_data_directory_gets_advice_to_remove_it(tmp_path: Path) -> None:
    create_member_data(tmp_path / "data", OUR_IDS)
    host = observe_host(
        tmp_path, unit_data_dir=f"{tmp_path}/data", dropin=f"--name=n1 --data-dir={tmp_path}/wrong"
    )
    assert host.installed is not None
    assert (host.installed.data, host.data) == (f"{tmp_path}/data", Data.MEMBER)
    assert host.wrong_dir == WrongDataDir(f"{tmp_path}/wrong", f"{tmp_path}/mine.conf")
    disable = (
        f"`sudo mv {tmp_path}/mine.conf {tmp_path}/mine.conf.off` on n1 to disable it, then run `deploy`"
    )
    assert disable in str(missing_files(host).fix)


def test_data_is_found_although_unit_and_inventory_both_changed(tmp_path: Path) -> None:
    create_member_data(tmp_path / "data", OUR_IDS)
    host = observe_host(tmp_path, unit_data_dir=f"{tmp_path}/new", inventory=f"{tmp_path}/new")
    assert host.installed is not None
    assert (host.installed.data, host.data) == (f"{tmp_path}/data", Data.MEMBER)


def test_member_data_in_the_new_directory_wins_over_the_old_copy(tmp_path: Path) -> None:
    create_member_data(tmp_path / "data", OUR_IDS)
    create_member_data(tmp_path / "wrong", OUR_IDS)
    host = observe_host(tmp_path, unit_data_dir=f"{tmp_path}/wrong")
    assert host.installed is not None
    assert (host.installed.data, host.data, host.wrong_dir) == (f"{tmp_path}/wrong", Data.MEMBER, None)
    assert host.former_directories == (f"{tmp_path}/data",)


def test_marker_is_found_although_the_unit_names_other_certificates(tmp_path: Path) -> None:
    create_member_data(tmp_path / "data", OUR_IDS)
    host = observe_host(tmp_path, unit_data_dir=f"{tmp_path}/data", certificates="/wrong")
    assert host.installed is not None
    assert (host.installed.config, host.marker is not None) == (f"{tmp_path}/config", True)


def test_another_members_data_is_not_taken_for_the_missing_data(tmp_path: Path) -> None:
    create_member_data(tmp_path / "data", OTHER_IDS)
    host = observe_host(tmp_path, unit_data_dir=f"{tmp_path}/wrong")
    assert host.installed is not None
    assert (host.installed.data, host.data) == (f"{tmp_path}/wrong", Data.ABSENT)
    assert (host.wrong_dir, host.former_directories) == (None, ())


def test_a_new_log_in_a_wal_dir_that_was_added_to_the_same_line_is_not_the_members(tmp_path: Path) -> None:
    create_member_data(tmp_path / "data", OUR_IDS)
    (own_log,) = (tmp_path / "data/member/wal").iterdir()
    (tmp_path / "added/wal").mkdir(parents=True)
    (tmp_path / "added/wal" / own_log.name).write_bytes(own_log.read_bytes()[:200])
    host = observe_host(tmp_path, f"{tmp_path}/data --wal-dir={tmp_path}/added/wal")
    assert (host.data, host.installed.wal) == (Data.MEMBER, "")
    assert host.wrong_dir == WrongDataDir(f"{tmp_path}/data and {tmp_path}/added")
