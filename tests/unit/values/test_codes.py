"""Scripts act on the codes in JSON. A code may be added here, but never changed or removed.

The lists below are the promised codes. The tests collect the codes in use from the package's syntax trees, and compare.
A *sentence* is a message with a code: `Coded("behind", "n2 is behind")`, or a `Finding`.
"""

import ast
import copy
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

import etcdctl_remote
from etcdctl_remote.console.terminal import failures
from etcdctl_remote.engine.rollout.checks.safety import refuse_unsafe
from etcdctl_remote.errors import HostKeyRefused, Refused, SudoFailed, gather, none_reached
from etcdctl_remote.features.status.views import reports
from etcdctl_remote.observed.certificates.report_model import Validity
from etcdctl_remote.observed.state import Data
from etcdctl_remote.plan.permit import permit
from etcdctl_remote.plan.quorum_gate import Act, Intent
from etcdctl_remote.plan.step import Stage
from etcdctl_remote.values.codes import Coded, code_of
from etcdctl_remote.values.dangers import Circumstance, Purpose
from tests.simulation.builders import deployed_world, desired_cluster
from tests.unit.observed.host_states import HANGING_HOST, healthy_hosts, serving_host, status_of, stopped_host
from tests.unit.plan.clusters import Voter, cluster_state
from tests.unit.plan.executor_harness import ExecutorHarness
from tests.unit.syntax import find_all, name_of, package_sources, tree_of

PACKAGE = Path(etcdctl_remote.__file__).parent

ERRORS = """
command-failed, compacted, connection-lost, failed, host-key, interrupted, inventory, locked, login,
no-terminal, not-ours, nothing-to-salvage, overdue, refused, sudo, timed-out, unreachable, usage
"""
# The codes of risks, refusals and advice.
SENTENCES = """
adoption-unfinished, alarm, already-voter, auth-denied, auth-off, backup-damaged, backup-differs, backup-not-stored,
backup-unconfirmed, backup-undone, backup-late, ca-keys-not-copied, renewal-incomplete, warning,
backup-passed-over, backups-vanished,
backup-untested, backups-exist, behind, ca-keys-lost, ca-replacement-unfinished, certificate-expired,
certificate-expiring, client-api, client-endpoint, client-failing, client-file, client-login, client-port-closed,
client-not-reloaded,
client-rejected, client-settings, client-url-fails, cloned-host, connection-limit, corrupt, data-differs, data-lost,
disk-nearly-full,
destroyed, disk-unmounted, downgrade-unfinished, etcd-error, even-voters, few-inodes, fewer-keys, first-identity,
foreign-endpoint, frozen, host-busy, hosts-blank, inventory-outdated, just-booted, known-bugs, learner, locks-out,
log-began-anew, masked, member-change-unfinished, members-differ, mixed-versions, namespace-orphaned,
namespace-terminating, needs-repair, never-started, new-address, newer-data, newer-patch, no-cause-found, no-leader,
no-other-leader, no-peer-link, no-quorum, no-response, no-spare, no-tls, no-writes, not-a-member, not-adoptable,
not-checked, not-in-inventory, not-in-plan, not-installed, not-managed, not-ours, not-replaceable, not-running,
only-voter, other-version, outage, password-change-unfinished, patroni-paused, plain-clients, quorum-unknown,
quota-nearly-full, replaceable, restart-pending, restarting, restore-leftovers, restore-unfinished, revision-fell,
change-running, change-unfinished, keys-still-work, last-endpoint, limits-need-auth, revocation-unfinished,
schedule-failed, schedule-incomplete, security-holes, serves-alone, several-clusters, keys-not-found, other-history,
no-backup, several-etcd,
node-leaving, renewal-left, separate-changes, spare-in-use, start-unguarded,
store-missing, store-not-shared, store-outdated, tls-differs, told-to-stop, too-few-voters, too-slow, unhealthy,
unit-disabled, unknown-data, unknown-version, unreachable, upgrade-unfinished, v2-clients, v2-keys,
version-change-unfinished, wrong-certificate, wrong-data, wrong-member-list, wrong-name,
bad-link, busy-neighbour, cpu-limit, crashing, large-lists, large-log, many-logins, many-watches, memory-limit, paused,
short-timeouts, slow-disk, stopped
"""
PURPOSES = """
destroys, foreign-backup, healthy-voter, inventory-outdated, loses-writes, not-running, rebuilds, replaces-installation,
store-outdated
"""
CIRCUMSTANCES = """
apiserver, breaks-objects, brings-back, deletes-backups, deletes-dependents, deletes-disk, existing-user,
gives-up-writes, known-bugs, lets-in, locks-out, maybe-zombie, no-backup, no-tls, not-compared,
other-manager, plain-clients, repeats-restore, reverts-access, revisions-go-back, serves-alone,
several-deletions, stale-leader, starts-empty,
loses-store, unchosen-upgrade, applies-edits, exposes-backup,
unknown-encryption-key, unknown-serial, unread-backups, unverified-backup, v2-keys
"""
CHECKS = """
access, address, application, architecture, certificates, client, clients, clock, commands, config, data, disk,
facts, fapolicyd, firewall, fsync, gateway,
inventory, latency, limits, member, memory, mounts, names, needrestart, network, os, owner, package, peers, ports, programs,
proxy, release, sandbox, selinux, service, ssh, store, sudo, sudo log, systemd, unit
"""
CERTIFICATES = """
differs from disk, differs from laptop, expired, expiring, former, missing, not loaded, not seen, not yet valid, ok,
open key, refused, retired, revoked, unreadable, wrong issuer, wrong key, wrong names, wrong usages
"""
WITH_OTHER_CODES = ("Exit", "Run")
"""Their `code=` is an exit status, or is read from a journal."""


@cache
def modules() -> list[ast.Module]:
    return [tree_of(source) for source in package_sources().values()]


def split_codes(codes: str) -> set[str]:
    return {code.strip() for code in codes.split(",")}


def arguments(function: str, position: int, among: int = 1) -> Iterator[str]:
    """Yield the strings that the package passes to `function` at `position`, in calls with at least `among` arguments."""
    for module in modules():
        for call in find_all(module, ast.Call):
            if name_of(call.func) == function and len(call.args) + len(call.keywords) >= among:
                yield from texts(call.args[position], module)


def named_arguments(*names: str) -> Iterator[str]:
    """Yield the strings that the package passes under these names, and the defaults of such parameters."""
    for module in modules():
        for call in find_all(module, ast.Call):
            if name_of(call.func) not in WITH_OTHER_CODES:
                given = (keyword.value for keyword in call.keywords if keyword.arg in names)
                yield from (text for value in given for text in texts(value, module))
        for signature in find_all(module, ast.arguments):
            last_first = zip(reversed(signature.args), reversed(signature.defaults), strict=False)
            for parameter, default in (
                *last_first,
                *zip(signature.kwonlyargs, signature.kw_defaults, strict=True),
            ):
                if default and parameter.arg in names:
                    yield from filter(None, texts(default, module))


def texts(value: ast.expr, module: ast.Module) -> Iterator[str]:
    """Yield the strings that an expression can have: a literal, both branches of `a if c else b`, or a variable's values.

    A parameter and the code of another object yield nothing, because their literals are found where they are written.
    """
    match value:
        case ast.Constant(value=str(text)):
            yield text
        case ast.IfExp():
            yield from (*texts(value.body, module), *texts(value.orelse, module))
        case ast.Attribute(value=ast.Name(id="Validity")):
            pass  # the verdicts on certificates have a list of their own
        case ast.Attribute(value=ast.Name(id="Failed" | "Unreachable"), attr="code"):
            pass  # so have the codes of errors
        case ast.Name(id=name):
            for each in assigned_values(name, find_all(module, ast.Assign)):
                yield from texts(each, module)
        case _:
            assert ast.unparse(value) in ("problem.code", "danger.code", "rule.code", "self.code"), (
                "write the code out"
            )


def assigned_values(name: str, nodes: Iterable[ast.AST]) -> Iterator[ast.expr]:
    """Find the VALUE of each statement `name = VALUE` among these nodes."""
    return (n.value for n in nodes if isinstance(n, ast.Assign) and ast.unparse(n.targets[0]) == name)


def test_the_codes_of_errors_are_unchanged() -> None:
    classes = (node for module in modules() for node in module.body if isinstance(node, ast.ClassDef))
    codes = assigned_values("code", (statement for each in classes for statement in each.body))
    assert set(map(ast.literal_eval, codes)) == split_codes(ERRORS)


def test_the_codes_of_risks_refusals_and_advice_are_unchanged() -> None:
    functions = ("Coded", "Finding", "Rule", "client_fault", "reports")
    codes = {code for function in functions for code in arguments(function, position=0)}
    assert {*codes, *named_arguments("code", "other_code")} == split_codes(SENTENCES)


def test_the_codes_of_dangers_and_their_kinds_are_unchanged() -> None:
    assert set(Purpose) == split_codes(PURPOSES)
    assert set(Circumstance) == split_codes(CIRCUMSTANCES)
    assert set(Purpose).isdisjoint(Circumstance)


def test_the_manual_explains_each_code_of_allow() -> None:
    section = (
        (PACKAGE.parent / "docs/safety.md").read_text("utf-8").split("\n## Dangers\n")[1].split("\n#")[0]
    )
    assert re.findall(r"^\| `(.+?)` \|", section, re.M) == list(Circumstance)


def test_the_names_of_checks_are_unchanged() -> None:
    of_hosts = arguments("finding", position=0, among=3)  # other methods of that name take no grade
    others = (*arguments("CheckResult", position=1), *arguments("failed_check", position=1))
    assert {*of_hosts, *others} == split_codes(CHECKS)


def test_the_verdicts_on_certificates_are_unchanged() -> None:
    assert set(Validity) == split_codes(CERTIFICATES)


def test_the_manual_lists_only_codes_that_exist() -> None:
    section = (PACKAGE.parent / "docs/tasks.md").read_text("utf-8").split("\n## Codes in JSON\n")[1]
    # The codes are in the last column of the section's tables.
    cells = re.findall(r"\| ([^|]*) \|$", section.split("\n#")[0], re.M)
    named = set(re.findall("`(.+?)`", " ".join(cells)))
    assert "outage" in named
    assert named <= split_codes(ERRORS) | split_codes(SENTENCES) | {*Purpose, *Circumstance}


@pytest.mark.parametrize(
    # The state of n3, the codes of the advice, and the member's own error code.
    ("n3", "advice", "error"),
    [
        pytest.param(serving_host("n3"), [], None, id="healthy"),
        pytest.param(stopped_host("n3"), ["unhealthy"], "not-running", id="stopped"),
        pytest.param(HANGING_HOST, ["unhealthy"], "no-response", id="hanging"),
        pytest.param(
            replace(serving_host("n3"), missing_files=("/usr/local/bin/etcd",)),
            ["needs-repair"],
            None,
            id="without its binary",
        ),
        pytest.param(
            replace(stopped_host("n3"), missing_files=("/usr/local/bin/etcd",)),
            ["needs-repair"],
            "not-running",
            id="stopped without its binary",
        ),
        pytest.param(None, ["unreachable"], "unreachable", id="unreachable"),
    ],
)
def test_status_gives_the_code_of_a_members_fault(n3, advice, error) -> None:
    others = {name: host for name, host in healthy_hosts().items() if name != "n3"}
    status = status_of({**others, "n3": n3}) if n3 else status_of(others, n3="timed out")
    document = reports.status_document(status)
    assert (document["advice_codes"], document["members"][2]["error_code"]) == (advice, error)


def test_each_host_of_an_error_keeps_its_own_code() -> None:
    problems = {"n1": HostKeyRefused("n1: its key has changed"), "n2": SudoFailed("n2: no sudo")}
    for error in (gather(problems, "connect"), none_reached(problems)):
        document = failures.document(error)
        assert (document["error_code"], document["host_codes"]) == (
            "unreachable",
            {"n1": "host-key", "n2": "sudo"},
        )


def test_a_gate_that_closes_during_a_run_gives_its_code_to_the_error() -> None:
    harness = ExecutorHarness(state=lambda _: cluster_state([Voter(), Voter(), Voter(alive=False)]))
    stage = Stage("Restart n1", (), gate=permit(Intent(Act.RESTART, "n1")))
    with pytest.raises(Refused) as refused:
        harness.run(stage)
    assert failures.document(refused.value)["error_code"] == "too-few-voters"


def test_a_refused_deploy_gives_the_code_of_each_hosts_fault(tmp_path) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    state = replace(state, hosts={**state.hosts, "n2": replace(state.hosts["n2"], data=Data.ABSENT)})
    with pytest.raises(Refused) as refused:
        refuse_unsafe(desired, state)
    assert failures.document(refused.value)["host_codes"] == {"n2": "data-lost"}


def test_a_copy_of_a_sentence_keeps_its_code() -> None:
    """`dataclasses.asdict` copies every field."""
    sentence = copy.deepcopy(Coded("behind", "n2 is behind"))
    assert (sentence, code_of(sentence)) == ("n2 is behind", "behind")
