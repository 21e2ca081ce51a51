"""An etcd that has keys, and Kubernetes' controllers that act on them.

The controllers are as quick as they can be: they act after every transaction. `order.py` relies on this behaviour:

- The garbage collector deletes an object none of whose owners exists.
- It does not notice that an overwritten owner has another UID. We assume that it does after a restart.
- It also deletes an object whose owner was once deleted, if a dependent of that object is written without a pause between.
- A namespace gets a default service account, and a Service gets Endpoints, if these are missing.
- Endpoints are deleted with their Service.
- A volume without its claim is deleted, and so is every object in a terminating namespace.
"""

from base64 import b64decode
from dataclasses import replace
from typing import NamedTuple

from etcdctl_remote.etcd.api.protobuf import message
from etcdctl_remote.features.backups.salvage.bbolt_writer import write_database
from etcdctl_remote.features.backups.stored.raw_database import append_checksum
from etcdctl_remote.observed.data.keys import to_base64
from etcdctl_remote.plan.step import ignore_progress
from etcdctl_remote.plan.steps.keys import WriteKeys
from tests.simulation.cluster import Crash
from tests.simulation.kube_values import Stored
from tests.simulation.parts.part import Part

MAX_OPERATIONS = 128
MAX_BYTES = 3 << 19  # 1.5 MiB; this and the line above are etcd's limits for a transaction


class KeyState(NamedTuple):
    value: bytes
    mod_revision: int
    create_revision: int
    lease: int = 0


class KubeEtcd:
    """A fake connection to a member, which holds the keys and runs the controllers on them."""

    def __init__(self):
        self.history = [{}, {}]
        """For each revision, the `KeyState` of each key. An empty etcd is at revision 1."""
        self.compacted = 0
        self.by_value = {}
        """The object that each stored value encodes. The controllers can read it even if the value is encrypted."""
        self.transactions = []
        self.transactions_until_kill = None
        """How many more transactions arrive before the task is killed."""
        self.deleted_owners = set()
        self.overwritten = set()
        """The UIDs that a transaction has replaced. The garbage collector still treats them as existing owners."""
        self.unseen = []
        """The objects written since the last pause. The garbage collector may see them in any order."""
        self.collected = []
        """The objects that the controllers have deleted."""

    @property
    def objects(self):
        return {
            key: self.by_value[state.value]
            for key, state in self.history[-1].items()
            if state.value in self.by_value
        }

    def put(self, *objects):
        self.by_value |= {each.value: each for each in objects}
        self.commit({each.key: each.value for each in objects})

    def delete(self, *objects):
        self.deleted_owners |= {each.uid for each in objects}
        endpoints = [each.but(kind="Endpoints") for each in objects if each.kind == "Service"]
        self.commit(dict.fromkeys(each.key for each in (*objects, *endpoints)))

    def commit(self, values, lease=0):
        """Add a revision with these values, by key. None deletes a key."""
        revision = len(self.history)
        keys = dict(self.history[-1])
        for key, value in values.items():
            old = keys.pop(key, None)
            if value is not None:
                keys[key] = KeyState(value, revision, old.create_revision if old else revision, lease)
        self.history.append(keys)

    @property
    def revision(self):
        return len(self.history) - 1

    def compact(self):
        self.compacted = self.revision

    def save(self, path):
        """Write a snapshot, with the history since the last compaction."""
        base = self.history[self.compacted]
        writes = sorted((state.mod_revision, key, state) for key, state in base.items())
        for number in range(self.compacted + 1, len(self.history)):
            old, new = self.history[number - 1 : number + 1]
            writes += [
                (number, key, new.get(key)) for key in sorted({*old, *new}) if old.get(key) != new.get(key)
            ]
        rows = (_row(sub, *write) for sub, write in enumerate(writes))
        meta = [(b"scheduledCompactRev", b"%s_%s" % (self.compacted.to_bytes(8), bytes(8)))]
        write_database(path, {b"key": rows, b"meta": meta})
        append_checksum(path)

    def ask(self, path, body):
        return self._range(body) if path == "/v3/kv/range" else self._transaction(body)

    def close(self):
        """Nothing is open."""

    def _range(self, body):
        if 0 < body["revision"] < self.compacted:
            raise ConnectionError("etcdserver: mvcc: required revision has been compacted")
        keys = self.history[body["revision"] or -1]  # revision 0 asks for the newest
        start, end = b64decode(body["key"]), b64decode(body["range_end"])
        matching = sorted(key for key in keys if start <= key and (key < end or end == b"\0"))
        page = [
            {
                "key": to_base64(key),
                "value": to_base64(keys[key].value),
                "mod_revision": keys[key].mod_revision,
                "create_revision": keys[key].create_revision,
                "lease": keys[key].lease,
            }
            for key in matching[: body["limit"]]
        ]
        return {"kvs": page, "more": len(matching) > len(page)}

    def _transaction(self, body):
        if self.transactions_until_kill == 0:
            raise Crash
        puts = {
            b64decode(each["request_put"]["key"]): b64decode(each["request_put"]["value"])
            for each in body["success"]
        }
        if len(puts) > MAX_OPERATIONS or sum(map(len, puts.values())) > MAX_BYTES:
            raise ConnectionError("etcdserver: request is too large")
        revisions = {key: state.mod_revision for key, state in self.history[-1].items()}
        if any(revisions.get(b64decode(each["key"]), 0) != each["mod_revision"] for each in body["compare"]):
            return {}  # a comparison failed, so the answer lacks `succeeded`
        if self.transactions_until_kill:
            self.transactions_until_kill -= 1
        self.transactions.append(list(puts))
        uids_before = {each.uid for each in self.objects.values()}
        self.commit(puts)
        uids_after = {each.uid for each in self.objects.values()}
        self.overwritten |= uids_before - uids_after
        header = {"revision": len(self.history) - 1}
        self.control([self.by_value[value] for value in puts.values() if value in self.by_value])
        return {"header": header, "succeeded": True}

    def control(self, arrived=()):
        """Run the controllers once. A call without new objects stands for a pause."""
        self.unseen = [*self.unseen, *arrived] if arrived else []
        owners_of_arrived = {owner.uid for each in arrived for owner in each.owners}

        def had_owner_deleted(each):
            return any(owner.uid in self.deleted_owners for owner in each.owners)

        doomed = [each for each in self.unseen if each.uid in owners_of_arrived and had_owner_deleted(each)]
        while doomed := doomed or self._garbage():
            self.collected += doomed
            self.delete(*doomed)
            doomed = []
        if missing := self._missing_defaults():
            self.put(*missing)

    def restart_controllers(self):
        self.overwritten.clear()
        self.control()

    def _garbage(self):
        objects = self.objects.values()
        uids = {each.uid for each in objects}
        terminating = {each.name for each in objects if each.kind == "Namespace" and each.deleting}

        def is_abandoned(each):
            if claim := each.body.get("spec", {}).get("claimRef"):
                return claim["uid"] not in uids
            has_owner_left = any(owner.uid in uids or owner.uid in self.overwritten for owner in each.owners)
            return each.owners and not has_owner_left

        return [
            each
            for each in objects
            if is_abandoned(each) or (each.home in terminating and not each.finalizers)
        ]

    def _missing_defaults(self):
        objects = self.objects
        alive = [each for each in objects.values() if not each.deleting]
        defaults = [
            Stored("ServiceAccount", "default", each.name, root=each.root)
            for each in alive
            if each.kind == "Namespace"
        ]
        defaults += [
            Stored("Endpoints", each.name, each.namespace, root=each.root)
            for each in alive
            if each.kind == "Service"
        ]
        return [each.but(life="made by a controller") for each in defaults if each.key not in objects]


def _row(sub, number, key, state):
    """Return etcd's row: the revision as MAIN_SUB, and a KeyValue whose field 1 is the key, 5 the value and 6 the lease."""
    name = b"%s_%s" % (number.to_bytes(8), sub.to_bytes(8))
    if state is None:
        return name + b"t", message({1: key})
    return name, message({1: key, 5: state.value} | ({6: state.lease} if state.lease else {}))


class Kubernetes(Part):
    def do(self, step):
        if not isinstance(step, WriteKeys):
            return False
        if step.pause:
            step.connect().control()
        replace(step, pause=0).run(None, ignore_progress)
        return True
