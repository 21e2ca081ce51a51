"""Check that the inventory's version is available: as an archive for this computer to upload, or as a host's package."""

from collections.abc import Collection, Mapping
from pathlib import Path

from ...desired.etcd.release import arch_of
from ...desired.inventory.model import ClusterSpec
from ...errors import Problem
from ...observed.host.findings import CheckResult, Grade
from ...remote.fleet import Fleet
from ...values.fix import by_hand
from ..releases import acquire
from ..releases.distribution import Offer, ask_for_offer
from .facts import Facts

LAPTOP = "laptop"  # the `node` of findings that are about this computer


def check_offers(cluster: ClusterSpec, fleet: Fleet, facts: Mapping[str, Facts]) -> list[CheckResult]:
    """Say which etcd each host's package mirror offers. Another version only warns if the wanted one is installed."""
    findings = []
    for name, answer in fleet.spread(
        fleet.among(facts).hosts, lambda host: ask_for_offer(host, refresh=True)
    ).items():
        fits = isinstance(answer, Offer) and answer.version == str(cluster.version)
        mismatch = "" if fits else f", but the inventory asks for {cluster.version}"
        if fits:
            grade = Grade.PASS
        elif facts[name].installed:
            grade = Grade.WARN
        else:
            grade = Grade.FAIL
        findings.append(CheckResult(name, "release", grade, f"its distribution {answer}{mismatch}"))
    return findings


def check_archives(cluster: ClusterSpec, facts: Collection[Facts], cache: Path) -> list[CheckResult]:
    """Look for an archive for each architecture on which a host lacks the version. Returns at most one finding."""
    arches = {arch for host in facts if not host.installed and (arch := arch_of(host.machine))}
    if facts and all(host.installed for host in facts):
        return [CheckResult(LAPTOP, "release", Grade.PASS, f"every host has etcd {cluster.version}")]
    if not arches:  # no host answered, or those that lack the version have an unsupported architecture
        return []
    messages: list[str] = []  # progress lines, such as retries, and the result for each architecture
    try:
        for arch in sorted(arches):
            where = acquire.check_availability(cluster.release, cluster.version, arch, cache, messages.append)
            messages.append(where)
    except Problem as problem:
        seen = "; ".join((*messages, problem.message))
        return [CheckResult(LAPTOP, "release", Grade.FAIL, seen, by_hand(problem.hint))]
    return [CheckResult(LAPTOP, "release", Grade.PASS, "; ".join(messages))]
