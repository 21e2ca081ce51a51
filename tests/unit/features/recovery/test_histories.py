"""After any history, a restore without a name brings back all that `key_model.py` expects, or exits 4.

A history is a list of steps. Each is a method of `Run` with its arguments, and acts on the site and on the model.
"""

import shutil
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from hypothesis import HealthCheck, Phase, event, example, given, settings
from hypothesis import strategies as st

from tests import exit_codes
from tests.simulation.key_site import KeySite, deployed_key_site
from tests.unit.features.recovery.key_model import LONG, Model

pytestmark = pytest.mark.slow

USERS = "/users/"
ORDERS = "/orders/"
BOTH = [USERS, ORDERS]
A_FEW_WRITES = ("write_elsewhere", 3)
MANY_WRITES = ("write_elsewhere", LONG + 1)
ORDERS_FIRST = [("restore_prefixes", [ORDERS]), ("restore_latest",)]
ANY_DANGER = "--confirm demo --allow unverified-backup --allow repeats-restore"


@dataclass
class Run:
    site: KeySite
    location: Path
    model: Model = field(default_factory=Model)
    has_timer: bool = True

    def write(self, prefix, count, first=0):
        """Create or change keys, each with a value that no other write has."""
        for number in range(first, first + count):
            self._put(f"{prefix}{number:02}")

    def write_elsewhere(self, count):
        for _ in range(count):
            self._put("/elsewhere")

    def delete(self, prefix, count=None):
        """Delete the first keys of a prefix, or all, in one revision."""
        self._delete(prefix, [self._keys(prefix)[:count]])

    def loop(self, prefix, count=None, after=0, interruption=()):
        """Delete keys one by one. The step `interruption` follows the deletion with the number `after`."""
        self._delete(prefix, [[key] for key in self._keys(prefix)[:count]], after, interruption)

    def compact(self):
        self.site.world.keys.etcd.compact()
        self.model.compact()

    def backup(self):
        self.model.back_up(self.site.back_up(), is_signed=True)

    def timer(self):
        if self.has_timer:
            self.model.back_up(self.site.run_timer(), is_signed=False)

    def remove_schedule(self):
        self._must("backup.schedule --remove -y")
        self.has_timer = False

    def unmount(self):
        shutil.rmtree(self.location, ignore_errors=True)
        self.model.is_mounted = False

    def restore(self, number):
        if backups := self.model.all_backups:
            backup = backups[number % len(backups)]
            self._must(f"restore --from {backup.name} {ANY_DANGER}")
            self.model.restore(backup)

    def undo(self):
        if self.model.before_restore:
            self._must("restore --undo --confirm demo")
            self.model.undo()

    def restore_prefixes(self, prefixes):
        model = self.model
        expected = model.recoverable(prefixes)
        answer = self._try("restore -y" + "".join(f" --prefix {prefix}" for prefix in prefixes))
        event(f"--prefix exits {answer.code}")
        if answer.code:
            assert answer.code == exit_codes.REFUSED or (answer.code == exit_codes.USAGE and not expected), (
                answer
            )
            assert not model.has_one_plain_deletion(prefixes), answer
            return
        keys = self.site.keys
        for prefix in prefixes:
            for key, value in model.recoverable([prefix]).items():
                assert keys.get(key) == value or (key not in keys and model.may_stay_deleted(key, prefix)), (
                    answer
                )
        assert model.keys.items() <= keys.items()
        for key in keys.keys() - model.keys.keys():
            assert key.startswith(tuple(prefixes))
            model.put(key, keys[key])

    def restore_latest(self):
        model = self.model
        answer = self._try("restore --from latest --confirm demo")
        event(f"--from latest exits {answer.code}")
        if answer.code:
            assert answer.code == exit_codes.REFUSED, answer
            assert not model.has_plain_latest(), answer
            return
        assert model.latest().items() <= self.site.keys.items(), answer
        alike = [backup for backup in model.backups if backup.keys == self.site.keys]
        assert alike, "that data was replaced on purpose"
        signed = [backup for backup in alike if backup.is_signed]
        model.restore((signed or alike)[-1])  # a signed backup may repeat a timer's that was restored

    def follow(self, steps):
        for name, *arguments in steps:
            getattr(self, name)(*arguments)
            assert self.site.keys == self.model.keys

    def _keys(self, prefix):
        return sorted(key for key in self.model.keys if key.startswith(prefix))

    def _put(self, key):
        value = str(self.model.changes)
        self.site.put(key, value)
        self.model.put(key, value)

    def _delete(self, prefix, revisions, after=0, interruption=()):
        if not any(revisions):
            return
        model = self.model
        model.deletions += 1
        began = model.changes
        for number, keys in enumerate(revisions, start=1):
            self.site.delete(keys)
            model.delete(keys)
            if number == after < len(revisions):
                self.follow([interruption])
                model.is_plain &= interruption == A_FEW_WRITES
                if interruption == MANY_WRITES:  # as the manual counts, the rest is another deletion
                    self._delete(prefix, revisions[number:])
                    return
        for each in BOTH:
            size = sum(key.startswith(each) for keys in revisions for key in keys)
            if size:
                model.emptied.pop(each, None)
            if size and not self._keys(each):
                model.emptied[each] = began, size

    def _try(self, line):
        answer = self.site.run(line)
        assert answer.code == 0 or self.site.keys == self.model.keys, answer
        return answer

    def _must(self, line):
        answer = self.site.run(line)
        assert answer.code == 0, answer


def step(name, *arguments):
    return st.tuples(st.just(name), *arguments)


prefixes = st.sampled_from(BOTH)
selections = st.sampled_from([BOTH, [USERS], [ORDERS]])
counts = st.sampled_from([None, 1, 2, 12])
ROUTINE = [
    ("backup",),
    ("compact",),
    ("timer",),
    ("remove_schedule",),
    A_FEW_WRITES,
    MANY_WRITES,
]
writes = step("write", prefixes, st.sampled_from([1, 5, 30]), st.sampled_from([0, 50]))
routine = st.sampled_from([*ROUTINE, None]).flatmap(lambda each: st.just(each) if each else writes)
at_once = step("delete", st.sampled_from([*BOTH, "/"]), counts)
loops = step("loop", prefixes, counts, st.sampled_from([0, 1, 7]), routine)
restores = st.one_of(
    step("restore", st.integers(0, 3)),
    step("undo"),
    step("restore_latest"),
    step("restore_prefixes", selections),
)


@st.composite
def histories(draw):
    """Draw up to three rounds. Each has routine work, and then a deletion or a restore. At least one has a deletion."""
    events = [draw(at_once | loops), *draw(st.lists(at_once | loops | restores, max_size=2))]
    history = draw(st.sampled_from([[("backup",)], [("backup",), ("compact",)], [("timer",)], []]))
    for each in draw(st.permutations(events)):
        history = [*history, *draw(st.lists(routine, max_size=3)), each]
    mishap = draw(st.sampled_from([[], [], [], [("unmount",)]]))  # comes last, because a backup would undo it
    return [*history, *draw(st.lists(routine, max_size=3)), *mishap]


@st.composite
def endings(draw):
    """Draw both kinds of restore, in any order: the first one usually leaves the second nothing to bring back."""
    return draw(st.permutations([("restore_prefixes", draw(selections)), ("restore_latest",)]))


@pytest.fixture
def new_run(tmp_path, monkeypatch):
    location = tmp_path / "nas"
    site = deployed_key_site(tmp_path, monkeypatch, f"backup: {{to: [{location}]}}\n")
    start = site.calendar.terminal.save()

    def begin():
        site.calendar.terminal.return_to(start)
        shutil.rmtree(location, ignore_errors=True)
        run = Run(site, location)
        run.follow([("write", USERS, 10), ("write", ORDERS, 30)])
        return run

    return begin


@settings(
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
    phases=set(Phase) - {Phase.explain},
)
@given(history=histories(), ending=endings())
@example([("delete", USERS), ("delete", ORDERS)], [("restore_prefixes", BOTH)])
@example([("timer",), ("delete", ORDERS), ("backup",)], ORDERS_FIRST)
@example([("timer",), ("restore", 0), ("delete", ORDERS), ("backup",)], ORDERS_FIRST)
@example([("backup",), ("restore", 0), ("delete", ORDERS), ("compact",)], [("restore_prefixes", BOTH)])
@example([("backup",), ("delete", ORDERS)], [("restore_latest",)])
@example([("backup",), ("loop", ORDERS, None, 1, MANY_WRITES)], [("restore_prefixes", BOTH)])
@example([("backup",), ("delete", ORDERS), ("compact",), ("unmount",)], ORDERS_FIRST)
def test_a_restore_without_a_name_brings_back_all_or_exits_4(new_run, history, ending):
    new_run().follow([*history, *ending])
