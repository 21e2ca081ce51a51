"""A primary and a replica under Patroni on this machine, with a lab's cluster. The replica can be made to lag."""

import json
import os
import shlex
import shutil
import signal
import subprocess
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import yaml

from tests.ports import free_port

from . import declared_clients, drive, postgres
from .postgres import USER, Postgres

SCOPE = "/service/sql/"
"""The prefix of Patroni's keys, in the default namespace. Messages about Patroni name it."""
# Only their owner can read the files delivered to this computer, so Patroni gets a copy.
_RELOAD = """cd {base} && cp delivered/current/* given/ && sed -i s,delivered/current,given, given/patroni.yml &&
chown -R postgres given && for file in pg?/pid; do [ ! -f "$file" ] || kill -s HUP "$(cat "$file")"; done"""
# Patroni waits until a stopped PostgreSQL is reaped, which a container's first process may never do.
_SUPERVISOR = """import contextlib, ctypes, os, pathlib, sys
ctypes.CDLL(None).prctl(36, 1, 0, 0, 0)  # PR_SET_CHILD_SUBREAPER
patroni = os.spawnv(os.P_NOWAIT, sys.argv[1], sys.argv[1:])
pathlib.Path("pid").write_text(str(patroni))
with contextlib.suppress(ChildProcessError):
    while True:
        if os.wait()[0] == patroni:
            os.unlink("pid")
"""


@dataclass(frozen=True)
class Pair:
    base: Path
    members: dict[str, Postgres]

    @property
    def log(self):
        return "\n".join(f"{name}:\n{member.log[-1900:]}" for name, member in self.members.items())

    def until(self, condition, seconds=90):
        def holds():
            with suppress(subprocess.CalledProcessError):
                return condition()

        postgres.until(holds, seconds, lambda: self.log)

    def patronictl(self, command):
        first = self.members["pg1"]
        words = [first.programs / "patronictl", "-c", first.place / "config", *shlex.split(command)]
        return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout

    @property
    def primaries(self):
        members = self.members.items()
        return [name for name, member in members if member.ask("select pg_is_in_recovery()") == "False"]

    @property
    def config(self):
        return yaml.safe_load(self.patronictl("show-config"))

    def await_streaming(self):
        def states():
            return {row["State"] for row in json.loads(self.patronictl("list -f json"))}

        self.until(lambda: states() == {"running", "streaming"})

    def switch_over(self, to):
        self.allow_replication(USER)
        self.await_streaming()
        self.until(lambda: "Successfully" in self.patronictl(f"switchover --candidate {to} --force"))
        self.until(lambda: self.primaries == [to])
        self.await_streaming()

    def allow_replication(self, user):
        (self.base / "replicating").write_text(f"{user}\n")
        for member in self.members.values():
            member.ask("select pg_reload_conf()")

    def lag(self, primary):
        """Cut the replica off, and commit 6 MB in 40 rows that only the primary has."""
        member = self.members[primary]
        self.allow_replication("nobody")
        member.ask("select count(pg_terminate_backend(pid, 5000)) from pg_stat_replication")
        text = "select string_agg(md5(random()::text), '') from generate_series(1, 5000)"
        self.commit(primary, f"insert into kept select ({text}) from generate_series(1, 40)")  # noqa: S608
        fewer, more = sorted(int(server.ask("select count(*) from kept")) for server in self.members.values())
        assert more - fewer >= 40

    def commit(self, name, statement):
        subprocess.run(
            [postgres.programs() / "psql", "-qc", statement, self.members[name].address], check=True
        )

    @contextmanager
    def keeping(self, primary, *, running=True):
        """Assert that after the block this member is still the primary, has all rows, and is not paused.

        With `running`, its PostgreSQL must never have stopped.
        """
        member = self.members[primary]
        question = f"select (count(*), {'pg_postmaster_start_time()' if running else 0})::text from kept"  # noqa: S608
        (other,) = (server for server in self.members.values() if server is not member)
        before = member.ask(question)
        promotions = other.log.count("promoted self")
        logged = len(member.log)

        yield

        until_demoted, demoted, _ = member.log[logged:].partition("Demoting self")
        assert not (running and demoted), until_demoted[-5000:]
        leads = f"INFO: no action. I am ({primary}), the leader with the lock"
        led = member.log.count(leads)
        self.until(lambda: member.log.count(leads) > led + 1, seconds=45)
        assert (self.primaries, member.ask(question)) == ([primary], before), self.log
        assert other.log.count("promoted self") == promotions, self.log

    def assert_resumed(self, done, primary):
        """Assert that a task has ended a pause, which it reports with the primary's name."""
        drive.assert_line(done, SCOPE, primary)
        assert not self.config.get("pause")

    def start(self, name):
        member = self.members[name]
        words = ["-c", _SUPERVISOR, str(member.programs / "patroni"), "config"]
        member.processes.append(
            postgres.start(member.place, member.programs / "python", words, "patroni.log")
        )

    def stop(self, name, how=signal.SIGTERM):
        """Stop Patroni as `systemctl stop patroni` does. PostgreSQL stops too, unless Patroni is paused."""
        file = self.members[name].place / "pid"
        if file.exists():
            os.kill(int(file.read_text()), how)
            self.until(lambda: not file.exists())


@contextmanager
def running_pair(
    lab, programs, *, declared, auth=None, namespace="/service/", pace=postgres.PACE, section=""
):
    """Deploy the lab, and start pg1 as the primary and pg2 as its replica. With Patroni's `section`, etcd runs already."""
    base = postgres.make_folder()
    pair = Pair(base, {name: Postgres(base / name, programs, free_port()) for name in ("pg1", "pg2")})
    try:
        (base / "given").mkdir()
        if section:
            (base / "given/patroni.yml").write_text(section)
        else:
            _deploy(lab, base, declared, auth)
        (base / "replicating").write_text(f"{USER}\n")
        for name, member in pair.members.items():
            _configure(base, member, namespace, pace)
            pair.start(name)
            pair.until(lambda member=member: "no action. I am" in member.log)
        pair.commit("pg1", "create table kept (line text)")
        pair.await_streaming()
        yield pair
    finally:
        for name, member in pair.members.items():
            pair.stop(name, signal.SIGKILL)
            words = [postgres.programs() / "pg_ctl", "stop", "-m", "immediate", "-D", member.place / "data"]
            subprocess.run(words, user=USER, cwd="/", check=False, capture_output=True)
            for process in member.processes:
                process.wait(60)
        shutil.rmtree(base)


def _deploy(lab, base, declared, auth):
    files = base / "given"
    reload = _RELOAD.format(base=base).replace("\n", " ")
    if declared:
        client = {"kind": "patroni", "to": str(base / "delivered"), "reload": reload}
        declared_clients.declare(lab, auth, pg=client)
        drive.deploy(lab)
        subprocess.run(["sh", "-c", reload], check=True)
        return
    drive.deploy(lab)
    issued = drive.document(lab, "certs.issue", "--kind", "patroni", "--out", str(files))
    (files / "patroni.yml").write_text(issued["patroni"])
    subprocess.run(["chown", "-R", USER, files], check=True)


def _configure(base, member, namespace, pace):
    config = postgres.configuration(member, postgres.programs(), section={})
    del config["etcd3"]
    config |= {"name": member.place.name, "namespace": namespace}
    config["bootstrap"]["dcs"] = pace
    config["postgresql"] |= {"use_unix_socket_repl": True, "basebackup": ["no-sync", {"checkpoint": "fast"}]}
    config["postgresql"]["pg_hba"] += [
        "local replication all trust",
        f"host replication @{base}/replicating 127.0.0.1/32 trust",
    ]
    for folder in ("config", "sockets"):
        (member.place / folder).mkdir(parents=True)
    (member.place / "config/own.yml").write_text(yaml.safe_dump(config))
    (member.place / "config/etcd.yml").symlink_to(base / "given/patroni.yml")
    subprocess.run(["chown", "-R", USER, member.place], check=True)
