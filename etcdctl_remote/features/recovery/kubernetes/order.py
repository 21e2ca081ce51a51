"""The order in which objects are written, and which share a transaction. Pure.

In any other order, a running control plane interferes. The garbage collector deletes an object whose owner it cannot find,
and a controller makes what it misses: a service account, Endpoints, a claim or a ReplicaSet. So an object comes in its
`Phase`, but never before its namespace, its definition or its owners. If it has to wait for one of them, it joins
their *family*, which is written in one transaction. Example: a Deployment and its ReplicaSets.

One case needs a pause instead: an owner that has an owner itself, such as an operator's Deployment. The garbage
collector watches each resource separately, so it may see the ReplicaSet first. It then examines the Deployment,
remembers that the Deployment's owner was deleted, and deletes the Deployment. So such dependents come in a later *wave*.
"""

import enum
import heapq
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple

from ....observed.data.keys import Keys, KeyValue
from ....plan.steps.keys import Batch, WriteKeys, fits
from ....values.groups import grouped
from . import places
from .objects import KubeObject, Objects, OwnerIndex

PAUSE = 2.0
"""Seconds between two waves, in which the garbage collector sees the first."""

Family = list[KubeObject]
Wave = tuple[Batch, ...]  # a batch is one transaction


class Phase(enum.IntEnum):
    NAMESPACES = enum.auto()
    """Also the objects that controllers put into every new namespace at once."""
    CLAIMS_AND_SERVICES = enum.auto()
    VOLUMES = enum.auto()
    """A volume is reclaimed if its claim is missing."""
    OTHERS = enum.auto()
    ENCRYPTED = enum.auto()
    """The owners of encrypted objects are unknown, so these come late; but before the workloads, whose pods need them."""
    WORKLOADS = enum.auto()


class _Turn(NamedTuple):  # when an object is written: turns sort by wave, then by phase
    wave: int
    phase: Phase


_RESOURCES = {
    Phase.NAMESPACES: (places.NAMESPACES, places.DEFINITIONS, b"serviceaccounts"),
    Phase.CLAIMS_AND_SERVICES: (places.CLAIMS, places.SERVICES, places.ENDPOINTS),
    Phase.VOLUMES: (places.VOLUMES,),
    Phase.WORKLOADS: (
        *(b"deployments", b"replicasets", b"statefulsets", b"daemonsets", b"controllerrevisions"),
        *(b"controllers", b"cronjobs", places.JOBS, places.PODS),
    ),
}
_PHASES = {resource: phase for phase, resources in _RESOURCES.items() for resource in resources}
_IN_EVERY_NAMESPACE = ((b"serviceaccounts", b"default"), (b"configmaps", b"kube-root-ca.crt"))


def phase_of(obj: KubeObject) -> Phase:
    if _is_in_every_namespace(obj):
        return Phase.NAMESPACES
    return _PHASES.get(obj.place.resource, Phase.ENCRYPTED if obj.opaque else Phase.OTHERS)


def _is_in_every_namespace(obj: KubeObject) -> bool:
    return (obj.place.resource, obj.place.name) in _IN_EVERY_NAMESPACE


def steps(template: WriteKeys, entries: Keys, objects: Objects) -> list[WriteKeys]:
    """Return a step for each wave."""
    return [
        replace(template.writing(wave), pause=PAUSE if number else template.pause)
        for number, wave in enumerate(waves(entries, objects))
    ]


def waves(entries: Keys, objects: Objects) -> list[Wave]:
    """Divide entries into waves of transactions, in their order. Those that are not among the `objects` come first."""
    written = {key: objects[key] for key in entries if key in objects}
    by_wave: dict[int, list[Batch]] = defaultdict(list)
    by_wave[0].append(tuple(entries[key] for key in sorted(entries) if key not in written))
    for turn, families in groupby(_families(written), itemgetter(0)):
        by_wave[turn.wave] += _pack([entries[obj.key] for obj in family] for _, family in families)
    return [tuple(filter(None, batches)) for batches in by_wave.values() if any(batches)]


def _families(objects: Objects) -> Iterator[tuple[_Turn, Family]]:
    """Yield the families in order: each is an object that waits for nothing more, and those that waited for it."""
    waiting = _Waiting(objects)
    ready = sorted((waiting.turn(obj), key) for key, obj in objects.items() if not waiting.missing[key])
    turn = _Turn(0, Phase.NAMESPACES)
    while ready:
        turn, first = heapq.heappop(ready)  # a sorted list is a valid heap
        family = [objects[first]]
        for member in family:  # the list grows during the loop
            for follower in waiting.released_by(member, turn.wave):
                if waiting.turn(follower) <= turn:
                    family.append(follower)
                else:
                    heapq.heappush(ready, (waiting.turn(follower), follower.key))
        yield turn, family
    in_cycles = (obj for key, obj in objects.items() if waiting.missing[key])  # they wait for each other
    yield turn, sorted(in_cycles, key=_precedence)


class _Waiting:
    """Tracks each object's prerequisites that are still `missing`. An object's *followers* are those that wait for it."""

    def __init__(self, objects: Objects) -> None:
        self._index = OwnerIndex(objects.values())
        self._first_wave = dict.fromkeys(objects, 0)
        self.missing = {
            key: {needed for needed in _prerequisites(obj, self._index) if needed in objects}
            for key, obj in objects.items()
        }
        in_order = sorted(objects.values(), key=_precedence)
        self._followers = grouped((key, obj) for obj in in_order for key in self.missing[obj.key])

    def turn(self, obj: KubeObject) -> _Turn:
        return _Turn(self._first_wave[obj.key], phase_of(obj))

    def released_by(self, written: KubeObject, wave: int) -> Iterator[KubeObject]:
        """Note that an object comes in this wave, and list those that have waited for nothing else."""
        for follower in self._followers.get(written.key, ()):
            needs_pause = bool(written.owners) and written in self._index.owners_of(follower)
            earliest_wave = wave + 1 if needs_pause else wave
            self._first_wave[follower.key] = max(self._first_wave[follower.key], earliest_wave)
            self.missing[follower.key].remove(written.key)
            if not self.missing[follower.key]:
                yield follower


def _prerequisites(obj: KubeObject, index: OwnerIndex) -> set[bytes]:
    """Return the keys that must not be written later than this object."""
    place = obj.place
    keys = {place.namespace_key, place.definition_key, place.service_key}
    keys.update(owner.key for owner in index.owners_of(obj))
    if place.resource == places.VOLUMES:
        keys.add(obj.bound_to)
    return keys - {obj.key}


def _precedence(obj: KubeObject) -> tuple[Phase, bool, bytes]:
    """Sort within a family, the most urgent first: if it needs several transactions, these still share the first."""
    return phase_of(obj), not _is_in_every_namespace(obj), obj.key


def _pack(families: Iterable[list[KeyValue]]) -> Iterator[Batch]:
    """Fill transactions with whole families."""
    batch: list[KeyValue] = []
    for family in families:
        if not fits([*batch, *family]):
            yield tuple(batch)
            batch = []
        batch += family
    yield tuple(batch)
