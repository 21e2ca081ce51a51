"""Measure `restore --namespace` from a backup of 1 GiB, beside `usage --from`: `python -m bench.namespace`.

The cluster has one member, with all the keys of the backup but those of the namespace. No controller runs.
"""

import os
import tarfile
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from etcdctl_remote.features.lab import nodes as labs
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.recovery.kubernetes.second_look import WAIT
from tests.lab import archives, owners
from tests.simulation.kube_values import Stored, claim_and_volume, definition, service

from .program import CHECKOUT
from .sizes import KEYS
from .snapshots import VALUE, snapshot_of
from .timing import Sample, Stopwatch, medians

NAME = "bench-namespace"
VERSION = archives.FOR_TESTS[0]
TENANT = Stored("Tenant", "a")
OWNERS = {"shop": (), "tenant": (TENANT,)}
"""The namespaces to restore, and the owners of their custom resources. One outside makes the task list all keys."""


def objects_of(namespace: str) -> list[Stored]:
    """Return 600 objects with owners, and some of each kind that the plan checks."""
    objects = [
        Stored("Namespace", namespace),
        service("web", f"10.96.0.{len(namespace)}", namespace=namespace),
    ]
    for number in range(300):
        padding = {"padding": "x" * VALUE}
        widget = Stored("Widget", f"part-{number}", namespace, owners=OWNERS[namespace], body=padding)
        part = widget.but(kind="ConfigMap", owners=(widget,))
        objects += [widget, part, part.but(kind="Secret", encrypted="key1")]
    return [*objects, *claim_and_volume(namespace, namespace=namespace)]


def pairs() -> Iterator[tuple[bytes, bytes]]:
    for stored in (
        Stored("Namespace", "kube-system"),
        definition(),
        TENANT,
        *objects_of("shop"),
        *objects_of("tenant"),
    ):
        yield stored.key, stored.value
    resources = (b"pods", b"configmaps", b"secrets", b"replicasets")
    for number in range(KEYS["1GiB"]):
        key = b"/registry/%s/team-%d/object-%010d" % (resources[number % 4], number // 1000, number)
        yield key, (b"k8s:enc:aesgcm:v1:key1:" if b"secrets" in key else b"") + os.urandom(VALUE - 23)


def snapshot(folder: Path) -> Path:
    with tarfile.open(archives.ensure(VERSION)) as tar:
        tar.extractall(folder, filter="data")
    return snapshot_of("kubernetes", pairs(), next(folder.glob("etcd-v*")))


def run_task(watch: Stopwatch, *words: str) -> Sample:
    os.sync()  # nobody pays for the writes of the task before
    return watch.run((*CHECKOUT, *words, "-i", str(watch.lab.inventory)))


def list_usage(watch: Stopwatch) -> tuple[float, float]:
    """Return the seconds and the CPU seconds of `usage --from`."""
    usage = run_task(watch, "usage", "--from", "latest")
    return usage.seconds, usage.cpu


def objects_in(namespace: str) -> list[Stored]:
    return [stored for stored in objects_of(namespace) if stored.kind != "PersistentVolume"]


def delete_and_restore(watch: Stopwatch, namespace: str) -> tuple[float, float, float]:
    """Return the seconds of the restore without its wait, its CPU seconds, and its MiB."""
    prefixes = {obj.key.decode().removesuffix(obj.name if obj.home else "") for obj in objects_in(namespace)}
    for prefix in prefixes:
        execute(watch.lab.nodes[0], 'etcdctl.sh del --prefix "$1"', prefix)
    restore = run_task(watch, "restore", "--from", "latest", "--namespace", namespace, "-y")
    return restore.seconds - WAIT, restore.cpu, restore.peak / 2**20


def measure(watch: Stopwatch, source: Path) -> Iterator[str]:
    run_task(watch, "deploy", "--confirm", NAME)
    run_task(
        watch,
        "restore",
        "--from",
        str(source),
        "--foreign",
        "--confirm",
        NAME,
        "--allow",
        "unverified-backup",
    )
    run_task(watch, "backup")
    usage_seconds, cpu = medians(partial(list_usage, watch))
    yield f"usage --from {source.stat().st_size / 2**30:.2f} GiB: {usage_seconds:.1f} s ({cpu:.1f} s of CPU)"
    for namespace, outside in OWNERS.items():
        seconds, cpu, memory = medians(partial(delete_and_restore, watch, namespace))
        yield (
            f"{len(objects_in(namespace))} objects{' with an owner outside' if outside else ''}: "
            f"{seconds:.1f} s without the wait ({cpu:.1f} s of CPU), {memory:.0f} MiB. "
            f"Ratio: {seconds / usage_seconds:.2f}"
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
