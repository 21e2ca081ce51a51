"""The step that changes etcd's users, roles or auth. It disturbs no member."""

import re
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass, field

from ...errors import Failed, error_text
from ...etcd.api.gateway import ERRORS, MemberApi
from ...plan.step import Progress
from ...plan.traits import OnAnyMember
from ...remote.host import Host

Request = tuple[str, Mapping[str, object]]
"""A path below /v3/auth/, and its body."""
_ALREADY_DONE = re.compile("already exists|not granted")
"""etcd's answers to a request that was executed before."""


@dataclass(frozen=True)
class ChangeAuth(OnAnyMember):
    """Send requests to the member on a host, from this computer: no password reaches a shell."""

    host: str
    title: str
    requests: tuple[Request, ...]
    connect: Callable[[], MemberApi] = field(repr=False, compare=False)

    disturbs = None  # changes users and roles, which no member needs

    def __str__(self) -> str:
        return self.title

    def run(self, host: Host, progress: Progress) -> None:
        try:
            with closing(self.connect()) as etcd:
                for path, body in self.requests:
                    _send(etcd, f"/v3/auth/{path}", body)
        except ERRORS as error:
            raise Failed(f"{self.host}: {self}: {error_text(self.host, error)}", "see `health`") from error


def _send(etcd: MemberApi, path: str, body: Mapping[str, object]) -> None:
    try:
        etcd.ask(path, body)
    except ConnectionError as error:  # also raised if etcd answers with an error
        if not _ALREADY_DONE.search(str(error)):
            raise
