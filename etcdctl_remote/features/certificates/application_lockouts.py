"""Keep applications connected while a CA is replaced: no state is entered that would cut one off.

A replacement has three states, each a `Generation` of the store: TRUST_BOTH, NEW_LEAVES, TRUST_NEW. The second needs the
new CA in every application's CA file. The third needs a certificate of the new CA for each. The store's *register* lists
the applications and their files. A run stops before a state that would lock one out. The next run shows that as a
danger, and `--allow locks-out` accepts all lockouts in advance. After `certs.restore --from-hosts` the register is lost,
and it never had what another tool signed with an imported CA. The operator then has to confirm both the second and the
third state.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from pathlib import Path

from ...errors import Refused
from ...pki import rotation
from ...pki.authority import Authority
from ...pki.clients.delivery import Holder, holders
from ...pki.clients.issued import read_register
from ...pki.generation import Generation, State
from ...values.commands import TaskCall
from ...values.dangers import Circumstance, Danger, allow_flags
from .bundle import CA

RELOAD_HINTS = {
    "apiserver": "kube-apiserver reads ca.crt only at startup, so restart one instance at a time",
    "patroni": "Patroni reads these files again for each connection",
    "prometheus": "Prometheus reads these files again when they change",
}
DEFAULT_HINT = "restart applications that read their files only at startup"
NOT_FOR_COLLEAGUE = (
    "if a certificate belongs to the former colleague, or nobody knows its owner, give it no new files: "
    "revoke it with `certs.revoke --name NAME`"
)


@dataclass(frozen=True)
class Lockout:
    """The applications that the next state would cut off, each with the reason, and what to do first."""

    applications: tuple[str, ...]
    advice: str

    @property
    def hint(self) -> str:
        """What to do after a run that has stopped here."""
        return (
            f"{self.advice}. Then continue with `rotate-certs --ca`. "
            "If that may still lock out an application, it asks for the cluster's name; "
            f"a script also needs {allow_flags([Circumstance.LOCKS_OUT])}"
        )

    @property
    def dangers(self) -> tuple[Danger, ...]:
        return tuple(
            Danger(Circumstance.LOCKS_OUT, f"will be locked out: {name}") for name in self.applications
        )

    def message(self, current: Generation) -> str:
        """Say that the replacement stays in the state `current` because of these applications."""
        return (
            f"paused after {rotation.ca_state_title(current)}; the cluster keeps working. "
            f"The next state would lock out {', '.join(self.applications)}"
        )


@dataclass(frozen=True)
class Transition:
    """The states that one run goes through, and what that means for applications."""

    states: tuple[Generation, ...]
    stops_early: bool
    """Whether the run ends earlier than was asked for, because the next state would cut off an application."""
    left_behind: tuple[Danger, ...]
    """A danger for each application that the run cuts off. The operator must confirm with the cluster's name."""
    notes: tuple[str, ...]


@dataclass(frozen=True)
class Applications:
    store: Path  # the folder of the certificate store, which has the register
    now: datetime
    overruled: bool  # whether lockouts were allowed in advance: then no application is waited for
    colleague_left: bool = False
    """Whether the replacement is to lock out someone who had the store. Any certificate in it may be theirs."""
    accepted: tuple[str, ...] = ()
    """The applications of a `Lockout` that the plan shows. They are not waited for either."""

    def route(self, requested: tuple[Generation, ...]) -> Transition:
        """Decide which of the `requested` states this run goes through.

        The run stops before the first state that would cut off an application, unless that is accepted.
        """
        states = [requested[0]]
        left_behind: list[Danger] = []
        for current, following in pairwise(requested):
            if self.blocking_lockout(current):
                break
            if lockout := self.next_lockout(current):  # it does not block, so it was accepted
                left_behind += lockout.dangers
            states.append(following)
        stops_early = len(states) < len(requested)
        notes = list(self._notes(requested[0]))
        if stops_early:
            notes.append(
                f"to protect your applications, this run stops with exit code 4 after "
                f"{rotation.ca_state_title(states[-1])}. It then shows how to update them"
            )
        return Transition(tuple(states), stops_early, tuple(dict.fromkeys(left_behind)), tuple(notes))

    def next_lockout(self, current: Generation) -> Lockout | None:
        """Say which applications the state after `current` would cut off; None if none, as when only the peer CA changes."""
        state = rotation.require_rotation(current).state
        if "client" not in rotation.ports_being_replaced(current) or state is State.TRUST_NEW:
            return None
        old, _ = _old_and_new_client_ca(current)
        known = self._lockout_of_holders(current)
        if self._register_is_complete(old):
            return known
        unknown = self._lockout_without_register(current)
        if known is None:
            return unknown
        advice = f"{unknown.advice}. For those that the store knows, {known.advice}"
        return Lockout((*unknown.applications, *known.applications), advice)

    def _register_is_complete(self, ca: Authority) -> bool:
        """Whether the register has every certificate that this CA has signed for an application."""
        registered = [entry.leaf for entry in read_register(self.store) if not entry.carried_over]
        has_entry = any(ca.has_signed(leaf.certificate, leaf.intermediates) for leaf in registered)
        was_rebuilt_from_hosts = ca.key_lost and not has_entry
        return not (was_rebuilt_from_hosts or ca.is_imported)

    def _lockout_of_holders(self, current: Generation) -> Lockout | None:
        """Describe the lockout of the applications in the register; None if all are ready for the next state."""
        state = rotation.require_rotation(current).state
        _, new = _old_and_new_client_ca(current)
        current_holders = holders(self.store, current, self.now)
        if state is State.TRUST_BOTH:
            affected = [holder for holder in current_holders if not holder.trusts_all(new.root_pem)]
            why = f"does not trust the CA {new.common_name!r}, which will sign the members' certificates"
            lines = [f"{holder.entry.name} ({why})" for holder in affected]
        else:
            affected = [
                holder for holder in current_holders if not holder.entry.leaf.trusted_by(new.root_pem)
            ]
            lines = [
                f"{holder.entry.name} (has a certificate from {holder.entry.leaf.issuer!r}, "
                "which will no longer be trusted)"
                for holder in affected
            ]
        if not affected:
            return None
        caveat = f"{NOT_FOR_COLLEAGUE}. For the others, " if self.colleague_left else ""
        return Lockout(tuple(lines), caveat + _advice(affected, state))

    def refuse_lockout(self, current: Generation) -> None:
        """Refuse to leave the state `current` while that would cut off an application, unless that is accepted."""
        if lockout := self.blocking_lockout(current):
            raise Refused(lockout.message(current), lockout.hint)

    def blocking_lockout(self, current: Generation) -> Lockout | None:
        """Return the lockout that keeps the replacement in the state `current`; None if it may go on."""
        lockout = None if self.overruled else self.next_lockout(current)
        if lockout is None or set(self.accepted).issuperset(lockout.applications):
            return None
        return lockout

    def _notes(self, first: Generation) -> Iterator[str]:
        """Say what clients need, and by when: the register may not know all of them."""
        if "client" not in rotation.ports_being_replaced(first):
            return
        old, _ = _old_and_new_client_ca(first)
        state = rotation.require_rotation(first).state
        if state is State.TRUST_BOTH:
            yield (
                f"clients must trust both the new CA and {old.common_name!r} before the members get new "
                "certificates (--pause-before-leaves stops before that step). For applications outside `clients`, "
                "`certs.export` writes a file with both CAs. "
                "Restart those that read it only at startup, such as kube-apiserver"
            )
        pause = "" if state is State.TRUST_NEW else " (--pause-before-drop stops before that)"
        yield (
            f"clients with certificates from {old.common_name!r} are refused in the last state{pause}, "
            f"and in any case after {old.not_after:%Y-%m-%d}"
        )
        entries = [holder.entry for holder in holders(self.store, first, self.now)]
        concerned = dict.fromkeys(
            f"{entry.name} (serial {entry.leaf.serial}, valid until {entry.leaf.not_after:%Y-%m-%d})"
            for entry in entries
            if old.has_signed(entry.leaf.certificate, entry.leaf.intermediates)
        )
        if concerned:
            renewal = "after state 2 and before the last state, issue new certificates for"
            caveat = f". But {NOT_FOR_COLLEAGUE}" if self.colleague_left else ""
            yield f"{renewal}: {', '.join(concerned)}{caveat}"

    def _lockout_without_register(self, current: Generation) -> Lockout:
        """Describe the lockout when the register lacks applications: what every application needs."""
        old, new = (ca.common_name for ca in _old_and_new_client_ca(current))
        lost = "the certificate store does not know who uses the old CA, so you must"
        if rotation.require_rotation(current).state is State.TRUST_BOTH:
            return Lockout(
                (f"every application that does not trust the CA {new!r}",),
                f"{lost} replace the CA file of every application outside `clients` with {self.store / 'current' / CA} "
                f"({'; '.join(RELOAD_HINTS.values())})",
            )
        return Lockout(
            (f"every application with a certificate from {old!r}",),
            f"{lost} give every application outside `clients` a new certificate (`certs.issue --name NAME --out FOLDER`)",
        )


def _old_and_new_client_ca(generation: Generation) -> tuple[Authority, Authority]:
    old, new = rotation.old_and_new(generation)
    return old.client, new.client


def _advice(affected: Sequence[Holder], state: State) -> str:
    """Name the commands that give applications what the next state needs, and what their owners do."""
    commands = dict.fromkeys(f"`{_command(holder, state)}`" for holder in affected)
    reload_hints = dict.fromkeys(RELOAD_HINTS.get(holder.entry.kind, DEFAULT_HINT) for holder in affected)
    copy_advice = (
        f"If the application reads its files from another place, copy them there ({'; '.join(reload_hints)})"
    )
    unwritable = dict.fromkeys(holder.folder for holder in affected if holder.unwritable)
    advice = f"run {', '.join(commands)}. {copy_advice}"
    if unwritable:
        advice += f". You cannot write to {', '.join(unwritable)}: use another folder, and copy the files from there as root"
    return advice


def _command(holder: Holder, state: State) -> TaskCall:
    folder = "FOLDER" if holder.unwritable or not holder.folder else holder.folder
    if state is State.TRUST_BOTH and "client" in holder.entry.leaf.usages:
        return TaskCall.of("certs.export", name=holder.entry.name, out=folder)
    return holder.entry.reissue_command(folder)
