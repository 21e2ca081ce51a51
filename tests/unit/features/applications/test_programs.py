"""Which Patroni or API server is found on a host, and with which arguments, user and files it starts.

`unit`, `process` and `pod` build the script's output for one such thing each. A program's `origin` is the unit, manifest
or process from which it is known, and its `view` translates its paths to those of the host.
"""

import base64
import os
import subprocess
import sys
from contextlib import contextmanager

import pytest
import yaml

from etcdctl_remote.features.applications.programs import ProgramState, find_programs, in_use, parse
from etcdctl_remote.observed.host.owners_files import Reader
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost, command_result
from tests.unit.scripts.programs import Programs

MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"


def section(heading, facts):
    """Return a section of the output of `applications/find`: `@@HEADING`, then lines of `key=BASE64`."""
    lines = (f"{key}={base64.b64encode(value.encode()).decode()}" for key, value in facts.items())
    return "\n".join((f"@@{heading}", *lines, ""))


def unit(name, command, state="inactive", *properties, files=None):
    """Return a unit's section. `properties` are more lines of `systemctl show`, and `files` has the texts by path."""
    show = (
        f"Id={name}",
        f"ActiveState={state}",
        f"ExecStart={{ argv[]={command} ; ignore_errors=no }}",
        *properties,
    )
    texts = {f"file {path}": text for path, text in (files or {}).items()}
    return section(f"unit {name}", {"show": "\n".join(show), **texts})


def process(pid, command, parent=1, **overrides):
    """Return the section of a process of user 105, with group 106 and the supplementary groups 106 and 999."""
    status = f"PPid:\t{parent}\nUid:\t105\t105\nGid:\t106\t106\nGroups:\t106 999 \n"
    facts = {
        "words": command.replace(" ", "\0") + "\0",
        "status": status,
        "cwd": "/",
        "environment": "",
        "service": "",
    }
    return section(f"process {pid}", facts | overrides)


def origins_in_use(output):
    return [program.origin for program in in_use(parse(output))]


def pod(**container):
    """Return the section of a static pod that sees the host's /srv/pki as /etc/pki."""
    volumes = [{"name": "pki", "hostPath": {"path": "/srv/pki"}}]
    mounts = [{"name": "pki", "mountPath": "/etc/pki"}]
    spec = {"containers": [{"volumeMounts": mounts, **container}], "volumes": volumes}
    return section(f"pod {MANIFEST}", {"manifest": yaml.safe_dump({"spec": spec}, sort_keys=False)})


@pytest.mark.parametrize(
    "command",
    [
        "/usr/bin/python3 /usr/bin/patroni /etc/patroni",
        "python3.13 -m patroni /etc/patroni",
        "patroni.py /etc/patroni",
        "/usr/libexec/platform-python -s /usr/bin/patroni /etc/patroni",
        "/usr/libexec/platform-python3.6 /usr/bin/patroni /etc/patroni",
    ],
)
def test_a_process_has_its_arguments_user_and_groups(command):
    (program,) = parse(process(7, command))
    assert (program.name, program.origin, program.arguments) == ("patroni", "process 7", ("/etc/patroni",))
    assert program.reader == Reader(user="105", groups=("106", "106", "999"), pid=7)


@pytest.mark.parametrize(
    "command", ["journalctl -u patroni", "sudo -u postgres patroni a.yml", "vi /etc/patroni"]
)
def test_another_program_with_patroni_in_its_arguments_is_ignored(command):
    assert parse(process(7, command) + unit("other.service", command)) == []


def test_a_running_program_counts_with_its_own_arguments_and_not_with_those_of_its_unit():
    output = unit("sql.service", "patroni /new.yml", "active", "MainPID=7")
    output += process(7, "patroni /old.yml", service="sql.service")
    (program,) = parse(output)
    assert (program.origin, program.arguments) == ("sql.service", ("/old.yml",))


def test_a_users_process_does_not_stand_for_a_system_unit_of_the_same_name():
    output = unit("sql.service", "patroni /a.yml", "active", "MainPID=7")
    output += process(9, "patroni /b", service="sql.service")  # not the unit's MainPID
    assert origins_in_use(output) == ["sql.service", "process 9"]


def test_a_setuid_program_and_a_patroni_that_only_prints_settings_are_ignored():
    # The real UID is 1000, and the effective one is root's.
    setuid = process(7, "patroni /a", status="Uid:\t1000\t0\nGid:\t1\t1\nGroups:\t\n")
    assert parse(setuid + process(8, "patroni --generate-config --dsn password=x")) == []


def test_the_api_servers_manifest_with_a_syntax_error_is_found_with_its_line():
    (program,) = parse(section(f"pod {MANIFEST}", {"manifest": "spec:\n  a: b\n c: kube-apiserver"}))
    assert program.syntax_error == f"{MANIFEST}:3"


def test_stopped_units_count_only_if_none_is_more_likely_in_use():
    """For each kind of program, an active one comes first, then a failed, an enabled and a disabled unit."""
    packaged = unit("patroni.service", "patroni /a.yml", "inactive", "UnitFileState=enabled")
    failed = unit("sql.service", "patroni /b.yml", "failed")
    api_server = unit("kube.service", "/opt/kube-apiserver")
    running = process(7, "patroni /c.yml")

    assert origins_in_use(packaged + failed + api_server) == ["sql.service", "kube.service"]
    assert origins_in_use(packaged + failed + running) == ["process 7"]
    assert [each.state for each in in_use(parse(packaged))] == [ProgramState.ENABLED]


def test_a_stopped_unit_gives_its_variables_mounts_and_the_place_of_each_flag():
    files = {
        "/u": "[Service]\n# --etcd-servers=old\nBindPaths=/srv/pki:/pki",
        "/env": '\nARGS="--etcd-servers=a;b"',
    }
    options = ("EnvironmentFiles=/env (ignore_errors=no)", "BindPaths=/srv/pki:/pki:rbind", "User=kube")
    (program,) = parse(unit("kube.service", "/opt/kube-apiserver $ARGS", "failed", *options, files=files))
    assert (program.arguments, program.reader.user) == (("--etcd-servers=a;b",), "kube")
    assert program.place_of("--etcd-servers") == "/env:2"
    assert [program.view.on_host(path) for path in ("/pki/ca", "etc/ca")] == ["/srv/pki/ca", "/etc/ca"]


def test_a_static_pod_sees_only_its_volumes_and_stands_for_its_process():
    manifest = pod(
        command=["kube-apiserver"], args=["--etcd-cafile=$(CA)"], env=[{"name": "CA", "value": "/etc/pki/ca"}]
    )
    (program,) = parse(manifest + process(7, "kube-apiserver --etcd-cafile=/old", contained="yes"))
    assert (program.origin, program.arguments) == (MANIFEST, ("--etcd-cafile=/etc/pki/ca",))
    assert [program.view.on_host(path) for path in ("/etc/pki/ca", "/etc/ca")] == ["/srv/pki/ca", None]


def test_a_process_in_a_container_is_read_through_its_root_and_once():
    facts = {"contained": "yes", "own_network": "yes"}
    (program,) = parse(
        process(7, "patroni /a.yml", **facts) + process(8, "patroni /a.yml", parent=7, **facts)
    )
    assert (program.view.on_host("/a.yml"), program.has_own_network) == ("/proc/7/root/a.yml", True)


@pytest.mark.parametrize(
    ("parent", "child"),
    [
        ("dumb-init python3 /patroni.py postgres0.yml", "python3 /patroni.py postgres0.yml"),
        ("runsv patroni", "/usr/bin/python3 /usr/local/bin/patroni /home/postgres/postgres.yml"),
    ],
    ids=["Patroni's image", "Spilo"],
)
def test_a_patroni_in_a_container_is_found_below_a_supervisor_that_names_it(parent, child):
    (program,) = parse(process(7, parent, contained="yes") + process(8, child, parent=7, contained="yes"))
    assert (program.origin, program.arguments) == ("process 8", (child.split()[-1],))


@pytest.mark.parametrize(
    ("state", "pid", "has_failed"),
    [("active", 7, False), ("activating", 0, True), ("failed", 0, True), ("inactive", 0, False)],
)
def test_systemd_says_whether_a_unit_has_failed_also_under_an_unknown_interpreter(state, pid, has_failed):
    output = unit("sql.service", "patroni /a.yml", state, f"MainPID={pid}")
    (program,) = parse(output + process(7, "pypy3 /usr/bin/patroni /a.yml", service="sql.service"))
    assert program.has_failed == has_failed


@runs("applications/find")
def test_rke2s_api_server_is_found_and_its_manifest_is_not_taken_for_the_source(tmp_path):
    folder = "/var/lib/rancher/rke2/agent/pod-manifests"
    (tmp_path / "kube-apiserver.yaml").write_text(
        "spec:\n  containers:\n  - command: [kube-apiserver]\n    args: [--etcd-servers=https://a:2379]"
    )

    class Rke2Host(LocalHost):
        """Has that folder's files in `tmp_path`, and no other folder."""

        def run(self, command):
            words = [{folder: tmp_path, "--": "--"}.get(word, tmp_path / "none") for word in command.args]
            _, output, _ = programs.run("applications/find", *words)
            return command_result(output.replace(f"@@pod {tmp_path}", f"@@pod {folder}"))

    (tmp_path / "host").mkdir()
    programs = Programs(tmp_path / "host")
    programs.add("systemctl", "true")
    (program,) = (each for each in find_programs(Rke2Host("cp1")) if each.origin.startswith(folder))
    assert program.place_of("--etcd-servers") == (
        f"{folder}/kube-apiserver.yaml:4, which RKE2 writes at each start from its own settings"
    )


@pytest.mark.parametrize(
    "manifest", ["", "spec: [", "spec: {containers: [7]}", "spec: {containers: [{command: [[]]}]}"]
)
def test_unreadable_manifests_processes_and_units_are_left_out(manifest):
    assert (
        parse(section("pod /x", {"manifest": manifest}) + section("process x", {}) + section("unit `x`", {}))
        == []
    )


@contextmanager
def running_patroni(folder):
    """Run a Python script named `patroni` that only waits. Yield its process ID once it has started."""
    script = folder / "patroni"
    script.write_text("import sys; print(flush=True); sys.stdin.read()")
    words = [sys.executable, script, str(folder)]
    variables = {"PATRONI_ETCD3_HOST": "n1", "OTHER": "secret"}
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=variables) as child:
        child.stdout.readline()
        yield child.pid


@runs("applications/find")
def test_the_script_finds_a_process_a_unit_by_its_drop_in_and_a_manifest(tmp_path):
    host = Programs(tmp_path)
    drop_in = tmp_path / "kube.service.d/a.conf"
    drop_in.parent.mkdir()
    drop_in.write_text("[Service]\nExecStart=/opt/kube-apiserver --etcd-servers=a\n")
    show = ("Id=kube.service", "ActiveState=active", f"DropInPaths={drop_in}")
    command = "ExecStart={ argv[]=/opt/kube-apiserver --etcd-servers=a ; ignore_errors=no }"
    # This systemctl shows the properties of kube.service, and knows no other unit.
    host.add(
        "systemctl", f"""case $* in *' kube.service') printf '%s\\n' {" ".join(show)} '{command}';; esac"""
    )
    (tmp_path / "api.yaml").write_text("spec: {containers: [{command: [kube-apiserver, --v=2]}]}")

    with running_patroni(tmp_path) as pid:
        # The arguments are the folders of the static pods and of the units.
        _, output, _ = host.run("applications/find", tmp_path / "none", tmp_path, "--", tmp_path)

    programs = {program.origin: program for program in parse(output)}
    patroni = programs[f"process {pid}"]
    assert (patroni.arguments, patroni.environment) == ((str(tmp_path),), {"PATRONI_ETCD3_HOST": "n1"})
    assert patroni.reader.user == str(os.getuid())
    assert programs["kube.service"].place_of("--etcd-servers") == f"{drop_in}:2"
    assert programs[f"{tmp_path}/api.yaml"].arguments == ("--v=2",)
