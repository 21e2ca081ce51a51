"""A site whose etcd has keys with a history, and whose backups are real database files.

`backup`, `restore` and its undo are the real tasks, with signatures, marks and locations. The world stands in for the
download and the drill of a snapshot, and for the hosts' timers.
"""

from dataclasses import dataclass, replace
from pathlib import Path

from etcdctl_remote import scripts
from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.features.backups import save
from etcdctl_remote.features.backups.source import DownloadedSnapshot
from etcdctl_remote.features.backups.stored.manifest import SUFFIX, Content, Drill, KeyCount
from etcdctl_remote.features.recovery.key_source import KeyReader
from etcdctl_remote.plan.steps import snapshot
from tests.simulation.cluster import World
from tests.simulation.fake_hosts import command_result
from tests.simulation.parts.keys import Keys
from tests.simulation.parts.snapshots import Snapshots
from tests.simulation.passing_time import Calendar, deployed_calendar
from tests.simulation.rebuilds import read_simulated_data
from tests.simulation.site import SiteHost
from tests.simulation.terminal import Answer
from tests.unit.features.backups.stored.manifests import manifest


class HostWithTimer(SiteHost):
    @property
    def files(self) -> dict[str, bytes]:
        return self.world.keys.timer_files if self.name == "n1" else {}

    def run(self, command, stdin=b"", *, check=True):
        if command.script == scripts.load("backups/sizes"):
            return command_result("".join(f"{len(data)} {name}\n" for name, data in self.files.items()))
        return super().run(command, stdin, check=check)

    def stream(self, command, stdin, out, err) -> int:
        if command.script != scripts.load("backups/send"):
            return super().stream(command, stdin, out, err)
        out(self.files[command.args[1]])
        return 0

    def _schedule(self, *places) -> str:
        manifests = ((name, data.decode()) for name, data in self.files.items() if name.endswith(SUFFIX))
        rows = "".join(f"{name} {text.replace('\n', '')}\n" for name, text in manifests)
        return super()._schedule(*places).replace("@@backups\n", f"@@backups\n{rows}")


@dataclass
class KeySite:
    """A script's view of the site. Ten minutes pass before each command."""

    calendar: Calendar

    @property
    def world(self) -> World:
        return self.calendar.terminal.world

    @property
    def keys(self) -> dict[str, str]:
        return {key.decode(): state.value.decode() for key, state in self.world.keys.etcd.history[-1].items()}

    def put(self, key: str, value: str) -> None:
        self.world.keys.etcd.commit({key.encode(): value.encode()})

    def delete(self, keys) -> None:
        """Delete these keys in one revision."""
        self.world.keys.etcd.commit({key.encode(): None for key in keys})

    def run(self, line: str) -> Answer:
        self.calendar.wait(minutes=10)
        return self.calendar.terminal.run_as_script(f"{line} -o json")

    def back_up(self) -> str:
        answer = self.run("backup")
        assert answer.code == 0, answer
        return answer.json()["name"]

    def run_timer(self) -> str:
        """Let n1 take a backup, and return the name that `--from` takes."""
        self.calendar.wait(minutes=10)
        path = self.calendar.terminal.folder.with_name("timer.db")
        path.unlink(missing_ok=True)
        sums = self.world.keys.save(path)
        record = replace(
            manifest(self.calendar.now.replace(microsecond=0), drilled=None),
            cluster_id=self.world.observe().endpoints["n1"].cluster_id,
            content=None,
            counted=KeyCount(self.world.keys.etcd.revision, len(self.keys)),
            size=sums.size,
            sha256=sums.sha256,
            stored_size=sums.size,
            stored_sha256=sums.sha256,
        )
        self.world.keys.timer_files |= {record.name: path.read_bytes(), record.name + SUFFIX: record.encode()}
        return f"n1:{record.name}"


def deployed_key_site(folder: Path, monkeypatch, sections: str = "") -> KeySite:
    """Deploy a cluster without keys, whose hosts have timers. `sections` are added to the inventory."""
    calendar = deployed_calendar(folder, monkeypatch, sections)
    terminal = calendar.terminal
    terminal.prepare_once("timers", lambda: terminal.must("backup.schedule"))
    world = terminal.world
    world.site.manifests.clear()
    world.site.host_class = HostWithTimer
    world.snapshots = Snapshots(world)
    world.keys = Keys(world)
    site = KeySite(calendar)

    def download(reporter, state, path, node):
        status = state.endpoints["n1"]
        sums = site.world.keys.save(path)
        return DownloadedSnapshot("n1", status.cluster_id, status.member_id, Version(3, 6, 14), sums)

    def drill(reporter, state, record, path):
        etcd = site.world.keys.etcd
        content = Content(etcd.revision, etcd.compacted, keys=len(site.keys), hash=1)
        return replace(record, content=content).after(Drill(record.taken_at, "laptop", True, 1.0)), ()

    read_simulated_data(monkeypatch, lambda session: site.world)
    monkeypatch.setattr(save, "save_from_majority", download)
    monkeypatch.setattr(save, "_drill", drill)
    monkeypatch.setattr(KeyReader, "connect", lambda reader: site.world.keys.etcd)
    monkeypatch.setattr(snapshot, "fetch", lambda host, client, path, sent, size: site.world.keys.save(path))
    return site
