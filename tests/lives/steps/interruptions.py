"""Steps in which a change is paused or killed. Most give the fact `open`, which holds until the step `finish`.

`registry.step` explains `needs` and `gives`, in which `!` means "not".
"""

from functools import partial

from tests.cluster import killing

from .. import changes
from .registry import STEPS, Step, step
from .tasks import add_spare, replace_ca


def kill(life, number, line):
    """Kill a task after so many steps, if it has that many. Return whether it was killed."""
    done = life.attempt(line, (*killing.PROGRAM_KILLED_AT, "any", str(number), "after"))
    assert done.code in (0, killing.KILLED), done
    return done.code != 0


@step("deploy", needs="!open")
def killed_deploy(life, number):
    life.edit(settings={"snapshot-count": 5000 + number})
    kill(life, number, "deploy")
    life.run("deploy")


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
    if any((life.place / "backups").glob(f"{max(life.model.backups, default='')}.db*undone")):
        life.run("backup")  # as an undo advises: until then, `latest` is refused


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
    _open(life, changes.UPGRADE, line, is_due=lambda: life.inventory["version"] != version)
    for _ in range(number % 2):
        life.run(f"{line} --pause")
    if number < 5:
        life.run(f"{line} --pause")
    else:
        done = life.attempt(line, (*killing.PROGRAM_KILLED_AT, "all", "restart etcd*", "after"))
        assert done.code == killing.KILLED, done


for _old, _new, _version in (("3.4", "3.5", "3.5.37"), ("3.5", "3.6", "3.6.18"), ("3.6", "3.7", "3.7.5")):
    STEPS[f"open-upgrade-{_new}"] = Step(
        partial(_open_upgrade, _version),
        tasks=["upgrade"],
        needs=[_old, "!open"],
        gives=[f"!{_old}", _new, "open", "upgrading"],
    )


def _kill_restore(life, number, line, keys):
    _open(life, changes.RESTORE, line, is_due=partial(changes.release_is_left, life))
    kill_point = number * len(life.members) * 2 // 3  # more members mean more steps
    if kill(life, kill_point, line):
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

    def is_due():
        return changes.member_change_is_noted(life) or changes.release_is_left(life)

    _open(life, changes.MEMBER_CHANGE, line, is_due)
    kill(life, number, line)


@step("add-node", needs="!four !open", gives="four open resizing")
def killed_addition(life, number):
    name = add_spare(life)

    def complete():
        """Add the node, even if the advice after a mishap cancelled the addition. Later steps need four members."""
        spare = name if life.here.node(name) in life.members else add_spare(life)
        life.run(f"add-node --name {spare}")

    life.change = changes.MEMBER_CHANGE
    life.complete = complete
    kill(life, number, f"add-node --name {name}")


@step("remove-node", needs="four !open", gives="!four open resizing")
def killed_removal(life, number):
    node = life.member(number)
    line = f"remove-node --name {node.name}"
    _open(life, changes.MEMBER_CHANGE, line, is_due=lambda: node in life.members)
    kill(life, number // 2, line)


def _open_ca_replacement(life):
    def complete():
        life.attempt("plan")  # updates the store: only a current one records the replacement
        if life.change.is_open(life):
            replace_ca(life, number=0)

    life.change = changes.CA_REPLACEMENT
    life.complete = complete


@step("rotate-certs", needs="!open", gives="open")
def paused_ca_replacement(life, number):
    _open_ca_replacement(life)
    life.run(f"rotate-certs --ca --pause-before-{'drop' if number % 2 else 'leaves'} {life.confirm}")


@step("rotate-certs", needs="!open", gives="open")
def killed_ca_replacement(life, number):
    _open_ca_replacement(life)
    kill(life, 3 * number, f"rotate-certs --ca {life.confirm}")
