"""Measure `restore --namespace` from a backup of 1 GiB, beside `usage --from`: `python -m bench.namespace`.

The cluster has one member, with all the keys of the backup but those of the namespace. No controller runs.
"""

from __future__ import annotations

import os
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

from etcdctl_remote.lab import nodes as labs
from etcdctl_remote.lab import releases
from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.operations.recovery.kubernetes.second_look import WAIT
from tests.lab import owners
from tests.simulation.kube_values import Stored, claim_and_volume, definition, service

from .program import CHECKOUT
from .sizes import KEYS
from .snapshots import VALUE, snapshot_of
from .timing import Sample, Stopwatch

NAME = "bench-namespace"
VERSION = releases.FOR_TESTS[0]
TENANT = Stored("Tenant", "a")
OWNERS = {"shop": (), "tenant": (TENANT,)}
"""The namespaces to restore, and the owners of their custom resources. One outside makes the task list all keys."""


def objects_of(namespace: str) -> list[Stored]:
    """Return 600 objects with owners, and some of each kind that the plan checks."""
    found = [Stored("Namespace", namespace), service("web", f"10.96.0.{len(namespace)}", namespace=namespace)]
    for number in range(300):
        padding = {"padding": "x" * VALUE}
        widget = Stored("Widget", f"part-{number}", namespace, owners=OWNERS[namespace], body=padding)
        part = widget.but(kind="ConfigMap", owners=(widget,))
        found += [widget, part, part.but(kind="Secret", encrypted="key1")]
    return [*found, *claim_and_volume(namespace, namespace=namespace)]


def pairs() -> Iterator[tuple[bytes, bytes]]:
    for each in (
        Stored("Namespace", "kube-system"),
        definition(),
        TENANT,
        *objects_of("shop"),
        *objects_of("tenant"),
    ):
        yield each.key, each.value
    resources = (b"pods", b"configmaps", b"secrets", b"replicasets")
    for number in range(KEYS["1GiB"]):
        key = b"/registry/%s/team-%d/object-%010d" % (resources[number % 4], number // 1000, number)
        yield key, (b"k8s:enc:aesgcm:v1:key1:" if b"secrets" in key else b"") + os.urandom(VALUE - 23)


def snapshot(folder: Path) -> Path:
    with tarfile.open(releases.ensure(VERSION)) as tar:
        tar.extractall(folder, filter="data")
    return snapshot_of("kubernetes", pairs(), next(folder.glob("etcd-v*")))


def measure(watch: Stopwatch, source: Path) -> Iterator[str]:
    def task(*words: str) -> Sample:
        os.sync()  # nobody pays for the writes of the task before
        return watch.run((*CHECKOUT, *words, "-i", str(watch.lab.inventory)))

    task("deploy", "--confirm", NAME)
    task("restore", "--from", str(source), "--foreign", "--confirm", NAME)
    task("backup")
    for namespace in OWNERS:
        objects = [each for each in objects_of(namespace) if each.kind != "PersistentVolume"]
        for prefix in {each.key.decode().removesuffix(each.name if each.home else "") for each in objects}:
            execute(watch.lab.nodes[0], 'etcdctl.sh del --prefix "$1"', prefix)
        usage = task("usage", "--from", "latest")
        restore = task("restore", "--from", "latest", "--namespace", namespace, "-y")
        seconds = restore.seconds - WAIT
        yield (
            f"{len(objects)} objects{' with an owner outside' if OWNERS[namespace] else ''}, from "
            f"{source.stat().st_size / 2**30:.2f} GiB: {seconds:.1f} s without the wait ({restore.cpu:.1f} s of CPU), "
            f"{restore.peak / 2**20:.0f} MiB. usage --from: {usage.seconds:.1f} s ({usage.cpu:.1f} s of CPU). "
            f"Ratio: {seconds / usage.seconds:.2f}"
        )


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="etcdctl-remote-bench-") as name:
        folder = Path(name)
        source = snapshot(folder)
        try:
            lab = labs.up(NAME, labs.Shape(1, owner=owners.me()), folder, VERSION)
            for line in measure(Stopwatch(lab, folder), source):
                print(line, flush=True)
        finally:
            labs.down(NAME, state=folder)


if __name__ == "__main__":
    main()
