"""The scripts of an adoption and of a distribution's package, with a fake systemd and a fake apt.

An adoption puts our unit and programs in the place of another installation's. Its *record* is a directory that keeps the
old ones, so that they can be given back.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` returns the exit code, stdout and stderr; its `swapped` replaces
texts in the script. The head of each file in `etcdctl_remote/scripts/` explains its arguments.
"""

import os
import socket
import subprocess
from base64 import b64decode
from contextlib import suppress
from pathlib import Path

import pytest

from etcdctl_remote.engine.releases.distribution import read_offer
from etcdctl_remote.features.deploy import plain_clients
from etcdctl_remote.observed.host.answer import read_encoded_values
from etcdctl_remote.scripts import sections
from tests.shells import runs
from tests.unit.scripts.programs import SILENT_SUCCESS

# Exit codes of the scripts.
UNUSABLE_ETCD = 65
FORBIDDEN = 77  # the host does not allow the program to run

OUR_UNIT = "Environment=ETCDCTL_REMOTE_DIGEST=1\n"
ETCD = "#!/bin/sh\necho 'etcd Version: 3.5.16'\n"


@pytest.fixture
def same_user(host):
    """Add a fake setpriv that does not change the user, so that these tests need no root."""
    # Skip the options, and run the command that follows them.
    host.add("setpriv", 'while case $1 in --*) ;; *) false ;; esac; do shift; done; exec "$@"')


def tree(folder):
    """Return the text of each file and the target of each link, by path."""
    paths = (path for path in folder.rglob("*") if path.is_symlink() or path.is_file())
    return {
        str(path.relative_to(folder)): str(path.readlink()) if path.is_symlink() else path.read_text()
        for path in paths
    }


@runs(
    "adoption/record", "adoption/take_over", "adoption/replace_unit", "adoption/give_back", "adoption/forget"
)
@pytest.mark.parametrize("old", ["etcd.service", "etcd3.service"])
def test_taking_over_and_giving_back_restores_every_file_however_often_each_runs(host, tmp_path, old):
    host.add("systemctl", '[ "$1" != is-enabled ] || echo enabled')
    root = tmp_path / "host"
    record = tmp_path / "adoption"
    unit = root / "units/etcd.service"
    programs = [root / "bin/etcd", root / "bin/etcdutl"]
    for path in (root / "units" / old, root / "units/etcd.service.d/mine.conf", programs[0]):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"old {path.name}")
    before = tree(root)
    elsewhere = {"/run/systemd/": f"{tmp_path}/run/", "/usr/lib/systemd/": f"{tmp_path}/usr/lib/"}

    def twice(script, *words, **options):
        for _ in range(2):
            assert host.run(f"adoption/{script}", record, *words, **options) == SILENT_SUCCESS

    # Record the old installation, and put our programs and unit in its place.
    twice("record", old, "", *programs)
    for path in programs:
        path.unlink(missing_ok=True)
        path.symlink_to("/opt/etcd/v3.5.16/etcd")
    (record / "staged.service").write_text(OUR_UNIT)
    twice("take_over", unit, swapped=elsewhere)
    # An old unit of another name is masked. If `old` is etcd.service, the second entry replaces the first.
    assert tree(root / "units") == {old: "/dev/null", "etcd.service": OUR_UNIT}
    assert ("systemctl disable --quiet --now -- " + old in host.calls) == (old != "etcd.service")

    twice("give_back", unit)
    assert host.calls[-1] == f"systemctl restart --no-block -- {old}"

    # The other way to install our unit leads to the same files.
    twice("replace_unit", unit, swapped=elsewhere)
    assert tree(root / "units") == {old: "/dev/null", "etcd.service": OUR_UNIT}
    assert host.calls[-1] == "systemctl daemon-reload"

    twice("give_back", unit)
    twice("forget", "/opt/etcd", *programs)
    assert tree(root) == before


@runs("adoption/retire")
@pytest.mark.usefixtures("same_user")
@pytest.mark.parametrize("old", ["etcd.service", "etcd3.service"])
def test_retiring_a_unit_renames_its_files_except_those_of_a_package(host, tmp_path, old):
    host.add("systemctl", ":")
    host.add("dpkg-query", "case $3 in */packaged) ;; *) exit 1 ;; esac")  # a package owns only `packaged`
    host.add("rpm", "exit 1")
    root = tmp_path / "host"
    for name in (f"units/{old}", "config/settings", "packaged"):
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(name)
    files = [root / name for name in ("missing", f"units/{old}", "packaged", "config")]

    # "date" is the ending that the renamed files get.
    assert host.run("adoption/retire", old, root / "units/etcd.service", "date", *files) == SILENT_SUCCESS
    masked = {} if old == "etcd.service" else {f"units/{old}": "/dev/null"}
    moved = {f"units/{old}.date": f"units/{old}", "config.date/settings": "config/settings"}
    assert tree(root) == {"packaged": "packaged", **moved, **masked}
    assert host.calls[0] == f"systemctl disable --quiet --now -- {old}"


@runs("reinstall/other_data")
def test_an_unmounted_disk_is_reported_even_if_etcd_has_begun_a_log_below_it(host, tmp_path):
    # Each directory's mount unit is named after its last part, and only disk.mount exists. It has failed.
    host.add("systemd-escape", 'echo "${4##*/}.mount"')
    host.add("systemctl", 'case $* in *disk.mount) printf "LoadState=loaded\\nActiveState=failed\\n" ;; esac')
    data = tmp_path / "disk/etcd"
    (data / "member/wal").mkdir(parents=True)
    (data / "member/wal/1-1.wal").write_text("records")
    code, out, _ = host.run("reinstall/other_data", data, "")
    assert (code, sections(out)["unmounted"]) == (0, [f"disk.mount {tmp_path}/disk"])
    assert sections(host.run("reinstall/other_data", tmp_path / "missing", "").stdout)["data"] == ["absent"]


@runs("adoption/describe")
@pytest.mark.usefixtures("same_user")
def test_a_process_is_described_with_the_timers_and_releases_of_its_host(host, tmp_path):
    host.add("systemctl", "echo backup-etcd.timer enabled")
    (tmp_path / "v3.5.0").mkdir()
    code, out, _ = host.run("adoption/describe", os.getpid(), "etcd.service", tmp_path)
    facts = read_encoded_values(out.splitlines())
    assert code == 0
    assert facts["program"] == os.path.realpath("/proc/self/exe")
    assert facts["timers"].startswith("backup-etcd.timer\n")
    assert facts["releases"] == f"{tmp_path}/v3.5.0\n"


@runs("adoption/read", "adoption/ask")
@pytest.mark.usefixtures("same_user")
def test_files_are_read_and_etcdctl_runs_as_the_user_of_the_process(host, tmp_path):
    db = tmp_path / "member/snap/db"
    db.parent.mkdir(parents=True)
    db.write_text("db")
    # `ZGI=` is `db` in base64. A missing file and a directory each give an empty line.
    outcome = host.run("adoption/read", os.getpid(), "whole", db, tmp_path / "absent", tmp_path)
    assert outcome == (0, "ZGI=\n\n\n", "")

    etcdctl = host.add("etcdctl", "echo @@members; echo answer; exit 3")
    # This process plays etcd, and holds the database and the log open.
    with db.open(), (tmp_path / "0.wal").open("w"):
        _, output, _ = host.run(
            "adoption/ask", os.getpid(), tmp_path, tmp_path, db, tmp_path / "absent", "--", etcdctl
        )
    answer = sections(output)
    assert sorted(answer["open"]) == ["database", "log"]
    assert answer["exist"] == [str(db)]
    # The exit code, and the output without its forged section header.
    assert answer["members"] == ["3", "answer"]
    # `adoption/read` has called setpriv once, and `adoption/ask` once for each of its four questions.
    users = [call.split()[1] for call in host.calls if call.startswith("setpriv")]
    assert users == [f"--reuid={os.getuid()}"] * 5


@runs("adoption/read")
@pytest.mark.usefixtures("same_user")
def test_a_key_in_the_file_of_a_certificate_is_not_printed(host, tmp_path):
    certificate, key = (
        f"-----BEGIN {kind}-----\nZGI=\n-----END {kind}-----\n" for kind in ("CERTIFICATE", "PRIVATE KEY")
    )
    (tmp_path / "both.pem").write_text(key + certificate + key)
    (tmp_path / "key.pem").write_text(key)
    (tmp_path / "alone.pem").write_text(certificate)
    files = (tmp_path / f"{name}.pem" for name in ("both", "key", "alone"))
    _, output, _ = host.run("adoption/read", os.getpid(), "certificates", *files)
    printed = [b64decode(line).decode() for line in output.splitlines()]
    assert printed == [f"{certificate}\n", "\n", f"{certificate}\n"]


@runs("adoption/copy_release")
@pytest.mark.usefixtures("same_user")
def test_only_an_etcd_of_the_expected_version_is_copied(host, tmp_path):
    etcd = Path(host.add("etcd", "echo 'etcd Version: 3.5.16'"))
    tool = host.add("etcdctl")
    words = ("", os.getpid(), tool, "")  # no package version, etcd's process, etcdctl, no etcdutl
    swapped = {"/proc/$3/exe": etcd}
    # The directory's name says which version is expected.
    assert (
        host.run("adoption/copy_release", tmp_path / "opt/v3.5.17", *words, swapped=swapped).code
        == UNUSABLE_ETCD
    )
    assert host.run("adoption/copy_release", tmp_path / "opt/v3.5.16", *words, swapped=swapped).code == 0
    assert sorted(tree(tmp_path / "opt")) == [
        f"v3.5.16/{name}" for name in (".build", ".complete", "etcd", "etcdctl")
    ]


@runs("adoption/old_files")
def test_old_files_are_missing_or_unowned_unless_a_package_has_them(host, tmp_path):
    host.add("dpkg-query", "case $3 in */packaged) ;; *) exit 1 ;; esac")  # a package owns only `packaged`
    host.add("rpm", "exit 1")
    for name in ("packaged", "own"):
        (tmp_path / name).touch()
    names = (tmp_path / name for name in ("packaged", "own", "absent"))
    assert host.run("adoption/old_files", *names) == (
        0,
        f"unowned={tmp_path}/own\nmissing={tmp_path}/absent\n",
        "",
    )


@runs("install/offer")
def test_the_offer_is_apts_candidate_and_a_failed_update_is_reported(host):
    host.add("apt-get", "echo 'W: Failed to fetch'")
    host.add("apt-cache", "echo '  Candidate: 1:3.5.16+dfsg-4'")
    # `dpkg --compare-versions OFFER gt INSTALLED`: the offer is newer only if nothing is installed.
    host.add("dpkg", '[ -z "$4" ]')
    # The arguments are the version that the host has, and whether to update the package lists first.
    new = read_offer(host.run("install/offer", "", "refresh").stdout)
    same = read_offer(host.run("install/offer", "1", "").stdout)
    assert new.version == "3.5.16"
    assert new.newer is True
    assert new.trouble == "`apt-get update` failed: W: Failed to fetch"
    assert same.newer is False
    assert same.trouble == ""


@runs("install/offer")
def test_dnf_is_refused_by_name(host):
    host.add("dnf")
    host.path = str(host.folder)  # hides this machine's apt
    assert "only apt, and this host has dnf" in str(read_offer(host.run("install/offer", "", "").stdout))


@runs("install/package")
@pytest.mark.usefixtures("same_user")
def test_a_rebuild_replaces_the_programs_and_keeps_the_former_ones(host, tmp_path):
    # apt-get downloads an empty package. dpkg-deb unpacks an etcd, and an etcdctl that holds the build's name.
    host.add("apt-get", ": >a.deb")
    release = tmp_path / "opt/v3.5.16"
    for build in ("3.5.16-1", "3.5.16-2"):
        host.add(
            "dpkg-deb", f'mkdir -p root/usr/bin; cd root/usr/bin; echo "{ETCD}" >etcd; echo {build} >etcdctl'
        )
        assert host.run("install/package", release, build) == SILENT_SUCCESS
    contents = tree(release.parent)
    assert contents["v3.5.16/.build"] == "3.5.16-2\n"
    assert contents["v3.5.16/etcdctl"] == "3.5.16-2\n"
    assert contents["v3.5.16/former/etcdctl"] == "3.5.16-1\n"


@runs("install/package")
@pytest.mark.usefixtures("same_user")
@pytest.mark.parametrize(
    ("error", "code"), [("Operation not permitted", FORBIDDEN), ("Exec format error", UNUSABLE_ETCD)]
)
def test_forbidden_program_of_a_package_is_told_from_a_broken_one(host, tmp_path, error, code):
    host.add("apt-get", ": >a.deb")
    host.add("dpkg-deb", "mkdir -p root/usr/bin; cd root/usr/bin; : >etcd; : >etcdctl")
    host.add("setpriv", f"echo 'setpriv: failed to execute /proc/self/fd/8: {error}' >&2; exit 126")
    assert host.run("install/package", tmp_path / "opt/v3.5.16", "3.5.16-1").code == code
    assert list((tmp_path / "opt").iterdir()) == []


@runs("systemd/restart_as")
def test_data_changes_owner_only_while_etcd_is_stopped(host, tmp_path):
    host.add("systemctl")
    host.add("chown")
    assert host.run("systemd/restart_as", "etcd", tmp_path / "data").code == 0
    assert host.calls == [
        "systemctl stop etcd.service",
        "chown -- etcd:etcd .",
        "systemctl start --no-block etcd.service",
    ]


@pytest.mark.slow
@runs("deploy/plain_clients")
@pytest.mark.skipif(os.geteuid() != 0, reason="only root sees packets")
# 17 03 03 begins a TLS record.
@pytest.mark.parametrize(("data", "expected"), [(b"GET / HTTP/1.1", "plain"), (b"\x17\x03\x03\0\1x", "tls")])
def test_packets_show_whether_a_connection_uses_tls(host, data, expected):
    host.add("ss")
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        port = server.getsockname()[1]
        with host.start("deploy/plain_clients", port, 1) as process:  # watches for 1 s
            while process.poll() is None:
                client.sendall(data)
                with suppress(subprocess.TimeoutExpired):
                    process.wait(0.01)
            assert plain_clients.read(process.stdout.read(), port, pid=0) == {("127.0.0.1", expected)}


@runs("adoption/forced")
def test_force_new_cluster_is_found_in_every_spelling_unless_it_is_off(host, tmp_path):
    on = [
        'ETCD_FORCE_NEW_CLUSTER="true"',
        "  --force-new-cluster \\",
        "force-new-cluster: true",
        "-force-new-cluster=1",
        "force-new-cluster: on",
        "ExecStart=sh -c '. env; exec etcd --force-new-cluster'",
    ]
    off = [
        "  ; --force-new-cluster",
        "#ETCD_FORCE_NEW_CLUSTER=true",
        "--force-new-cluster=false",
        "force-new-cluster: false",
    ]
    old = tmp_path / "old"
    old.mkdir()
    for number, line in enumerate((*on, *off)):
        (old / str(number)).write_text(f"{line}\n")
    # The first file is behind a link, and the unit names the link's target as its environment file.
    (old / "0").rename(tmp_path / "linked")
    (old / "0").symlink_to(tmp_path / "linked")
    (old / "unit").write_text(f"EnvironmentFile=-{tmp_path}/linked\n")
    code, output, *_ = host.run("adoption/forced", old, "", tmp_path / "absent")
    assert code == 0
    assert sorted(output.split()) == [f"{tmp_path}/linked", *(f"{old}/{number}" for number in range(len(on)))]


@runs("adoption/agents")
def test_an_agent_and_its_files_are_found(host, tmp_path):
    # An agent is a service such as Puppet, which would undo our changes. A comment that names Ansible proves none,
    # and `salt` is only a value here.
    host.add("systemctl", "echo puppet.service loaded active running")
    for name, text in {"unit": "# MANAGED BY PUPPET", "env": "# Ansible managed\nETCD_NAME=salt"}.items():
        (tmp_path / name).write_text(text)
    output = host.run("adoption/agents", tmp_path / "unit", tmp_path / "env").stdout
    assert output.split() == ["puppet.service", f"{tmp_path}/unit"]


@runs("adoption/secure", "adoption/link_log", "adoption/end_record")
def test_the_directories_are_as_before_once_the_record_ends(host, tmp_path):
    host.add("chown")
    record, releases, wal = (tmp_path / name for name in ("record", "opt", "wal"))
    for folder in (record, releases / "v3.6.18", wal):
        folder.mkdir(parents=True)
    releases.chmod(0o775)
    (wal / "0.wal").write_text("log")

    # A release is there already, and the directory's former owner may have planted it. So the script fails.
    assert (host.run("adoption/secure", record, releases).code, releases.stat().st_mode & 0o777) == (1, 0o775)

    (releases / "v3.6.18").rmdir()
    # `secure` gives the releases' directory to root, and `link_log` makes the log reachable as wal/wal.
    for _ in range(2):
        assert host.run("adoption/secure", record, releases) == SILENT_SUCCESS
        assert host.run("adoption/link_log", wal) == SILENT_SUCCESS
    assert (releases.stat().st_mode & 0o777, (wal / "wal/0.wal").read_text()) == (0o755, "log")

    assert host.run("adoption/end_record", record, releases, wal) == SILENT_SUCCESS
    assert releases.stat().st_mode & 0o777 == 0o775
    assert tree(wal) == {"0.wal": "log"}
    assert record.exists() is False
