"""Preflight: find everything that can make a deploy fail, before the first change."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from ...desired.inventory.model import ClusterSpec
from ...errors import CommandFailed, Problem, Refused, SudoFailed
from ...observed.connectivity import firewall
from ...observed.connectivity.connections import Trial, among
from ...observed.host.findings import CheckResult, Grade, failed_check
from ...pki.generation import Generation
from ...remote.fleet import HOSTS, Fleet
from ...remote.host import Host
from ...values.groups import grouped
from .facts import Facts
from .facts import ask as ask_for_facts
from .fsync import measure
from .host_checks import RECORDED, check_hosts
from .latency import latency
from .names import names
from .network_checks import CHECK as NETWORK
from .network_checks import network_findings
from .network_probe import probe
from .release import check_archives, check_offers
from .storage import room_to_join
from .unit import can_lint, lint

Sent = Callable[[int], None]  # tells the progress display that this many more items are finished


@contextmanager
def ignore_progress(what: str, size: int) -> Iterator[Sent]:
    yield lambda count: None


@dataclass(frozen=True)
class Scope:
    """What to check besides the hosts' facts."""

    network: bool = True
    moving: bool = False
    """Whether running members move to other ports. The probe then listens on the ports that etcd does not use yet."""
    disk: bool = False
    """Measures fsync latency: takes up to 2 s and writes a temporary file."""
    units: Collection[str] = ()
    """Nodes on which to lint the new unit: takes 0.1 s of CPU each."""
    joining: Mapping[str, int] = field(default_factory=dict)
    """Bytes of the database that each of these nodes will receive."""
    ignored: Mapping[str, Collection[str]] = field(default_factory=dict)
    """By node: the checks that may fail without stopping the task, because the task will remove the cause."""
    cache: Path | None = None
    """The archive cache on this computer, for checking that the inventory's version is available."""
    part: Callable[[str, int], AbstractContextManager[Sent]] = ignore_progress
    """Shows the progress of a slow part, given its title and item count. Yields a callback for finished items."""
    skips: Callable[[str], bool] = lambda check: False
    """Says whether to leave out a check that writes a file or opens a port, as a dry run does."""


def run(
    cluster: ClusterSpec, generation: Generation, fleet: Fleet, scope: Scope = Scope()
) -> tuple[CheckResult, ...]:
    """Run all checks on the fleet's hosts at once: facts, units, then the network, then the disks.

    A host that fails to answer is a finding.
    """

    def inspect(host: Host) -> Facts:
        return ask_for_facts(cluster, cluster.node(host.name), host)

    def lint_unit(host: Host) -> CheckResult:
        return lint(cluster, generation, host, facts[host.name])

    facts, findings = _on_each(fleet, fleet.hosts, scope, "inspect the hosts", inspect)
    findings += check_hosts(cluster, generation, facts)
    findings += names(cluster, facts)
    for name in scope.joining.keys() & facts.keys():
        findings += room_to_join(cluster, facts[name], scope.joining[name])
    to_lint = [name for name in facts if name in scope.units and can_lint(facts[name])]
    if to_lint and not scope.skips("whether systemd accepts the new unit"):
        results, failures = _on_each(fleet, to_lint, scope, "verify the systemd unit", lint_unit)
        findings += (*results.values(), *failures)
    # Without the cluster's certificates, its members would reject the probe.
    if scope.network and facts and not any(finding.check == "certificates" for finding in findings):
        findings += _check_network(cluster, generation, fleet, facts, scope)
    if scope.disk:
        results, failures = _on_each(fleet, facts, scope, "measure the disks", partial(measure, cluster))
        findings += (*results.values(), *failures)
    if scope.cache and cluster.release.from_distribution:
        findings += check_offers(cluster, fleet, facts)
    elif scope.cache:
        findings += check_archives(cluster, facts.values(), scope.cache)
    order = {node.name: number for number, node in enumerate(cluster.nodes)}
    return tuple(sorted(dict.fromkeys(findings), key=lambda finding: order.get(finding.node, len(order))))


def _check_network(
    cluster: ClusterSpec, generation: Generation, fleet: Fleet, facts: Mapping[str, Facts], scope: Scope
) -> list[CheckResult]:
    """Test the connections between the hosts of `facts`, and judge their round-trip times."""
    facts = {
        name: replace(host_facts, etcd_on_other_ports=scope.moving) for name, host_facts in facts.items()
    }
    with scope.part("test the connections between the hosts", len(list(among(cluster, facts)))) as sent:
        probed = probe(cluster, generation, fleet, facts, partial(sent, 1), scope.skips)
    facts = _with_firewalls(fleet, facts, probed.trials)
    return [*network_findings(cluster, generation, facts, probed), *latency(cluster, probed.trips)]


def refuse_failing(
    cluster: ClusterSpec,
    generation: Generation,
    fleet: Fleet,
    scope: Scope = Scope(),
    leaving: Collection[str] = (),
) -> None:
    """Run the checks that can forbid a deploy; Refused lists every failure of every node at once.

    A caller may turn off `scope.network` if healthy members prove that it works.
    For nodes that are `leaving`, only the network check counts.
    """
    failures = (row for row in run(cluster, generation, fleet, scope) if row.result is Grade.FAIL)
    blocking = (row for row in failures if not _is_ignored(row, scope, leaving))
    if by_node := grouped((row.node, f"{row.check}: {row.message}") for row in blocking):
        raise Refused.unchanged(
            f"{cluster.name} cannot be deployed because host checks failed",
            "fix the problems listed above; `check` shows the results of all checks",
            {node: "\n      ".join(messages) for node, messages in by_node.items()},
        )


def _is_ignored(failure: CheckResult, scope: Scope, leaving: Collection[str]) -> bool:
    # If sudo logs its input, a plan that uploads keys refuses by itself.
    ignored = (RECORDED, *scope.ignored.get(failure.node, ()))
    return failure.check in ignored or (failure.node in leaving and failure.check != NETWORK)


def _with_firewalls(fleet: Fleet, facts: Mapping[str, Facts], trials: Iterable[Trial]) -> dict[str, Facts]:
    """Read the firewall rules at both ends of each blocked connection."""
    blocked = [trial.conn for trial in trials if trial.outcome in ("refused", "lost")]
    ends = [end for conn in blocked for end in (conn.target, conn.source)]
    rules = firewall.read_rules(fleet, ends) if ends else {}
    return {
        name: replace(host_facts, rules=rules.get(name, host_facts.rules))
        for name, host_facts in facts.items()
    }


def _on_each[T](
    fleet: Fleet, names: Collection[str], scope: Scope, title: str, work: Callable[[Host], T]
) -> tuple[dict[str, T], list[CheckResult]]:
    """Do a slow part on these hosts at once. Return the result of each host, and a failure for those that gave none."""
    with scope.part(title, len(names)) as sent:

        def counted(host: Host) -> T:
            try:
                return work(host)
            finally:
                sent(1)

        answers = fleet.spread(fleet.among(names).hosts, counted, HOSTS)
    results = {name: answer for name, answer in answers.items() if not isinstance(answer, Exception)}
    return results, [_failure(name, error) for name, error in answers.items() if isinstance(error, Exception)]


def _failure(node: str, error: Exception) -> CheckResult:
    if not isinstance(error, Problem):
        text = str(error) if isinstance(error, ValueError) else f"{type(error).__name__}: {error}"
        return CheckResult(node, "facts", Grade.FAIL, text)
    if isinstance(error, CommandFailed):
        return failed_check(node, "facts", error)
    return failed_check(node, "sudo" if isinstance(error, SudoFailed) else "ssh", error)
