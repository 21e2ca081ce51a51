"""All that can happen to a cluster: tasks, changes of the inventory, and mishaps.

A step gets a number, with which it picks its member, its value, or the point at which a run is killed.
A paused or killed change gives the fact `open`, which holds until the step `finish`.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import pyrage

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import each
from etcdctl_remote.plan.journal import beside
from etcdctl_remote.plan.quorum_view import JUST_BOOTED
from tests.cluster import drive, follow_advice, invariants, killing, power_damage, secrets
from tests.waiting import until

from . import access, changes, checks
from .life import PREFIX, REFUSED

EXCUSED = {
    "attach": "it only writes a first inventory",
    "init": "it only writes a first inventory",
    "help": "it knows no cluster",
    "completion": "it knows no cluster",
    "salvage": "it knows no cluster; `recover` salvages with the same code",
    "promote": "it is for learners that were added by hand; `add-node` promotes with the same code",
    **dict.fromkeys(("lab.up", "lab.list", "lab.down"), "it is about hosts, not about their cluster"),
}
"""Tasks that neither a step nor a check runs, and why."""

_WIPE = "systemctl kill -s KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/*"
_REINSTALL = f"""systemctl disable -q --now etcd-backup.timer
rm -rf /etc/etcdctl-remote /var/lib/etcdctl-remote /etc/systemd/system/etcd* /var/backups/etcd-*; {drive.BLANK}"""
_OLD_DATA_GONE = (
    "has a record of a restore to undo",
    "there is no data from before",
    "before that restore, ",
)
_LARGE = "head -c 750000 /dev/urandom | base64 | etcdctl.sh put /large 2>&1"
_FILL = f'for _ in $(seq 60); do said=$({_LARGE}) || break; done; echo "$said"'


@dataclass(frozen=True)
class Step:
    """Something that can happen to a cluster. `step` registers it and explains the fields."""

    run: Callable
    tasks: list
    needs: list
    gives: list

    @property
    def opens(self):
        return "open" in self.gives

    def fits(self, facts):
        if "attached" in facts and not all(map(checks.runs_on_attached, self.tasks)):
            return False
        return all((fact.lstrip("!") in facts) != fact.startswith("!") for fact in self.needs)

    def after(self, facts):
        ended = {fact[1:] for fact in self.gives if fact.startswith("!")}
        return (facts - ended) | {fact for fact in self.gives if not fact.startswith("!")}


STEPS = {}


def step(tasks, needs="", gives=""):
    """Register a step with the tasks that it runs, and the facts that hold before and after it. `!` means "not"."""

    def register(run):
        STEPS[run.__name__.replace("_", "-")] = Step(run, tasks.split(), needs.split(), gives.split())
        return run

    return register


def command(name, *lines, needs="", gives=""):
    """Register a step that only types these lines."""

    def run(life, number):
        for line in lines:
            life.run(line.format(node=life.member(number).name, confirm=life.confirm))

    STEPS[name] = Step(run, [line.split()[0] for line in lines], needs.split(), gives.split())


# -- tasks ---------------------------------------------------------------------------------

command("restart", "restart")


@step("reboot", needs="!readdressed")  # a lab node forgets an added address
def reboot(life, number):
    life.run(f"reboot --node {life.member(number).name}")
    time.sleep(JUST_BOOTED)  # until then, `may` rightly does not count that member


command("stop-start", "stop {confirm}", "start")
command("move-leader", "move-leader", needs="!alone")
command("backup", "backup.save", needs="!restoring", gives="backup")
command("prune", "backup.verify", "backup.prune", needs="backup")
command("schedule", "backup.schedule --every 1d", needs="!schedule", gives="schedule")
command("unschedule", "backup.schedule --remove", needs="schedule", gives="!schedule")
command("restore", "restore --from latest {confirm}", needs="backup", gives="undo")
command("restore-keys", f"restore --from latest --prefix {PREFIX}", needs="backup")
command("destroy-undo", "destroy {confirm}", "destroy --undo {confirm}", gives="!schedule !undo !adopted")
command("renew", "rotate-certs --force")
command("renew-back", "rotate-certs --force --node {node}", "rotate-certs --back")
command("passwords", "rotate-certs --passwords", needs="auth clients")
command("remove-node", "remove-node --name {node}", needs="four !resizing", gives="!four")
command("finish-adoption", "adopt --finish", needs="adopted", gives="!adopted")
command("upgrade-3.6", "upgrade --to 3.6.18", needs="3.5 !upgrading", gives="!3.5 3.6")
command("upgrade-3.7", "upgrade --to 3.7.5", needs="3.6 !upgrading", gives="!3.6 3.7")
command("downgrade-3.6", "downgrade --to 3.6", needs="3.7 !upgrading", gives="!3.7 3.6 !backup")
command("downgrade-3.5", "downgrade --to 3.5", needs="3.6 !upgrading", gives="!3.6 3.5 !backup")
command("downgrade-3.5.37", "downgrade --to 3.5.37", needs="3.6 !upgrading", gives="!3.6 3.5 !backup")


@step("compact defrag", needs="!restoring")
def compact(life, number):
    execute(life.member(number), f"{_LARGE}; {_LARGE}; etcdctl.sh del /large")
    revision = invariants.ask_member(life.member(number), "get", "none")["header"]["revision"]
    life.run(f"compact --revision {revision}")
    life.run("defrag --size 1 --free 1")


@step("diagnose")
def diagnose(life, number):
    """Run `diagnose` as a step, because it is too slow for a check.

    On a busy machine it rightly finds a cause and exits 1.
    """
    done = life.attempt("diagnose -o json")
    assert "error" not in done.json(), done


@step("restore backup.save", needs="undo !upgrading !restoring", gives="!undo backup")
def undo(life, number):
    """Undo the last restore, unless later steps have removed the old data.

    After a downgrade, the undo advises an upgrade. This step then downgrades again.
    """
    line = f"restore --undo {life.confirm}"
    minor = _minor(life)
    done = life.attempt(line)
    if done.code and not any(text in done.err for text in _OLD_DATA_GONE):
        assert done.code == REFUSED, done
        life.run(line)
    while _minor(life) > minor:
        life.run(f"downgrade --to 3.{_minor(life) - 1}")
    life.run("backup")


def _minor(life):
    return int(life.inventory["version"].split(".")[1])


@step("rotate-certs")
def replace_ca(life, number):
    """Replace the CA. The task may pause for a `deploy` or for unknown clients, but declared clients must keep working."""
    for more in ("", life.confirm):
        done = life.attempt(f"rotate-certs --ca {more}")
        if done.code == 0:
            return
        checks.clients(life)
        if any("run `deploy`" in line for line in follow_advice.error_lines(done)):
            _deploy_during_ca_replacement(life)
    life.run(f"rotate-certs --ca {life.confirm}")


def _deploy_during_ca_replacement(life):
    """The replacement counts as open for this run, whose last lines must therefore name it."""
    earlier = life.change
    life.change = earlier or changes.CA_REPLACEMENT
    life.run("deploy")
    life.change = earlier


@step("certs.issue certs.export certs.revoke", needs="!http !auth !restoring")
def revoke(life, number):
    files = life.place / f"revoked-{len(life.model.revoked)}"
    life.attempt("plan")  # a certificate from an outdated store would be lost when that catches up
    life.run("certs.issue --name client")
    life.run(f"certs.export --name client --out {files}")
    assert access.may(life, files, access.endpoints(life), "get", "/guest/key")
    life.run("certs.revoke --name client")
    life.model.revoked.append(files)


def _add_spare(life):
    (spare,) = set(life.here.nodes) - set(life.members)
    life.edit(nodes={spare.name: spare.address})
    return spare.name


@step("add-node", needs="!four !resizing", gives="four")
def add_node(life, number):
    life.run(f"add-node --name {_add_spare(life)}")


@step("replace-node", needs="!four !resizing !attached")
def replace_host(life, number):
    old = life.member(number).name
    life.run(f"replace-node --name {old} --with {_add_spare(life)}")


@step("readdress", needs="!readdressed", gives="readdressed")
def readdress(life, number):
    node = life.member(number)
    execute(node, 'ip addr add "$1/24" dev eth0', second_address(node))
    life.edit(nodes={node.name: {"address": second_address(node), "host": node.address}})
    life.run("readdress")


def second_address(node):
    network, _, last = node.address.rpartition(".")
    return f"{network}.{int(last) + 100}"


# -- changes of the inventory --------------------------------------------------------------


def _deploy(life, **sections):
    life.edit(**sections)
    life.run("deploy")


@step("deploy", gives="small-quota")
def quota(life, number):
    _deploy(life, settings={"quota-backend-bytes": (16 + number) << 20})


@step("deploy")
def client_port(life, number):
    _deploy(life, ports={"client": 12379 + number})


@step("deploy", needs="!auth", gives="auth")
def auth_on(life, number):
    _deploy(life, auth=True)


@step("deploy", needs="auth", gives="!auth")
def auth_off(life, number):
    _deploy(life, auth=False)


@step("deploy", needs="!clients", gives="clients")
def declare_clients(life, number):
    _deploy(life, clients=access.usual_clients(life))


@step("deploy", needs="!guest", gives="guest")
def add_guest(life, number):
    _deploy(life, clients={"guest": access.client(life, prefix="/guest/")})


@step("deploy certs.revoke", needs="guest !http", gives="!guest")
def revoke_guest(life, number):
    life.model.revoked.append(access.delivered(life, "guest"))
    _deploy(life, clients={"guest": None})
    life.run("certs.revoke --name guest")


@step("deploy", needs="root", gives="!root")
def user_etcd(life, number):
    _deploy(life, user="etcd")


@step("deploy", needs="http", gives="!http")
def tls_on(life, number):
    _deploy(life, tls={"peers": "on", "clients": "both"})
    _deploy(life, tls={"clients": "on"})


@step("certs.init", needs="!encrypted-ca", gives="encrypted-ca")
def encrypt_ca(life, number):
    life.attempt("plan")
    key = {"protect": "age", "recipients": [life.recipient], "identity": f"{life.place}/identity"}
    secrets.opened_by(pyrage.x25519.Identity.from_str((life.place / "identity").read_text()))
    life.edit(pki={"ca_key": key})
    life.run("certs.init")


# -- mishaps -------------------------------------------------------------------------------

MISHAPS = (
    "stopped-member",
    "started-empty",
    "lost-disk",
    "lost-majority",
    "lost-half",
    "lost-hosts",
    "damaged-databases",
    "full-database",
    "lost-laptop",
)


@step("start", needs="attached")
def stopped_member(life, number):
    execute(life.member(number), "systemctl stop etcd")
    life.repair()


@step("restore", needs="alone", gives="!undo")
def started_empty(life, number):
    execute(life.member(number), f"{_WIPE}; systemctl start etcd")
    life.model.in_use = None
    life.repair()


@step("replace-node", needs="!alone")
def lost_disk(life, number):
    execute(life.member(number), _WIPE)
    life.repair()


@step("recover", needs="!alone", gives="!undo")
def lost_majority(life, number):
    checks.keys(life)  # the survivor has received the last write
    survivor = life.member(number)
    each([node for node in life.members if node != survivor], lambda node: execute(node, _WIPE))
    life.repair()


@step("recover", needs="four !resizing !restoring", gives="!undo")
def lost_half(life, number):
    """Wipe all members but two. During an upgrade, the survivors have different versions."""
    checks.keys(life)
    nodes = life.usable()
    first = number % len(nodes)
    oldest, *_, newest = sorted(nodes[first:] + nodes[:first], key=changes.version_on)
    each([node for node in life.members if node not in (oldest, newest)], lambda node: execute(node, _WIPE))
    life.repair()


@step("recover", needs="!3.4 !resizing !restoring", gives="!undo")
def damaged_databases(life, number):
    """Damage the newest state of every member's database, as a power cut can. etcd 3.4 may have no older one."""
    checks.keys(life)
    each(life.members, lambda node: execute(node, "systemctl stop etcd"))
    each(
        life.members,
        lambda node: execute(node, f"{power_damage.ZEROED_ROOT}; systemctl start --no-block etcd"),
    )
    until(lambda: "which salvages" in life.run("status").out, "the failed starts", pause=1.0)
    life.status = None
    life.repair()


@step("restore", needs="backup !attached", gives="!undo !schedule !adopted")
def lost_hosts(life, number):
    life.attempt("plan")  # blank hosts cannot tell a folder that it is outdated
    each(life.members, lambda node: execute(node, _REINSTALL))
    life.repair()


@step("alarms.resolve", needs="small-quota !restoring")
def full_database(life, number):
    assert "database space exceeded" in execute(life.member(number), _FILL)
    life.repair()


@step("certs.restore certs.backup", gives="!backup")
def lost_laptop(life, number):
    """Delete the store and the journal, so that the inventory and the age key are left.

    The other folder catches up later.
    """
    shutil.rmtree(life.here.state / "certs")
    beside(life.here.inventory).unlink()
    if "shared" not in life.model.facts:
        life.run("certs.restore --from-hosts")
        replace_ca(life, number)


def _kill(life, number, line):
    """Kill a task after so many steps, if it has that many. Return whether it was killed."""
    done = life.attempt(line, (*killing.CUT, "any", str(number), "after"))
    assert done.code in (0, killing.KILLED), done
    return done.code != 0


@step("deploy", needs="!open")
def killed_deploy(life, number):
    life.edit(settings={"snapshot-count": 5000 + number})
    _kill(life, number, "deploy")
    life.run("deploy")


# -- changes that stay open ----------------------------------------------------------------


@step("", needs="open", gives="!open !upgrading !restoring !resizing")
def finish(life, number):
    """With an even number, do what `status` says. With an odd one, first type the same command again."""
    if number % 2 == 0:
        life.follow_status()
    life.complete()
    assert not life.change.is_open(life)
    life.settle_keys()
    life.change = None
    life.model.in_use = None


def _open(life, change, line, is_due=None):
    """Record a change as open. `finish` runs `line` again if the change is still open, or if `is_due` returns true."""

    def complete():
        if change.is_open(life) or (is_due and is_due()):
            life.run(line)

    life.change = change
    life.complete = complete


def _open_upgrade(version, life, number):
    """Pause an upgrade after one member or after two. From the number 5 on, kill it at the next restart instead."""
    line = f"upgrade --to {version}"
    _open(life, changes.UPGRADE, line, lambda: life.inventory["version"] != version)
    for _ in range(number % 2):
        life.run(f"{line} --pause")
    if number < 5:
        life.run(f"{line} --pause")
    else:
        done = life.attempt(line, (*killing.CUT, "all", "restart etcd*", "after"))
        assert done.code == killing.KILLED, done


for _old, _new, _version in (("3.4", "3.5", "3.5.37"), ("3.5", "3.6", "3.6.18"), ("3.6", "3.7", "3.7.5")):
    STEPS[f"open-upgrade-{_new}"] = Step(
        partial(_open_upgrade, _version),
        ["upgrade"],
        needs=[_old, "!open"],
        gives=[f"!{_old}", _new, "open", "upgrading"],
    )


def _kill_restore(life, number, line, keys):
    _open(life, changes.RESTORE, line)
    if _kill(life, number * len(life.members) * 2 // 3, line):
        life.model.swapped_in = dict(keys)


@step("restore", needs="backup !open", gives="!undo open restoring")
def killed_restore(life, number):
    backups = life.model.backups
    _kill_restore(life, number, f"restore --from latest {life.confirm}", backups[max(backups)])


@step("restore", needs="attached !open", gives="!undo open restoring")
def killed_undo(life, number):
    """Restore, and kill the undo. The restore is part of the step, so that its old data is still there."""
    life.run(f"restore --from latest {life.confirm}")
    _kill_restore(life, number, f"restore --undo {life.confirm}", life.model.before_restore)


@step("replace-node", needs="!alone !open", gives="open")
def killed_replacement(life, number):
    line = f"replace-node --name {life.member(number).name} {life.confirm}"
    _open(life, changes.MEMBER_CHANGE, line, partial(changes.member_change_is_noted, life))
    _kill(life, number, line)


@step("add-node", needs="!four !open", gives="four open resizing")
def killed_addition(life, number):
    name = _add_spare(life)

    def complete():
        """The advice after a mishap may have given the addition up. Later steps need four members, so it begins anew."""
        spare = name if name in life.inventory["nodes"] else _add_spare(life)
        life.run(f"add-node --name {spare}")

    life.change = changes.MEMBER_CHANGE
    life.complete = complete
    _kill(life, number, f"add-node --name {name}")


@step("remove-node", needs="four !open", gives="!four open resizing")
def killed_removal(life, number):
    node = life.member(number)
    line = f"remove-node --name {node.name}"
    _open(life, changes.MEMBER_CHANGE, line, lambda: node in life.members)
    _kill(life, number // 2, line)


def _open_ca_replacement(life):
    def complete():
        life.attempt("plan")  # only a current store knows of it
        if life.change.is_open(life):
            replace_ca(life, 0)

    life.change = changes.CA_REPLACEMENT
    life.complete = complete


@step("rotate-certs", needs="!open", gives="open")
def paused_ca_replacement(life, number):
    _open_ca_replacement(life)
    life.run(f"rotate-certs --ca --pause-before-{'drop' if number % 2 else 'leaves'} {life.confirm}")


@step("rotate-certs", needs="!open", gives="open")
def killed_ca_replacement(life, number):
    _open_ca_replacement(life)
    _kill(life, 3 * number, f"rotate-certs --ca {life.confirm}")
