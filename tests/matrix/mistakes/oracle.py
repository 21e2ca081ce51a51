"""Whether a cluster is broken: etcdctl asks each member at its advertised URL, from another host."""

import json
import re
import time
from dataclasses import dataclass, field

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each

from .setups import CA, PKI, key_of

CERTIFICATE = f"{PKI}/application.pem"
KEY = "precious"
DEFAULT_URL = "http://localhost:2379"
"""What etcd advertises without the setting."""
SETTLE_SECONDS = 7.0
"""Seconds after which a member that runs and is not ready counts as broken."""
UNIT_STATE = "systemctl show -p SubState -p NRestarts etcd"


@dataclass(frozen=True)
class Truth:
    """What the oracle has found."""

    unusable: dict
    """For each host whose member is unusable, the reason."""
    clients_only: bool = False
    """Whether the members are ready and form the cluster that they should, so that only clients fail."""
    units: dict = field(default_factory=dict)
    """Whether each member is `ready`, is `starting`, or has `ended` by itself."""

    @property
    def broken(self):
        return bool(self.unusable)

    @property
    def kind(self):
        if not self.broken:
            return "works"
        return "clients" if self.clients_only else "broken"

    def __str__(self):
        return "\n  ".join([self.kind, *(f"{name}: {why}" for name, why in self.unusable.items())])


def await_settled(cluster):
    """Ask until the cluster works, until more waiting would change nothing, or until time is up."""
    deadline = time.monotonic() + SETTLE_SECONDS
    previous = Truth(unusable={})
    while (truth := ask(cluster)).broken and not _is_final(truth, previous) and time.monotonic() < deadline:
        previous = truth
    return truth


def _is_final(truth, previous):
    """Whether waiting is useless. A ready member must fail twice, because it may have become ready after the read."""
    failed_before = {name for name in previous.unusable if previous.units[name] == "ready"}
    return all(
        truth.units[name] == "ended" or (truth.units[name] == "ready" and name in failed_before)
        for name in truth.unusable
    )


# `seconds` is the timeout of each read.
def ask(cluster, seconds=1.5):
    names = list(cluster.setups)
    answers = dict(zip(names, each(names, lambda name: _read(cluster, name, seconds)), strict=True))
    units = dict(zip(names, each(cluster.lab.nodes, _unit_state), strict=True))
    replies = {name: answer for name, answer in answers.items() if isinstance(answer, dict)}
    failed = {name: f"{units[name]}; {answer}" for name, answer in answers.items() if name not in replies}
    strays = _stray_members(replies, cluster.has_key)
    ready = all(state == "ready" for state in units.values())
    # If all units are ready and the members form the right cluster, a failure concerns only the clients.
    return Truth(
        unusable=failed | _duplicate_members(replies) | strays, clients_only=ready and not strays, units=units
    )


def with_leases(cluster, truth):
    """If all members answer, also renew a lease through each of them, under each leader.

    Reads need a connection in only one direction. But a follower must dial the leader to renew a client's lease.
    """
    if truth.broken:
        return truth
    urls = {name: advertised_url(cluster, name) for name in cluster.setups}
    lease = etcdctl(cluster, "lease", "grant", "600").split()[1]
    for leader in urls:
        member_id = _read(cluster, leader, seconds=5)["header"]["member_id"]
        move = etcdctl_words(",".join(urls.values()), seconds=20)
        execute(cluster.client, '"$@"', *move, "move-leader", f"{member_id:x}")
        if failing := [name for name, url in urls.items() if not _renews(cluster, url, lease)]:
            return Truth(dict.fromkeys(failing, f"renews no lease while {leader} leads"), units=truth.units)
    return truth


def _renews(cluster, url, lease):
    renew = (*etcdctl_words(url, seconds=5), "lease", "keep-alive", "--once", lease)
    return "keepalived" in execute(cluster.client, 'timeout 5 "$@" 2>&1; :', *renew)


def etcdctl_words(url, seconds, certificate=CERTIFICATE):
    tls = [f"--cacert={CA}", f"--cert={certificate}", f"--key={key_of(certificate)}"]
    waits = [f"--dial-timeout={seconds}s", f"--command-timeout={seconds}s"]
    return ["/usr/local/bin/etcdctl", f"--endpoints={url}", *tls, *waits]


def etcdctl(cluster, *words):
    """Run a command that has to succeed, through the first member."""
    return execute(cluster.client, '"$@"', *etcdctl_words(advertised_url(cluster, "n1"), seconds=20), *words)


def write_key(cluster):
    etcdctl(cluster, "put", KEY, "kept")


def advertised_url(cluster, name):
    return cluster.setups[name].settings.get("advertise-client-urls", DEFAULT_URL)


def _unit_state(node):
    state = dict(line.split("=") for line in execute(node, UNIT_STATE).split())
    if state["SubState"] == "running":
        return "ready"
    has_ended = state["SubState"] in ("auto-restart", "failed", "dead") or state["NRestarts"] != "0"
    return "ended" if has_ended else "starting"


def _read(cluster, name, seconds):
    """Return the answer to a linearizable read, or the error as a text."""
    url = advertised_url(cluster, name)
    output = execute(cluster.client, '"$@" 2>&1; :', *etcdctl_words(url, seconds), "get", KEY, "-w", "json")
    last = output.strip().rpartition("\n")[2]
    if last.startswith('{"header"'):
        return json.loads(last)
    details = re.findall(r'"error":"(.*)"', output)
    return f"{url}: {(details[-1] if details else last)[-200:]}"


def _duplicate_members(replies):
    ids = [answer["header"]["member_id"] for answer in replies.values()]
    duplicates = [name for name, answer in replies.items() if ids.count(answer["header"]["member_id"]) > 1]
    return dict.fromkeys(duplicates, f"one member answers at the URLs of {' and '.join(duplicates)}")


def _stray_members(replies, has_key):
    """Return the members that answer, but form different clusters or have lost the key, each with the reason."""
    clusters = {name: answer["header"]["cluster_id"] for name, answer in replies.items()}
    if len(set(clusters.values())) > 1:
        return {name: f"is in the cluster {cluster:x}" for name, cluster in clusters.items()}
    return {name: "has lost the key" for name, answer in replies.items() if has_key and not answer.get("kvs")}
