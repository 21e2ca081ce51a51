"""Errors name the host, the fault and the remedy. Several are merged into one without losing any.

`gather(errors_by_host, doing)` does the merging. `by_host` has an error's text for each host, without the host's name.
"""

import http.client
import itertools
import json
import ssl

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote import errors
from etcdctl_remote.errors import (
    CommandFailed,
    ConnectionLost,
    Failed,
    HostKeyRefused,
    LoginFailed,
    Problem,
    Refused,
    TimedOut,
    Unreachable,
    UsageError,
    attribute_to_host,
    gather,
    mark_unchanged,
    none_reached,
    set_host,
)
from etcdctl_remote.values.secret import Secret
from tests import exit_codes
from tests.unit.syntax import package_sources

UNREACHABLE_KINDS = (Unreachable, HostKeyRefused, LoginFailed, ConnectionLost)
RANKS: tuple[tuple[type[Problem], ...], ...] = (
    UNREACHABLE_KINDS,
    (Refused,),
    (Failed, TimedOut),
    (UsageError,),
)
"""Error types, the most severe group first. When several errors are merged, the first type of a group stands for it."""


@pytest.mark.parametrize(
    ("kind", "code"),
    [
        (Failed, exit_codes.FAILED),
        (TimedOut, exit_codes.FAILED),
        (UsageError, exit_codes.USAGE),
        (Refused, exit_codes.REFUSED),
        *((kind, exit_codes.UNREACHABLE) for kind in UNREACHABLE_KINDS),
    ],
)
def test_each_error_type_has_its_exit_code(kind: type[Problem], code: int) -> None:
    assert kind("x").exit_code == code


def test_failed_command_shows_host_action_exit_code_and_stderr() -> None:
    error = CommandFailed("n1", "write /etc/x", exit_status=28, stderr="disk full\n", hint="free space")
    assert str(error) == "n1: write /etc/x: exit 28: disk full\n  → free space"
    assert (error.exit_code, error.exit_status) == (exit_codes.FAILED, 28)
    assert "no message" in str(CommandFailed("n1", "x", exit_status=1, stderr=" \n"))


def test_problem_text_has_message_host_lines_and_hint() -> None:
    assert (
        str(Problem("bad", hint="mend it", hosts={"n1": "a", "n2": "b"}))
        == "bad\n  n1: a\n  n2: b\n  → mend it"
    )
    assert str(Problem("bad")) == "bad"


def test_hosts_are_copied() -> None:
    hosts = {"n1": "a"}
    problem = Problem("bad", hosts=hosts)
    hosts["n2"] = "b"
    assert problem.hosts == {"n1": "a"}


@pytest.mark.parametrize(
    ("first", "second"), list(itertools.combinations([kind for rank in RANKS for kind in rank], 2))
)
def test_gather_uses_the_most_severe_error_type(first: type[Problem], second: type[Problem]) -> None:
    more_severe_group = next(group for group in RANKS if first in group or second in group)
    expected = more_severe_group[0]
    for kinds in ((first, second), (second, first)):
        problem = gather({f"n{i}": kind("x") for i, kind in enumerate(kinds)}, "connect")
        assert type(problem) is expected
        assert problem.exit_code == expected.exit_code


def test_gather_returns_a_single_failure_unwrapped() -> None:
    error = CommandFailed("n1", "x", exit_status=1, stderr="no")
    assert gather({"n1": error}, "write") is error


@pytest.mark.parametrize("kind", [Failed, TimedOut, Refused, UsageError, *UNREACHABLE_KINDS])
def test_single_failure_names_its_host_once(kind: type[Problem]) -> None:
    problem = gather({"n1": kind("n1: no", "mend it")}, "write")
    assert problem.by_host == {"n1": "no"}
    assert str(problem) == "n1: no\n  → mend it"
    with pytest.raises(kind) as caught, attribute_to_host("n2"):
        raise kind("n2: no")
    assert caught.value.by_host == {"n2": "no"}


def test_by_host_uses_the_command_host_or_existing_host_lines() -> None:
    assert CommandFailed("n1", "x", exit_status=1, stderr="no").by_host == {"n1": "x: exit 1: no"}
    assert set_host("n1", Failed("the peers refuse", hint="", hosts={"p1": "no route"})).by_host == {
        "p1": "no route"
    }
    assert Failed("no").by_host == {}


def test_unexpected_exception_gets_its_host_and_stays_the_cause() -> None:
    bug = KeyError("x")
    problem = gather({"n1": bug}, "write")
    assert str(problem) == "n1: write: KeyError: 'x'"
    assert problem.__cause__ is bug


def test_host_lines_do_not_repeat_the_host_name() -> None:
    problem = gather({"n1": Failed("n1: write: no"), "n2": ValueError("bad")}, "write")
    assert problem.hosts == {"n1": "write: no", "n2": "write: ValueError: bad"}


def test_gather_keeps_nested_host_lines() -> None:
    inner = Failed("the peers refuse", hint="hint", hosts={"p1": "no route", "p2": "refused"})
    problem = gather({"n1": inner, "n2": Failed("x")}, "probe")
    assert problem.hosts["n1"] == "the peers refuse; p1: no route; p2: refused"


def test_similar_hints_of_several_hosts_are_merged() -> None:
    raised = {
        f"n{i}": HostKeyRefused(f"n{i}: unknown", f"compare it, then `ssh-keyscan h{i}`") for i in (1, 2, 3)
    }
    raised["n4"] = HostKeyRefused("n4: changed", "someone may be between")
    hint = "compare it, then `ssh-keyscan h1` (for n1; do the same for n2, n3); someone may be between"
    assert gather(raised, "connect").hint == hint

    login_failures = {n: LoginFailed(f"{n}: no", f"try `ssh u@{n}`; name the user") for n in ("n1", "n2")}
    assert (
        gather(login_failures, "connect").hint == "try `ssh u@n1`; name the user (for n1; do the same for n2)"
    )

    problem = none_reached(raised)
    assert (problem.hint, problem.hosts["n2"]) == (hint, "unknown")


TEXT = st.text(alphabet="abc xyz", min_size=1, max_size=8)
KINDS = st.sampled_from([Unreachable, Refused, Failed, UsageError, LoginFailed, KeyError, OSError])


@given(st.dictionaries(TEXT, st.tuples(KINDS, TEXT, TEXT), min_size=2, max_size=6))
@settings(deadline=None, max_examples=100)
def test_gather_keeps_every_host_message_and_hint(
    failures: dict[str, tuple[type[Exception], str, str]],
) -> None:
    raised = {
        host: kind(message, hint) if issubclass(kind, Problem) else kind(message)
        for host, (kind, message, hint) in failures.items()
    }
    problem = gather(raised, "deploy")
    assert list(problem.hosts) == list(failures)
    assert problem.message == f"deploy failed on {len(failures)} hosts"
    for host, (kind, message, hint) in failures.items():
        assert message in problem.hosts[host]
        assert hint in problem.hint or not issubclass(kind, Problem)


def test_every_error_has_a_promised_exit_code() -> None:
    kinds = [kind for kind in vars(errors).values() if isinstance(kind, type) and issubclass(kind, Problem)]
    assert len(kinds) >= 10
    assert {kind.exit_code for kind in kinds} == {
        exit_codes.FAILED,
        exit_codes.USAGE,
        exit_codes.UNREACHABLE,
        exit_codes.REFUSED,
        exit_codes.INTERRUPTED,
    }


def test_secret_is_redacted_and_compared_by_content() -> None:
    secret = Secret(b"key material")
    assert str(secret) == repr(secret) == "Secret(…)"
    assert "key" not in repr([secret]) + repr({"a": secret})
    assert secret == Secret(b"key material") != Secret(b"other")
    assert secret.reveal == b"key material"


def test_the_claim_that_nothing_was_changed_can_be_left_out() -> None:
    problem = Refused.unchanged("n1 does not serve")
    assert (problem.message, problem.what) == ("n1 does not serve; nothing was changed", "n1 does not serve")


def test_no_message_ends_with_that_claim_in_its_own_words() -> None:
    """`deploy` and `upgrade` quote the refusal of a later phase, and the claim would then be false."""
    claiming = {path for path, source in package_sources().items() if '; nothing was changed"' in source}
    assert claiming == {"errors.py"}


def test_running_again_is_advised_once() -> None:
    # `rerun=True` says that the hint already advises to run again, so `with_rerun` adds nothing.
    late = {name: Refused("late", "run the task again", rerun=True) for name in ("n1", "n2")}
    assert gather(late, "restart").with_rerun("run the same again") == "run the task again"
    assert Failed("full", "free space").with_rerun("run the same again") == "free space; run the same again"


@pytest.mark.parametrize(
    ("error", "wording"),
    [
        (http.client.RemoteDisconnected("Remote end closed connection"), "it closed the connection"),
        (ssl.SSLEOFError(8, "EOF occurred (_ssl.c:992)"), "it closed the connection"),
        (http.client.BadStatusLine("SSH-2.0"), "it responds, but not with HTTP"),
        (json.JSONDecodeError("Expecting value", "", 0), "its response cannot be read"),
        (TimeoutError(), "no answer in time"),
        (OSError(113, "No route to host"), "No route to host"),
        (ConnectionError("etcdserver: no leader"), "etcdserver: no leader"),
    ],
)
def test_a_failed_request_is_worded_by_its_class(error, wording):
    assert errors.error_text("n1", error) == wording


def test_the_first_of_several_lines_says_that_nothing_was_changed():
    problem = mark_unchanged(Refused("clients use v2"), "  in use: /a")
    assert problem.message == "clients use v2; nothing was changed\n  in use: /a"
    assert problem.what == "clients use v2\n  in use: /a"
