"""The rendered files match their snapshots, are escaped, and are accepted by the programs that read them.

The files are etcd's systemd unit, and the *wrapper* etcdctl.sh, which runs etcdctl with the variables of etcdctl.env.
The *marker* is the link /etc/etcd/member, which says that the member has run. The unit's *guard* refuses a start if the
marker exists and the write-ahead log does not.
"""

import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from etcdctl_remote.desired.host import render
from etcdctl_remote.desired.host.build_host_spec import Membership, host_spec
from etcdctl_remote.desired.host.listeners import client_urls
from etcdctl_remote.desired.host.render import environment
from etcdctl_remote.desired.host.spec import Platform
from etcdctl_remote.desired.inventory.model import ClusterSpec, Version, url
from tests.unit.desired.inventories import fake_pki, parse_inventory
from tests.waiting import PATIENCE

CASES = {
    "plain": parse_inventory(),
    "ipv6": parse_inventory(
        'cluster: six\nversion: "3.6.14"\nnodes: {n1: "fd00::1", n2: "fd00::2", n3: "fd00::3"}\n'
    ),
    "nat": parse_inventory(
        'cluster: nat\nversion: "3.6.14"\nnodes:\n'
        "  n1: {address: 10.0.0.1, advertise: 203.0.113.1, host: h1}\n"
        "  n2: {address: 10.0.0.1, advertise: n2.example.org, host: h2}\n"
        "  n3: {address: 10.0.0.1, advertise: '2001:db8::3', host: h3}\n"
    ),
    "wal and metrics": parse_inventory(extra="paths: {wal: /var/lib/etcd-wal}\nports: {metrics: 2381}\n"),
    "overrides": parse_inventory(
        extra="settings: {pre-vote: null, log-rotation-config-json: '{\"maxsize\": 100}', auth-token: 'jwt,pub-key=$k%d'}\n"
        "service: {Nice: null, LimitNOFILE: 1024, MemoryLow: 200M, Environment: [GOGC=50, A=b],"
        " ReadWritePaths: /var/log/etcd, UnsetEnvironment: LD_PRELOAD}\n"
        "paths: {bin: /opt/bin, config: /etc/kv, data: /data/kv}\nports: {client: 4001, peer: 7001}\nuser: kv\n"
    ),
    "log files": parse_inventory(
        extra="settings: {log-outputs: [stderr, /var/log/etcd/etcd.log, /data/log/a.log]}\n"
    ),
    **{f"etcd {version}": parse_inventory(version=version) for version in ("3.4.45", "3.5.33", "3.7.1")},
}


def unit(cluster: ClusterSpec, **platform) -> str:
    """Render the unit of the first node."""
    spec = host_spec(
        cluster, cluster.nodes[0], Membership("token-1", "new", fake_pki()), Platform(**platform)
    )
    return {file.path: file.data.decode() for file in spec.files}["/etc/systemd/system/etcd.service"]


@pytest.mark.parametrize("key", ["ExecStartPre", "ExecStartPost"])
def test_empty_service_value_does_not_clear_the_managed_lines(key: str) -> None:
    """In systemd, an empty value clears the earlier ones. It must not clear ours, which serve the guard."""
    cleared = unit(parse_inventory(extra=f'service: {{{key}: [/bin/false, "", /bin/true]}}\n'))
    lines = [line for line in cleared.splitlines() if line.startswith(key)]
    ours = [line for line in unit(parse_inventory()).splitlines() if line.startswith(key)]
    assert lines == [*ours, f"{key}=/bin/true"]


@pytest.mark.parametrize("case", CASES)
def test_rendered_files_match_the_snapshots(case: str, snapshot: SnapshotAssertion) -> None:
    spec = host_spec(CASES[case], CASES[case].nodes[0], Membership("token-1", "new", fake_pki()), Platform())
    for file in spec.files[:3]:  # the unit, etcdctl.env and etcdctl.sh
        assert file.data.decode() == snapshot(name=file.path.rpartition("/")[2])


@pytest.mark.parametrize(("case", "selinux"), [*((case, False) for case in CASES), ("plain", True)])
def test_systemd_understands_the_unit(case: str, selinux: bool, tmp_path: Path) -> None:
    """`systemd-analyze verify` reports no problem."""
    program = shutil.which("systemd-analyze")
    if program is None:
        pytest.skip("systemd-analyze is not installed here; the lab's nodes verify every unit they get")
    # systemd checks that the program exists, so /bin/true stands in for etcd.
    text = unit(CASES[case], selinux=selinux).replace(
        f"ExecStart={CASES[case].paths.bin}/etcd ", "ExecStart=/bin/true "
    )
    path = tmp_path / "etcd.service"
    path.write_text(text, "utf-8")
    process = subprocess.run([program, "verify", str(path)], capture_output=True, text=True, timeout=PATIENCE)
    assert (process.returncode, process.stderr) == (0, "")


@pytest.mark.parametrize("case", CASES)
def test_unit_has_one_flag_per_line_sorted(case: str) -> None:
    """A diff of two units shows one line for each changed setting."""
    lines = unit(CASES[case]).splitlines()
    start = next(n for n, line in enumerate(lines) if line.startswith("ExecStart="))
    flags = []
    for line in lines[start + 1 :]:
        flags.append(line.strip(' "\\').partition("=")[0])
        if not line.endswith("\\"):
            break
    assert flags == sorted(flags)
    assert len(flags) > 20
    assert all(flag.startswith("--") for flag in flags)


def test_no_variable_clashes_with_a_flag() -> None:
    """etcd refuses to start when a setting is given as flag and as ETCD_ variable."""
    for cluster in CASES.values():
        variables = [line for line in unit(cluster).splitlines() if line.startswith("Environment=ETCD_")]
        assert variables == []


def test_only_etcd_3_4_on_arm64_needs_a_variable() -> None:
    """Without the variable, 3.4 refuses that architecture. Elsewhere etcd would warn about an unknown variable."""
    needed = ("ETCD_UNSUPPORTED_ARCH=arm64",)
    assert environment(Version(3, 4, 45), "arm64") == needed
    assert environment(Version(3, 4, 45), "amd64") == ()
    assert environment(Version(3, 5, 33), "arm64") == ()


def test_a_member_without_its_data_cannot_start() -> None:
    """If the marker exists, the write-ahead log must exist too, because it holds the member's votes."""
    lines = unit(CASES["wal and metrics"]).splitlines()
    # `|` makes the two assertions alternatives, and `!` negates: there is no marker, or there is a log.
    assert "AssertPathIsSymbolicLink=|!/etc/etcd/member" in lines
    assert "AssertPathExistsGlob=|/var/lib/etcd-wal/wal/*.wal" in lines
    assert "AssertPathExistsGlob=|/var/lib/etcd/member/wal/*.wal" in unit(CASES["plain"]).splitlines()
    assert "RequiresMountsFor=/var/lib/etcd /var/lib/etcd-wal" in lines


@pytest.mark.parametrize("present", [(), ("marker",), ("marker", "data"), ("data",)])
def test_systemd_guard_fails_only_with_a_marker_and_no_data(present: tuple[str, ...], tmp_path: Path) -> None:
    """One of the two assertions must hold: no marker yet, or the data is there."""
    program = shutil.which("systemd-analyze")
    if program is None:
        pytest.skip("systemd-analyze is not installed here; the lab wipes a member and starts it by hand")
    config = tmp_path / "config"
    data = tmp_path / "data"
    config.mkdir()
    data.mkdir()
    if "marker" in present:
        # Dangling on purpose: a lost identity file must not open the guard.
        (config / "member").symlink_to("identity")
    if "data" in present:
        (data / "member/wal").mkdir(parents=True)
        (data / "member/wal/0-0.wal").touch()
    lines = [
        line.replace("/etc/etcd", str(config)).replace("/var/lib/etcd", str(data))
        for line in unit(CASES["plain"]).splitlines()
        if line.startswith("AssertPath")
    ]
    process = subprocess.run([program, "condition", *lines], capture_output=True, text=True, timeout=PATIENCE)
    assert process.returncode == (1 if present == ("marker",) else 0), process.stderr


@pytest.mark.parametrize(("marked", "has_log"), [(False, False), (True, False), (True, True)])
def test_under_selinux_only_a_command_follows_the_link_to_the_log(marked, has_log, tmp_path):
    """SELinux may forbid systemd to follow a link to the log, so an `ExecStartPre` command is the guard there."""
    (tmp_path / "log").mkdir()
    (tmp_path / "wal").symlink_to("log")
    if marked:
        (tmp_path / "member").symlink_to("identity")
    if has_log:
        (tmp_path / "log/0-0.wal").touch()

    text = unit(CASES["plain"], systemd=252, selinux=True)
    # The assertions stand only in the section [X-Guard], which systemd ignores.
    without_guard_section = re.sub(r"(?s)\n\[X-Guard\]\n.*?\n\[", "\n[", text)  # up to the next section
    assert "\nAssert" not in without_guard_section

    # Run the guard's command on the test's files, with `echo` in place of `systemctl`.
    (command,) = re.findall(r"^ExecStartPre=\+(.*\.wal.*)", text, re.M)
    local_command = command.replace("/etc/etcd", str(tmp_path)).replace("/var/lib/etcd/member", str(tmp_path))
    process = subprocess.run(shlex.split(local_command.replace("systemctl", "echo")), capture_output=True)

    stop = b"stop --no-block --job-mode=ignore-dependencies %n\n"
    has_lost_log = marked and not has_log
    assert (process.returncode, process.stdout) == ((1, stop) if has_lost_log else (0, b""))


def test_unit_for_selinux_keeps_the_digest_and_the_assertions():
    # Another digest would restart etcd.
    pattern = "^(?:Assert|Environment=ETCDCTL_REMOTE_DIGEST=).*"
    usual = re.findall(pattern, unit(CASES["wal and metrics"], selinux=False), re.M)
    confined = re.findall(pattern, unit(CASES["wal and metrics"], selinux=True), re.M)
    assert (len(confined), confined) == (3, usual)  # two assertions and the digest


def test_proxy_variables_are_unset_in_upper_and_lower_case() -> None:
    """Peer traffic would otherwise go through the proxy."""
    line = next(line for line in unit(CASES["plain"]).splitlines() if line.startswith("UnsetEnvironment="))
    unset = line.removeprefix("UnsetEnvironment=").split()
    assert {"HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "no_proxy", "ALL_PROXY"} <= set(unset)


@pytest.mark.parametrize(
    ("address", "bound"),
    [
        ("10.0.0.1", ("10.0.0.1", "127.0.0.1")),
        ("fd00::1", ("fd00::1", "::1")),
        ("127.0.0.1", ("127.0.0.1",)),
        ("::1", ("::1",)),
    ],
)
def test_the_client_port_binds_the_loopback_of_its_family(address: str, bound: tuple[str, ...]) -> None:
    """The other IP family may be disabled. No address is listed twice."""
    cluster = parse_inventory(f'cluster: one\nversion: "3.6.14"\nnodes: {{n1: "{address}"}}\n')
    assert client_urls(cluster, cluster.nodes[0]) == tuple(url(host, 2379) for host in bound)


@pytest.mark.parametrize(
    ("value", "written"),
    [
        ("--a=b", "--a=b"),
        ("--a=50%", "--a=50%%"),
        ("--a=$HOME", "--a=$$HOME"),
        ("--a=b c", '"--a=b c"'),
        ('--a={"b": 1}', '"--a={\\"b\\": 1}"'),
        ("--a=b\\c", '"--a=b\\\\c"'),
        ("--a='b'", "\"--a='b'\""),
        ("--a=;", '"--a=;"'),
        ("", '""'),
    ],
)
def test_argument_is_escaped_for_systemd(value: str, written: str) -> None:
    assert render.escape_argument(value) == written


def _as_systemd_reads(text: str) -> str:
    """Unquote one word as systemd.syntax(7) describes it."""
    if text.startswith('"'):
        assert text.endswith('"')
        text = text[1:-1]
        out = ""
        rest = iter(text)
        for char in rest:
            assert char != '"'
            out += next(rest) if char == "\\" else char
        text = out
    return text.replace("%%", "%").replace("$$", "$")


@given(st.text(st.characters(min_codepoint=32, max_codepoint=126), max_size=40))
def test_any_printable_argument_survives_systemd_parsing(value: str) -> None:
    assert _as_systemd_reads(render.escape_argument(value)) == value


@pytest.fixture
def wrapper(tmp_path: Path) -> Path:
    """The wrapper on this machine, around an etcdctl that prints its environment and arguments."""
    places = f"paths: {{bin: {tmp_path}/bin, config: {tmp_path}/conf}}\n"
    # pytest's folder may be in /tmp, which the unit would hide.
    cluster = parse_inventory(extra=places + "service: {PrivateTmp: null}\n")
    (tmp_path / "bin").mkdir()
    (tmp_path / "conf").mkdir()
    (tmp_path / "conf/etcdctl.env").write_text(render.etcdctl_env(cluster, cluster.nodes[0]), "utf-8")
    script = tmp_path / "bin/etcdctl.sh"
    script.write_text(render.etcdctl_sh(cluster), "utf-8")
    fake = tmp_path / "bin/etcdctl"
    # It prints the sorted ETCDCTL_ variables, and then each argument as <argument>.
    fake.write_text('#!/bin/sh\nenv | grep ^ETCDCTL_ | sort\nprintf "<%s>\\n" "$@"\n', "utf-8")
    for path in (script, fake):
        path.chmod(0o755)
    return script


def run_wrapper(script: Path, *args: str) -> list[str]:
    process = subprocess.run([script, *args], capture_output=True, text=True, timeout=PATIENCE, check=True)
    return process.stdout.splitlines()


def test_wrapper_sets_endpoint_and_certificates_and_passes_arguments(wrapper: Path) -> None:
    output = run_wrapper(wrapper, "put", "a key", "--", "--endpoints=x")
    assert "ETCDCTL_ENDPOINTS=https://10.0.0.11:2379" in output
    assert f"ETCDCTL_KEY={wrapper.parents[1]}/conf/pki/current/etcdctl.key" in output
    assert not any(line.startswith("ETCDCTL_API") for line in output)
    assert output[-4:] == ["<put>", "<a key>", "<-->", "<--endpoints=x>"]


def test_the_wrapper_ignores_the_hosts_proxy(wrapper: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Logins get these variables from /etc/environment, and etcdctl would connect to the proxy."""
    for name in ("https_proxy", "HTTPS_PROXY", "http_proxy", "ALL_PROXY"):
        monkeypatch.setenv(name, "http://127.0.0.1:3128")
    wrapper.with_name("etcdctl").write_text("#!/bin/sh\nenv\n", "utf-8")
    assert [line for line in run_wrapper(wrapper) if "127.0.0.1:3128" in line] == []


@pytest.mark.parametrize("flag", ["cacert", "cert", "dial-timeout", "endpoints", "key"])
@pytest.mark.parametrize("spelled", ["--{}=x", "--{} x"])
def test_wrapper_omits_the_variable_of_a_flag_that_was_typed(wrapper: Path, flag: str, spelled: str) -> None:
    """etcdctl fails if a setting is given both as a flag and as a variable."""
    output = run_wrapper(wrapper, *spelled.format(flag).split(), "get", "k")
    names = {line.partition("=")[0] for line in output if line.startswith("ETCDCTL_")}
    assert len(names) == 4  # the wrapper sets five
    assert f"ETCDCTL_{flag.upper().replace('-', '_')}" not in names


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("setpriv"), reason="needs root to become nobody")
def test_wrapper_without_permission_suggests_sudo_or_the_etcd_group(wrapper: Path) -> None:
    # Let the user `nobody` (65534) reach the wrapper, but not its configuration.
    for folder in wrapper.parents:
        if not folder.stat().st_mode & 0o001:
            folder.chmod(0o755)
    (wrapper.parents[1] / "conf").chmod(0o700)
    command = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", str(wrapper), "get", "k"]
    process = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE)
    assert process.returncode == 1
    assert "use sudo, or join the group etcd" in process.stderr
