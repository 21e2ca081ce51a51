"""Type command lines into the real program, whose hosts are those of a world with a `Site`.

Parser, tasks, sessions, `run_with_parts`, the executor and the certificate store are real. The world stands in for SSH, the
lock, the observation, what steps do, etcd's API, and the checks of hosts and network.
"""

import inspect
import io
import json
import pkgutil
import re
import shlex
import stat
from collections.abc import Callable, Hashable, Iterable
from contextlib import nullcontext, redirect_stderr, redirect_stdout
from copy import deepcopy
from dataclasses import dataclass, field, replace
from functools import cache
from importlib import import_module
from pathlib import Path

import pytest
from cryptography import x509
from invoke.context import Context
from invoke.exceptions import Exit
from invoke.parser import Parser, ParserContext

import etcdctl_remote
from etcdctl_remote.console.terminal.ask import TerminalAsker
from etcdctl_remote.engine.connect import git_secrets, other_owners
from etcdctl_remote.engine.preflight import checks
from etcdctl_remote.engine.rollout import apply, canary
from etcdctl_remote.engine.rollout.trials import new_certificates
from etcdctl_remote.engine.session import observer as observer_module
from etcdctl_remote.engine.session.observer import Observer
from etcdctl_remote.errors import Unreachable
from etcdctl_remote.features.auth import admin
from etcdctl_remote.features.certificates import revocation_check
from etcdctl_remote.features.certificates.acceptance import Acceptance
from etcdctl_remote.features.status import log_events
from etcdctl_remote.observed.host.findings import CheckResult, Grade
from etcdctl_remote.observed.member.answers import MemberConnections
from etcdctl_remote.pki import crl
from etcdctl_remote.plan import execute
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.tasks.collection import all_tasks
from etcdctl_remote.tasks.runner import checked_session
from etcdctl_remote.tasks.runner.inventory_choice import ENVIRONMENT
from tests.simulation.accounts import EtcdConnection, accounts_in
from tests.simulation.builders import FAKE_ARCHIVE
from tests.simulation.cluster import Crash, SimulatedClock, World
from tests.simulation.execution import SerialFleet
from tests.simulation.folder_copies import Entry, FolderCopy
from tests.simulation.machine import PKI, Machine
from tests.simulation.parts.site import ClientHost, Site
from tests.simulation.prototypes import built_once
from tests.simulation.settling import skip_settling
from tests.simulation.shortcuts import take_shortcuts
from tests.simulation.site import common_name

CONTEXT = Context()
# What the transcript keeps of standard error: an error with all that follows it, warnings, and unfinished changes.
_MESSAGES = re.compile(r"^(?:error:(?s:.*)|warning: .*\n|unfinished: .*\n)", re.MULTILINE)
TYPED = "(typed the name of the cluster, for this risk:)"  # begins a line of the transcript


@dataclass(frozen=True)
class Answer:
    """The exit code and the output of a command line."""

    code: int
    out: str
    err: str

    def json(self):
        return json.loads(self.out)


@dataclass(frozen=True)
class Moment:
    """The world and the operator's folder at one time."""

    title: str
    world: World = field(repr=False)
    folder: FolderCopy = field(repr=False)


@dataclass
class Terminal:
    """An operator who answers every question with yes, or with the cluster's name."""

    world: World
    folder: Path
    transcript: list[str] = field(default_factory=list)
    at_step: Callable[[str], None] = lambda title: None
    is_script: bool = False
    """Whether nobody is there to answer."""
    recipes: tuple[Hashable, ...] = ()
    """What `prepare_once` has been asked for."""

    def run(self, line: str) -> Answer:
        out = io.StringIO()
        err = io.StringIO()
        code = 0
        with redirect_stdout(out), redirect_stderr(err):
            try:
                _call(line)
            except Exit as end:
                code = end.code
        stdout = out.getvalue()
        messages = "".join(_MESSAGES.findall(err.getvalue()))
        self.transcript.append(f"$ {line}\n{stdout}{messages}[exit {code}]")
        if "Traceback" in err.getvalue():
            raise AssertionError(f"`{line}` has crashed:\n{err.getvalue()[-1500:]}")
        return Answer(code, out.getvalue(), err.getvalue())

    def must(self, line: str) -> Answer:
        """Run a command line, and assert that it succeeds."""
        answer = self.run(line)
        assert answer.code == 0, self.transcript[-1]
        return answer

    def run_as_script(self, line: str) -> Answer:
        """Run a command line as cron does, without a terminal."""
        self.is_script = True
        try:
            return self.run(line)
        finally:
            self.is_script = False

    def edit(self, old: str, new: str) -> None:
        inventory = self.folder / "inventory.yaml"
        assert old in inventory.read_text()
        inventory.write_text(inventory.read_text().replace(old, new))

    def save(self, title: str = "") -> Moment:
        return Moment(title, deepcopy(self.world), FolderCopy.of(self.folder))

    def return_to(self, moment: Moment) -> None:
        self.world = deepcopy(moment.world)
        moment.folder.write_to(self.folder)

    def prepare_once(self, recipe: Hashable, prepare: Callable[[], object]) -> None:
        """Call `prepare`, or take the world and the folder that it has left in an earlier test. This is for fixtures.

        Nothing but an earlier `prepare_once` may have changed the two, and `prepare` may write no file beside the folder.
        """

        def build() -> World:
            beside = self._files_beside()
            prepare()
            assert self._files_beside() == beside
            return self.world

        self.recipes += (recipe,)
        self.world = built_once(self.recipes, self.folder, build)
        self.transcript.clear()

    def _files_beside(self) -> set[Path]:
        files = filter(Path.is_file, self.folder.parent.rglob("*"))
        return {path for path in files if not path.is_relative_to(self.folder)}

    def kill_after(self, line: str, title: str, skip: int = 0) -> None:
        """Kill a task after a step whose "HOST: TITLE" contains `title`. It survives `skip` such steps."""
        moments = []

        def kill(point: str) -> None:
            if point.startswith("after ") and title in point:
                moments.append(self.save(point))
            if len(moments) > skip:
                raise Crash

        self.at_step = kill
        with pytest.raises(Crash):
            self.run(line)
        self.at_step = lambda title: None
        self.return_to(moments[skip])  # a killed program does not clean up

    def kill_points(self, line: str) -> list[Moment]:
        """Run a task to its end. Return the distinct states that a kill before or after each step would have left."""
        moments = []
        saved_states = []

        def save(title: str) -> None:
            folder = FolderCopy.of(self.folder)
            files = [entry for entry in folder.entries if _is_state(entry)]
            steps_done = len(self.world.done)
            state = steps_done, files
            if state not in saved_states:
                saved_states.append(state)
                moments.append(Moment(title, deepcopy(self.world), folder))

        self.at_step = save
        self.must(line)
        self.at_step = lambda title: None
        return moments

    def apply(self, step) -> None:
        self.at_step(f"before {step.host}: {step}")
        self.world.apply(step)
        self.at_step(f"after {step.host}: {step}")


def _is_state(entry: Entry) -> bool:
    """Whether a file can affect a later run. The journal, which is a .jsonl file, is left out."""
    return stat.S_ISREG(entry.mode) and not entry.name.endswith(".jsonl")


def _call(line: str) -> None:
    words = shlex.split(line)
    task = all_tasks()[words[0]]
    (parsed,) = Parser([ParserContext(words[0], args=task.get_arguments())]).parse_argv(words)
    task(CONTEXT, **parsed.as_kwargs)


def site_world(machines: dict[str, Machine], clients: Iterable[str] = ()) -> World:
    """Return a world for a `Terminal`. `clients` names blank hosts for clients."""
    world = World(machines)
    world.site = Site(world, {name: ClientHost() for name in clients})
    return world


def open_terminal(world: World, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Terminal:
    terminal = Terminal(world, folder)
    folder.mkdir()
    skip_settling(monkeypatch)
    monkeypatch.setenv(ENVIRONMENT, str(folder / "inventory.yaml"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(folder.parent / "cache"))
    take_shortcuts(monkeypatch)
    for connect in (_connect_hosts, _connect_steps, _connect_etcd, _connect_checks, _answer_questions):
        connect(terminal, monkeypatch.setattr)
    return terminal


def _connect_hosts(terminal: Terminal, patch) -> None:
    def connect(cluster, **options):
        names = [node.name for node in cluster.nodes]
        away = {
            name: Unreachable(f"{name}: no route to host")
            for name in names
            if name in terminal.world.site.away
        }
        return SerialFleet({name: terminal.world.site.host(name) for name in names if name not in away}), away

    def observe(observer, paths=None, dials=()):
        state = terminal.world.observe(paths or {}, dials)
        hosts = {name: state.hosts[name] for name in observer.fleet.hosts}
        observer.contact.last_seen.update(hosts)
        return observer._with_markers(observer.cluster_state(hosts, {}, state.taken_at))

    def probe_ports(cluster, generation, host):
        return terminal.world.observe({}, [host.name]).hosts[host.name].wire

    def observe_owners(session, timeout):
        hosts = terminal.world.observe().hosts
        return {name: hosts[name] for name in session.fleet.hosts}

    patch(Fleet, "connect", connect)
    patch(other_owners, "_observe_hosts", observe_owners)
    patch(checked_session, "_hold_lock", lambda session, policy: nullcontext(session))
    patch(Observer, "observe", observe)
    patch(observer_module, "probe_ports", probe_ports)
    patch(Observer, "examine", lambda observer, state: state)
    patch(Observer, "certificates", lambda observer: {})
    patch(apply, "acquire_for_hosts", lambda *_: FAKE_ARCHIVE)


def _connect_steps(terminal: Terminal, patch) -> None:
    real_executor = execute.Executor

    def executor(fleet, observe, *parts, **options):
        clock = SimulatedClock()
        # Each sleep passes any deadline, so a wait ends after one more observation.
        timing = {"clock": clock, "sleep": lambda seconds: clock.sleep(1000), "refresh": lambda state: None}
        return real_executor(
            fleet, lambda dials: replace(observe(dials), taken_at=clock()), *parts, **options | timing
        )

    patch(execute, "Executor", executor)
    # Every class of step is applied to the world, instead of running on its host.
    for kind in _step_classes():
        patch(kind, "run", lambda step, host, progress: terminal.apply(step))


@cache
def _step_classes() -> list[type]:
    """List the classes in `plan/steps/` and in the features' `steps` that have a `run` of their own."""
    modules = pkgutil.walk_packages(etcdctl_remote.__path__, "etcdctl_remote.")
    names = (module.name for module in modules if "steps" in module.name.split("."))
    return [
        kind
        for name in names
        for _, kind in inspect.getmembers(import_module(name), inspect.isclass)
        if kind.__module__ == name and "run" in vars(kind)
    ]


def _connect_etcd(terminal: Terminal, patch) -> None:
    def connect(session, node, caller, **options):
        certificate = caller.certificate.certificate_pem.decode()
        if not terminal.world.machines[node].takes("client", certificate, clock=None):
            raise ConnectionError("tls alert bad certificate")
        return EtcdConnection(terminal.world, node, common_name(certificate), caller.login)

    def connect_as_host(connections, host, *place):
        if not host.machine.ready:
            raise ConnectionError("connection refused")
        return EtcdConnection(terminal.world, host.name, common_name(host.machine.file("etcdctl.crt")))

    def auth_seen(connections) -> bool:
        return any(accounts_in(machine.log).enabled for machine in terminal.world.members())

    def handshake(host, address, port, credential, path):
        return terminal.world.dial(address, port, credential.certificate_pem.decode()), ""

    patch(admin, "connect", connect)
    patch(MemberConnections, "connect", connect_as_host)
    patch(
        MemberConnections,
        "ids_in_raft",
        lambda *_: {member.id for member in terminal.world.observe().members},
    )
    patch(MemberConnections, "auth_seen", property(auth_seen))
    patch(new_certificates, "request_port", handshake)


def _connect_checks(terminal: Terminal, patch) -> None:
    def check_data(cluster, generation, fleet, scope):
        wiped = (host for host in fleet.hosts.values() if host.machine.marker and host.machine.log is None)
        advice = "its data is lost: run `replace-node --name {}`"
        return [CheckResult(host.name, "data", Grade.FAIL, advice.format(host.name)) for host in wiped]

    def probe(host, address, port, credential, protocol):
        """Refuse a certificate that is in the port's revocation list."""
        file = crl.FILES["peer" if host.machine.peer.endswith(f":{port}") else "client"]
        listed = host.machine.visible_paths().get(f"{PKI}/current/{file}")
        serial = x509.load_pem_x509_certificate(credential.certificate_pem).serial_number
        is_revoked = listed and f"{serial:x}" in crl.parse_serials(listed.content)
        return Acceptance(accepted=not is_revoked, detail="")

    patch(checks, "run", check_data)
    patch(revocation_check, "probe", probe)
    patch(Observer, "member_setup", lambda *_: None)
    patch(log_events, "read", lambda *_: log_events.parse(""))
    patch(canary, "disturbs", lambda plan: False)  # so no canary runs
    patch(git_secrets, "_tracked_secrets", lambda folder: [])


def _answer_questions(terminal: Terminal, patch) -> None:
    ask_for_yes = TerminalAsker.confirm
    ask_for_name = TerminalAsker.confirm_by_name

    def confirm(asker, question) -> bool:
        return ask_for_yes(asker, question) if terminal.is_script else True

    def confirm_by_name(asker, cluster, cost) -> bool:
        if terminal.is_script:
            return ask_for_name(asker, cluster, cost)
        terminal.transcript.append(f"{TYPED} {cost}")
        return True

    patch(TerminalAsker, "present", property(lambda asker: not terminal.is_script))
    patch(TerminalAsker, "confirm", confirm)
    patch(TerminalAsker, "confirm_by_name", confirm_by_name)
