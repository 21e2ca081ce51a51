"""The step that saves and removes the keys of etcd's v2 API."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from urllib.parse import quote

from ....errors import Refused
from ....observed.data.v2_store import V2Api, V2Key
from ....plan.step import Progress
from ....remote.host import Host
from ....values import untrusted

NOT_FOUND = 100
"""The API's code for a key that is gone, as after its expiry."""


@dataclass(frozen=True)
class RemoveV2Keys:
    """Save the keys under the name `into`, and then remove them from etcd."""

    host: str
    into: str
    save: Callable[[Iterable[V2Key]], None] = field(repr=False)
    api: V2Api
    keys: tuple[V2Key, ...] = field(default=(), repr=False)

    disturbs = None  # removes keys, as a client would

    def __str__(self) -> str:
        return f"save the keys of the v2 API to {self.into}, and remove them"

    def run(self, host: Host, progress: Progress) -> None:
        self.save(self.keys)
        refuse_written(self.keys, self.api.listed())
        top_level = [entry.key for entry in self.keys if entry.key.count("/") == 1]  # /a, but not /a/b
        for key in top_level:
            path = f"/v2/keys{quote(key)}?recursive=true"
            self.api.ask(  # the function checks the answer: the key was gone already, or it has an "action"
                "DELETE", path, lambda answer: answer.get("errorCode") == NOT_FOUND or answer["action"]
            )


def changed_keys(before: Iterable[V2Key], after: Iterable[V2Key]) -> list[V2Key]:
    earlier = {(entry.key, entry.modified) for entry in before}
    return [entry for entry in after if (entry.key, entry.modified) not in earlier]


def refuse_written(before: Iterable[V2Key], after: Iterable[V2Key]) -> None:
    """Refuse the removal if a client has written a key between the two listings."""
    if new := changed_keys(before, after):
        raise Refused(
            f"a client has just written {untrusted.line(new[-1].key)} through the v2 API; no key was removed",
            "move that client to the v3 API, or stop it",
        )
