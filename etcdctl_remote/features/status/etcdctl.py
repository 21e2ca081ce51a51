"""etcdctl on a node, with the right endpoints and certificates; its exit code is passed on."""

import itertools
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import BinaryIO

from ... import scripts
from ...desired.layout import Layout
from ...engine.session.session import Session
from ...errors import Refused, UsageError, set_host
from ...observed.member.etcdctl import argv
from ...remote import units
from ...remote.host import Command

GATED = {
    "defrag": "defrag",
    "member add": "add-node",
    "member promote": "promote --name NODE",
    "member remove": "remove-node --name NODE",
    "member update": "readdress",
    "move-leader": "move-leader",
}
"""etcdctl commands that disturb a member or change voters or leader, each with the task that does so with a safety check."""

SWITCHES = (
    "-h", "--help", "--debug", "--hex",
    "--insecure-discovery", "--insecure-skip-tls-verify", "--insecure-transport",
)  # fmt: skip
"""etcdctl's flags, 3.4 to 3.7, that take no value and may stand before the verb."""


def run_etcdctl(
    session: Session,
    words: Sequence[str],
    node: str = "",
    *,
    out: Callable[[bytes], None],
    err: Callable[[bytes], None],
    stdin: BinaryIO | None = None,
) -> int:
    """Run `etcdctl WORDS` on `node`, or on the first node whose member runs. Return its exit code.

    Output is passed on as it arrives, without a time limit, because `watch` never ends. No shell
    parses the words.
    """
    host = session.fleet.hosts[choose(session, node) if node else _choose_running(session)]
    program, *our_flags = argv(session.cluster, session.cluster.node(host.name))
    typed = typed_flags(words)
    names_endpoints = "--endpoints" in typed
    possible_receivers = list(session.fleet.hosts) if names_endpoints else [host.name]
    for name in possible_receivers:
        _refuse_what_harms_3_4(session, name, words)
    default_flags = tuple(flag for flag in our_flags if flag.split("=", 1)[0] not in typed)
    # Keep the command out of errors: its words may hold a password (--user root:…), or etcdctl may ask for one.
    secret = bool(typed & {"--user", "--password"}) or next(_positional_words(words), "") == "user"
    # With "own", the script uses the running member's endpoint in place of the inventory's.
    whose = "typed" if names_endpoints else "own"
    args = (whose, _describe_stopped(session, host.name), program, *default_flags, *words)
    command = Command(scripts.load("status/run"), args, about="etcdctl", secret=secret)
    return host.stream(command, stdin, out, err)


def typed_flags(words: Sequence[str]) -> set[str]:
    options = itertools.takewhile(lambda word: word != "--", words)  # after `--`, no word is a flag
    return {word.split("=", 1)[0] for word in options if word.startswith("--")}


def _choose_running(session: Session) -> str:
    """Return the first node whose member runs, or else the first that can be reached."""
    first = choose(session, "")
    hosts = session.fleet.hosts
    if len(hosts) == 1:
        return first
    reachable = (node.name for node in session.cluster.nodes if node.name in hosts)
    running = (name for name in reachable if hosts[name].run(units.main_pid()).text.strip() != "0")
    return next(running, first)


def _describe_stopped(session: Session, node: str) -> str:
    """Return the line that the host prints first if its member is stopped. Some commands of etcdctl have no timeout."""
    others = " or ".join(name for name in session.fleet.hosts if name != node)
    advice = f"try --node {others}" if others else "see `status`"
    return f"etcd is not running on {node}, and etcdctl may wait for it; {advice}"


def _refuse_what_harms_3_4(session: Session, node: str, words: Sequence[str]) -> None:
    """Refuse the requests about auth that a member of 3.4 cannot apply if they come from a newer member."""
    if _means(words, "auth status") and session.observer.minor_versions(node).lowest == "3.4":
        raise Refused(
            "etcd 3.4 has no `auth status`, and crashes if a newer member passes it on; nothing was sent",
            "`check` says whether clients need a login",
        )
    if _sets_password(words):
        versions = session.observer.minor_versions(node)
        if versions.lowest == "3.4" and versions.own != "3.4":
            raise Refused(
                f"{node} runs etcd {versions.own}, and a member of 3.4 would store an empty password; nothing was sent",
                "finish the upgrade first, or choose a member of 3.4 with --node alone: `status` shows the versions",
            )


def _sets_password(words: Sequence[str]) -> bool:
    return _means(words, "user passwd") or (_means(words, "user add") and "--no-password" not in words)


def split(arguments: str) -> tuple[str, ...]:
    """Split arguments as a shell would. Refuse commands that would bypass the gate."""
    try:
        words = tuple(shlex.split(arguments))
    except ValueError as error:
        raise UsageError(
            f"-c {arguments!r} cannot be split into arguments: {error}", "balance the quotes"
        ) from error
    if words[:1] == ("etcdctl",):  # a whole command line, pasted
        words = words[1:]
    if not words:
        raise UsageError("no etcdctl arguments were given", "for example: -c 'member list -w table'")
    if command := next((gated for gated in GATED if _means(words, gated)), ""):
        raise UsageError(
            # No backticks: `defrag` would be completed as our task of that name.
            f"etcdctl's {command!r} would bypass the safety check and the lock; nothing was sent",
            f"use the task `{GATED[command]}` instead. In an emergency, run `sudo {Layout().bin}/etcdctl.sh {command} …` "
            "on a node; it has no safety check (the script is in `paths.bin`)",
        )
    return words


def _means(words: Iterable[str], command: str) -> bool:
    """Whether the words mean this command. etcdctl also accepts prefixes: `mem rem`."""
    verbs = command.split()
    typed = tuple(itertools.islice(_positional_words(words), len(verbs)))
    each_begins_its_verb = all(map(str.startswith, verbs, typed, strict=False))
    return len(typed) == len(verbs) and each_begins_its_verb


def _positional_words(words: Iterable[str]) -> Iterator[str]:
    """Yield the words that are neither flags nor their values, as etcdctl does (cobra's `stripFlags`)."""
    remaining = iter(words)
    for word in remaining:
        if word == "--":
            return
        if not word.startswith("-"):
            if word:
                yield word
        elif "=" not in word and word not in SWITCHES and (word.startswith("--") or len(word) == 2):
            next(remaining, None)  # `--flag VALUE` or `-w VALUE`: skip the value


def verb(arguments: str) -> str:
    """Return only the first word, for the journal. Flags and later words may hold a password."""
    first = next((word for word in arguments.split() if word != "etcdctl"), "")
    return first if first[:1].isalpha() and first.replace("-", "").isalpha() else ""


def choose(session: Session, node: str) -> str:
    """Return the node asked for, or the first of the inventory that can be reached."""
    names = [spec.name for spec in session.cluster.nodes]
    if node and node not in names:
        raise UsageError(
            f"there is no node {node} in {session.cluster.source}", f"choose one of {', '.join(names)}"
        )
    if node in session.unreachable:
        raise set_host(node, session.unreachable[node])
    session.require_a_host()
    return node or next(name for name in names if name in session.fleet.hosts)
