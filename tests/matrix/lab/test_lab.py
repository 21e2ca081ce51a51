"""The lab's nodes behave as complete and separate hosts.

Each node has three logins: root, ops with sudo, and admin with sudo and a password. `execute` runs as root in the
container, without SSH. `owners.me()` is `PID:START TIME` of this process; its PID makes a lab's name unique.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.features.lab import access, image, nodes
from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.machine import sh
from etcdctl_remote.local.background import in_parallel
from tests.lab import faults, owners, variants

pytestmark = pytest.mark.cluster

LabOf = Callable[..., nodes.Lab]


def ssh(
    lab: nodes.Lab, node: nodes.LabNode, command: str, *extra_options: str, user: str = "ops", stdin: str = ""
) -> subprocess.CompletedProcess[str]:
    options = [
        *extra_options,
        "-i",
        str(lab.key),
        "-F",
        "none",
        "-oBatchMode=yes",
        "-oStrictHostKeyChecking=yes",
    ]
    options += [f"-oUserKnownHostsFile={lab.known_hosts}", "-oConnectTimeout=20"]
    argv = ["ssh", *options, f"{user}@{node.address}", command]
    return subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=60, check=False)


def reaches(source: nodes.LabNode, address: str, within: int = 20) -> bool:
    """Whether a TCP connection from one node to another's sshd opens, by bash's own /dev/tcp."""
    script = 'timeout "$2" bash -c "exec 3<>/dev/tcp/$1/22" && echo yes || echo no'
    return execute(source, script, address, str(within)).strip() == "yes"


@pytest.mark.parametrize("os_name", list(image.SUITES))
def test_systemd_is_pid_1_and_runs(lab_factory: LabOf, os_name: str) -> None:
    lab = lab_factory(nodes=3, os=os_name)
    for node in lab.nodes:
        assert execute(node, "cat /proc/1/comm").strip() == "systemd"
        assert execute(node, "systemctl is-system-running || true").strip() in ("running", "degraded")
        assert f"VERSION_CODENAME={image.SUITES[os_name]}" in execute(node, "cat /etc/os-release")


def test_admin_becomes_root_with_a_password_only(lab3: nodes.Lab) -> None:
    node = lab3.nodes[0]
    old_password = access.give_password(lab3)
    password = access.give_password(lab3)
    assert ssh(lab3, node, "sudo -n id -u", user="admin").returncode != 0
    assert ssh(lab3, node, "sudo -S -p '' id -u", user="admin", stdin=f"{old_password}\n").returncode != 0
    for host in lab3.nodes:
        done = ssh(lab3, host, "sudo -S -p '' id -u", user="admin", stdin=f"{password}\n")
        assert done.stdout.strip() == "0"
        # Setting the password has left no file behind.
        assert execute(host, "ls -A /root") == ".bashrc\n.profile\n.ssh\n"


def test_root_logs_in_by_key(lab3: nodes.Lab) -> None:
    assert ssh(lab3, lab3.nodes[0], "id -u", user="root").stdout.strip() == "0"
    # ssh exits 255 if the login fails.
    assert ssh(lab3, lab3.nodes[0], "id -u", "-oPubkeyAuthentication=no", user="root").returncode == 255


@contextmanager
def neighbour() -> Iterator[Callable[[str], bool]]:
    """Simulate another machine that routes through this one. Yield a function that tells whether it reaches an sshd.

    It is a network namespace. This machine forwards its packets, as it would if it shared its connection.
    """
    name = f"lab-{os.getpid()}"
    link = f"lab{os.getpid()}"
    # `{}` becomes `-I` to insert a rule, and `-D` to delete it.
    rules = [
        [tables, "-w", "{}", "FORWARD", "-i", link, "-j", "ACCEPT"] for tables in ("iptables", "ip6tables")
    ]

    def reaches(address: str) -> bool:
        script = f"exec 3<>/dev/tcp/{address}/22 && head -c 4 <&3"
        words = ["ip", "netns", "exec", name, "timeout", "2", "bash", "-c", script]
        return subprocess.run(words, capture_output=True, check=False).stdout == b"SSH-"

    sh(["ip", "netns", "add", name])
    try:
        sh(["ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", name])
        # Configure both ends of the link: this machine's gets the addresses that end in 1, and the neighbour's those in 2.
        for in_namespace, device, host_number in (([], link, 1), (["-n", name], "eth0", 2)):
            sh(["ip", *in_namespace, "addr", "add", f"198.51.100.{host_number}/30", "dev", device])
            sh(["ip", *in_namespace, "addr", "add", f"fd00:5::{host_number}/64", "dev", device, "nodad"])
            sh(["ip", *in_namespace, "link", "set", device, "up"])
        for gateway in ("198.51.100.1", "fd00:5::1"):
            sh(["ip", "-n", name, "route", "add", "default", "via", gateway])
        for rule in rules:
            sh([word.format("-I") for word in rule])
        yield reaches
    finally:
        for rule in rules:
            subprocess.run([word.format("-D") for word in rule], capture_output=True, check=False)
        sh(["ip", "netns", "del", name])


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("ip"), reason="needs root for a network namespace")
def test_no_other_machine_reaches_a_node(lab_factory: LabOf) -> None:
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    with neighbour() as reaches:
        for address in filter(None, (node.address, node.address6)):
            # This machine has the first address of the lab's network, in IPv4 and in IPv6.
            gateway = (
                address.rpartition(".")[0] + ".1" if "." in address else address.rpartition("::")[0] + "::1"
            )
            assert not reaches(address)  # the node has no route for its answer
            # With such a route the neighbour must get through. That proves that its own network works.
            execute(node, 'ip route add default via "$1"', gateway)
            assert reaches(address), "its way is no way, and this test would prove nothing"
        faults.reboot(node)  # drops the added routes
        assert not any(reaches(address) for address in filter(None, (node.address, node.address6)))
    assert ssh(lab, node, "true").returncode == 0


def test_each_node_has_its_own_host_keys_and_machine_id(lab3: nodes.Lab) -> None:
    keys = {execute(node, "cat /etc/ssh/ssh_host_ed25519_key.pub") for node in lab3.nodes}
    ids = {execute(node, "cat /etc/machine-id") for node in lab3.nodes}
    assert len(keys) == len(ids) == 3


def test_a_node_has_no_python_curl_wget_rsync_or_etcd(lab3: nodes.Lab) -> None:
    find_tools = "for p in python3 curl wget rsync etcd; do command -v $p; done; true"
    assert execute(lab3.nodes[0], find_tools) == ""


def power_cycle(node: nodes.LabNode) -> None:
    faults.power_off(node)
    faults.power_on(node)


@pytest.mark.parametrize("restart", [faults.reboot, power_cycle])
def test_node_keeps_its_addresses_keys_and_files_across_a_reboot(
    lab3: nodes.Lab, restart: Callable[[nodes.LabNode], None]
) -> None:
    node = lab3.nodes[1]
    write(node, "/var/lib/kept", b"kept")
    show_identity = (
        "ip -o addr show dev eth0 scope global | awk '{print $4}'; cat /etc/machine-id /var/lib/kept"
    )
    before = ssh(lab3, node, show_identity).stdout
    boot_time = execute(node, "stat -c %y /proc/1")
    restart(node)
    assert node.address in before
    assert ssh(lab3, node, show_identity).stdout == before
    assert execute(node, "stat -c %y /proc/1") != boot_time


HANGING_UNIT = b"""[Service]
Type=notify
ExecStart=/bin/sleep infinity
TimeoutStartSec=infinity
[Install]
WantedBy=multi-user.target
"""


def test_reset_works_on_a_powered_off_node(lab3: nodes.Lab) -> None:
    """The node's boot waits for etcd, which waits for members that no longer exist."""
    node = lab3.nodes[1]
    write(node, "/etc/systemd/system/etcd.service", HANGING_UNIT)
    execute(node, "systemctl enable etcd.service")
    faults.power_off(node)
    faults.reset(lab3)
    state = execute(node, "! test -e /etc/systemd/system/etcd.service && systemctl is-system-running")
    assert state.strip() == "running"


def test_fill_refuses_the_test_machines_own_disk(lab3: nodes.Lab) -> None:
    with pytest.raises(Failed, match="no small disk"):
        faults.fill(lab3.nodes[0], "/opt")


@pytest.mark.timeout(30, func_only=True)
def test_a_command_that_is_stopped_and_continued_on_a_node_ends(lab3: nodes.Lab) -> None:
    """systemd does that to all processes at the end of a shutdown."""
    script = "(sleep 1; kill -CONT $$) & kill -STOP $$; echo continued"
    assert execute(lab3.nodes[0], script) == "continued\n"


def test_variants_change_the_host_and_reset_undoes_them(lab_factory: LabOf) -> None:
    lab = lab_factory(nodes=1)
    node = lab.nodes[0]
    variants.login_shell(node, "/bin/tcsh")
    variants.umask_077(node)
    variants.no_sftp(node)
    variants.foreign_locale(node)
    variants.proxies(node)
    assert ssh(lab, node, "echo $shell; umask; /usr/bin/printenv LANG http_proxy").stdout.split() == [
        "/bin/tcsh",
        "77",
        "de_DE.UTF-8",
        "http://127.0.0.1:9",
    ]
    # The error message is in German.
    assert "nicht" in ssh(lab, node, "ls /nowhere").stderr
    assert ssh(lab, node, "sudo sh -c umask").stdout.strip() == "0077"
    assert "Subsystem" not in execute(node, "sshd -T | grep -i ^subsystem || true")

    faults.reset(lab)
    plain = ssh(lab, node, 'echo "$SHELL"; umask; printenv LANG; grep ^Subsystem /etc/ssh/sshd_config')
    # LANG is unset again, so `printenv` prints nothing.
    assert plain.stdout.split()[:3] == ["/bin/bash", "0022", "Subsystem"]


def test_reset_leaves_no_trace_of_a_cluster(lab_factory: LabOf) -> None:
    lab = lab_factory(nodes=1)
    node = lab.nodes[0]
    fingerprint = "find /etc /opt /usr/local /var/lib -xdev ! -path '/var/lib/systemd/*' -type f -print0"
    fingerprint += " | sort -z | xargs -0 sha256sum; cat /etc/passwd; iptables -S"
    before = execute(node, fingerprint)
    execute(
        node,
        """useradd -r etcd; mkdir -p /etc/etcd/pki /opt/etcd/v1 /var/lib/etcd/member
        cp /bin/sleep /opt/etcd/v1/etcd; ln -s /opt/etcd/v1/etcd /usr/local/bin/etcd
        chown -R etcd /var/lib/etcd; echo changed >>/etc/hosts.allow; rm /etc/sudoers.d/ops
        printf '[Service]\\nUser=etcd\\nExecStart=/usr/local/bin/etcd 1000\\nRestart=always\\n' \
            >/etc/systemd/system/etcd.service
        systemctl daemon-reload; systemctl start etcd; iptables -A INPUT -p tcp --dport 2380 -j DROP""",
    )
    faults.reset(lab)
    assert execute(node, fingerprint) == before
    assert execute(node, "pgrep -x etcd || true; systemctl is-active etcd || true").split() == ["inactive"]


def test_up_is_idempotent_and_refuses_another_shape(
    tmp_path: Path, lab_pool: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    name = f"again-{owners.me().partition(':')[0]}"
    shape = nodes.Shape(nodes=1, owner=owners.me())
    try:
        first = nodes.up(name, shape, tmp_path)
        files = {path.name: path.stat().st_mode & 0o777 for path in (first.state, first.key, first.password)}
        assert files == {name: 0o700, "id_ed25519": 0o600, "password": 0o600}
        faults.power_off(first.nodes[0])

        # A second `up` starts the same lab again.
        messages: list[str] = []
        assert nodes.up(name, shape, tmp_path, say=messages.append) == first
        assert str(first.password) in messages[-1]
        assert ssh(first, first.nodes[0], "true").returncode == 0
        with pytest.raises(Refused, match="1 debian12"):
            nodes.up(name, nodes.Shape(nodes=2, owner=owners.me()), tmp_path)
        assert name in {lab.name for lab in nodes.list_labs()}

        first.password.unlink()  # as in a lab of an earlier release
        nodes.up(name, shape, tmp_path, say=messages.append)
        assert all(f"`{task} --name {name}`" in messages[-1] for task in ("lab.down", "lab.up"))
    finally:
        assert nodes.down(name, state=tmp_path)
    assert nodes.find(name, tmp_path) is None
    assert not first.state.exists()
    assert not nodes.down(name, state=tmp_path)


def test_sweep_removes_only_labs_of_dead_runs(tmp_path: Path, lab_pool: object) -> None:
    mine, dead = (f"{kind}-{owners.me().partition(':')[0]}" for kind in ("mine", "dead"))
    try:
        nodes.up(mine, nodes.Shape(nodes=1, owner=owners.me()), tmp_path)
        # 4194303 is the highest process ID of Linux, so the lab's owner counts as dead.
        nodes.up(dead, nodes.Shape(nodes=1, owner="4194303:1"), tmp_path)
        in_parallel(lambda _: owners.sweep(), range(2), workers=2)  # two runs may start together
        assert nodes.find(dead, tmp_path) is None
        assert nodes.find(mine, tmp_path) is not None
    finally:
        nodes.down(mine, state=tmp_path)
        nodes.down(dead, state=tmp_path)


@pytest.mark.parametrize(
    ("name", "shape"),
    [("Bad Name", nodes.Shape()), ("zero", nodes.Shape(nodes=0)), ("os", nodes.Shape(os="plan9"))],
)
def test_invalid_lab_name_size_or_os_is_a_usage_error(tmp_path: Path, name: str, shape: nodes.Shape) -> None:
    with pytest.raises(UsageError):
        nodes.up(name, shape, tmp_path)


def test_no_key_is_written_into_a_folder_the_user_does_not_own(tmp_path: Path) -> None:
    (tmp_path / "theirs").mkdir()
    (tmp_path / "lab").symlink_to(tmp_path / "theirs")
    with pytest.raises(Refused, match=re.escape(str(tmp_path / "lab"))):
        access.make_key(tmp_path / "lab")
    assert not list((tmp_path / "theirs").iterdir())
