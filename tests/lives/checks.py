"""What must hold after every step of a life: see `run.py`. `due_checks` chooses among the checks here."""

from etcdctl_remote.desired.inventory.abilities import ON_ATTACHED
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import attached

from . import access, changes
from .life import PREFIX

READ_ONLY_COMMANDS = (
    "health",
    "members",
    "versions",
    "alarms.list",
    "audit",
    "logs --lines 5",
    "compare",
    "usage",
    "certs.list --fail-within 1d",
    "may --act restart --node {node}",
    "etcdctl --node {node} -c 'member list'",
    "overview",
    "monitoring --out {place}/monitoring",
    "check",
)
TURNS = 7
"""Each of the `READ_ONLY_COMMANDS` runs after every seventh step."""
TASKS = {"status", "plan", "backup.list", *(line.split()[0] for line in READ_ONLY_COMMANDS)}
"""The tasks that the checks run."""
_TIMERS = "systemctl list-timers --no-legend etcd-backup.timer"
_TAKE_TURN = """systemctl start etcd-backup 2>&1 && systemctl is-active -q etcd-backup.timer || echo FAILED
journalctl --sync; journalctl -q -t etcd-backup -n 20 -o cat | grep -v ^removed | tail -n 1"""


def keys(life):
    """Every member has all acknowledged writes, except those that a restore has discarded."""
    nodes = life.usable()
    life.settle_keys()
    for node in nodes:
        assert life.keys_on(node) == life.model.keys, node.name
    if life.change is not changes.RESTORE:
        assert len(nodes) >= len(life.members) - 1, f"only these serve: {nodes}"


def clients(life):
    """Each client has all endpoints and exactly its declared access. Its endpoints may be old during a member change."""
    if not life.usable():
        return
    unrestricted = not life.inventory.get("auth")
    urls = access.endpoints(life)
    for name, client in life.inventory.get("clients", {}).items():
        files = access.copy_delivered_files(life, name)
        own_key = f"{client['prefix']}key"
        if life.change is not changes.MEMBER_CHANGE:
            assert sorted((files / "endpoints").read_text().strip().split(",")) == urls, name
        allowed = {
            ("get", own_key): True,
            ("put", own_key, "1"): unrestricted or client.get("access") != "read",
            ("get", f"{PREFIX}last"): unrestricted,
        }
        assert {words: access.may(life, files, urls, *words) for words in allowed} == allowed, name


def revoked_certificates(life):
    """Revoked certificates are still refused, even if their client trusts the current CA."""
    for files in life.model.revoked if life.usable() else ():
        config = life.inventory.get("paths", {}).get("config", "/etc/etcd")
        (files / "ca.crt").write_text(execute(life.member(0), 'cat "$1/pki/current/ca.crt"', config))
        assert not access.may(life, files, access.endpoints(life), "get", "/guest/key", patience=1), (
            files.name
        )


def owners_files(life):
    assert attached.owners_files(life.here) == life.model.owners_files


def runs_on_attached(task):
    return task.removesuffix(".save").removesuffix(".list") in ON_ATTACHED


def plan(life):
    done = life.attempt("plan")
    assert done.code == 0, done


def status(life):
    """`status` has no complaints. During an open change, `last_lines` checks its advice instead."""
    complaints = life.complaints()
    assert life.change or complaints == []


def last_lines(life):
    """Every task has reported the open change, and none has reported a change that had ended."""
    assert not life.unreported, "\n".join(life.unreported)


def reading_tasks(life):
    """The read-only tasks succeed. Together they take longer than a step, so they take turns until the last step."""
    lines = READ_ONLY_COMMANDS[life.steps_left % TURNS :: TURNS] if life.steps_left else READ_ONLY_COMMANDS
    if life.attached:
        lines = [line for line in lines if runs_on_attached(line.split()[0])]
    runs = {line: life.attempt(line.format(node=life.member(0).name, place=life.place)) for line in lines}
    failed = [f"{line}: {done}" for line, done in runs.items() if done.code not in _exit_codes(life, line)]
    assert not failed, "\n".join(failed)


def _exit_codes(life, line):
    """Return the allowed exit codes. `may` refuses a restart of the only member, and an open change can fail any task."""
    if line.startswith("etcdctl ") and not life.usable():
        return (1, 2)  # the task passes etcdctl's own code on, which depends on its version
    if life.change:
        return (0, exit_codes.FAILED, exit_codes.REFUSED)
    return (exit_codes.REFUSED,) if line.startswith("may ") and len(life.members) == 1 else (0,)


def schedule(life):
    """A scheduled backup succeeds, and every member has its turns. No other host has a timer."""
    scheduled = life.members if "schedule" in life.model.facts else ()
    others = [node for node in life.here.nodes if node not in scheduled]
    assert not any(each(others, lambda node: execute(node, _TIMERS).strip()))
    if not scheduled:
        return
    outputs = each(life.members, lambda node: execute(node, _TAKE_TURN))
    assert "FAILED" not in str(outputs), outputs
    assert any(line.startswith("saved ") for line in outputs), outputs
    report = life.run("backup.schedule --show -o json").json()
    assert report["schedule"]["nodes"] == [node.name for node in life.members]
    assert [node for node in report["nodes"] if node["passed_over"] or not node["current"]] == []


def backups(life):
    """A backup that the check accepts can be restored. The dry run starts an etcd from it."""
    checked = life.attempt("backup.list --check -o json")
    assert "error" not in checked.json(), checked
    if checked.code == 0:
        done = life.attempt("restore --from latest --dry-run")
        assert done.code == 0, done
    else:
        assert "backup" not in life.model.facts, "`backup.list --check` accepts no backup"


def due_checks(life):
    """Return the checks that apply now. A cluster with an open change need not match its inventory."""
    if life.change:
        credentials = () if life.attached else (clients, revoked_certificates)
        return (status, reading_tasks, keys, *credentials, last_lines)
    if life.attached:
        return (keys, status, owners_files, reading_tasks, backups, last_lines)
    return (keys, clients, revoked_certificates, status, plan, reading_tasks, schedule, backups, last_lines)
