"""Key material is in no text that is shown, logged or kept: plans, diffs, journals, errors."""

import base64
import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.host.spec import FileSpec, HostSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import CommandFailed, Problem, gather
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.plan.events import Event
from etcdctl_remote.plan.execute import Executor
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.reconcile import files
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command, Result
from etcdctl_remote.values.secret import Secret

# Random bytes, or random text as UTF-8. "Cs" are the surrogates, which UTF-8 cannot encode.
SECRETS = st.binary(min_size=8, max_size=80) | st.text(
    alphabet=st.characters(codec="utf-8", exclude_categories=["Cs"]), min_size=8, max_size=60
).map(str.encode)


def spellings(secret: bytes) -> set[str]:
    """Every way in which a careless program would show these bytes."""
    return {
        secret.decode("utf-8", "replace"),
        secret.decode("latin-1"),
        repr(secret)[2:-1],  # without the b'' around it
        secret.hex(),
        base64.b64encode(secret).decode(),
        json.dumps(secret.decode("utf-8", "replace"))[1:-1],  # without the quotes
    }


def assert_hidden(secret: bytes, *texts: str) -> None:
    """Assert that no text contains the secret, or its first half, in any encoding."""
    for text in texts:
        for spelling in spellings(secret) | spellings(secret[: max(8, len(secret) // 2)]):
            is_only_punctuation = not spelling.strip(" \0.-_/")
            could_match_by_chance = len(spelling) < 6 or is_only_punctuation
            assert could_match_by_chance or spelling not in text


def with_unique_prefix(secret: bytes) -> bytes:
    """Give the drawn bytes a beginning that no other text has by chance."""
    return b"\xa7SECRET\xa7" + secret


def spec(secret: bytes) -> HostSpec:
    """Return the desired state of a host with three files: a unit, and a key and a password that hold the secret."""
    unit = FileSpec(Layout.UNIT, b"[Service]\n")
    key = FileSpec("/etc/etcd/pki/g/server.key", Secret(secret), 0o640, group="etcd")
    password = FileSpec("/etc/etcd/password", Secret(secret), 0o600)
    return HostSpec("n1", dirs=(), files=(unit, key, password), links=(), digest="digest")


def hosts(secret: bytes) -> list[HostState]:
    """List hosts on which the password file is missing, has other content, or has the secret but other permissions."""
    _, _, password = spec(secret).files
    path = "/etc/etcd/password"
    return [
        HostState("n1"),
        HostState("n1", paths={path: PathState("file", 0o600, "root", "root", "0" * 64, "old text")}),
        HostState(
            "n1",
            paths={path: PathState("file", 0o644, "root", "root", password.sha256, secret.decode("latin-1"))},
        ),
    ]


@given(SECRETS)
@settings(deadline=None, max_examples=60)
def test_plans_and_diffs_contain_no_key_material(drawn: bytes) -> None:
    secret = with_unique_prefix(drawn)
    for state in hosts(secret):
        steps = files(spec(secret), state)
        plan = Plan("deploy", (Stage("write", tuple(steps)),))
        assert steps
        shown = [text for step in steps for text in (str(step), repr(step), step.diff)]
        assert_hidden(secret, *shown, repr(plan), str(plan), repr(spec(secret)))


@given(SECRETS)
@settings(deadline=None, max_examples=60)
def test_secret_is_hidden_in_every_string_format(drawn: bytes) -> None:
    secret = Secret(with_unique_prefix(drawn))
    shown = [str(secret), repr(secret), f"{secret}", f"{secret!r}", f"{[secret]}", f"{Problem(str(secret))}"]
    shown += ["%s %r" % (secret, secret)]  # noqa: UP031 (that way too)
    assert_hidden(secret.reveal, *shown)


class FailingHost:
    """A host on which every writing command fails, with an error that quotes the command."""

    name = "n1"

    def __init__(self) -> None:
        self.commands: list[Command] = []
        self.inputs: list[object] = []

    def run(self, command: Command, stdin: object = b"", **options: object) -> Result:
        self.commands.append(command)
        self.inputs.append(stdin)
        if not command.writes:
            return Result(exit=0, stdout=b"", stderr=b"")
        raise CommandFailed("n1", command.about, exit_status=1, stderr="tar: cannot write")

    def refuse_recorded(self) -> None:
        """Never refuse, because this host's sudo records nothing."""


@pytest.fixture(scope="module")
def journal_folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("journals")


@given(drawn=SECRETS)
@settings(deadline=None, max_examples=30)
def test_failed_run_leaks_no_key_to_events_journal_or_errors(journal_folder: Path, drawn: bytes) -> None:
    secret = with_unique_prefix(drawn)
    host = FailingHost()
    events = list[Event]()
    journal = Journal(journal_folder / "journal.jsonl")
    plan = Plan("deploy", (Stage("write", tuple(files(spec(secret), HostState("n1")))),))

    def tell(event: Event) -> None:
        journal(event)
        events.append(event)

    journal.start("deploy", "demo", {})
    journal.plan(plan)
    with pytest.raises(CommandFailed) as caught:
        Executor(Fleet({"n1": host}), lambda dials: ClusterState({}), tell).run_stages(plan)  # type: ignore[dict-item]
    journal.end(1, str(caught.value))
    # The key was really sent, so it could have leaked.
    assert any(secret in data for data in host.inputs if isinstance(data, bytes))

    # Collect every text that the run has produced. `gather` joins the errors of several hosts into one.
    both = gather({"n1": caught.value, "n2": caught.value}, "write")
    shown = [str(caught.value), repr(caught.value), str(both), repr(both)]
    shown += [repr(event) for event in events] + [repr(command) for command in host.commands]
    text = (journal_folder / "journal.jsonl").read_text("utf-8")
    assert_hidden(
        secret,
        *shown,
        text,
        # The journal once more, without JSON's escapes for non-ASCII characters.
        *[json.dumps(json.loads(line), ensure_ascii=False) for line in text.splitlines()],
    )
    (journal_folder / "journal.jsonl").unlink()


def test_leak_check_finds_a_key_in_every_encoding() -> None:
    leaks: list[Callable[[bytes], str]] = [
        lambda key: key.decode("latin-1"),
        repr,
        lambda key: key.hex(),
        lambda key: f"x{base64.b64encode(key).decode()}y",
    ]
    for leak in leaks:
        with pytest.raises(AssertionError):
            assert_hidden(with_unique_prefix(b"12345678"), leak(with_unique_prefix(b"12345678")))
    # The key's file, but with plain bytes in place of a `Secret`.
    unprotected_file = replace(spec(b"x" * 20).files[1], content=with_unique_prefix(b"12345678"))
    with pytest.raises(AssertionError):
        assert_hidden(with_unique_prefix(b"12345678"), repr(unprotected_file))
