"""One case on the nodes: make the mistake, ask the oracle, ask `status`, and judge."""

import time
from dataclasses import dataclass, replace

import yaml

from tests.cluster import adopting, drive

from . import oracle
from .cases import Case
from .screens import screen
from .verdicts import Hosts, Kind, Verdict, judge


@dataclass(frozen=True)
class Outcome:
    case: Case
    truth: oracle.Truth
    verdict: Verdict
    answer: str
    """The state and the whole advice, or the error of the task."""
    status_seconds: float = 0.0
    seconds: float = 0.0
    screen: str = ""
    """What a terminal of 100 columns shows, if `status` has advice."""


def run(cluster, case):
    began = time.monotonic()
    return replace(_outcome(cluster, case), seconds=time.monotonic() - began)


def _outcome(cluster, case):
    changed = case.applied(cluster.working)
    if case.later:  # the mistake is made in a cluster that has worked
        cluster.create_working(case.version, case.style)
        attach = adopting.inspect_hosts(cluster.lab, task="attach")
        cluster.restart(changed)
        truth = oracle.with_leases(cluster, oracle.await_settled(cluster))
    else:
        cluster.create(case.version, case.style, changed)
        truth = oracle.with_leases(cluster, oracle.await_settled(cluster))
        attach = adopting.inspect_hosts(cluster.lab, task="attach")
    if attach.code:
        return Outcome(case, truth, Verdict(Kind.NO_ANSWER, ("`attach` refuses",)), str(attach))
    hosts = _hosts(cluster, changed)
    outcome = _ask_status(cluster, case, hosts, truth)
    if outcome.verdict.hit:
        return outcome
    # On a busy machine the oracle may have asked too early, and that is not the fault of `status`.
    again = oracle.with_leases(cluster, oracle.ask(cluster, seconds=3))
    return outcome if again.kind == truth.kind else _ask_status(cluster, case, hosts, again)


def _ask_status(cluster, case, hosts, truth):
    done = drive.run(cluster.lab, "status", "-o", "json")
    if done.code:
        return Outcome(case, truth, Verdict(Kind.NO_ANSWER, ("`status` fails",)), str(done), done.seconds)
    status = done.json()
    lines = [f"[{code}] {line}" for code, line in zip(status["advice_codes"], status["advice"], strict=True)]
    answer = "\n  ".join([status["state"], *lines])
    screen_text = screen(cluster.lab) if lines else ""
    return Outcome(case, truth, judge(case, hosts, truth, status), answer, done.seconds, screen=screen_text)


def _hosts(cluster, changed):
    """Return the words for the hosts. `attach` may name a node after its member, whose name can be the mistake."""
    nodes = yaml.safe_load(cluster.lab.inventory.read_text("utf-8"))["nodes"]
    node_names = {_ssh_host(entry): name for name, entry in nodes.items()}
    wrong = [setup.host for setup in changed.values()]
    right = [setup.host for name, setup in cluster.working.items() if name not in changed]
    return Hosts(
        changed_names=frozenset(
            name for host in wrong for name in (host.name, node_names.get(host.address, host.name))
        ),
        changed_addresses=frozenset(
            address for host in wrong for address in (host.address, host.second, host.unused)
        ),
        unchanged=frozenset(word for host in right for word in (host.name, host.address)),
    )


def _ssh_host(entry):
    return entry if isinstance(entry, str) else entry.get("host") or entry.get("address")
