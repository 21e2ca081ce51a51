"""Steps in which the operator runs a task. `registry.step` explains `needs` and `gives`, in which `!` means "not"."""

import time

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.plan.quorum_view import JUST_BOOTED
from tests import exit_codes
from tests.cluster import follow_advice, invariants

from .. import access, changes, checks
from ..life import PREFIX
from .registry import command, step

_ALLOW_LOCKOUT = "--allow locks-out"
PUT_LARGE = "head -c 750000 /dev/urandom | base64 | etcdctl.sh put /large 2>&1"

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
    execute(life.member(number), f"{PUT_LARGE}; {PUT_LARGE}; etcdctl.sh del /large")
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


@step("restore", needs="backup", gives="undo")
def restore(life, number):
    all_have_data = life.serving() == life.members
    life.run(f"restore --from latest {life.confirm}")
    life.model.restored_members = _member_ids(life) if all_have_data else set()


def _member_ids(life):
    return {member["ID"] for member in invariants.ask_member(life.member(0), "member", "list")["members"]}


@step("restore backup.save", needs="undo !upgrading !restoring", gives="!undo backup")
def undo(life, number):
    """Undo the last restore, unless a member has no data from before it.

    After a downgrade, the undo advises an upgrade. This step then downgrades again.
    """
    line = f"restore --undo {life.confirm}"
    minor = _minor(life)
    done = life.attempt(line)
    assert done.code in (0, exit_codes.REFUSED), done
    if done.code and _member_ids(life) <= life.model.restored_members:
        life.run(line)
    while _minor(life) > minor:
        life.run(f"downgrade --to 3.{_minor(life) - 1}")
    life.run("backup")


def _minor(life):
    return int(life.inventory["version"].split(".")[1])


@step("rotate-certs")
def replace_ca(life, number):
    """Replace the CA. The task may pause for a `deploy` or for unknown clients, but declared clients must keep working.

    There are no other clients to give new files to, so the operator allows their lockout once the task has named that flag.
    """
    allow = ""
    for confirm in ("", life.confirm):
        done = life.attempt(f"rotate-certs --ca {confirm} {allow}")
        if done.code == 0:
            return
        checks.clients(life)
        if any("`deploy`" in line for line in follow_advice.error_lines(done)):
            _deploy_during_ca_replacement(life)
        if _ALLOW_LOCKOUT in done.err:
            allow = _ALLOW_LOCKOUT
    life.run(f"rotate-certs --ca {life.confirm} {allow}")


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


def add_spare(life):
    (spare,) = set(life.here.nodes) - set(life.members)
    life.edit(nodes={spare.name: spare.address})
    return spare.name


@step("add-node", needs="!four !resizing", gives="four")
def add_node(life, number):
    life.run(f"add-node --name {add_spare(life)}")


@step("replace-node", needs="!four !resizing !attached")
def replace_host(life, number):
    old = life.member(number).name
    life.run(f"replace-node --name {old} --with {add_spare(life)}")


@step("readdress", needs="!readdressed", gives="readdressed")
def readdress(life, number):
    node = life.member(number)
    execute(node, 'ip addr add "$1/24" dev eth0', second_address(node))
    life.edit(nodes={node.name: {"address": second_address(node), "host": node.address}})
    life.run("readdress")


def second_address(node):
    network, _, last = node.address.rpartition(".")
    return f"{network}.{int(last) + 100}"
