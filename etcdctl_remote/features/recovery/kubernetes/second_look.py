"""Look at the written objects after the controllers have had their turn.

The garbage collector remembers the owners that were deleted, and an encrypted value hides its owners. So no order
keeps the collector from every object. What it may have taken by mistake is written once more. Anything else that is
gone was deleted for a reason, and is only reported.

Three things are reported, but are no failure: an object that its controller has made anew, such as a Deployment's
current ReplicaSet; one that controllers remove routinely, such as a Pod; and a Job that is gone, as it may have ended.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, replace

from ....engine.session.progress import single_stage
from ....engine.session.session import ConfirmedSession
from ....errors import Failed
from ....observed.data.keys import Keys
from ....plan.step import Note, Plan, Stage
from ....plan.steps.keys import SkipReason, WriteKeys, WriteResults
from ....values.groups import grouped
from ....values.quantities import pluralize
from . import controllers, obstacles, order, places
from .live import LiveObjects
from .naming import Naming
from .objects import KubeObject, Objects, OwnerIndex

WAIT = 30.0
"""Seconds that the controllers get. The garbage collector needs as long to notice a new definition."""
ANNOUNCEMENT = Note.fact(
    f"after {WAIT:g} s the task looks again, and writes once more what the garbage collector has taken"
)


@dataclass(frozen=True)
class SecondLook:
    """Checks which written objects have stayed, and writes again those that were collected by mistake."""

    session: ConfirmedSession
    live: LiveObjects
    step: WriteKeys
    """The template of the steps of the second write."""
    results: WriteResults
    """What the plan's steps have written and skipped. The second write adds to it."""
    naming: Naming
    sleep: Callable[[float], None]

    def judge(self, written: Keys, former: Objects) -> Failed | str | None:
        """Return the error that names the objects which did not stay, or else a note if some are excused."""
        objects = {key: obj for key, obj in former.items() if key in written}  # as they were written
        if not objects:
            return None
        present = self._look_later(objects)
        gone = self._gone(objects, present)
        # Jobs that went with their owner are never excused. Find them now: with the owner back, they look like ended ones.
        collected_jobs = obstacles.orphans(_select(gone, _is_job), objects, self.live)
        worth_rewriting = self._could_stay(_select(gone, _may_be_taken_by_mistake), objects)
        if to_rewrite := _with_endpoints(worth_rewriting, among=gone):
            # With `modified=0`, a key is written only if it is still missing.
            self._write_again({key: replace(written[key], modified=0) for key in to_rewrite}, to_rewrite)
            present = self._look_later(objects)
        alive = _select(present, lambda obj: not obj.deleting)
        stayed = _select(objects, lambda obj: obj.key in alive and self._is_same(obj, alive[obj.key]))
        not_stayed = _select(objects, lambda obj: obj.key not in stayed)
        excused = self._excuse(_select(not_stayed, lambda obj: obj.key not in collected_jobs), alive, objects)
        if lost := _select(not_stayed, lambda obj: obj.key not in excused):
            return self._failure(lost, alive, len(objects))
        if excused:
            return f"Kubernetes has replaced or removed {pluralize(len(excused), 'object')}"
        return None

    def _look_later(self, objects: Objects) -> Objects:
        with single_stage(self.session, f"give Kubernetes' controllers {WAIT:g} s"):
            self.sleep(WAIT)
        return self.live.get(objects)

    def _gone(self, objects: Objects, present: Objects) -> Objects:
        return _select(objects, lambda obj: obj.key not in present and obj.key not in self.results.skipped)

    def _could_stay(self, candidates: Objects, objects: Objects) -> Objects:
        """Find the candidates whose namespace stays, and that have no owner, a living owner, or one among the candidates."""
        namespaces = self.live.get_undeleted(obj.place.namespace_key for obj in candidates.values())
        in_namespace = _select(candidates, lambda obj: obj.place.namespace_key in (b"", *namespaces))
        orphans = obstacles.orphans(in_namespace, objects, self.live)
        return _select(in_namespace, lambda obj: obj.key not in orphans)

    def _write_again(self, entries: Keys, objects: Objects) -> None:
        """Write these objects again. Encrypted ones may have hidden owners, so they come last, unless they are owners."""
        self.session.ui.tell(f"the garbage collector may have taken {self.naming.listed(objects.values())}")
        index = OwnerIndex(objects.values())
        owners = {owner.key for obj in objects.values() for owner in index.owners_of(obj)}
        last = {key: entry for key, entry in entries.items() if objects[key].opaque and key not in owners}
        first = {key: entry for key, entry in entries.items() if key not in last}
        step = replace(self.step, verb="create", results=self.results)
        steps = (
            *order.steps(step, first, objects),
            *order.steps(replace(step, pause=order.PAUSE), last, objects),
        )
        self.session.execute(Plan("write once more", (Stage("Write them once more", steps),)))

    def _excuse(self, lost: Objects, alive: Objects, objects: Objects) -> Collection[bytes]:
        """Warn of the lost objects whose loss is Kubernetes' normal work, and return their keys."""
        too_large = {key for key, reason in self.results.skipped.items() if reason is SkipReason.TOO_LARGE}
        gone = self._gone(lost, alive)
        replaced_by_others = _select(lost, lambda obj: obj.key in alive and obj.key not in too_large)
        replaceable = _select(replaced_by_others, controllers.is_replaceable)
        routine = self._could_stay({**replaceable, **_select(gone, controllers.is_disposable)}, objects)
        ended_jobs = _with_dependents(self._could_stay(_select(gone, _is_job), objects), gone)
        replaced = _select(routine, lambda obj: obj.key in alive)
        removed = _select(routine, lambda obj: obj.key in gone)
        by_warning = {
            "their controllers have replaced these objects": replaced,
            "these objects are gone again, but their controllers make new ones as needed": removed,
            "these Jobs are gone again, with what they own. They may have ended, so they are not written again": ended_jobs,
        }
        for warning, group in by_warning.items():
            if group:
                self.session.ui.warn(f"{warning}: {self.naming.listed(group.values())}")
        return {*routine, *ended_jobs}

    def _is_same(self, written: KubeObject, present: KubeObject) -> bool:
        """Whether a present object is the written one, which controllers may have changed since.

        Without a UID to compare, it is another object if its key was created after our write.
        """
        if present.digest == written.digest:
            return True
        if written.key in self.results.skipped:
            return False
        if written.opaque or present.opaque:
            return present.created <= self.results.revisions[written.key]
        return present.uid == written.uid

    def _failure(self, lost: Objects, alive: Objects, total: int) -> Failed:
        skipped = self.results.skipped
        by_fate = grouped((_fate(skipped.get(key), is_alive=key in alive), obj) for key, obj in lost.items())
        names = "; ".join(f"{fate}: {self.naming.listed(group)}" for fate, group in sorted(by_fate.items()))
        return Failed(
            f"{len(lost)} of {pluralize(total, 'object')} did not stay. These were {names}",
            "the logs of kube-controller-manager and of your operators say why. Run the task again to create what is "
            "missing. With `--overwrite`, and `--from` or `--revision`, it puts back the old values too",
            rerun=True,
        )


def _fate(skipped: SkipReason | None, *, is_alive: bool) -> str:
    if skipped is SkipReason.TOO_LARGE:
        return "too large for etcd"
    if is_alive:
        return "written by someone else"
    return "deleted by someone else, and not written" if skipped else "deleted again"


def _may_be_taken_by_mistake(obj: KubeObject) -> bool:
    return (bool(obj.owners) or obj.opaque) and controllers.may_be_written_twice(obj)


def _is_job(obj: KubeObject) -> bool:
    return obj.place.resource == places.JOBS


def _with_endpoints(objects: Objects, among: Objects) -> Objects:
    """Add these Services' Endpoints from `among`. They have no owner, but their controller deletes them with the Service."""
    return {**objects, **_select(among, lambda obj: obj.place.service_key in objects)}


def _with_dependents(owners: Objects, among: Objects) -> Objects:
    """Add the objects from `among` that these own, directly or not."""
    index = OwnerIndex(owners.values())
    with_children = {**owners, **_select(among, lambda obj: bool(index.owners_of(obj)))}
    return _with_dependents(with_children, among) if len(with_children) > len(owners) else with_children


def _select(objects: Objects, matches: Callable[[KubeObject], bool]) -> Objects:
    return {key: obj for key, obj in objects.items() if matches(obj)}
