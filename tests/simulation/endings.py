"""Follow every command that the program advises after a kill, and check the state in which that ends."""

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.recovery import restore
from etcdctl_remote.observed.member import auth
from etcdctl_remote.tasks import recovery
from etcdctl_remote.values.secret import Login, Secret
from tests.cluster.follow_advice import READ_ONLY_TASKS, TASKS
from tests.simulation.accounts import accounts_in, keys_in
from tests.simulation.cluster import World
from tests.simulation.machine import Machine, blank_machine, blank_machines, is_trusted
from tests.simulation.parts.addresses import Addresses
from tests.simulation.parts.releases import Releases
from tests.simulation.parts.site import ClientHost
from tests.simulation.parts.snapshots import Snapshots
from tests.simulation.rebuilds import read_simulated_data
from tests.simulation.site import common_name, has_timer
from tests.simulation.terminal import TYPED, Moment, Terminal, open_terminal, site_world

INVENTORY = """\
cluster: demo
version: "{version}"
auth: {auth}
clients:
  pg: {{kind: patroni, hosts: [db1], reload: systemctl reload patroni}}
  billing: {{prefix: /billing/, hosts: [app1]}}
nodes:
"""
UNDO = "restore --undo"
MAX_COMMANDS = 5  # advice that needs more commands counts as endless
MAX_FAILURES = 4  # after so many bad kill points, the others are not tried
KEY_AFTER_KILL = "written after the kill"


def deployed_site(
    folder: Path, monkeypatch, *, size=3, version="3.6.14", with_auth=True, rolling=False
) -> Terminal:
    """Deploy a cluster with two clients and a backup schedule.

    With `rolling`, its releases and its member list can change, and one more host is blank.
    """
    world = site_world(blank_machines(size), clients=("db1", "app1"))
    if rolling:
        world.releases = Releases(world)
    terminal = open_terminal(world, folder / "work", monkeypatch)
    nodes = "".join(map(node_line, world.machines))
    text = INVENTORY.format(version=version, auth=str(with_auth).lower())

    def deploy():
        (terminal.folder / "inventory.yaml").write_text(text + nodes)
        terminal.must("deploy")
        terminal.must("backup.schedule")
        world.write("first")
        if rolling:
            world.membership.list_founders()
            spare = blank_machine(f"n{size + 1}")
            world.machines[spare.name] = spare

    terminal.prepare_once(("site", text, size, rolling), deploy)
    return terminal


def allow_rebuilds(world: World) -> None:
    """Let a cluster's data and addresses change."""
    world.snapshots = Snapshots(world, logs_have_real_ids=True)
    world.addresses = Addresses(world)


def node_line(name: str) -> str:
    return f"  {name}: 10.0.0.{name[1:]}\n"


def outcome(terminal: Terminal, first_ca: str) -> dict[str, object]:
    """Describe a site for comparison. Leave out what differs between two good runs: IDs, secrets, dates, the leader."""
    world = terminal.world
    members = world.members()
    accounts = accounts_in(world.acknowledged)
    cluster = reader.load(terminal.folder / "inventory.yaml")
    installed = [machine for machine in world.machines.values() if machine.unit or machine.log is not None]
    removed_while_away = world.site.returned - world.listed()
    installed = [machine for machine in installed if machine.name not in removed_while_away]
    # A node that has yet to join may or may not have its user already, so such users are not compared.
    future_users = {auth.user(node.name) for node in cluster.nodes if node.name not in world.listed()}
    users = {name: user for name, user in accounts.users.items() if name not in future_users}
    return {
        "data": {machine.name: keys_in(machine.log) for machine in installed},
        "members": sorted(world.listed()),
        "serving": {name: host.endpoint.version for name, host in world.observe().serving.items()},
        "units": {machine.name: machine.flag("initial-cluster") for machine in installed},
        "inventory's version": str(cluster.version),
        "CAs": {machine.name: _trusted_cas(machine, first_ca) for machine in members},
        "auth": accounts.enabled,
        "users": sorted((_without_suffix(name), sorted(user.roles)) for name, user in users.items()),
        "clients": {name: _access(client, world) for name, client in world.site.clients.items()},
        "schedule": {
            machine.name: _backup_script_hash(machine) for machine in installed if has_timer(machine)
        },
    }


def _trusted_cas(machine: Machine, first_ca: str) -> tuple[int, bool]:
    """Return how many CAs a member trusts on its client port, and whether the original CA is among them."""
    bundle = machine.trusts["client"]
    return bundle.count("BEGIN CERTIFICATE"), first_ca in bundle


def _without_suffix(user: str) -> str:
    """Remove the hex suffix from a name of the form NAME.SUFFIX, so that two runs can be compared."""
    return re.sub(r"\.[0-9a-f]+$", "", user)


def _backup_script_hash(machine: Machine) -> str:
    return machine.paths[Layout().backup_script].sha256


def _access(client: ClientHost, world: World) -> dict[str, object]:
    """Say what a client can do with the files that it has loaded."""
    files = {name: file.data.decode() for name, file in client.files("loaded").items()}
    accounts = accounts_in(world.acknowledged)
    if "password" in files:
        has_user = accounts.accepts(Login(files["username"], Secret(files["password"].encode())))
    else:
        has_user = common_name(files["client.crt"]) in accounts.users
    return {
        "endpoints": files["endpoints"],
        "CAs": files["ca.crt"].count("BEGIN CERTIFICATE"),
        "trusts": all(
            is_trusted(member.file("server.crt"), files["ca.crt"], clock=None) for member in world.members()
        ),
        "is trusted": all(
            member.takes("client", files["client.crt"], clock=None) for member in world.members()
        ),
        "has a user": has_user,
    }


def commands_in(lines: Iterable[str]) -> list[str]:
    """List the tasks in backticks that change something, without the inventory's flag."""
    quoted = (text for line in lines for text in re.findall(r"`([^`]+)`", line))
    tasks = (text for text in quoted if text.split()[0] in TASKS - READ_ONLY_TASKS)
    changing = (text for text in tasks if {"-n", "--dry-run"}.isdisjoint(text.split()))
    return list(dict.fromkeys(re.sub(r" -i \S+", "", text) for text in changing))


def advice_of_status(terminal: Terminal) -> list[str]:
    """Run `status`, and return its advice and its `unfinished:` lines. Only those stay in the transcript."""
    answer = terminal.must("status -o json")
    last_lines = [line for line in answer.err.splitlines() if line.startswith("unfinished: ")]
    advice = [*answer.json()["advice"], *last_lines]
    terminal.transcript[-1] = "\n".join(["$ status", *advice])
    return advice


def mentions_unfinished(line: str) -> bool:
    return "unfinished" in line or "has not finished" in line


def mentions_open_record(line: str) -> bool:
    """Whether a line reports an unfinished change. An old password that waits for a client's host does not count."""
    return mentions_unfinished(line) and "old password" not in line


def assert_is_named(terminal: Terminal, advice: Sequence[str], start: Moment, command: str) -> None:
    """Assert that `status` names unfinished work or the killed command, or that `plan` is empty. A trial changes nothing."""
    steps = terminal.world.done[len(start.world.done) :]
    has_changed = any("accepts its settings" not in title for _, title in steps)
    is_named = any(map(mentions_unfinished, advice)) or command in commands_in(advice)
    if has_changed and not is_named:
        assert terminal.run("plan").code == 0, (
            f"`plan` is not empty after {steps[-1]}, and `status` is silent"
        )


def _differing_items(actual: dict, expected: dict) -> dict:
    return {key: value for key, value in actual.items() if value != expected[key]}


@dataclass
class Change:
    """One change, its kill points, and the outcomes that it may have."""

    terminal: Terminal
    command: str
    outcomes: list[dict] = field(default_factory=list)
    """The first is the outcome before the change, and the last is that of an uninterrupted run."""
    plan_is_empty: list[bool] = field(default_factory=list)
    """For each outcome, whether `plan` is empty. Before a change, the inventory may already ask for it."""
    usual_advice: set[str] = field(default_factory=set)
    """The advice that `status` gives before the change and after an uninterrupted run."""
    keys_before_write: tuple[str, ...] | None = None
    """The keys that the cluster had when a client wrote after the kill; None if it took no writes."""

    was_unfinished: bool = False
    """Whether `status` reported an unfinished change at the time of that write."""
    has_ended: bool = False
    """Whether that write came after a command had ended the change. Then no command may discard it."""

    def __post_init__(self) -> None:
        self.first_ca = next(iter(self.terminal.world.machines.values())).file("ca.crt")
        self._note_outcome()
        self.start = self.terminal.save()
        self.kill_points = self.terminal.kill_points(self.command)
        assert "unfinished: " not in self.terminal.transcript[-1]
        assert not any(map(mentions_unfinished, self._note_outcome()))

    def outcome(self) -> dict[str, object]:
        return outcome(self.terminal, self.first_ca)

    def advice(self) -> list[str]:
        return advice_of_status(self.terminal)

    def write_meanwhile(self, *, was_unfinished: bool) -> None:
        """Let a client write after the kill, if the cluster takes writes."""
        self.was_unfinished = was_unfinished
        world = self.terminal.world
        self.keys_before_write = keys_in(world.acknowledged) if world.has_quorum() else None
        if self.keys_before_write is not None:
            world.write(KEY_AFTER_KILL)

    def may_lose_write(self, commands_run: Sequence[str]) -> bool:
        """Whether these commands may discard the write that came after the kill."""
        return False

    def _note_outcome(self) -> list[str]:
        """Record the current state as an allowed outcome, and return its advice."""
        self.outcomes.append(self.outcome())
        self.plan_is_empty.append(self.terminal.run("plan").code == 0)
        advice = self.advice()
        self.usual_advice |= {line for line in advice if not mentions_unfinished(line)}
        return advice

    def assert_ends_well(self, moments: Iterable[Moment], mishap=lambda terminal: None) -> None:
        """From each kill point, try the killed command again and each command that `status` advises. All must end well."""
        failures = []
        for moment in moments:
            self.terminal.return_to(moment)
            self.terminal.transcript = []
            mishap(self.terminal)
            advice = self.advice()
            self.write_meanwhile(was_unfinished=any(map(mentions_unfinished, advice)))
            try:
                self.assert_is_named(advice)
                self.follow_status(commands_run=[], also_try=[self.command])
            except AssertionError as failure:
                failures.append(
                    "\n".join([f"=== killed {moment.title}: {failure}", *self.terminal.transcript])
                )
            if len(failures) == MAX_FAILURES:
                break
        titles = [failure.partition("\n")[0] for failure in failures]
        if failures:
            pytest.fail("\n".join([*titles, "", failures[0]]), pytrace=False)

    def assert_is_named(self, advice: Sequence[str]) -> None:
        assert_is_named(self.terminal, advice, self.start, self.command)

    def follow_status(
        self, commands_run: list[str], also_try: Collection[str] = (), postponed: Sequence[str] = ()
    ) -> None:
        """Try each advised command and those in `also_try`. Once `status` advises nothing, run those in `postponed`.

        Each command is tried from the same state, and then the advice is followed again.
        """
        terminal = self.terminal
        advice = [line for line in self.advice() if line not in self.usual_advice]
        assert not (self.has_ended and any(map(mentions_open_record, advice))), "the change is open again"
        commands = commands_in(advice)
        if postponed and not commands:
            self.follow_status(
                [*commands_run, self._run_or_follow_refusal(postponed[0])], postponed=postponed[1:]
            )
            return
        if not commands:
            assert not advice, "the advice names no command"
            self.judge(commands_run)
            for command in also_try:  # with nothing left to do, it may be refused
                terminal.run(command)
                self.follow_status([*commands_run, command])
            return
        assert len(commands_run) < MAX_COMMANDS, f"the advice does not end: {commands_run}"
        if all("has missed the last steps" in line for line in advice):
            also_try = ()  # the change itself has finished
        moment = terminal.save()
        transcript = terminal.transcript
        for command in dict.fromkeys([*commands, *also_try]):
            terminal.return_to(moment)
            terminal.transcript = list(transcript)
            self.follow_status([*commands_run, self._run_or_follow_refusal(command)], postponed=postponed)

    def _run_or_follow_refusal(self, command: str) -> str:
        """Run a command. If it is refused, run the first one that the refusal names. Return the one that ran."""
        refused = []
        while (answer := self.terminal.run(command)).code:
            refused.append(command)
            if "; left out: " in answer.out:  # it has done its work, and `status` names the rest
                break
            lines = answer.err[answer.err.rfind("error:") :].splitlines()
            # The error's hint, which begins with an arrow, comes first.
            advised = commands_in(sorted(lines, key=lambda line: not line.lstrip().startswith("→")))
            assert advised, f"`{command}` fails, and names no command"
            command = advised[0]
            assert command not in refused, f"the advice is a circle: {[*refused, command]}"
        return command

    def judge(self, commands_run: list[str]) -> None:
        """Assert that these commands have led to an allowed outcome, and have lost no write that must stay."""
        actual = self.outcome()
        lacking = [name for name, keys in actual["data"].items() if KEY_AFTER_KILL not in keys]
        may_lose_write = not self.has_ended and self.may_lose_write(commands_run)
        if lacking and self.keys_before_write is not None and not may_lose_write:
            raise AssertionError(f"after {commands_run}, {lacking} lack the write that came after the kill")
        actual["data"] = {
            name: tuple(key for key in keys if key != KEY_AFTER_KILL) for name, keys in actual["data"].items()
        }
        if actual not in self.outcomes:
            from_before = _differing_items(actual, self.outcomes[0])
            from_after = _differing_items(actual, self.outcomes[-1])
            differences = (
                f"{list(from_before)} differ from before, and {list(from_after)} from after\n"
                f"{from_before}\n{from_after}"
            )
            raise AssertionError(f"nothing is advised after {commands_run}, but {differences}")
        # A host that was away must have caught up, so `plan` must be empty if this outcome's plan was.
        if self.terminal.world.site.returned and self.plan_is_empty[self.outcomes.index(actual)]:
            self.terminal.must("plan")


class Rebuild(Change):
    def may_lose_write(self, commands_run):
        """Any loss needs the cluster's name typed. A write to an unfinished run's new data may be lost only by an undo."""
        is_in_new_data = self.keys_before_write in self.outcomes[-1]["data"].values()
        asked_for_undo = UNDO in commands_run and self.command != UNDO
        confirmed = any(line.startswith(TYPED) for line in self.terminal.transcript)
        needs_undo = is_in_new_data and self.was_unfinished
        return confirmed and (asked_for_undo or not needs_undo)


def fetched_backup(terminal: Terminal, folder: Path, name: str) -> FetchedBackup:
    """Give a simulated backup a file in this folder. Until then it is only in the world, and is copied with it."""
    files = terminal.world.snapshots.files
    (folder / name).write_text(name)
    files[folder / name] = files[Path(name)]
    return FetchedBackup(folder / name, name)


def take_simulated_backups(terminal: Terminal, folder: Path, monkeypatch) -> Callable[[str], None]:
    """Return a function that takes a backup under a given name, for use with `restore --from NAME`."""

    def back_up(name: str) -> None:
        terminal.world.snapshots.files[Path(name)] = list(terminal.world.acknowledged)

    def fetch(inventory, out, source, work_folder, use, **options):
        return fetched_backup(terminal, folder, source)

    read_simulated_data(monkeypatch, lambda session: terminal.world)
    monkeypatch.setattr(recovery, "choose_backup", fetch)
    monkeypatch.setattr(restore, "accept", lambda *_: "")
    return back_up
