"""How errors are shown.

`files()` and `terminals()` return an `Output` with its standard output and error, as buffers. Those of `terminals()` claim
to be a terminal.
"""

import json

from etcdctl_remote.console.terminal import failures
from etcdctl_remote.errors import CommandFailed, Unreachable, gather
from tests.unit.console.streams import files, terminals

# The message, the hint, and each host's error. n2's has an escape sequence, which must be removed.
UNREACHABLE = Unreachable(
    "connect failed on 2 hosts",
    "check the addresses",
    {"n1": "10.0.0.11:22: timed out", "n2": "10.0.0.12:22: \x1b[31mrefused"},
)


def test_every_host_has_its_line() -> None:
    output, out, err = files()
    failures.show(output, UNREACHABLE)
    assert out.getvalue() == ""
    assert err.getvalue() == (
        "error: connect failed on 2 hosts\n"
        "  n1: 10.0.0.11:22: timed out\n"
        "  n2: 10.0.0.12:22: refused\n"
        "  → check the addresses\n"
    )


def test_json_output_has_the_error_as_a_document_and_as_text() -> None:
    output, out, err = files("json")
    failures.show(output, UNREACHABLE)
    assert json.loads(out.getvalue()) == {
        "error": "connect failed on 2 hosts",
        "hint": "check the addresses",
        "hosts": {"n1": "10.0.0.11:22: timed out", "n2": "10.0.0.12:22: refused"},
        "error_code": "unreachable",
        "host_codes": {"n1": "unreachable", "n2": "unreachable"},
    }
    assert err.getvalue().startswith("error: connect failed on 2 hosts\n")


def test_one_host_is_named_once() -> None:
    output, out, err = files("json")
    # `gather` combines the errors of several hosts into one.
    failures.show(output, gather({"n3": Unreachable("n3: timed out", "see that it is up")}, "connect"))
    assert json.loads(out.getvalue()) == {
        "error": "n3: timed out",
        "hint": "see that it is up",
        "hosts": {"n3": "timed out"},
        "error_code": "unreachable",
        "host_codes": {"n3": "unreachable"},
    }
    assert err.getvalue() == "error: n3: timed out\n  → see that it is up\n"


def test_a_failure_after_the_document_is_text_only() -> None:
    output, out, err = files("json")
    # Standard output has room for one JSON document only.
    output.result("a plan", {"changes": 1})
    failures.show(output, UNREACHABLE)
    assert json.loads(out.getvalue()) == {"changes": 1}
    assert err.getvalue().count("connect failed") == 1


def test_error_hosts_and_hint_are_coloured_on_a_terminal() -> None:
    output, _, err = terminals()
    failures.show(output, UNREACHABLE)
    assert err.getvalue() == (
        "\x1b[31merror:\x1b[0m connect failed on 2 hosts\n"
        "  \x1b[36mn1\x1b[0m: 10.0.0.11:22: timed out\n"
        "  \x1b[36mn2\x1b[0m: 10.0.0.12:22: refused\n"
        "\x1b[33m  → check the addresses\x1b[0m\n"
    )


def test_a_long_stderr_is_indented() -> None:
    output, _, err = files()
    failures.show(
        output, CommandFailed("n1", "start etcd", exit_status=1, stderr="Job failed.\nSee journalctl.")
    )
    assert err.getvalue() == "error: n1: start etcd: exit 1: Job failed.\n  See journalctl.\n"
