"""What `make proof` runs. A piece is one process, and one row of the record."""

import sys
from dataclasses import dataclass, field

from etcdctl_remote.remote.runners import Container, ContainerUnit, StaticPod, Unit
from tests.cluster.matrix_tasks import TASKS

from . import plugin
from .plugin import ALL
from .stories import STORIES

OTHERS = ""
"""Every ID has this text, so it stands for the tests that no earlier text has matched."""
TASKS_BESIDE_STORIES = {
    **dict.fromkeys(("init", "help"), "matrix/status/test_tasks.py::test_an_installed_package_is_complete"),
    **dict.fromkeys(
        ("lab.up", "lab.list", "lab.down"), "matrix/lab/test_lab_tasks.py::test_lab_tasks_create_list"
    ),
    "attach": "matrix/attach/test_docker.py::test_compose",
    "completion": "unit/tasks/command_line/test_rewriting.py",
    "maintain": "matrix/backups/test_cron_line.py::test_it_backs_up_prunes_and_renews_in_silence",
    "salvage": "matrix/backups/test_on_a_mac.py",
}
"""The test for each task that is neither a step of a story nor a cell of the faults."""
PRODUCTS = {
    **dict.fromkeys(("k3s", "RKE2", "k0s", "snap"), "matrix/attach/test_distributions.py"),
    "kubeadm": "matrix/attach/test_restore_kubeadm.py::test_a_restore_and_its_undo_raise_the_revision",
    "Compose": "matrix/attach/test_docker.py::test_compose",
    "Docker": "matrix/attach/test_docker.py::test_a_unit_around_docker_run",
    "Podman": "matrix/attach/test_podman.py::test_a_container_with_a_named_volume_and_no_unit",
    "Bitnami": "matrix/attach/test_bitnami.py",
}
"""The test for each product whose etcd we attach to. The stories have those of Kubespray and Percona."""
RUNNERS = {Unit: "k3s", StaticPod: "kubeadm", Container: "Compose", ContainerUnit: "Docker"}
"""A product for each way in which a host can run etcd."""


@dataclass(frozen=True)
class Target:
    """A target of the Makefile, which keeps both cores busy by itself."""

    name: str
    alone = True

    def command(self, folder):
        return ["make", self.name, f"PLUGIN={plugin.__name__}"]


@dataclass(frozen=True)
class Tests:
    """A run of pytest."""

    name: str
    paths: str
    draws: dict = field(default_factory=dict)
    """For a text in the tests' IDs, how many of those tests the version number chooses. Without any, all tests run."""
    marks: str = "not alone"

    @property
    def alone(self):
        return self.marks == "alone"

    def command(self, folder):
        options = ["-v", "-p", plugin.__name__, "-m", self.marks, f"--basetemp={folder}"]
        draws = [f"--draw={count}:{text}" for text, count in self.draws.items()]
        return [sys.executable, "-m", "pytest", *options, *draws, *self.paths.split()]


def story(name):
    return Tests(f"story-{name}", "tests/proof/test_stories.py", {f"[{name}]": ALL})


def faults(name, *, changes_members):
    tasks = [task for task in TASKS if bool(task.subject or task.removed_node) == changes_members]
    return Tests(f"faults-{name}", "tests/proof/test_faults.py", {f"[{task}-": ALL for task in tasks})


def sample(name, parts, draws=None):
    """Take from these parts of the matrix the tests that are named above, `draws`, and one other test of each.

    The parts of a piece share its labs and its saved cluster.
    """
    folders = [f"matrix/{part}/" for part in parts.split()]
    named = (*TASKS_BESIDE_STORIES.values(), *PRODUCTS.values())
    always = {test: ALL for test in named if test.startswith(tuple(folders))}
    paths = " ".join(f"tests/{folder}" for folder in folders)
    return Tests(name, paths, always | (draws or {}) | dict.fromkeys(folders, 1))


SWEEPS = {
    "[bash": ALL,
    "test_endings.py": 4,
    "test_rebuild_endings.py": 3,
    "test_attached_endings.py": 2,
    "test_salvage.py": 4,
    "test_disasters.py": 200,
    "test_every_key.py": 20,
    OTHERS: 80,
}
PIECES = (
    Target("test"),
    Target("check"),
    Tests("alone", "tests/matrix", {"/test_patroni": 1, "/diagnose/": 1, OTHERS: 1}, marks="alone"),
    *map(story, STORIES),
    faults("rolling", changes_members=False),
    faults("members", changes_members=True),
    Tests("sweeps", "tests/unit tests/contract", SWEEPS, marks="long"),
    Tests("gate", "tests/matrix/gate"),
    Tests("stored", "tests/stored"),
    sample("attach", "attach"),
    sample("deploy", "deploy hosts reinstall lab", {"rolled_out[debian13": ALL, "test_round_trips.py": ALL}),
    sample("adoption", "adoption unusual released"),
    sample("changes", "changes members releases upkeep"),
    sample("backups", "backups recovery compare"),
    sample("clients", "clients applications certificates team"),
    sample("status", "status advice mistakes guides"),
)
