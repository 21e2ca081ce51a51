"""Look at the written objects after the controllers have had their turn.

The garbage collector remembers the owners that were deleted, and an encrypted value hides its owners. So no order
keeps the collector from every object. What it may have taken by mistake is written once more. Anything else that is
gone was deleted for a reason, and is only reported.

A controller may be quicker than the task with an object that it makes itself, such as a Deployment's current
ReplicaSet. Its object does the same work as ours, so that is reported, but is no failure.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from ....engine.session.progress import single_stage
from ....engine.session.session import Session
from ....errors import Failed
from ....observed.data.keys import Keys
from ....observed.kubernetes.live import LiveObjects
from ....observed.kubernetes.objects import KubeObject, Objects, OwnerIndex
from ....plan.step import Fact, Plan, Stage
from ....plan.steps.keys import WriteKeys
from ....values.quantities import counted
from . import obstacles, order
from .naming import Naming

WAIT = 30.0
"""Seconds that the controllers get. The garbage collector needs as long to notice a new definition."""
ANNOUNCEMENT = Fact(
    f"after {WAIT:g} s the task looks again, and writes once more what the garbage collector has taken"
)

_MADE_FOR_OWNER = (b"pods", b"endpointslices", b"replicasets", b"controllerrevisions")


@dataclass(frozen=True)
class SecondLook:
    """The end of a confirmed run."""

    session: Session
    live: LiveObjects
    step: WriteKeys
    """The template of the plan's steps, which shares the skipped keys with them."""
    sleep: Callable[[float], None]

    def lost(self, written: Keys, former: Objects) -> Failed | None:
        """Return the error that names the objects which did not stay; None if all did."""
        objects = {key: each for key, each in former.items() if key in written}
        if not objects:
            return None
        present = self._look_later(objects)
        if taken := self._taken_by_mistake(objects, present):
            self._write_again({key: replace(written[key], modified=0) for key in taken}, taken)
            present = self._look_later(objects)
        alive = {key: now for key, now in present.items() if not now.deleting}
        not_ours = {
            key: each
            for key, each in objects.items()
            if key not in alive or not self._is_same(each, alive[key])
        }
        lost = self._excuse(not_ours, objects)
        return _failure(lost, alive, len(objects)) if lost else None

    def _look_later(self, objects: Objects) -> Objects:
        with single_stage(self.session, f"give Kubernetes' controllers {WAIT:g} s"):
            self.sleep(WAIT)
        return self.live.get(objects)

    def _taken_by_mistake(self, objects: Objects, present: Objects) -> Objects:
        """Find the deleted objects that are encrypted or have a living owner, in a namespace that stays."""
        gone = [each for key, each in objects.items() if key not in present and (each.owners or each.opaque)]
        namespaces = obstacles.after({}, self.live, (each.place.namespace_key for each in gone))
        wanted = {each.key: each for each in gone if each.place.namespace_key in (b"", *namespaces)}
        orphans = obstacles.orphans(wanted, objects, self.live)
        return {key: each for key, each in wanted.items() if key not in orphans}

    def _write_again(self, entries: Keys, objects: Objects) -> None:
        """Encrypted values come last now, unless they are owners: they may have come before their own owners."""
        self.session.ui.tell(f"the garbage collector may have taken {Naming().listed(objects.values())}")
        self.step.skipped.difference_update(entries)
        index = OwnerIndex(objects.values())
        owners = {owner.key for each in objects.values() for owner in index.owners_of(each)}
        last = {key: entry for key, entry in entries.items() if objects[key].opaque and key not in owners}
        first = {key: entry for key, entry in entries.items() if key not in last}
        step = replace(self.step, verb="create")
        steps = (
            *order.steps(step, first, objects),
            *order.steps(replace(step, pause=order.PAUSE), last, objects),
        )
        self.session.execute(Plan("write once more", (Stage("Write them once more", steps),)))

    def _excuse(self, lost: Objects, objects: Objects) -> Objects:
        """Report the lost objects for which a controller is responsible, and return the others."""
        theirs = {key: each for key, each in lost.items() if _is_made_by_controller(each)}
        orphans = obstacles.orphans(theirs, objects, self.live)
        if excused := [each for key, each in theirs.items() if key not in orphans]:
            self.session.ui.warn(f"their controllers have replaced these objects: {Naming().listed(excused)}")
        return {key: each for key, each in lost.items() if key not in theirs or key in orphans}

    def _is_same(self, written: KubeObject, now: KubeObject) -> bool:
        """Whether a present object is the written one, which controllers may have changed since.

        Without a UID to compare, it is another object if its first value is not ours.
        """
        if now.digest == written.digest:
            return True
        if written.key in self.step.skipped:
            return False
        return now.writes > 1 if written.opaque or now.opaque else now.uid == written.uid


def _is_made_by_controller(each: KubeObject) -> bool:
    """The API server makes an IPAddress for each Service."""
    resource = each.place.resource
    return resource == b"ipaddresses" or (resource in _MADE_FOR_OWNER and bool(each.owners))


def _failure(lost: Objects, alive: Objects, total: int) -> Failed:
    lists = {
        "deleted again, or too large for etcd": [each for key, each in lost.items() if key not in alive],
        "written by someone else": [each for key, each in lost.items() if key in alive],
    }
    names = "; ".join(f"{what}: {Naming().listed(some)}" for what, some in lists.items() if some)
    return Failed(
        f"{len(lost)} of {counted(total, 'object')} did not stay. These were {names}",
        "the logs of kube-controller-manager and of your operators say why. Run the task again to create what is "
        "missing, or with `--overwrite` to put back the old values too",
        rerun=True,
    )
