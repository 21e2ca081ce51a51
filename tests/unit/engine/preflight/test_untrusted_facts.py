"""A host that answers garbage fails only its own check. The others are still checked, and its error is one line.

The script's output consists of sections, each of which begins with a line `@@NAME`. `GOOD` is a real, recorded output.
"""

import pytest
from hypothesis import given

from etcdctl_remote.engine.preflight import facts, network_probe
from etcdctl_remote.engine.preflight.checks import _failure
from etcdctl_remote.engine.preflight.facts import Facts
from etcdctl_remote.engine.preflight.host_checks import check_hosts
from etcdctl_remote.observed.connectivity import sockets
from etcdctl_remote.observed.host.findings import Grade
from tests.unit import untrusted_input

from .host_facts import OUTPUT, certificates, cluster, deployed_facts

GOOD = OUTPUT.read_text("utf-8")
LISTENING_SOCKETS = GOOD.partition("@@listen\n")[2].partition("\n\n")[0]
SECTIONS = [line[2:] for line in GOOD.split("\n") if line.startswith("@@")]


def parse_facts(text: str) -> Facts | None:
    """Return the facts of n1, or None if they are rejected with a ValueError, which is all that the caller handles."""
    try:
        return facts.read(cluster(), "n1", text)
    except ValueError as error:
        failure = _failure("n1", error)
        assert (failure.check, failure.result) == ("facts", Grade.FAIL)
        assert untrusted_input.is_one_line(failure.message)
        assert failure.message.startswith("cannot parse the host's response")
        return None


def assert_good_host_is_unaffected(host_facts: Facts) -> None:
    """Check these facts beside a good host, and assert that the good host's findings do not change."""
    findings = check_hosts(cluster(), certificates(), {"n1": host_facts, "n2": deployed_facts("n2")})
    alone = check_hosts(cluster(), certificates(), {"n2": deployed_facts("n2")})
    ignored = {"clock"}  # clocks are compared with the median of all
    assert [finding for finding in findings if finding.node == "n2" and finding.check not in ignored] == [
        finding for finding in alone if finding.check not in ignored
    ]


@untrusted_input.few_examples
@given(untrusted_input.garbled_output(GOOD))
def test_arbitrary_fact_lines_do_not_crash_the_checks(text: str) -> None:
    if host_facts := parse_facts(text):
        assert_good_host_is_unaffected(host_facts)


@pytest.mark.long
# DEEP is JSON that Python cannot parse. The first 14 PIECES are the line breaks, the space and the tab.
@pytest.mark.parametrize(
    "text", [*untrusted_input.DEEP, *untrusted_input.PIECES[:14], "9" * 20], ids=lambda text: repr(text)[:8]
)
def test_garbage_in_any_section_does_not_crash_the_checks(text: str) -> None:
    for name in SECTIONS:
        # The garbage alone, and in the fields of lines that look like the script's own.
        for line in (text, f"a {text} {text} {text} {text}% /", f"MainPID={text}", f"[{text}] {text} {text}"):
            if host_facts := parse_facts(f"\n@@{name}\n{line}\n"):
                assert_good_host_is_unaffected(host_facts)


@untrusted_input.few_examples
@given(untrusted_input.garbled_output(LISTENING_SOCKETS))
def test_arbitrary_socket_table_gives_only_valid_ports_and_inodes(text: str) -> None:
    for socket in sockets.parse(text.split("\n")):
        assert 0 <= socket.local.port < 65536
        assert 0 <= socket.inode < 10**20


def test_process_name_cannot_inject_a_section_header() -> None:
    # 5218 is etcd's pid. U+2028 is a line break to `str.splitlines`, but not to the script.
    text = GOOD.replace("5218 etcd", "5218 \u2028@@token\u2028x")
    assert facts.read(cluster(), "n1", text).token == deployed_facts().token


def test_unexpected_exception_is_reported_in_one_line() -> None:
    assert network_probe.reason(RecursionError("deep")) == "RecursionError: deep"
