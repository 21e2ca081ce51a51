"""Lint the unit that a deploy would write, on its host, before anything is changed there."""

from collections.abc import Collection

from ...desired.etcd.release import arch_of
from ...desired.host import build_host_spec, service
from ...desired.host.build_host_spec import Membership, host_spec
from ...desired.host.spec import Platform
from ...desired.host.unit_template import with_edit_as_suspect
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...errors import CommandFailed, TimedOut
from ...observed.host.findings import CheckResult, Grade
from ...pki.generation import Generation
from ...remote import units
from ...remote.host import Host
from ...values import untrusted
from .facts import Facts


def customised_nodes(cluster: ClusterSpec, nodes: Collection[str]) -> tuple[str, ...]:
    """Keep the nodes whose unit the inventory customises. The default unit is known to be good."""
    return tuple(
        node.name
        for node in cluster.nodes
        if node.name in nodes and build_host_spec.is_customised(cluster, node)
    )


def can_lint(facts: Facts) -> bool:
    return facts.init == "systemd" and "systemd-analyze" not in facts.missing_commands


def lint(cluster: ClusterSpec, generation: Generation, host: Host, facts: Facts) -> CheckResult:
    text = _render_unit(cluster, generation, facts)
    try:
        output = host.run(units.lint(cluster.paths.etcd, service.LINES), text).text
    except (CommandFailed, TimedOut) as problem:
        return _failure_finding(host.name, problem)
    return _success_finding(host.name, facts.systemd, output.splitlines())


def _success_finding(node: str, systemd: int | None, output: Collection[str]) -> CheckResult:
    """Report what systemd ignores. An output line is `/DROP-IN: REMARK`, or `without OPTION=VALUE` for one of our lines."""
    if ignored := [untrusted.line(line) for line in output if line.startswith("/")]:
        return CheckResult(
            node, "unit", Grade.WARN, f"systemd ignores lines of a drop-in: {'; '.join(ignored)}"
        )
    unsupported = [line.removeprefix(units.WITHOUT).partition("=")[0] for line in output if line]
    if unsupported:
        options = untrusted.line(", ".join(dict.fromkeys(unsupported)))
        text = f"systemd {systemd} does not support {options}: etcd runs without them"
        return CheckResult(node, "unit", Grade.PASS, text)
    return CheckResult(node, "unit", Grade.PASS, "systemd accepts the unit")


def _failure_finding(node: str, problem: CommandFailed | TimedOut) -> CheckResult:
    if isinstance(problem, CommandFailed) and problem.exit_status == units.BAD_UNIT:
        output = untrusted.line("; ".join(problem.stderr.strip().split("\n")))
        return CheckResult(node, "unit", Grade.FAIL, output, with_edit_as_suspect(units.FIX))
    return CheckResult(node, "unit", Grade.WARN, f"cannot be verified: {problem.message}")


def _render_unit(cluster: ClusterSpec, generation: Generation, host_facts: Facts) -> bytes:
    """Render the unit of a first deploy. Later units have the same lines with other values, so one lint covers them."""
    node = cluster.node(host_facts.node)
    membership = Membership(generation.token, "new", generation.node_files(node.name))
    spec = host_spec(cluster, node, membership, Platform(arch_of(host_facts.machine) or "amd64"))
    return next(file.data for file in spec.files if file.path == Layout.UNIT)
