"""`status` shows each finding as a block: the problem after an arrow, then labelled lines of evidence and fixes."""

from __future__ import annotations

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.features.status.views.findings import blocks_of, findings_document
from etcdctl_remote.values.basis import Basis
from etcdctl_remote.values.codes import Coded
from etcdctl_remote.values.finding import Clue, Layer


def down_finding(node, fix="mend it, then run `start`", log_line="open /x: denied"):
    """Return the finding that a member is down, with a line of its log as the evidence."""
    advice = Coded("unhealthy", f'{node} is down. Its log says:\n      "{log_line}"').with_fix(fix)
    return StatusFinding(advice, Layer.MEMBER, Basis.SEEN, (node,), (Clue("etcd says", log_line),))


def render(*findings, width=None):
    return blocks_of(findings).text(plain, width).strip().splitlines()


def test_the_same_finding_on_several_hosts_is_one_block():
    assert render(down_finding("n1"), down_finding("n3")) == [
        "→ n1 is down",
        "  same on       n3",
        "  etcd says     open /x: denied",
        "  fix           mend it",
        "  then run      `start`",
    ]


def test_each_host_keeps_the_task_that_names_it():
    lines = render(*(down_finding(node, f"run `replace-node --name {node}`") for node in ("n1", "n2")))
    assert lines[-2:] == [
        "  run           `replace-node --name n1`",
        "  run           `replace-node --name n2`",
    ]


def test_fixes_with_different_addresses_are_not_merged():
    lines = render(down_finding("n1", "set it to 10.0.0.1"), down_finding("n2", "set it to 10.0.0.2"))
    assert [line.split()[-1] for line in lines if "fix" in line] == ["10.0.0.1", "10.0.0.2"]


def test_a_command_is_advised_once():
    lines = render(down_finding("n1"), down_finding("n2", log_line="something else"))
    assert [line for line in lines if "then run" in line] == [
        "  then run      `start`",
        "  then run      start (as above)",
    ]


def test_a_sentence_without_parts_is_split_at_its_first_command():
    """This advice has no separate fix, as `with_fix` would give it."""
    advice = Coded(
        "no-tls", "members talk without TLS: set `tls.peers: on` under `tls`, then run `deploy` or `start`"
    )
    assert render(StatusFinding(advice, Layer.WARNING, Basis.SEEN)) == [
        "→ members talk without TLS",
        "  fix           set `tls.peers: on` under `tls`",
        "  then run      `deploy`",
        "  or            `start`",
    ]


def test_a_quotation_is_wrapped_and_a_command_never():
    command = "`sudo mount -o remount,rw /var/lib/etcd`"
    lines = render(
        down_finding("n1", f"run {command}", log_line='"one two three four five six seven"'), width=40
    )
    # Only the command is wider than the terminal.
    assert [line for line in lines if len(line) > 40] == [f"    {command}"]


def test_json_has_the_parts():
    assert findings_document(blocks_of([down_finding("n1"), down_finding("n3")])) == [
        {
            "code": "unhealthy",
            "nodes": ["n1", "n3"],
            "basis": "seen",
            "problem": "n1 is down",
            "evidence": [{"label": "etcd says", "text": "open /x: denied"}],
            "fixes": ["mend it, then run `start`"],
        }
    ]
