"""Make requests with the etcdctl that we installed on a member's host. `interface` describes them."""

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from ... import scripts
from ...desired.layout import Layout
from ...errors import CommandFailed, Failed
from ...etcd.api.responses import DENIAL
from ...observed.member import auth, etcdctl
from ...observed.member.member_state import Member
from ...remote import compression
from ...remote.exchange import ErrorTail
from ...remote.host import Command, Host
from ...values import untrusted
from .interface import BEHIND, HASH_WAIT, IN_SYNC, LINK_SECONDS, MAX_WAIT, READ_WAIT, UNHEALTHY

_LONG_TIMEOUT = f"--command-timeout={MAX_WAIT}s"


@dataclass(frozen=True)
class ByEtcdctl:
    """Requests to one member through etcdctl. `argv` is the call up to the sub-command."""

    host: Host
    argv: tuple[str, ...]
    about: str  # the purpose of the requests, for errors

    def members(self) -> tuple[Member, ...]:
        text = self._member_list()
        with self._explain_bad_output("member list", text):
            return etcdctl.members(text)

    def cluster_id(self) -> int:
        text = self._member_list()
        with self._explain_bad_output("member list", text):
            return etcdctl.listed_by(text)[0]  # the cluster ID in the answer's header

    def count(self, key: str, *, prefix: bool = False, revision: int = 0, wait: int = 5) -> int:
        selection = (key, "--prefix") if prefix else (key,)
        words = ("get", *selection, "--limit=1", "--keys-only", f"--rev={revision}")
        with self._explain_errors():
            text = self._read(*words, "-w", "json", f"--command-timeout={wait}s", timeout=wait + 30)
        with self._explain_bad_output("get", text):
            answer = json.loads(text[text.index("{") :])  # warnings may come first
            return untrusted.number(answer.get("count", 0), untrusted.MAX_INT64)

    def revision(self) -> int:
        text = self._read("get", "health", "--keys-only", "-w", "json", timeout=READ_WAIT + 10)
        with self._explain_bad_output("get", text):
            return etcdctl.revision_of(json.loads(text[text.index("{") :]))  # warnings may come first

    def hash(self, revision: int) -> tuple[int, int, int]:
        values = (str(revision), *self.argv)
        command = Command(
            scripts.load("etcdctl/hash"), values, self.about, writes=False, timeout=HASH_WAIT + 30
        )
        text = self.host.run(command).text
        with self._explain_bad_output("endpoint hashkv", text):
            return etcdctl.hashkv(text[text.index("[") :])  # warnings may come first

    def snapshot(self, take: Callable[[bytes], None], size: int) -> str:
        errors = ErrorTail()
        command = Command(scripts.load("backups/snapshot"), (Layout.TEMPORARY, *self.argv), self.about)
        compression.download(self.host, command, size, out=take, err=errors.take)
        return str(errors)

    def defragment(self) -> None:
        words = (*self.argv, _LONG_TIMEOUT, "defrag")
        with self._explain_errors("check `health` and `logs`, then run the task again"):
            self.host.run(Command(scripts.load("etcdctl/change"), words, self.about, timeout=MAX_WAIT + 30))

    def compact(self, revision: int) -> None:
        words = (*self.argv, _LONG_TIMEOUT, "compaction", "--physical", str(revision))
        with self._explain_errors():
            self.host.run(Command(scripts.load("etcdctl/compact"), words, self.about, timeout=MAX_WAIT + 30))

    def disarm(self, never: str) -> None:
        with self._explain_errors():
            self.host.run(Command(scripts.load("etcdctl/disarm"), (never, *self.argv), self.about))

    def try_write(self) -> None:
        with self._explain_errors():
            self.host.run(Command(scripts.load("etcdctl/try_write"), self.argv, self.about))

    def pass_through_log(self, wait: int) -> None:
        self._read(
            "alarm", "list", f"--dial-timeout={wait}s", f"--command-timeout={wait}s", timeout=wait + 10
        )

    def move_leader(self, member_id: int) -> None:
        self.host.run(
            Command(scripts.load("etcdctl/move_leader"), (f"{member_id:x}", *self.argv), self.about)
        )

    def remove_member(self, member_id: int) -> None:
        words = (*self.argv, "member", "remove", f"{member_id:x}")
        self.host.run(Command(scripts.load("etcdctl/change"), words, self.about, timeout=30))

    def add_learner(self, name: str, peer_urls: Sequence[str]) -> None:
        words = ("member", "add", name, "--learner", f"--peer-urls={','.join(peer_urls)}")
        self._run_with_retries(words, UNHEALTHY, LINK_SECONDS)

    def promote_member(self, member_id: int) -> None:
        self._run_with_retries(("member", "promote", f"{member_id:x}"), BEHIND, IN_SYNC)

    def _run_with_retries(self, words: Sequence[str], transient_error: str, seconds: int) -> None:
        values = (transient_error, str(seconds), *self.argv, *words)
        self.host.run(
            Command(scripts.load("etcdctl/patiently"), values, self.about, timeout=seconds * 3 + 30.0)
        )

    def _member_list(self) -> str:
        """Return the JSON line of `member list`; if there is none, the whole output, for the error."""
        with self._explain_errors("see `members` and `status`"):
            text = self._read("-w", "json", "member", "list", timeout=30)
        return next((line for line in text.split("\n") if line.startswith('{"header"')), text)

    def _read(self, *words: str, timeout: float) -> str:
        command = Command(
            scripts.load("etcdctl/read"), (*self.argv, *words), self.about, writes=False, timeout=timeout
        )
        return self.host.run(command).text

    @contextmanager
    def _explain_errors(self, hint: str = "see `alarms`") -> Iterator[None]:
        """Report etcd's error without its log. If access was denied, say which role is needed."""
        try:
            yield
        except CommandFailed as error:
            message = etcdctl.error_line(error.stderr) or error.stderr
            fix = auth.advise_users([self.host.name], self.argv[0]) if DENIAL.search(message) else hint
            raise CommandFailed(error.host, error.about, error.exit_status, message, fix) from error

    @contextmanager
    def _explain_bad_output(self, subcommand: str, text: str) -> Iterator[None]:
        try:
            yield
        except (ValueError, TypeError, AttributeError, RecursionError) as error:
            raise Failed(
                f"{self.host.name}: unexpected output from `etcdctl {subcommand}`: {untrusted.line(text, 200) or 'none'}",
                "see `health`, then run the task again",
            ) from error
