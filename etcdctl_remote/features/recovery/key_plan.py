"""Plan which *former* keys (from a backup or a revision) are written: the missing, and with `overwrite` the differing."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from ...observed.data.keys import Keys, KeyValue, Selection
from ...plan.step import Note, Plan, Stage, Step
from ...plan.steps.keys import WriteKeys
from ...values import untrusted
from ...values.dangers import Circumstance, Danger, Purpose
from ...values.quantities import pluralize
from ..backups.fetch import FetchedBackup
from .key_source import KeyRequest, has_same_value, list_keys
from .kubernetes import order
from .kubernetes.live import LiveObjects
from .kubernetes.naming import join_limited
from .kubernetes.objects import Objects
from .kubernetes.places import NamespaceKeys
from .kubernetes.review import NamespaceReview, review_keys


@dataclass(frozen=True)
class KeyPlanner:
    request: KeyRequest
    former: Keys
    objects: Objects
    """Those former keys that are Kubernetes' objects."""
    present: Keys
    """The keys that the cluster has now, with digests in place of their values."""
    step: WriteKeys
    """The template of the plan's steps: it names the member to write through."""
    live: LiveObjects
    patroni_keys: Collection[bytes] = ()  # never written: they could change PostgreSQL's primary

    def plan(self) -> Plan:
        wanted = self.request.wanted
        plan = self._of_keys() if isinstance(wanted, Selection) else self._of_namespace(wanted)
        plan = replace(plan, notes=(*self.request.reasons, *plan.notes))
        plan = plan.with_notes(note for backup in self._backups for note in backup.notes)
        return plan.with_dangers(self._dangers(plan) if plan else ())  # a plan without steps is false

    @property
    def _backups(self) -> list[FetchedBackup]:
        return [source for source in self.request.sources if isinstance(source, FetchedBackup)]

    def _of_keys(self) -> Plan:
        changed = self._changed_keys()  # missing, or with another value
        allowed = [key for key in changed if not self._is_leased(key) and key not in self.patroni_keys]
        chosen = [key for key in allowed if self.request.overwrite or key not in self.present]
        differing = [key for key in allowed if key in self.present]
        counts = (
            f"missing: {len(allowed) - len(differing)}; with another value: {len(differing)}; "
            f"unchanged: {len(self.former) - len(changed)}; "
            f"only in the cluster, and kept: {len(self.present.keys() - self.former.keys())}"
        )
        plan = Plan(
            f"restore keys from {self.request.origin}",
            (Stage("Write the keys", self._steps(chosen)),),
            (Note.fact(counts), *self._left_out_notes(changed, differing)),
            if_empty="the notes say which keys were left out" if changed else "no key is missing",
        )
        missing, present = self._missing_and_present(chosen)
        review = review_keys(missing, present, self.objects, self.live, foreign=self.request.may_be_foreign)
        return plan.then(review)

    def _of_namespace(self, namespace: NamespaceKeys) -> Plan:
        changed = [key for key in self._changed_keys() if not self._is_leased(key)]
        review = NamespaceReview(self.request, namespace.name, self.objects, self.live)
        chosen, plan = review.choose(*self._missing_and_present(changed))
        if others := [untrusted.key(key) for key in changed if key not in self.objects]:
            note = f"keys that hold no object of Kubernetes are left out: {join_limited(others)}"
            plan = plan.with_notes([note])
        return replace(plan, stages=(Stage("Write the objects", self._steps(chosen), outlined=True),))

    def _missing_and_present(self, keys: Collection[bytes]) -> tuple[Objects, Objects]:
        """Divide the objects among these keys by whether the cluster has their key."""
        objects = {key: self.objects[key] for key in keys if key in self.objects}
        missing = {key: obj for key, obj in objects.items() if key not in self.present}
        return missing, {key: obj for key, obj in objects.items() if key not in missing}

    def _changed_keys(self) -> list[bytes]:
        return [key for key in sorted(self.former) if not has_same_value(self.present, self.former[key])]

    def _is_leased(self, key: bytes) -> bool:
        return self.former[key].leased or (key in self.present and self.present[key].leased)

    def _steps(self, chosen: Collection[bytes]) -> tuple[Step, ...]:
        """Create, then overwrite. Kubernetes' objects are not divided so: an owner must be back before its dependents."""
        missing = [key for key in chosen if key not in self.present]
        differing = [key for key in chosen if key in self.present]
        keys_by_verb = {"create": missing, "overwrite": differing}
        if missing and differing and not self.objects.keys().isdisjoint(chosen):
            keys_by_verb = {"create or overwrite": [*missing, *differing]}
        steps: list[Step] = []
        for verb, keys in keys_by_verb.items():
            entries = {key: self._to_write(key) for key in keys}
            steps += order.steps(replace(self.step, verb=verb), entries, self.objects)
        return tuple(steps)

    def _to_write(self, key: bytes) -> KeyValue:
        """Return a former key with the revision that it must still have in the cluster; 0 if it must still be missing."""
        return replace(self.former[key], modified=self.present[key].modified if key in self.present else 0)

    def _left_out_notes(self, changed: Collection[bytes], differing: Collection[bytes]) -> Iterator[str]:
        if differing and not self.request.overwrite:
            flags = self.request.overwrite_flags
            yield f"keys with another value are kept, unless you add {flags}: {list_keys(differing)}"
        if leased := list(filter(self._is_leased, changed)):
            yield f"keys with a lease are left out, since their owner must write them: {list_keys(leased)}"
        if risky := [key for key in changed if key in self.patroni_keys]:
            yield f"keys of Patroni that could change PostgreSQL's primary are left out: {list_keys(risky)}"

    def _dangers(self, plan: Plan) -> Iterator[Danger]:
        if overwritten := keys_written_by(plan).keys() & self.present.keys():
            yield Danger(
                Purpose.LOSES_WRITES, f"the present value of {pluralize(len(overwritten), 'key')} is replaced"
            )
        for backup in self._backups:
            if backup.unproven:
                yield Danger(Circumstance.UNVERIFIED_BACKUP, backup.unproven)


def keys_written_by(plan: Plan) -> Keys:
    return {entry.key: entry for step in plan.steps if isinstance(step, WriteKeys) for entry in step.keys}
