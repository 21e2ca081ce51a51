"""Lay a recorded scene out in a folder, and give this checkout a session on it. Nothing is connected."""

from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.session.observer import Observer
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.task_policy import read_policy
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.features.team.store_check import read_records
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.this_computer import ThisComputer
from tests.stored.recordings import LINK
from tests.unit.observed.host_states import member, serving_host, stopped_host

READ = read_policy("status")
THREE_NODES = {
    "cluster": "demo",
    "version": "3.6.14",
    "nodes": {"n1": "10.0.0.11", "n2": "10.0.0.12", "n3": "10.0.0.13"},
}
"""An inventory that every release accepts."""


@dataclass(frozen=True)
class FolderHost(ThisComputer):
    """A host whose root is `folder`. The real scripts run there, because they get all their paths as arguments."""

    def run(self, command):
        arguments = tuple(f"{self.folder}{word}" if word.startswith("/") else word for word in command.args)
        result = super().run(replace(command, args=arguments))
        return replace(result, stdout=result.stdout.replace(bytes(self.folder), b""))

    def describe(self, paths):
        files = {path: Path(f"{self.folder}{path}") for path in paths}
        return {
            path: PathState("file", text=file.read_text()) for path, file in files.items() if file.is_file()
        }


@dataclass(frozen=True)
class FolderObserver(Observer):
    """Sees the files that the hosts have. All else about them is given in `states`."""

    states: dict

    def observe(self, paths=None, dials=()):
        def look(name):
            return replace(
                self.states[name], paths=self.fleet.hosts[name].describe((paths or {}).get(name, ()))
            )

        return ClusterState({name: look(name) for name in self.fleet.hosts})


def lay_out(scene, folder):
    """Write a scene's files. Those of a host go below a folder with its name, and so do the paths that they name."""
    for name, text in scene.items():
        node, _, path = name.rpartition(":")
        root = folder / node
        # The record of an adoption has a file's path in its name, with `|` for `/`.
        file = root / path.lstrip("/").replace("/|", f"/{str(root).replace('/', '|')}|", 1)
        file.parent.mkdir(parents=True, exist_ok=True)
        if text.startswith(LINK):
            file.symlink_to(f"{root}{text.removeprefix(LINK)}")
        else:
            file.write_text(text, "utf-8")
        if name.endswith(".db.json"):  # a manifest counts only beside a snapshot, and those are not recorded
            file.with_suffix("").touch()


def member_host(name, members, **endpoint):
    """Return the state of a host on which our unit serves. The arguments are those of `serving_host`."""
    ours = stopped_host(name)
    return replace(serving_host(name, members, **endpoint), installed=ours.installed, marker=ours.marker)


def session_in(folder, states=()):
    """Return a session on a folder's inventory and hosts. A host without one of the `states` has a serving member."""
    cluster = reader.load(folder / "inventory.yaml")
    hosts = {node.name: FolderHost(node.name, folder / node.name) for node in cluster.nodes}
    for host in hosts.values():
        host.folder.mkdir(exist_ok=True)
    members = tuple(map(member, hosts))
    serving = {name: member_host(name, members, version=str(cluster.version)) for name in hosts}
    observer = partial(FolderObserver, states=serving | {state.node: state for state in states})
    session = Session(cluster, Fleet(hosts), None, UserInterface(), make_observer=observer)
    return replace(session, records=read_records(session, READ))
