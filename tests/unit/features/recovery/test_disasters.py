"""After any damage to three members, following the advice of `status` brings back the newest state of any copy.

Clients have written the eight keys of `WRITES`. Then each member meets a `Fate`, which says how many writes it had
(`writes`), how many can still be recovered from its files (`gives`), and who has started it again (`started_by`). There
may also be a stored backup, and one that a timer has left on a host. An installation is "ours" if we deployed the
cluster, or "attached" if somebody else's units run it.
"""

import itertools
from dataclasses import dataclass, replace
from itertools import combinations_with_replacement, product

import pytest

from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.members.readdress_rebuild import readdress_rebuild
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.values.codes import code_of
from tests.simulation.consent import unattended_consent
from tests.simulation.damaged_cluster import STALE_WRITES, Fate
from tests.simulation.disasters import WITHOUT_QUORUM, new_disaster_operator
from tests.simulation.parts.damage import WRITES
from tests.simulation.rebuilds import INSTALLATIONS

CURRENT = Fate.CURRENT  # stopped, with all writes
STALE = Fate.STALE  # stopped early, with only `STALE_WRITES`
DAMAGED = Fate.DAMAGED  # had all writes, but its database is damaged
STALE_DAMAGED = Fate.STALE_DAMAGED  # stopped early, and its database is damaged
WITHOUT_LOG = Fate.WITHOUT_LOG  # has lost its write-ahead log
EMPTIED = Fate.EMPTIED  # has lost its data directory
GONE = Fate.GONE  # its host is lost
STARTED_EMPTY = Fate.STARTED_EMPTY  # systemd has started it without data
ROLLED_BACK = Fate.ROLLED_BACK  # systemd has started it with stale data
RESTORED_BY_HAND = Fate.RESTORED_BY_HAND  # the operator has started it from a stale snapshot
LOSSLESS = "No acknowledged write is lost"
# Numbers of writes in a backup. A stale member has `STALE_WRITES`, and a current one has more than `NEWEST`.
OLDER = STALE_WRITES - 1
NEWER = STALE_WRITES + 1
NEWEST = STALE_WRITES + 2
FEWER_THAN_LOST = len(WRITES) - STALE_WRITES - 1  # fewer new writes than a stale member lacks
BACKUPS = ((0, 0), (OLDER, 0), (NEWER, 0), (0, NEWER), (NEWER, NEWEST), (NEWEST, OLDER))
"""Pairs of how many writes the stored backup and the timer's backup have."""


@dataclass(frozen=True)
class Disaster:
    installation: str
    fates: tuple[Fate, ...]
    backup_writes: int = 0
    """How many writes the stored backup has; 0 if there is none."""
    timer_writes: int = 0
    """The same for the timer's backup."""
    stopped: bool = False
    """Whether the members that have started empty were stopped again."""
    unconfirmed: bool = False
    """Whether the stored backup was taken without a quorum."""
    writes: int = 0
    """How many keys clients write between any two commands, while there is a quorum."""
    outage: bool = False
    """Whether all members stop after the first of those writes, before the operator has followed the advice."""

    def __str__(self):
        fates = (fate.name.lower() for fate in self.fates)
        flags = (name for name in ("stopped", "unconfirmed", "writes", "outage") if getattr(self, name))
        return "-".join((self.installation, *fates, str(self.backup_writes), str(self.timer_writes), *flags))

    @property
    def timer_host(self):
        """A host that could have taken the timer's backup, and still has it."""
        able = (
            n for n, fate in enumerate(self.fates, 1) if fate is not GONE and fate.writes >= self.timer_writes
        )
        return next((f"n{number}" for number in able), "")

    @property
    def newest(self):
        """How many writes the best copy of the data has."""
        return max(self.backup_writes, self.timer_writes, *(fate.gives for fate in self.fates))

    @property
    def acknowledged(self):
        """How many writes were acknowledged.

        If a majority is stale, it may never have had the later writes. Then only those count that some copy proves.
        """
        has_stale_majority = sum(fate.writes == STALE_WRITES for fate in self.fates) > 1
        return self.newest if has_stale_majority else len(WRITES)

    @property
    def may_overlook_backup(self):
        """Whether `status` may miss a newer backup. It looks only after a sign of a loss, such as a fall in revision.

        A fall in the revision is not measured against a timer's backup, or against one of ours taken without a quorum.
        If only one member was restored, it applies the others' log again, which raises its revision.
        """
        older = [fate for fate in self.fates if fate in (STALE, ROLLED_BACK, RESTORED_BY_HAND)]
        older_majority_serves = sum(bool(fate.started_by) for fate in older) > 1
        misses_timer_backup = self.timer_writes and older_majority_serves
        misses_unconfirmed_backup = self.unconfirmed and self.installation == "ours"
        only_one_restored = older.count(RESTORED_BY_HAND) == 1
        return len(older) > 1 and (misses_timer_backup or misses_unconfirmed_backup or only_one_restored)

    @property
    def is_possible(self):
        """Only our hosts have timers, and only attached members start empty. At least one host must be left."""
        if self.installation == "ours":
            fits = STARTED_EMPTY not in self.fates and bool(self.timer_host)
        else:
            fits = not self.timer_writes and set(self.fates) != {GONE}
        return fits and (STARTED_EMPTY in self.fates or not self.stopped)


def all_disasters():
    """Combine each mix of fates with each pair of backups. If a member is newer than all backups, two pairs suffice."""
    for installation, mix, stopped in product(
        INSTALLATIONS, combinations_with_replacement(Fate, 3), (False, True)
    ):
        beats_all_backups = any(fate.gives > NEWEST for fate in mix)
        # n1 and n2 elect a leader before n3 starts, so the worst members come first.
        disasters = (Disaster(installation, mix[::-1], *pair, stopped=stopped) for pair in BACKUPS)
        possible = [disaster for disaster in disasters if disaster.is_possible]
        yield from (possible[:1] + possible[-1:]) if beats_all_backups else possible
        # Three variants of the first: a backup without a quorum, clients that write meanwhile, and a later outage.
        if possible and not beats_all_backups:
            yield replace(possible[0], backup_writes=NEWER, unconfirmed=True)
        if possible:
            yield replace(possible[0], writes=len(WRITES))
        if possible and not stopped and sum(bool(fate.started_by) for fate in mix) > 1:
            yield replace(possible[0], writes=FEWER_THAN_LOST, outage=True)


# The disasters that every run tests, each with the tasks that `status` must advise, in their order.
EXPECTED_TASKS = {
    Disaster("ours", (STALE, DAMAGED, DAMAGED), backup_writes=NEWER): ["recover"],
    Disaster("ours", (STALE, EMPTIED, EMPTIED), backup_writes=NEWER, timer_writes=NEWEST): ["restore"],
    Disaster("attached", (STARTED_EMPTY, STARTED_EMPTY, CURRENT), backup_writes=NEWER): ["recover"],
    Disaster("attached", (STARTED_EMPTY, STALE, CURRENT)): ["recover"],
    Disaster("attached", (STALE, GONE, GONE)): ["recover"],
    Disaster("attached", (STARTED_EMPTY, STARTED_EMPTY, STALE_DAMAGED), stopped=True): ["recover"],
    Disaster("ours", (STALE, CURRENT, DAMAGED)): ["start", "replace-node"],
    Disaster("ours", (ROLLED_BACK, ROLLED_BACK, CURRENT), writes=FEWER_THAN_LOST, outage=True): ["recover"],
    Disaster("ours", (RESTORED_BY_HAND, ROLLED_BACK, CURRENT), writes=FEWER_THAN_LOST, outage=True): [
        "recover"
    ],
    Disaster(
        "ours", (RESTORED_BY_HAND, RESTORED_BY_HAND, WITHOUT_LOG), writes=FEWER_THAN_LOST, outage=True
    ): ["recover"],
}
ALL_DISASTERS = list(all_disasters())
SAMPLE_STRIDE = 37  # every 37th disaster is marked as slow, and the others as long
KEY_NUMBERS = itertools.count()  # gives each key that clients write a name of its own


def cause_disaster(disaster, folder, monkeypatch):
    operator = new_disaster_operator(disaster.installation, folder, monkeypatch)
    if disaster.backup_writes:
        operator.back_up(disaster.backup_writes, agreement=WITHOUT_QUORUM if disaster.unconfirmed else None)
    if disaster.timer_writes:
        operator.back_up(disaster.timer_writes, disaster.timer_host)
    operator.apply_fates(*disaster.fates)
    if disaster.stopped:
        operator.world.stop_all()
    return operator


def write_and_check_health(operator, count, written):
    """Let clients write, and add their keys to `written`. If members then differ, `health` must say so."""
    world = operator.world
    for _ in range(count if world.has_quorum() else 0):
        written.append(f"later{next(KEY_NUMBERS)}")
        world.write(written[-1])
    key_counts = {len(keys) for keys in world.damage.served().values()}
    if len(key_counts) > 1:
        codes = {code_of(each.error) for each in operator.health().endpoints}
        assert codes & {"data-differs", "newer-data", "revision-fell"}


def run_advised(operator, command, disaster):
    """Run a task. `start` may find afterwards that the members differ, but only where it could not know before."""
    restored = disaster.fates.count(RESTORED_BY_HAND)
    applies_old_log_again = restored == 1
    differed_before_their_stop = restored and (disaster.stopped or disaster.outage)
    try:
        return operator.run_advised(command)
    except Failed as failure:
        may_differ = command == "start" and (applies_old_log_again or differed_before_their_stop)
        if not (may_differ and failure.code == "data-differs"):
            raise
        return Plan(command)


def follow_advice(disaster, folder, monkeypatch):
    """Follow `status` until it advises no more, check the result, and return the plan of each command."""
    operator = cause_disaster(disaster, folder, monkeypatch)
    plans = {}
    written = []
    if disaster.outage:
        operator.status()
        write_and_check_health(operator, disaster.writes, written)
        operator.world.stop_all()

    while command := operator.advised_command():
        assert command not in plans, "the advice leads in a circle"
        if not disaster.newest and command == "restore --from latest":
            return plans  # no copy is known, so only a backup from elsewhere can help
        write_and_check_health(operator, disaster.writes, written)
        # The operator has chosen the serving data, and so allows that the other side's writes are given up.
        has_chosen = command.startswith("replace-node") and "backup --accept" in plans
        operator.allow = "gives-up-writes" if has_chosen else ""
        plans[command] = run_advised(operator, command, disaster)
        if plans[command].dangers:  # the operator has confirmed that the clients' writes may be lost
            kept = set().union(*operator.world.damage.served().values())
            written = [key for key in written if key in kept]
        write_and_check_health(operator, disaster.writes, written)

    # All members serve the best copy, and what clients have written since.
    if disaster.newest:
        assert operator.world.has_quorum()
        (served,) = set(map(tuple, operator.world.damage.served().values()))  # the same keys on all members
        best_member = max(fate.gives for fate in disaster.fates)
        least = best_member if disaster.may_overlook_backup else disaster.newest
        expected = [[*WRITES[:count], *written] for count in range(least, disaster.newest + 1)]
        assert list(dict.fromkeys(served)) in expected  # a key that was applied twice counts once
    # A plan may promise that nothing is lost only if the best copy has every acknowledged write.
    if LOSSLESS in str([plan.note_texts for plan in plans.values()]):
        assert disaster.newest == disaster.acknowledged
    return plans


@pytest.mark.parametrize("disaster", EXPECTED_TASKS, ids=str)
def test_a_known_disaster_takes_no_more_tasks_than_it_needs(disaster, tmp_path, monkeypatch):
    plans = follow_advice(disaster, tmp_path, monkeypatch)
    assert [command.split()[0] for command in plans] == EXPECTED_TASKS[disaster]


def test_start_does_not_let_a_stale_majority_overwrite_the_newest_log(tmp_path, monkeypatch):
    operator = new_disaster_operator("ours", tmp_path, monkeypatch)
    operator.apply_fates(STALE, STALE, CURRENT)
    with pytest.raises(Refused, match=r"n3 has writes that a majority lacks.*\n.*`recover`"):
        operator.run_advised("start")
    assert not operator.world.members()


@pytest.mark.parametrize(
    ("fates", "refusal"),
    [
        pytest.param(
            (STALE, STALE, STALE),
            r"is newer than the data of every member.*\n.*`restore --from demo-",
            id="backup",
        ),
        pytest.param(
            (STALE, STALE, DAMAGED),
            r"n3 has the newest data, but its files are damaged.*\n.*`recover --node n3`",
            id="damaged member",
        ),
    ],
)
def test_a_move_to_new_addresses_gives_up_no_better_copy(fates, refusal, tmp_path, monkeypatch):
    operator = new_disaster_operator("ours", tmp_path, monkeypatch)
    operator.back_up(NEWER)
    operator.apply_fates(*fates)
    with pytest.raises(Refused, match=refusal):
        readdress_rebuild(operator.session(), unattended_consent([], confirm="demo"), tmp_path)


def test_a_salvage_says_that_nothing_is_lost_if_a_majority_has_whole_logs(tmp_path, monkeypatch):
    plans = follow_advice(Disaster("ours", (STALE, DAMAGED, GONE)), tmp_path, monkeypatch)
    assert LOSSLESS in str(plans["recover"].note_texts)


@pytest.mark.parametrize(
    "disaster",
    [
        pytest.param(each, marks=pytest.mark.long if number % SAMPLE_STRIDE else pytest.mark.slow)
        for number, each in enumerate(ALL_DISASTERS)
    ],
    ids=str,
)
def test_the_advice_ends_with_the_newest_state_of_any_copy(disaster, tmp_path, monkeypatch):
    follow_advice(disaster, tmp_path, monkeypatch)
