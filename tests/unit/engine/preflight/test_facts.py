"""The facts of a host, from what the script really prints.

`deployed_facts()` parses output that was recorded on Debian 12, on a running member of the cluster `pre`. Other tests run
the script on this machine. *Foreign* means not installed or started by us.
"""

import re
import subprocess
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

from etcdctl_remote import scripts
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.preflight import facts, facts_command
from etcdctl_remote.observed.host.unit_state import UnitState
from tests import host_scripts
from tests.shells import NO_OTHER_PROCESSES, runs, sh

from .host_facts import cluster, deployed_facts

pytestmark = runs()

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C"}


def test_facts_of_a_running_member_are_parsed() -> None:
    host_facts = deployed_facts()
    assert host_facts.uid == 0
    assert host_facts.user_exists is True
    assert host_facts.machine == "x86_64"
    assert host_facts.init == "systemd"
    assert host_facts.systemd == 252
    assert host_facts.os == "Debian GNU/Linux 12 (bookworm)"
    assert host_facts.missing_commands == ()
    assert {"bash", "ip", "systemd-socket-activate", "systemd-socket-proxyd"} == host_facts.optional_commands
    assert (host_facts.data, host_facts.marker, host_facts.token) == ("member", "pre", "0123456789abcdef" * 2)
    assert ("eth0", "10.226.82.11/24") in host_facts.addresses
    assert host_facts.names["localhost"] == ("::1", "127.0.0.1")
    assert host_facts.memory["MemTotal"] > host_facts.memory["MemAvailable"] > 1 << 30
    assert host_facts.max_open_files == 20000  # systemd's limit of open files


def test_ports_of_the_managed_etcd_are_not_foreign() -> None:
    host_facts = deployed_facts()
    assert {str(socket.local.address) for socket in host_facts.sockets_on(2379)} == {
        "127.0.0.1",
        "10.226.82.11",
    }
    assert host_facts.serves(2379)
    assert host_facts.serves(2380)
    assert host_facts.serves(2380, "10.226.82.11")
    assert not host_facts.serves(2380, "10.226.82.99")
    assert host_facts.other_listeners(2379) == ()


def test_etcd_listener_without_the_unit_digest_is_foreign() -> None:
    unit = replace(deployed_facts().unit, digest=None)  # only our unit gives its process a digest
    host_facts = replace(deployed_facts(), unit=unit)
    assert not host_facts.serves(2379)
    assert {owner.name for _, owner in host_facts.other_listeners(2379)} == {"etcd"}


def test_places_name_the_file_system_under_each_path() -> None:
    place = deployed_facts().file_systems["/var/lib/etcd"]
    assert (place.mount, place.type) == ("/", "overlay")
    assert "rw" in place.options
    assert place.free > 1 << 30


@runs("preflight/facts")
def test_the_script_runs_in_a_plain_shell_and_reads_only() -> None:
    spec = replace(cluster(), paths=replace(cluster().paths, data="/nowhere/a/b", config="/nowhere"))
    command = facts_command.command(spec)
    assert not command.writes
    process = subprocess.run(
        sh(command.script, *command.args), capture_output=True, env=ENVIRONMENT, check=True
    )
    assert process.stderr == b""
    host_facts = facts.read(spec, "n1", process.stdout.decode())
    assert host_facts.data == "absent"
    assert host_facts.marker is None
    assert host_facts.clock > 0
    (limit,) = re.findall(r"Max open files +\S+ +(\S+)", Path("/proc/1/limits").read_text())
    assert str(host_facts.max_open_files or "unlimited") == limit
    assert {"/nowhere/a/b", "/opt/etcd"} <= set(host_facts.file_systems)
    assert any(ip_address(text.partition("/")[0]).is_loopback for _, text in host_facts.addresses)


def test_without_ip_the_kernels_own_tables_give_the_addresses() -> None:
    """A host without iproute2 still reports its addresses."""
    command = facts_command.command(cluster())
    bare = sh(command.script, *command.args, swapped={"command -v ip >/dev/null": "false"})
    process = subprocess.run(bare, capture_output=True, check=True, env=ENVIRONMENT)
    host_facts = facts.read(cluster(), "n1", process.stdout.decode())
    assert ("-", "127.0.0.1") in host_facts.addresses  # `-` is in the place of the interface's name


def test_truncated_output_gives_unknown_facts() -> None:
    host_facts = facts.read(cluster(), "n1", "@@host\nx86_64\n1.5\n@@places\n")
    assert host_facts.clock == 1.5
    assert host_facts.uid is None
    assert host_facts.systemd is None
    assert host_facts.file_systems == {}
    assert host_facts.enforcing is None


def test_systemd_version_is_parsed_from_a_distribution_string() -> None:
    host_facts = facts.read(cluster(), "n1", "@@init\nsystemd\nsystemd 239 (239-82.el8)\n")
    assert host_facts.systemd == 239


def test_foreign_unit_and_program_files_are_detected(tmp_path: Path) -> None:
    unit = tmp_path / "etcd.service"
    program = tmp_path / "etcd"
    link = tmp_path / "etcdctl"
    # A link is not reported, unlike the plain file `program` below.
    link.symlink_to("/nowhere/etcdctl")
    unit.write_text("Environment=ETCDCTL_REMOTE_DIGEST=0\n")  # this variable marks a unit as ours
    assert foreign_files(tmp_path) == ()

    program.write_text("")
    unit.write_text("[Service]\n")
    assert foreign_files(tmp_path) == (str(unit), str(program))

    # A masked unit is foreign too.
    unit.unlink()
    unit.symlink_to("/dev/null")
    assert foreign_files(tmp_path) == (str(unit), str(program))


def test_data_dir_override_in_a_unit_or_drop_in_is_detected(tmp_path: Path) -> None:
    unit = tmp_path / "etcd.service"
    dropin = tmp_path / "etcd.service.d/mine.conf"
    (tmp_path / "there/member").mkdir(parents=True)
    dropin.parent.mkdir()

    # Neither the inventory's own directory nor a line that is commented out counts.
    unit.write_text("ExecStart=/usr/local/bin/etcd \\\n  --data-dir=/nowhere/a \\\n  --name=n1\n")
    dropin.write_text("#ExecStart=/usr/local/bin/etcd --data-dir=/else\n")
    assert read_facts(tmp_path).data_dir_overrides == ()

    unit.write_text(f"ExecStart=/usr/local/bin/etcd \\\n  --data-dir={tmp_path}/there \\\n  --name=n1\n")
    dropin.write_text('ExecStart=/usr/local/bin/etcd "--data-dir=/srv/etcd/" --name=n1\n')
    assert read_facts(tmp_path).data_dir_overrides == (
        facts.DataDirOverride(by=str(unit), path=f"{tmp_path}/there", has_member_data=True),
        facts.DataDirOverride(by=str(dropin), path="/srv/etcd", has_member_data=False),
    )


def foreign_files(folder: Path) -> tuple[str, ...]:
    return read_facts(folder).foreign


def read_facts(folder: Path) -> facts.Facts:
    """Run the script here, with `folder` as the directory of both the unit and the binaries."""
    spec = replace(cluster(), paths=replace(cluster().paths, bin=str(folder), data="/nowhere/a"))
    command = facts_command.command(spec)
    args = tuple(str(folder / "etcd.service") if arg == Layout.UNIT else arg for arg in command.args)
    only_these_parts = {"\ndescribe_programs\n": "\ndescribe_foreign_files; describe_data; exit\n"}
    words = sh(command.script, *args, swapped=NO_OTHER_PROCESSES | only_these_parts)
    process = subprocess.run(words, capture_output=True, env=ENVIRONMENT, check=True)
    return facts.read(spec, "n1", process.stdout.decode())


def test_every_program_that_scripts_run_is_checked_for() -> None:
    """A minimal image that lacks one of these programs must fail in the preflight, not in the middle of a deploy."""
    checked = set(facts_command.NEEDED.split())
    names = set(host_scripts.TEXTS)
    # The three scripts that are left out look for their programs themselves, and no change depends on them.
    text = "".join(
        map(scripts.load, names - {"preflight/firewall", "status/diagnose/log", "diagnose/sample"})
    )
    # What precedes a command in shell code. A program counts as run if an option or a quoted argument follows it.
    starts = r"(?:^|[;|&({]|do|then|if|exec|!) *"
    programs = "|".join(PROGRAMS)
    run = set(re.findall(f'{starts}({programs}) [-"]', text, re.M))
    assert {"find", "rmdir", "mountpoint"} <= run  # the pattern does find programs
    assert run - checked == set()


PROGRAMS = re.findall(
    r"\w+",
    "awk basename cat chgrp chmod chown cmp cp cut df dirname find findmnt grep install ln ls mkdir mktemp "
    "mountpoint mv pgrep readlink realpath rm rmdir sed sort stat sync tail tar tee touch tr uniq wc xargs",
)


def test_ip_is_needed_where_an_interface_is_named() -> None:
    assert "ip" not in needed_programs(cluster())
    first, *others = cluster().nodes
    assert "ip" in needed_programs(replace(cluster(), nodes=(replace(first, interface="eth0"), *others)))


def needed_programs(spec: ClusterSpec) -> set[str]:
    # One argument lists the needed programs, and base64 is the first of them.
    return {
        word for arg in facts_command.command(spec).args if arg.startswith("base64 ") for word in arg.split()
    }


def test_crash_looping_member_is_not_a_foreign_listener():
    # Between two crashes the unit has no process. `last_pid` is its latest one, read after the sockets.
    crashing = replace(deployed_facts(), unit=UnitState("activating"))
    assert replace(crashing, last_pid=deployed_facts().unit.pid).other_listeners(2379) == ()
    assert replace(crashing, last_pid=1).other_listeners(2379), (
        "another etcd holds the port, and that is why it crashes"
    )
