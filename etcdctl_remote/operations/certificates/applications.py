"""Bring applications along while CAs are replaced: no step is taken that would part one from the cluster.

Members show certificates of another CA once each application was given a file with that CA, and trust a CA no longer once
each was given a certificate of the other one. The register of the store tells; only the cluster's name goes past it.
Where the register is lost, as after `certs.restore --from-hosts`, nobody knows whom to wait for: the operator says when
all are along.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from pathlib import Path

from ...errors import Refused
from ...pki import rotation
from ...pki.authority import Authority
from ...pki.bundle import CA
from ...pki.generation import Generation, State
from ...pki.given import Cut, cut_off, holders
from ...pki.issued import issued

READS = {
    "apiserver": "a kube-apiserver reads ca.crt only when it starts: restart one after the other",
    "patroni": "Patroni reads these files anew for each connection",
    "prometheus": "Prometheus reads these files anew when they change",
}
"""How an application of a kind takes files that are replaced in their places."""
OTHERS = "restart what reads its files only when it starts"
WAITS = "it stops there with exit 4 until these applications are brought along; then run it again"


@dataclass(frozen=True)
class Company:
    """The applications of a cluster, while its CAs are replaced."""

    cluster: str
    store: Path
    now: datetime
    over: bool = False
    """Whether the operator goes on without them."""

    def reach(self, way: Sequence[Generation]) -> tuple[Generation, ...]:
        """Keep the states up to the one in which applications are waited for."""
        steps = () if self.over else enumerate(pairwise(way), 1)
        return tuple(way[: next((number for number, step in steps if self._parts(*step)), len(way))])

    def parted(self, way: Sequence[Generation]) -> tuple[str, ...]:
        """Say whom a way through these states parts from the cluster, and by what."""
        found = [
            line for here, then in pairwise(way) for line in _told(tuple(self._cut_off(here, then)), then)
        ]
        found += [_unknown(here) for here in way[:-1] if self._unlisted(here)]
        return tuple(dict.fromkeys(f"left behind: {line}" for line in found))

    def refuse_parting(self, here: Generation, then: Generation) -> None:
        """Refuse to go from one state to another while that would part an application from the cluster."""
        if not self.over and (found := tuple(self._cut_off(here, then))):
            raise Refused(
                f"paused after {rotation.reached(here)}: the next one cuts off {', '.join(_told(found, then))}",
                f"{bringing(found)}. Then `rotate-certs --ca` goes on; --confirm {self.cluster} does so without them",
            )
        if not self.over and self._unlisted(here):
            raise Refused(
                f"paused after {rotation.reached(here)}: the next one cuts off {_unknown(here)}; who that is, is not "
                "known here, for the register of applications is lost",
                self._bringing_all(here),
            )

    def notes(self, states: Sequence[Generation], *, waits: bool) -> Iterator[str]:
        """Say what becomes of applications on a way through these states."""
        yield from clients(states, self.store, self.now)
        yield from self.parted(states)
        if waits:
            yield WAITS

    def _parts(self, here: Generation, then: Generation) -> bool:
        return self._unlisted(here) or any(self._cut_off(here, then))

    def _cut_off(self, here: Generation, then: Generation) -> Iterator[Cut]:
        return cut_off(self.store, here, then, self.now)

    def _unlisted(self, here: Generation) -> bool:
        """Whether nobody knows who has certificates of the CA that goes: its key is lost, and none is in the register."""
        old = _old(here)
        return (
            "client" in rotation.under_way(here)
            and rotation.of(here).state is not State.TRUST_NEW
            and old.key_lost
            and not any(old.signed(one.leaf.certificate, one.leaf.carried) for one in issued(self.store))
        )

    def _bringing_all(self, here: Generation) -> str:
        """Say what every application needs before the next state, and how to say that all have it."""
        if rotation.of(here).state is State.TRUST_BOTH:
            return (
                f"give every application {self.store / 'current' / CA} in the place of its CA file "
                f"({'; '.join(READS.values())}). Once all have it, "
                f"`rotate-certs --ca --pause-before-drop --confirm {self.cluster}`"
            )
        return (
            f"give every application a new certificate (certs.issue --name NAME --out FOLDER). Once all have one, "
            f"`rotate-certs --ca --confirm {self.cluster}`"
        )


def clients(states: Sequence[Generation], store: Path, clock: datetime) -> Iterator[str]:
    """Say what becomes of applications, and from which day on. Of the peer CA they know nothing."""
    first, last = states[0], rotation.of(states[-1]).state
    if "client" not in rotation.under_way(first):
        return
    before, old = rotation.of(first).state is State.TRUST_BOTH, _old(first)
    if before:
        waits = "" if last is State.TRUST_BOTH else "; --pause-before-leaves waits for you"
        yield (
            f"clients have to trust the new CA beside {old.common_name!r} before the leaves change "
            f"(`certs.export` writes the bundle of both{waits}); who reads it only at its start, as kube-apiserver does, "
            "has to be restarted with it"
        )
    when, waits = "from the day on that you finish this, when only the new CA is trusted", ""
    if last is State.TRUST_NEW:
        when = "from the end of this run on, when only the new CA is trusted"
        waits = "" if rotation.of(first).state is last else " (--pause-before-drop waits for you)"
    yield (
        f"clients with certificates of {old.common_name!r} are refused {when}{waits}; "
        f"after {old.not_after:%Y-%m-%d} in any case"
    )
    concerned = dict.fromkeys(
        f"{one.name} (serial {one.leaf.serial}, until {one.leaf.not_after:%Y-%m-%d})"
        for one in (each.one for each in holders(store, first, clock))
        if old.signed(one.leaf.certificate, one.leaf.carried)
    )
    if concerned:
        yield f"to be issued anew before that, once members have certificates of the new CA: {', '.join(concerned)}"


def bringing(found: Sequence[Cut]) -> str:
    """Name the commands that bring applications along, and what their owners do."""
    commands = dict.fromkeys(f"`{_command(each)}`" for each in found)
    reads = dict.fromkeys(READS.get(each.holder.one.kind, OTHERS) for each in found)
    copy = f"copy the files to where the application reads them, if that is elsewhere ({'; '.join(reads)})"
    away = dict.fromkeys(each.holder.folder for each in found if each.holder.given_away)
    other = f"; {', '.join(away)} is not yours to write to: name another folder, and have root copy the files from there"
    return f"{', '.join(commands)}, and {copy}{other if away else ''}"


def _old(here: Generation) -> Authority:
    """Return the CA for clients that is on its way out."""
    begun = rotation.of(here)
    return here.authorities.client if begun.state is State.TRUST_BOTH else begun.other.client


def _unknown(here: Generation) -> str:
    """Say whom the next state parts from the cluster, where the register does not."""
    if rotation.of(here).state is State.TRUST_BOTH:
        return f"every application without the CA {rotation.of(here).other.client.common_name!r}"
    return f"every application with a certificate of {_old(here).common_name!r}"


def _told(found: Sequence[Cut], then: Generation) -> Iterator[str]:
    """Say whom a step would part from the cluster, and by what."""
    for each in found:
        why = (
            f"with a certificate of {each.holder.one.leaf.issuer!r}, which is then trusted no longer"
            if each.refused
            else f"without the CA {then.authorities.client.common_name!r}, which then signs members' certificates"
        )
        yield f"{each.holder.one.name} ({why})"


def _command(each: Cut) -> str:
    one, holder = each.holder.one, each.holder
    folder = "FOLDER" if holder.given_away or not holder.folder else holder.folder
    if each.refused or "client" not in one.leaf.usages:
        return one.reissue_command(folder)
    return shlex.join(["certs.export", "--name", one.name, "--out", folder])
