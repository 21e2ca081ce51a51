"""Build the commands with which the owner replaces a member that has a `wal-dir`. Pure.

They do what `replace-node` does: a temporary etcd makes a learner's first start beside the old data, and the result takes
the place of that data. `replace-node` then finds a learner with its data, and starts and promotes it.

The learner also gets a snapshot of a voter's database. A leader that still has its whole log sends only that log, which
lacks the restored keys if an earlier restore has overlooked the `wal-dir`. The snapshot records the last entry that it
has, so etcd applies none twice. It is taken after the first start: it must not be older than the learner's log.
"""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from ....observed.member.member_state import Member
from ....plan.steps.data import ASIDE
from ....plan.steps.restore import PREPARED
from ....remote.runners import StaticPod
from ..steps.first_start import CATCH_UP
from .connections import AttachedMember
from .member_update import as_user, client_user

_TEMPORARY_UNIT = "etcdctl-remote-join"


@dataclass(frozen=True)
class RejoinByHand:
    """The commands for the host of one member."""

    member: AttachedMember
    old: Member | None
    """Its entry in the member list, unless that is removed already."""
    peer_urls: tuple[str, ...]
    etcdctl: tuple[str, ...]
    """etcdctl, and the options with which it reaches a voter that has the majority's data."""
    etcd: tuple[str, ...]
    """etcd, and the flags that say who the learner is and how it reaches its peers."""
    stamp: str  # names the folders of this attempt

    @property
    def aside(self) -> str:
        """The folder for the old database and the old log, which has the layout of a data directory."""
        return f"{self.member.data}/{ASIDE}.{self.stamp}"

    def commands(self) -> Iterator[str]:
        """List the commands in their order. The removal precedes the stop, so that one of two voters keeps a quorum."""
        name = self.member.etcd.flags["name"]
        if self.old:
            yield self._request("member", "remove", f"{self.old.id:x}")
        yield from self._stop()
        yield from self._make_directories()
        yield self._request("member", "add", name, "--learner", "--peer-urls", ",".join(self.peer_urls))
        yield self._first_start()
        yield f"sudo systemctl stop {_TEMPORARY_UNIT}"
        yield from self._copy_database()
        yield from self._swap_data()

    @property
    def _user(self) -> str:
        return self.member.etcd.user

    @property
    def _prepared(self) -> str:
        """A new folder for each attempt, inside the one that `replace-node` removes at its end."""
        return f"{self.member.data}/{PREPARED}/{self.stamp}"

    def _request(self, *words: str) -> str:
        return as_user(client_user(self.member), [*self.etcdctl, *words])

    def _stop(self) -> Iterator[str]:
        runner = self.member.etcd.runner
        if not isinstance(runner, StaticPod):
            yield f"sudo systemctl stop {shlex.quote(runner.service)}"
        elif not runner.stopped:
            yield shlex.join(["sudo", "mv", runner.manifest, runner.stopped_manifest])

    def _make_directories(self) -> Iterator[str]:
        """Create what `_swap_data` needs, even on a new disk. The `wal-dir` is last: it may be inside the others."""
        folders = (f"{self.member.data}/member/snap", f"{self.aside}/member/wal", self._prepared)
        yield self._make_if_lost(self.member.data)
        yield as_user(self._user, ["mkdir", "-p", "-m", "700", *folders])
        yield self._make_if_lost(self.member.wal)

    def _make_if_lost(self, directory: str) -> str:
        path = shlex.quote(directory)
        return f"sudo test -d {path} || sudo install -d -m 700 -o {shlex.quote(self._user)} {path}"

    def _first_start(self) -> str:
        """Build the temporary etcd's command, as in `attach/scripts/join.owner.sh`. It ends once that has caught up."""
        properties = [
            "Type=notify",
            f"TimeoutStartSec={CATCH_UP:.0f}",
            f"User={self._user}",
            *(f"SupplementaryGroups={group}" for group in self.member.etcd.groups),
            f"WorkingDirectory={self._prepared}",
            "Environment=ETCD_UNSUPPORTED_ARCH=arm64",
        ]
        etcd = [
            *self.etcd,
            "--data-dir=.",
            "--initial-cluster-state=existing",
            "--quota-backend-bytes=-1",  # a quota below the cluster's would raise an alarm for all members
            "--listen-client-urls=unix://localhost:0",  # a socket file, so that no client finds it
        ]
        options = [word for setting in properties for word in ("-p", setting)]
        literal = [word.replace("$", "$$") for word in etcd]  # systemd expands variables
        return shlex.join(["sudo", "systemd-run", "--collect", "--unit", _TEMPORARY_UNIT, *options, *literal])

    def _copy_database(self) -> Iterator[str]:
        database = f"{self._prepared}/member/snap/db"
        yield self._request("snapshot", "save", database)
        if client_user(self.member) != self._user:
            yield shlex.join(["sudo", "chown", "-h", self._user, database])

    def _swap_data(self) -> Iterator[str]:
        """Move the new log last: its IDs tell `replace-node` that the learner has its data."""
        in_use = f"{self.member.data}/member"
        old = f"{self.aside}/member"
        new = f"{self._prepared}/member"
        yield as_user(self._user, ["mv", f"{in_use}/snap", old])
        yield self._move_log(self.member.wal, f"{old}/wal")
        yield as_user(self._user, ["mv", f"{new}/snap", in_use])
        yield self._move_log(f"{new}/wal", self.member.wal)
        yield shlex.join(["sudo", "sync", "-f", in_use, self.member.wal])

    def _move_log(self, source: str, target: str) -> str:
        """Move the log's files and not their directory, which may be a mount point."""
        find = ["find", ".", "-maxdepth", "1", "-name", "*.wal", "-exec", "mv", "-t", target, "{}", "+"]
        return as_user(self._user, ["env", "-C", source, *find])
