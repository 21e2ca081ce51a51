"""The unit is linted on its host before a deploy: on which nodes, and how the output is read."""

import os
import subprocess
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd import settings
from etcdctl_remote.desired.host import service
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.preflight.facts import Facts
from etcdctl_remote.engine.preflight.unit import can_lint, customised_nodes, lint
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.observed.host.findings import CheckResult, Grade
from etcdctl_remote.remote import host, units
from tests.shells import runs, sh

from .host_facts import certificates, cluster, fresh_facts

PROGRAM = "/usr/local/bin/etcd"
# Two messages of systemd-analyze. The test fills in the unit's path and PROGRAM.
IGNORED = "{unit}:3: Unknown key 'Foo' in section [Service], ignoring."
MISSING = "etcd.service: Command {program} is not executable: No such file or directory"


def default_cluster() -> ClusterSpec:
    """Return a cluster of two with only the default settings."""
    spec = cluster(2)
    ours = settings.resolve(spec.version)
    return replace(spec, nodes=tuple(replace(node, settings=ours) for node in spec.nodes))


def test_deploy_lints_only_customised_units() -> None:
    spec = default_cluster()
    assert customised_nodes(spec, {"n1", "n2"}) == ()
    assert customised_nodes(replace(spec, service=service.resolve({"Nice": 0})), {"n1", "n2"}) == ("n1", "n2")
    assert customised_nodes(replace(spec, paths=Layout(data="/data")), {"n2"}) == ("n2",)
    assert customised_nodes(replace(spec, user="kv"), {"n1"}) == ("n1",)
    node_with_setting = replace(spec.nodes[0], settings={**spec.nodes[0].settings, "snapshot-count": "7"})
    assert customised_nodes(replace(spec, nodes=(node_with_setting, spec.nodes[1])), {"n1", "n2"}) == ("n1",)


@dataclass
class LintingHost:
    """A host on which the unit's lint gives a fixed answer."""

    stderr: str = ""
    status: int = 0
    name: str = "n1"
    inputs: list[bytes] = field(default_factory=list)
    output: str = ""

    def run(self, command: host.Command, stdin: bytes = b"") -> host.Result:
        self.inputs.append(stdin)
        assert command.writes
        if self.status:
            raise CommandFailed(self.name, command.about, self.status, self.stderr)
        return host.Result(0, self.output.encode(), b"")


def lint_finding(fake_host: LintingHost, facts: Facts | None = None) -> CheckResult:
    return lint(default_cluster(), certificates(), fake_host, facts or fresh_facts())  # type: ignore[arg-type]


def test_complete_unit_is_linted_and_passes() -> None:
    fake_host = LintingHost()
    finding = lint_finding(fake_host)
    assert (finding.node, finding.check, finding.result) == ("n1", "unit", Grade.PASS)
    assert b"--name=n1" in fake_host.inputs[0]
    assert b"[Install]" in fake_host.inputs[0]


def test_ignored_drop_in_line_is_a_warning() -> None:
    line = "/etc/systemd/system/etcd.service.d/z.conf:2: Unknown key 'Foo', ignoring."
    finding = lint_finding(LintingHost(output=f"{line}\n"))
    assert (finding.result, finding.message) == (Grade.WARN, f"systemd ignores lines of a drop-in: {line}")


def test_option_unknown_to_an_old_systemd_passes_with_a_note() -> None:
    """On RHEL 8 and Debian 10, etcd runs without these options, and a deploy continues."""
    # The script prints `without LINE` for each line of ours that systemd ignores, and that etcd can do without.
    old = replace(fresh_facts(), systemd=239)
    finding = lint_finding(
        LintingHost(output="without ProtectClock=true\nwithout ProtectHostname=true\n"), old
    )
    assert finding.result is Grade.PASS
    assert (
        finding.message
        == "systemd 239 does not support ProtectClock, ProtectHostname: etcd runs without them"
    )


def test_systemd_complaint_fails_with_a_hint() -> None:
    finding = lint_finding(
        LintingHost(stderr="systemd would ignore Foo=1: Unknown key", status=units.BAD_UNIT)
    )
    assert finding.result is Grade.FAIL
    assert finding.message == (
        "systemd would ignore Foo=1: Unknown key: fix it under `service` in the inventory "
        "(or in the drop-in file, if systemd names one)"
    )

    # A lint that cannot run only warns.
    finding = lint_finding(LintingHost(stderr="mktemp: Read-only file system", status=1))
    assert finding.result is Grade.WARN
    assert "cannot be verified" in finding.message
    assert "Read-only" in finding.message


def test_lint_is_skipped_without_systemd() -> None:
    assert not can_lint(replace(fresh_facts(), init="init"))
    assert not can_lint(replace(fresh_facts(), missing_commands=("systemd-analyze",)))


@pytest.mark.parametrize(
    # What systemd-analyze prints, its exit code, and a part of our refusal; empty if the unit is accepted.
    ("output", "status", "refused"),
    [
        ("", 0, ""),
        (MISSING, 1, ""),
        (f"/lib/systemd/system/x.service:3: Unknown key 'Foo', ignoring.\n{MISSING}", 1, ""),
        (f"/etc/systemd/system/etcd.service.d/z.conf:2: Unknown key 'Foo', ignoring.\n{MISSING}", 1, ""),
        (
            f"{{unit}}:3: Unknown lvalue 'Foo' in section 'Service'\n{MISSING}",
            1,
            "would ignore Foo=1: Unknown lvalue",
        ),
        (f"{{unit}}:2: Unknown lvalue 'Nice' in section 'Service'\n{MISSING}", 1, ""),
        (f"{IGNORED}\n{MISSING}", 1, "systemd would ignore Foo=1: Unknown key 'Foo'"),
        (f"{MISSING}\netcd.service: Command /not/there is not executable: No", 1, "/not/there is not"),
        ("etcd.service: Failed to create etcd.service/start: Unit nope not found.", 1, "nope not found"),
    ],
)
@runs("systemd/lint")
def test_lint_ignores_that_etcd_is_not_installed_yet(
    tmp_path: Path, output: str, status: int, refused: str
) -> None:
    temporary = tmp_path / "run"
    tool = tmp_path / "systemd-analyze"
    temporary.mkdir()
    text = output.format(unit="$unit", program=PROGRAM)
    # A fake systemd-analyze. The empty loop leaves its last argument, the unit's path, in `$unit`.
    tool.write_text(f'#!/bin/sh\nfor unit do :; done\necho "{text}" >&2\nexit {status}\n', encoding="ascii")
    tool.chmod(0o755)

    command = units.lint(PROGRAM, service.LINES)
    process = subprocess.run(
        # The last argument is the template for `mktemp`.
        sh(command.script, *command.args[:-1], temporary / "XXXXXX"),
        # Line 2 is one of ours, which systemd may ignore. Line 3 is not.
        input="[Service]\nNice=-10\nFoo=1\n",
        env={**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        check=False,
    )

    assert process.returncode == (units.BAD_UNIT if refused else 0)
    assert refused in process.stderr
    assert bool(process.stderr) == bool(refused)
    assert ("z.conf:2: Unknown key" in process.stdout) == ("z.conf" in output), (
        "an ignored line of the operator's drop-in is reported"
    )
    assert ("without Nice=-10" in process.stdout) == ("'Nice'" in output), (
        "a line of ours that systemd may ignore is reported"
    )
    assert list(temporary.iterdir()) == []
