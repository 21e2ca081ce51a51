"""Keep applications connected while a CA is replaced: no state is entered that would cut one off.

Members switch to certificates of the new CA once every application has a CA file with it. They drop the old CA once
every application has a certificate of the new one. The store's register says who has what; `--confirm CLUSTER`
overrules it. After `certs.restore --from-hosts` the register is lost, so the operator has to confirm both steps.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from ...errors import Refused
from ...pki import rotation
from ...pki.bundle import CA
from ...pki.delivery import Holder, holders
from ...pki.generation import Generation, State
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
class Lockout:
    """The applications that the next state would cut off, each with the reason, and what to do first."""

    applications: tuple[str, ...]
    hint: str

    def message(self, here: Generation) -> str:
        """Say that the replacement stays in the state `here` for these applications."""
        return f"paused after {rotation.reached(here)}: the next one cuts off {', '.join(self.applications)}"


@dataclass(frozen=True)
class Route:
    """The states that one run goes through, and what that means for applications."""

    states: tuple[Generation, ...]
    waits: bool
    """Whether it ends earlier than was asked for, because the next state would cut off an application."""
    left_behind: tuple[str, ...]
    """The notes on applications that it cuts off: they take the cluster's name."""
    notes: tuple[str, ...]
    """All notes for the plan."""


@dataclass(frozen=True)
class Applications:
    """The applications of a cluster, as its store knows them."""

    cluster: str
    store: Path
    now: datetime
    overruled: bool
    """Whether `--confirm` was given: then no application is waited for."""

    def route(self, asked: tuple[Generation, ...]) -> Route:
        """Keep the states up to the first one that cannot be left without cutting off an application."""
        cutoffs = {number: found for number, here in enumerate(asked[:-1], 1) if (found := self.cutoff(here))}
        if cutoffs and not self.overruled:
            return Route(asked[: min(cutoffs)], True, (), (*self._notes(asked[0]), WAITS))
        names = dict.fromkeys(name for each in cutoffs.values() for name in each.applications)
        left_behind = tuple(f"left behind: {name}" for name in names)
        return Route(asked, False, left_behind, (*self._notes(asked[0]), *left_behind))

    def cutoff(self, here: Generation) -> Lockout | None:
        """Say what the state after `here` would cut off; None if nothing. A peer CA concerns no application."""
        state = rotation.of(here).state
        if "client" not in rotation.under_way(here) or state is State.TRUST_NEW:
            return None
        old, new = (each.client for each in rotation.old_and_new(here))
        if old.key_lost and not any(
            old.signed(one.leaf.certificate, one.leaf.carried) for one in issued(self.store)
        ):
            return self._unregistered(here)
        known = holders(self.store, here, self.now)
        if state is State.TRUST_BOTH:
            found = [each for each in known if not each.trusts_all(new.trust)]
            why = f"without the CA {new.common_name!r}, which then signs members' certificates"
            lines = [f"{each.one.name} ({why})" for each in found]
        else:
            found = [each for each in known if not each.one.leaf.trusted_by(new.trust)]
            lines = [
                f"{each.one.name} (with a certificate of {each.one.leaf.issuer!r}, which is then trusted no longer)"
                for each in found
            ]
        if not found:
            return None
        goes_on = f"Then `rotate-certs --ca` goes on; --confirm {self.cluster} does so without them"
        return Lockout(tuple(lines), f"{_advice(found, state)}. {goes_on}")

    def refuse_lockout(self, here: Generation) -> None:
        """Refuse to leave the state `here` while that would cut off an application, unless that is overruled."""
        if not self.overruled and (found := self.cutoff(here)):
            raise Refused(found.message(here), found.hint)

    def _notes(self, first: Generation) -> Iterator[str]:
        """Say what clients need, and by when: the register may not know all of them."""
        if "client" not in rotation.under_way(first):
            return
        old = rotation.old_and_new(first)[0].client
        if rotation.of(first).state is State.TRUST_BOTH:
            yield (
                f"clients have to trust the new CA beside {old.common_name!r} before the leaves change "
                "(`certs.export` writes the bundle of both; --pause-before-leaves stops before that). Restart those that "
                "read it only at their start, such as kube-apiserver"
            )
        pause = (
            "" if rotation.of(first).state is State.TRUST_NEW else " (--pause-before-drop stops before that)"
        )
        yield (
            f"clients with certificates of {old.common_name!r} are refused in the last state{pause}; "
            f"after {old.not_after:%Y-%m-%d} in any case"
        )
        concerned = dict.fromkeys(
            f"{one.name} (serial {one.leaf.serial}, until {one.leaf.not_after:%Y-%m-%d})"
            for one in (each.one for each in holders(self.store, first, self.now))
            if old.signed(one.leaf.certificate, one.leaf.carried)
        )
        if concerned:
            yield f"to be issued anew before that, once members have certificates of the new CA: {', '.join(concerned)}"

    def _unregistered(self, here: Generation) -> Lockout:
        """Say what every application needs before the next state, and how to confirm that all have it."""
        old, new = (each.client.common_name for each in rotation.old_and_new(here))
        lost = "the register of applications is lost, so"
        if rotation.of(here).state is State.TRUST_BOTH:
            return Lockout(
                (f"every application without the CA {new!r}",),
                f"{lost} give every application {self.store / 'current' / CA} in the place of its CA file "
                f"({'; '.join(READS.values())}). Once all have it, "
                f"`rotate-certs --ca --pause-before-drop --confirm {self.cluster}`",
            )
        return Lockout(
            (f"every application with a certificate of {old!r}",),
            f"{lost} give every application a new certificate (certs.issue --name NAME --out FOLDER). Once all have "
            f"one, `rotate-certs --ca --confirm {self.cluster}`",
        )


def _advice(found: Sequence[Holder], state: State) -> str:
    """Name the commands that give applications what the next state needs, and what their owners do."""
    commands = dict.fromkeys(f"`{_command(each, state)}`" for each in found)
    reads = dict.fromkeys(READS.get(each.one.kind, OTHERS) for each in found)
    copy = f"copy the files to where the application reads them, if that is elsewhere ({'; '.join(reads)})"
    away = dict.fromkeys(each.folder for each in found if each.unwritable)
    other = f"; {', '.join(away)} is not yours to write to: name another folder, and have root copy the files from there"
    return f"{', '.join(commands)}, and {copy}{other if away else ''}"


def _command(holder: Holder, state: State) -> str:
    folder = "FOLDER" if holder.unwritable or not holder.folder else holder.folder
    if state is State.TRUST_BOTH and "client" in holder.one.leaf.usages:
        return shlex.join(["certs.export", "--name", holder.one.name, "--out", folder])
    return holder.one.reissue_command(folder)
