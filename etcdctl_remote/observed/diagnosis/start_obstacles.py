"""What would keep a host's etcd from starting, whether or not it runs now. Pure.

This is the one list of obstacles. `status` and `check` show them, they explain a failed start, and no task stops a
member that has one. Tasks still try to start it, except with `overrides`: settings that would change its identity or data.
Lost data is handled in `data_loss.py`, because its fix depends on the other members.
"""

import shlex
from collections.abc import Iterator
from dataclasses import replace
from posixpath import basename

from ...desired.etcd import settings
from ...desired.layout import Layout
from ...values.basis import Basis
from ...values.finding import Finding, Trait
from ...values.fix import Fix, by_hand, on_host, run, steps, when
from ...values.quantities import size
from ..host.disk import FEWEST_INODES, SEGMENT, full
from ..state import Data, HostState
from .limits import advise_disabling, low_limits, reached_limit
from .log_patterns import Topic
from .log_reader import RECENT
from .remedies import OURS, command_for_lost_data, kubelet_retries, runner_on, wording_on
lazy from .filling_disk import advise_room, describe_contents

STARTUP_SECONDS = 5.0
"""A process that has run this long has opened its data, so an earlier failure to read that data no longer counts."""

KUBELET_BACK_OFF = 300.0
"""The most seconds that kubelet waits before it tries a pod again."""


def needs_repair(problem: str, fix: Fix, basis: Basis = Basis.CERTAIN, *, by_deploy: bool = False) -> Finding:
    """Describe an obstacle, in words that follow "n1 cannot start: ". `by_deploy`: writing the member's files removes it."""
    return Finding(
        "needs-repair", problem, fix, basis=basis, traits=Trait.MENDED_BY_DEPLOY if by_deploy else Trait.NONE
    )


def obstacles(host: HostState) -> tuple[Finding, ...]:
    """List what would keep etcd from starting, a cause before its effects: on a read-only disk, no file is writable."""
    in_the_way = [*_flags(host), *host.overrides, *filter(None, [host.forbidden_version])]
    for check in _CHECKS:
        in_the_way += check(host)
    if damage := damaged_database(host):
        in_the_way.append(damage)
    return tuple(obstacle for obstacle in in_the_way if obstacle.basis.is_decisive)


def doubts(host: HostState) -> tuple[Finding, ...]:
    """List the obstacles that are only inferred. Tasks warn of them, and go on."""
    return tuple(obstacle for obstacle in low_limits(host) if not obstacle.basis.is_decisive)


def obstacles_to_stop(host: HostState) -> tuple[Finding, ...]:
    """List the obstacles that forbid a stop. For a healthy member, every obstacle does.

    For one that runs but does not answer us, only those that `deploy` mends: we may just lack the files to ask it.
    """
    health = host.health
    return tuple(
        obstacle
        for obstacle in obstacles(host)
        if health.ok or (health.uncertain and obstacle.has(Trait.MENDED_BY_DEPLOY))
    )


def current_obstacle(host: HostState) -> Finding | None:
    """Say what keeps an unhealthy member from running: by what is seen now, or else by its journal."""
    if host.unit.frozen:
        return _frozen(host)
    if in_the_way := obstacles(host):
        return in_the_way[0]
    return missing_files(host) if host.missing_files else _logged_exit(host)


def _frozen(host: HostState) -> Finding:
    if host.unit.frozen != "signal":
        thaw = on_host(host.node, f"sudo systemctl thaw {_unit_name(host)}")
        return Finding("unhealthy", "its process is frozen by the cgroup freezer", thaw, basis=Basis.CERTAIN)
    line = (
        "sudo systemctl kill -s CONT etcd" if wording_on(host) is OURS else f"sudo kill -CONT {host.unit.pid}"
    )
    return Finding(
        "frozen", "its process is frozen by the signal STOP", on_host(host.node, line), basis=Basis.CERTAIN
    )


def _logged_exit(host: HostState) -> Finding | None:
    """Only an exit with a known cause counts. Trouble with the peers is no obstacle on this host."""
    failure = host.failure
    if not (failure and failure.ended and failure.means) or failure.kind is Topic.PEERS:
        return None
    logged = failure.finding
    if failure.kind is Topic.DATA and not just_failed(host):
        fix = wording_on(host).start(host.node).which("shows whether that still holds")
        return replace(logged, problem=f"at an earlier start, {logged.problem}", fix=fix)
    if host.unit.needs_reload:
        changed = ("Its unit or a drop-in has changed since",)
        return replace(
            logged, details=changed, fix=run("deploy").remark("to load it"), traits=Trait.MENDED_BY_DEPLOY
        )
    if limit := reached_limit(host, host.next_start.limits, " ".join(failure.lines)):
        return replace(logged, problem=f"{limit.problem}: {logged.problem}", fix=limit.fix)
    return logged


def just_failed(host: HostState) -> bool:
    """Whether the logged failure still holds: it is too recent to have been mended, and no later start has got further."""
    recent = RECENT + KUBELET_BACK_OFF if kubelet_retries(host) else RECENT
    has_just_exited = host.failure and host.failure.ended and host.clock - host.failure.at < recent
    return bool(has_just_exited) and not _has_survived_start(host)


def _has_survived_start(host: HostState) -> bool:
    return host.unit.running and (host.unit.age or 0) > STARTUP_SECONDS


def fails_to_start(host: HostState) -> bool:
    """Whether its last start has failed, and no later one has got further."""
    got_further = host.health.ok or (_has_survived_start(host) and host.data is Data.MEMBER)
    return host.failure is not None and host.failure.ended and not got_further


def describe_masked(host: HostState) -> str:
    return f"{runner_on(host)} is masked: {_advise_unmask(host)}"


def _advise_unmask(host: HostState) -> Fix:
    unmask = on_host(host.node, f"sudo systemctl unmask {_unit_name(host)}")
    return by_hand("find out why").then(unmask).also(wording_on(host).start_edited())


def _unit_name(host: HostState) -> str:
    return str(runner_on(host)).removesuffix(".service")


def _unit(host: HostState) -> Iterator[Finding]:
    if host.unit.enabled == "masked":
        yield needs_repair(f"{runner_on(host)} is masked", _advise_unmask(host))
    elif host.installed is None and host.marker and host.unit.digest:  # our etcd runs without our unit
        yield _left_to_deploy(f"{Layout.UNIT} is missing or was replaced", "to put it back")
    elif host.installed and not host.installed.connect and host.unit.load in ("bad-setting", "error"):
        # Without `connect`, the member is ours and not attached.
        look = on_host(host.node, "systemctl status etcd", "see").which("says why")
        fix = steps(look, "correct that setting if it is in a drop-in").also(run("deploy"))
        yield needs_repair("systemd rejects a setting of etcd.service", fix, by_deploy=True)
    for path, drop_in in host.next_start.missing_requirements:
        by_inventory = by_hand("take it out of `service` in the inventory").also(run("deploy"))
        fix = by_hand("put back what it requires").or_else(
            advise_disabling(host, drop_in) if drop_in else by_inventory
        )
        yield needs_repair(
            f"{drop_in or 'its unit'} requires {path}, which does not exist", fix, by_deploy=not drop_in
        )


def _left_to_deploy(problem: str, purpose: str, basis: Basis = Basis.CERTAIN) -> Finding:
    return needs_repair(problem, run("deploy").remark(purpose), basis, by_deploy=True)


def _flags(host: HostState) -> Iterator[Finding]:
    """Find flags in the unit that no etcd version has. Any version counts: an upgrade writes its flags before a restart."""
    if not (host.health.ok and host.unit.flags):
        return
    valid_flags = host.unit.settings.keys() | settings.flags().keys()
    if unknown := [f"--{name}" for name in host.next_start.flags if name not in valid_flags]:
        symptom = f"{Layout.UNIT} has {', '.join(unknown)}, which etcd does not know"
        yield _left_to_deploy(symptom, "to fix the unit")


def _disk(host: HostState) -> Iterator[Finding]:
    if host.installed is None:
        return
    if mount := host.next_start.read_only_mount:
        repair = by_hand(
            "see `dmesg`, because the kernel does that after disk errors, and repair the file system"
        )
        remount = _then_start(
            host, repair.then(on_host(host.node, f"sudo mount -o remount,rw {shlex.quote(mount)}"))
        )
        new_disk = when("if the disk is broken", "mount a new one there").also(command_for_lost_data(host))
        yield needs_repair(f"the disk {mount} is mounted read-only", steps(remount, new_disk))
    if (disk := host.disk) and full(host):
        share = 100 - 100 * disk.free // max(disk.size, 1)
        problem = (
            f"the disk {disk.mount} on {host.node} is full ({share} %, {size(disk.free)} of {size(disk.size)} free), "
            f"and etcd exits without {size(SEGMENT)} for its log"
        )
        start = None if host.health.serves_reads else wording_on(host).start()
        yield _no_room(host, problem, advise_room(host, disk, then=start), *describe_contents(host, disk))
    if (inodes := host.inodes) and inodes.free < FEWEST_INODES:
        mount = shlex.quote(inodes.mount)
        problem = f"the disk {inodes.mount} on {host.node} has no inodes left for new files (`df -i {mount}`)"
        search = on_host(host.node, f"sudo du --inodes -x -d 2 {mount} | sort -n | tail", "see")
        delete = _then_start(host, by_hand("delete files that are not etcd's"))
        yield _no_room(host, problem, steps(delete, when("to find what fills the disk", search)))


def _no_room(host: HostState, problem: str, fix: Fix, *details: str) -> Finding:
    is_down_with_data = host.data is Data.MEMBER and not host.health.serves_reads
    safe = ("Its data is not lost",) if is_down_with_data else ()
    return replace(needs_repair(problem, fix), details=(*safe, *details))


def _then_start(host: HostState, fix: Fix) -> Fix:
    return fix if host.health.serves_reads else fix.then(wording_on(host).start())


def missing_account(host: HostState) -> Iterator[Finding]:
    """Report that etcd's user or group is missing. It must get its old id again, which owns the data and the keys."""
    user = host.next_start.user
    group = host.next_start.group
    absent = [(kind, account) for kind, account in (("group", group), ("user", user)) if not account.exists]
    has_member = host.unit.running or host.data is Data.MEMBER
    if not absent or not has_member:
        return
    gid = "" if group.former_id is None else f" -g {group.former_id}"
    uid = "" if user.former_id is None else f" -u {user.former_id}"
    create = {
        "group": f"sudo groupadd -r{gid} {group.name}",
        "user": f"sudo useradd -r{uid} -g {group.name} -s /bin/false {user.name}",
    }
    names = " and the ".join(f"{kind} {account.name}" for kind, account in reversed(absent))
    check = when("if accounts come from a directory service", "check that")
    creation = when("if not", on_host(host.node, " && ".join(create[kind] for kind, _ in absent)))
    yield needs_repair(f"the {names} cannot be found", steps(check, creation))


def _permissions(host: HostState) -> Iterator[Finding]:
    path = host.next_start.denied_path
    config = host.installed
    user = host.next_start.user.name
    if not (path and config) or host.next_start.read_only_mount:
        return
    problem = f"the user {user} has no access to {path}"
    if _below(path, config.config) or path == Layout.RELEASES:
        yield _left_to_deploy(problem, "to correct its owner and mode", Basis.SEEN)
    elif _below(path, Layout.RELEASES):
        yield needs_repair(problem, on_host(host.node, f"sudo chmod -R a+rX {Layout.RELEASES}"), Basis.SEEN)
    elif host.next_start.denied_in_data:
        fix = on_host(host.node, _access_command(user, path, config.paths))
        yield needs_repair(problem, fix, Basis.SEEN, by_deploy=path in config.paths.directories)
    else:
        yield needs_repair(problem, on_host(host.node, f"sudo chmod a+x {shlex.quote(path)}"), Basis.SEEN)


def _access_command(user: str, denied: str, paths: Layout) -> str:
    """Return the command that restores access: to all of etcd's files if one is `denied`, or else to that directory."""
    if denied.endswith(("/member", "/member/snap", "/snap/db", "/wal", ".wal")):
        return chown_command(user, paths)
    place = shlex.quote(denied)
    return f"sudo chown -h {user}: {place} && sudo -u {user} chmod u+rwx {place}"


def chown_command(user: str, paths: Layout) -> str:
    """Return the command that gives etcd's files to its user. Other files beside `member` or the log keep their owner."""
    member = f"{paths.data}/member"
    commands = [f"sudo chown -Rh {user}: {member}", f"sudo -u {user} chmod -R u+rwX {member}"]
    if paths.wal:
        names = "-name wal -o -name '*.wal' -o -name '[01].tmp'"
        commands += (
            f"sudo find {paths.wal_dir}/ -maxdepth 1 '(' {names} ')' -exec chown -h {user}: '{{}}' +",
            f"sudo -u {user} sh -c 'chmod u+rwX {paths.wal_dir}/ {paths.wal_dir}/*.wal'",
        )
    return " && ".join(commands)


def _below(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")


def _files(host: HostState) -> Iterator[Finding]:
    """Report missing or unusable files that etcd needs. It needs neither etcdctl nor etcdctl's certificate."""
    if any(not basename(path).startswith("etcdctl") for path in host.missing_files):
        yield missing_files(host)
    if files := host.next_start.garbled_files:
        yield _left_to_deploy(f"etcd cannot load {' and '.join(files)}", "to write it again")


def missing_files(host: HostState) -> Finding:
    """Describe the missing binaries and certificates of an installed etcd, or its wrong data directory."""
    wrong_dir = host.wrong_dir
    config = host.installed
    if wrong_dir and config:
        place = " and ".join(config.paths.directories)
        symptom = f"{wrong_dir.drop_in or 'etcd.service'} points etcd to {wrong_dir.directories}, but its data is in {place}"
        if wrong_dir.drop_in:
            fix = by_hand("correct the directories in that file").or_else(
                advise_disabling(host, wrong_dir.drop_in)
            )
            return needs_repair(symptom, fix)
        return _left_to_deploy(symptom, "to fix the unit")
    more = f" and {len(host.missing_files) - 2} more" if len(host.missing_files) > 2 else ""
    verb = "is" if len(host.missing_files) == 1 else "are"
    symptom = f"{', '.join(host.missing_files[:2])}{more} {verb} missing"
    return _left_to_deploy(symptom, "to put back what is missing")


def damaged_database(host: HostState) -> Finding | None:
    """Find an overwritten database. On a host without a marker, etcd may still be creating the file."""
    if not (host.next_start.database_damaged and host.installed and host.marker):
        return None
    symptom = f"its database {host.installed.data}/member/snap/db is damaged: the header is overwritten"
    return needs_repair(symptom, when("to give the member new data", command_for_lost_data(host)))


def _deleted_database(host: HostState) -> Iterator[Finding]:
    """Without its log too, the member has lost its data, which `data_loss.py` reports."""
    if host.next_start.database_deleted and host.installed and host.data is Data.MEMBER:
        problem = (
            f"the database that it has open, {host.installed.data}/member/snap/db, was deleted or replaced"
        )
        backup = run("backup").remark("at once, while the process has the data")
        read_out = when(
            "if the backup fails, as with etcd 3.4", "first read out the keys that older backups lack"
        )
        yield needs_repair(problem, steps(backup.then(command_for_lost_data(host)), read_out))


_CHECKS = (_deleted_database, _unit, _disk, missing_account, _files, _permissions, low_limits)
