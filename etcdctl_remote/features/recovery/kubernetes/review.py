"""Judge the objects that a restore would write.

Keys are chosen in two ways, and `effects.judge` gives both their dangers. `--namespace` promises a working namespace, so it
refuses, or leaves out what would not work. `--prefix` and `--key` promise exactly the chosen keys. An *orphan* is an object
to write whose owners are gone. A *disowned* one is live, and loses its owners because the restore changes their UIDs.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from ....errors import Refused
from ....plan.step import Note, Plan
from ....values import untrusted
from ....values.codes import Coded
from ....values.dangers import Circumstance, Danger
from ....values.quantities import join_words, pluralize
from ..key_source import KeyRequest
from . import effects, obstacles, places
from .controllers import is_left_to_controllers
from .live import LiveObjects
from .naming import Naming, by_kind
from .objects import Objects
from .obstacles import KubeObstacle
from .second_look import ANNOUNCEMENT


def review_keys(
    missing: Objects, overwrites: Objects, former: Objects, live: LiveObjects, *, foreign: bool
) -> Plan:
    """Return the notes and dangers of objects that were chosen by their keys."""
    writes = dict(sorted({**missing, **overwrites}.items()))
    if not writes:
        return Plan("")
    naming = Naming()
    orphans = obstacles.orphans(writes, former, live)
    disowned = obstacles.find_disowned(overwrites, writes, live)
    notes = [
        Note.fact(f"objects of Kubernetes: {by_kind(writes.values())}"),
        ANNOUNCEMENT,
        *effects.as_warnings(_namespace_warnings(writes, live)),
    ]
    deleted_again = {
        "they were being deleted": [obj for obj in writes.values() if obj.deleting],
        "their owners are gone": list(orphans.values()),
    }
    notes += (
        Note.loss(f"Kubernetes will delete these again, because {cause}: {naming.listed(objects)}")
        for cause, objects in deleted_again.items()
        if objects
    )
    plan = Plan("", notes=tuple(notes)).then(_written_anyway(_obstacles(writes, live, naming), naming))
    doomed = [key for key, obj in overwrites.items() if obj.deleting or key in orphans]
    plan = plan.with_dangers(_deleted_by_overwrite(live.get(doomed), naming))
    return plan.then(effects.judge(effects.Writes(writes, orphans, disowned, foreign), live, naming))


def _deleted_by_overwrite(present: Objects, naming: Naming) -> Iterator[Danger]:
    """Name the live objects that get a former value which Kubernetes deletes. `--namespace` writes no such value."""
    if lasting := [obj for obj in present.values() if not is_left_to_controllers(obj)]:
        yield Danger(
            Circumstance.DELETES_DEPENDENTS,
            "these exist now, but `--overwrite` makes Kubernetes delete them, with all that they own or contain: "
            f"{naming.listed(lasting)}. Choose other keys, or another backup",
        )


def _written_anyway(blocked: Collection[KubeObstacle], naming: Naming) -> Plan:
    """Name the objects that `--namespace` would leave out. Those that would break others are a danger."""

    def lines(*, harmful: bool) -> Iterator[Note]:
        chosen = (obstacle for obstacle in blocked if obstacle.harms_others is harmful)
        return effects.as_warnings(
            f"{naming.listed(each.objects)}: {each.cause}; {each.remedy}" for each in chosen
        )

    dangers = (Danger(Circumstance.BREAKS_OBJECTS, note.text) for note in lines(harmful=True))
    return Plan("", notes=tuple(lines(harmful=False))).with_dangers(dangers)


def _namespace_warnings(writes: Objects, live: LiveObjects) -> Iterator[str]:
    keys = {obj.place.namespace_key for obj in writes.values() if obj.place.namespace}
    for sentence in obstacles.describe_terminating(keys - writes.keys(), live):
        yield f"{sentence}. Kubernetes will delete the objects in it again"
    for key in sorted(keys - writes.keys() - live.get(keys).keys()):
        name = untrusted.key(key.rpartition(b"/")[2])
        yield f"the namespace {name} does not exist, and is not among the keys"


def _obstacles(writes: Objects, live: LiveObjects, naming: Naming) -> list[KubeObstacle]:
    return [*obstacles.taken_addresses(writes, live, naming), *obstacles.missing_definitions(writes, live)]


@dataclass(frozen=True)
class NamespaceReview:
    """Chooses which objects of a namespace to write. `missing` ones are not in the cluster; others `differ` there."""

    request: KeyRequest
    name: bytes
    former: Objects
    live: LiveObjects

    def choose(self, missing: Objects, differ: Objects) -> tuple[Objects, Plan]:
        """Return the objects to write, and a plan with their notes and dangers, but without steps."""
        self._refuse_terminating()
        naming = Naming(self.name)
        changed = {**missing, **differ} if self.request.overwrite else missing
        lasting = {key: obj for key, obj in changed.items() if not is_left_to_controllers(obj)}
        blocked = _obstacles(lasting, self.live, naming)
        left_out = {obj.key: obj for obstacle in blocked for obj in obstacle.objects}
        orphans = obstacles.orphans(_without(lasting, left_out), self.former, self.live)
        self._refuse_orphaned(_without(orphans, differ))  # those that the cluster lacks
        chosen = _without(lasting, {*left_out, *orphans})
        disowned = obstacles.find_disowned(_without(chosen, missing), chosen, self.live)
        # `left_out` makes the task incomplete. Of the orphans, only a volume claim is added to it.
        left_out |= {key: obj for key, obj in orphans.items() if obj.place.resource == places.CLAIMS}
        notes = (
            *self._counts(chosen, missing),
            *self._kept_notes(differ),
            *self._left_out_notes(blocked, orphans),
        )
        plan = Plan(
            self._title(len(chosen)),
            notes=notes,
            left_out=tuple(map(naming.word, left_out.values())),
            incomplete=bool(left_out),
            if_empty="the notes say which objects were left out" if orphans else "no object is missing",
        )
        request = self.request
        writes = effects.Writes(
            chosen, orphans={}, disowned=disowned, foreign=request.may_be_foreign, resumed=request.resumes
        )
        return chosen, plan.then(effects.judge(writes, self.live, naming))

    def _refuse_orphaned(self, missing_orphans: Objects) -> None:
        for obj in missing_orphans.values():
            if obj.place.resource == places.NAMESPACES:
                owners = join_words(
                    f"the {untrusted.key(owner.kind)} {untrusted.key(owner.name)}" for owner in obj.owners
                )
                message = f"Kubernetes would delete the namespace {self._label} again, because its owner is gone: {owners}"
                hint = (
                    f"restore that owner with `--key`, or run `kubectl create namespace {self._label}`. Then run "
                    "the task again"
                )
                raise Refused.unchanged(Coded("namespace-orphaned", message), hint, rerun=True)

    def _refuse_terminating(self) -> None:
        keys = (key for key, obj in self.former.items() if obj.place.resource == places.NAMESPACES)
        for sentence in obstacles.describe_terminating(keys, self.live):
            hint = (
                f"Kubernetes would delete the objects again, so wait until `kubectl get namespace {self._label}` no "
                "longer finds it, then run the task again. Remove a finalizer by hand only if its controller is gone"
            )
            raise Refused.unchanged(Coded("namespace-terminating", sentence), hint, rerun=True)

    @property
    def _label(self) -> str:
        return untrusted.key(self.name)

    def _title(self, count: int) -> str:
        what = f"{pluralize(count, 'object')} of {self._label}" if count else f"the namespace {self._label}"
        return f"restore {what} from {self.request.origin}"

    def _counts(self, chosen: Objects, missing: Objects) -> Iterator[str | Note]:
        left_to_controllers = {key: obj for key, obj in missing.items() if is_left_to_controllers(obj)}
        lasting = {key: obj for key, obj in self.former.items() if not is_left_to_controllers(obj)}
        source = f"{self._label} in {self.request.origin}"
        if chosen and lasting.keys() <= missing.keys():  # the whole namespace is missing
            yield Note.fact(f"{source}: {by_kind(lasting.values())}")
        elif chosen:
            yield Note.fact(
                f"{len(chosen)} of the {pluralize(len(lasting), 'object')} of {source}: {by_kind(chosen.values())}"
            )
        if left_to_controllers:
            yield Note.fact(f"left to the controllers: {by_kind(left_to_controllers.values())}")
        if chosen:
            yield ANNOUNCEMENT

    def _kept_notes(self, differ: Objects) -> Iterator[str | Note]:
        kept = {key: obj for key, obj in differ.items() if not is_left_to_controllers(obj)}
        if self.request.overwrite or not kept:
            return
        naming = Naming(self.name)
        present = self.live.get(kept)
        same_uid = {key for key, obj in present.items() if not obj.opaque and obj.uid == kept[key].uid}
        if same_uid:  # controllers write to most objects, also straight after a restore
            yield Note.fact(
                f"changed since, but with the same UID, and kept without `--overwrite`: {pluralize(len(same_uid), 'object')}"
            )
        if others := _without(kept, same_uid):
            names = naming.listed(others.values())
            yield f"objects with another value are kept, unless you add {self.request.overwrite_flags}: {names}"
        yield from effects.as_warnings(effects.kept_claim_warnings(kept, present, self.live, naming))

    def _left_out_notes(self, blocked: Collection[KubeObstacle], orphans: Objects) -> Iterator[str | Note]:
        naming = Naming(self.name)
        for obstacle in blocked:
            names = naming.listed(obstacle.objects)
            yield Note.loss(f"left out: {names}, because {obstacle.cause}; {obstacle.remedy}")
        if orphans:
            yield Note.loss(
                f"left out, because their owners do not come back: {naming.listed(orphans.values())}"
            )


def _without(objects: Objects, keys: Collection[bytes]) -> Objects:
    return {key: obj for key, obj in objects.items() if key not in keys}
