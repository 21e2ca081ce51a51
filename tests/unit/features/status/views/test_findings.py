"""`status` shows each finding as a block: the problem after an arrow, then labelled lines of evidence and fixes."""

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.features.status.views.findings import blocks_of, findings_document
from etcdctl_remote.values.finding import Clue, Finding
from etcdctl_remote.values.fix import NO_FIX, by_hand, on_host, run, see, steps, when
from tests.unit.observed.host_states import healthy_hosts, serving_host, status_of

MEND_AND_START = by_hand("mend it").then(run("start"))


def down_finding(node, fix=MEND_AND_START, log_line="open /x: denied"):
    """Return the finding that a member is down, with a line of its log as the evidence."""
    evidence = (Clue("etcd says", log_line),)
    return Finding(
        "unhealthy", f"{node} is down", steps(fix), nodes=(node,), log=(log_line,), evidence=evidence
    )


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
    lines = render(*(down_finding(node, run("replace-node", name=node)) for node in ("n1", "n2")))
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


def test_each_step_has_one_row_whatever_its_text_quotes():
    fix = by_hand("set `tls.peers: on` under `tls`. Keep `ca`").then(run("deploy")).or_else(run("start"))
    assert render(Finding("no-tls", "members talk without TLS", fix, details=("Anybody can join",))) == [
        "→ members talk without TLS",
        "  Anybody can join",
        "  fix           set `tls.peers: on` under `tls`. Keep `ca`",
        "  then run      `deploy`",
        "  or run        `start`",
    ]


def test_a_condition_stays_in_the_row_of_its_command():
    fix = steps(
        see("logs"), when("if it is full", on_host("n1", "df").which("lists it")), when("otherwise", "wait")
    )
    assert render(down_finding("n1", fix))[2:] == [
        "  see           `logs`",
        "  fix           if it is full, run `df` on n1, which lists it",
        "                otherwise, wait",
    ]


def test_the_fix_for_a_nearly_full_quota_is_shown_in_whole_steps():
    nearly_full = serving_host("n1", db_size=1900 << 20, db_in_use=1900 << 20)
    assert render(*status_of({**healthy_hosts(), "n1": nearly_full}).findings) == [
        "→ the database of n1 fills 92 % of its quota (92 % in use)",
        "  fix           delete keys, to stay below its 2 GiB",
        "  or            raise `settings.quota-backend-bytes`",
        "  and run       `deploy`",
        "  fix           if `usage` shows that old history fills it, run `compact --revision 5`",
        "  then run      `defrag`",
    ]


def test_without_a_fix_only_the_problem_and_the_log_are_shown():
    unknown = Finding("unhealthy", "n1 is down", NO_FIX, nodes=("n1",), log=("boom",))
    assert render(unknown) == ["→ n1 is down", "  etcd says     boom"]
    assert findings_document(blocks_of([unknown]))[0]["fixes"] == []


def test_a_quotation_is_wrapped_and_a_command_never():
    command = "sudo mount -o remount,rw /var/lib/etcd"
    lines = render(
        down_finding("n1", on_host("", command), log_line='"one two three four five six seven"'), width=40
    )
    # Only the command is wider than the terminal.
    assert [line for line in lines if len(line) > 40] == [f"    `{command}`"]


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


def test_each_step_is_done_on_all_hosts_before_the_next():
    fixes = {node: on_host(node, "halt etcd").then(MEND_AND_START) for node in ("n1", "n2")}
    text = str(render(*(down_finding(node, fix) for node, fix in fixes.items())))
    assert text.index("`halt etcd` on n1") < text.index("`halt etcd` on n2") < text.index("`start`")
