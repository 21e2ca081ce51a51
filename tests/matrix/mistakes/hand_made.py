"""The hand-made cluster on lab nodes: three members, and a fourth host for its clients."""

import base64
import io
import tarfile
import time
from contextlib import contextmanager
from dataclasses import replace

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests.cluster import adopting, attached, preinstalled
from tests.lab.fixture_types import NEWEST
from tests.waiting import until

from . import oracle
from .certificates import CLIENT, Certificate, key_pem
from .setups import CA, CA_NAME, DATA, USER, File, Host, key_of, working_setups
from .styles import PROGRAM, UNIT, all_files

# Names are looked up only in /etc/hosts, so that no DNS query for an unknown name leaves the lab.
PREPARE = """set -e; useradd -r -U "$1"; ip address replace "$2/24" dev eth0
sed -i '/^hosts:/d' /etc/nsswitch.conf; echo 'hosts: files' >>/etc/nsswitch.conf"""
LINK_PROGRAMS = """set -e; rm -f /usr/local/bin/etcd*
find /opt/etcd -type f -name 'etcd*' -perm -100 -exec ln -t /usr/local/bin {} +; rm -r /opt/etcd"""
WIPE = f"""systemctl stop --no-block etcd planted; systemctl kill -s KILL etcd; systemctl stop etcd planted
systemctl reset-failed; iptables -w -F INPUT; iptables -w -F OUTPUT
rm -rf /etc/etcd {DATA} {UNIT} /var/lib/etcdctl-remote; chmod 755 {PROGRAM}
journalctl -q --sync; journalctl -q --rotate --vacuum-time=1us; :"""
# Unpacks the archive $1 in /, and deletes the files that follow as arguments.
UNPACK = 'set -e; echo "$1" | base64 -d | tar -C / -xpf -; shift; rm -f "$@"'
OWN_DATA = f'install -d -m 700 {DATA}; chown "$1:" {DATA}'
# `enable` also reloads. systemd refuses to start a unit that it could not read, which the oracle then notices.
START = "systemctl enable -q etcd; systemctl start --no-block etcd; :"
CLOSE = 'iptables -w -A INPUT -p tcp --dport "$1" -j "$2"'
LISTEN = (
    "$s = IO::Socket::INET->new(LocalPort => shift, Listen => 9, ReuseAddr => 1) or die; 1 while $s->accept"
)
PLANT = 'systemd-run -q --collect -u planted -p RuntimeMaxSec=300 -p LimitNOFILE=2048 "$@"'


class HandMade:
    """A lab on which clusters are installed by hand, one after the other."""

    def __init__(self, lab, release):
        self.whole_lab = lab
        self.lab = replace(lab, nodes=lab.nodes[:-1])
        self.client = lab.nodes[-1]
        self.ca = Certificate(CA_NAME)
        self.application = Certificate("application", self.ca, usages=(CLIENT,))
        """The client certificate that the oracle presents to the members."""
        self.working = working_setups(
            [host_of(node) for node in self.lab.nodes], host_of(self.client), self.ca
        )
        self.setups = {}
        """What each member's host has now. `working` has the setups without any mistake."""
        self.style = ""
        self.has_key = False
        """Whether the oracle's key was written."""
        self._release = release
        self._version = ""

    def create(self, version, style, changed=None):
        """Start a new cluster, and do not wait for it. `changed` has the setups that differ from the working ones."""
        self.wipe()
        self._install_release(version)
        self.setups = {}
        self.style = style
        self.has_key = False
        self.give_client(oracle.CERTIFICATE, self.application)
        self.edit(self.working | (changed or {}))
        each(self.lab.nodes, self._start)

    def create_working(self, version, style, changed=None):
        self.create(version, style, changed)
        self.await_working()
        oracle.write_key(self)
        self.has_key = True

    def create_attached(self, version=NEWEST, style="variables", changed=None):
        self.create_working(version, style, changed)
        adopting.attach(self.lab)

    def await_working(self):
        until(lambda: not oracle.ask(self).broken, lambda: oracle.ask(self), pause=0.2)

    def edit(self, changed):
        """Write the files that differ, without a reload or a restart."""

        def write(name):
            before = all_files(self.setups[name], self.style) if name in self.setups else {}
            after = all_files(changed[name], self.style)
            new = {path: file for path, file in after.items() if before.get(path) != file}
            execute(self.lab.node(name), UNPACK, pack_files(new), *(before.keys() - after.keys()))

        each(list(changed), write)
        self.setups |= changed

    def restart(self, changed):
        """Edit, reload and restart. Members stop in turn, because a leader waits long for a successor that stops too."""
        nodes = [self.lab.node(name) for name in changed]
        for node in nodes:
            execute(node, "systemctl stop etcd")
        self.edit(changed)
        each(nodes, self._start)

    def give_client(self, path, certificate):
        files = {
            CA: File(self.ca.pem()),
            path: File(certificate.pem()),
            key_of(path): File(key_pem(certificate.key), mode=0o600),
        }
        execute(self.client, UNPACK, pack_files(files))

    def wipe(self):
        each(self.whole_lab.nodes, lambda node: execute(node, WIPE))
        attached.remove_local_files(self.lab)

    def _install_release(self, version):
        if version != self._version:
            preinstalled.preinstall(self.whole_lab, version, self._release(version))
            each(self.whole_lab.nodes, lambda node: execute(node, LINK_PROGRAMS))
            self._version = version

    def _start(self, node):
        setup = self.setups[node.name]
        execute(node, OWN_DATA, setup.data_owner)
        for command in setup.commands:
            execute(node, command)
        for port, target in setup.closed.items():
            execute(node, CLOSE, port, target)
        for port in setup.taken:
            _occupy_port(node, port)
        execute(node, START)


@contextmanager
def hand_made(lab, release):
    """Prepare a fresh lab of four. Afterwards no process, key or second address is left."""
    cluster = HandMade(lab, release)
    try:
        each(lab.nodes, lambda node: execute(node, PREPARE, USER, host_of(node).second))
        yield cluster
    finally:
        cluster.wipe()
        each(lab.nodes, remove_second_address)


def host_of(node):
    return Host(node.name, node.address)


def remove_second_address(node):
    execute(node, 'ip address del "$1/24" dev eth0 || :', host_of(node).second)


def plant(node, *words):
    """Run a program beside etcd, until the next wipe and for five minutes at most."""
    execute(node, PLANT, *(word.replace("$", "$$") for word in words))


def plant_repeating(node, *words):
    """Plant a command that runs twice a second."""
    plant(node, "sh", "-c", 'while sleep 0.5; do "$@"; done', "sh", *words)


def await_logged(node, text, times=1):
    """Wait until the journal of etcd's unit has these words of etcd or systemd."""
    count = 'journalctl -q -u etcd -o cat | grep -cF "$1"; :'
    until(lambda: int(execute(node, count, text)) >= times, f"{text} on {node.name}", pause=0.3)


def _occupy_port(node, port):
    plant(node, "perl", "-MIO::Socket::INET", "-e", LISTEN, port)
    until(lambda: execute(node, 'ss -Hltn "sport = :$1"', port), f"a listener on {port}", pause=0.05)


def pack_files(files):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for path, file in files.items():
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.size = len(file.content)
            entry.mode = file.mode
            entry.uname = entry.gname = file.owner
            entry.mtime = int(time.time())
            tar.addfile(entry, io.BytesIO(file.content))
    return base64.b64encode(archive.getvalue()).decode()
