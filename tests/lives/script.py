"""The birth and the steps of one life, chosen by a seed or read from a text. Needs no nodes."""

from dataclasses import dataclass
from hashlib import sha256
from random import Random

from .birth import Birth
from .steps import MISHAPS, STEPS

SERIES = 10
"""Seeds that differ only in their last digit avoid each other's pairs of steps."""
NEAR = 3
"""Two steps count as a pair if one comes at most this many steps after the other."""
OPEN_FOR = (0, 1, 1, 2, 2, 3, 3)
"""How many steps may come between a paused or killed change and its `finish`."""


@dataclass(frozen=True)
class Event:
    """One step of a script. Its text form is `lost-disk:b:2`; the default folder `a` and number 0 can be left out."""

    step: str
    folder: str = "a"
    number: int = 0

    @classmethod
    def parse(cls, text):
        step, *rest = text.split(":")
        assert step in STEPS, f"unknown step {step}; there are: {', '.join(STEPS)}"
        folder, number = rest[:1], rest[1:]  # each is empty if it was left out
        return cls(step, *folder, *map(int, number))

    def __str__(self):
        return f"{self.step}:{self.folder}:{self.number}"


@dataclass(frozen=True)
class Script:
    """A birth and its events. Its text form has them in order, separated by spaces."""

    birth: Birth
    events: tuple

    @classmethod
    def parse(cls, text):
        birth, *events = text.split()
        script = cls(Birth.parse(birth), tuple(map(Event.parse, events)))
        facts = script.birth.facts
        for event in script.events:
            step = STEPS[event.step]
            assert step.fits(facts), f"{event} needs: {' '.join(step.needs)}"
            facts = step.after(facts)
        return script

    def __str__(self):
        return " ".join(map(str, (self.birth, *self.events)))


def is_attached(seed):
    return seed % 3 == 2


def script_for_seed(seed, length):
    """Return the script of a seed."""
    covered = set()
    in_a_row = set()
    for earlier in range(seed - seed % SERIES, seed):
        if is_attached(earlier) == is_attached(seed):
            _choose(earlier, length, covered, in_a_row)
    return _choose(seed, length, covered, in_a_row)


def _choose(seed, length, covered, in_a_row):
    """Build a script, and add its pairs to `covered`. Those with no step between them also go into `in_a_row`.

    Each step is one that has not yet followed the last, then the one with the most new pairs, and then the rarest.
    """
    random = Random(seed)  # noqa: S311 - no secret
    birth = Birth.at_random(random, attached=is_attached(seed), replaces=seed % 2 == 1)
    names = []
    facts = birth.facts
    used_steps = {later for _, later in covered}

    def pairs(name):
        return {(earlier, name) for earlier in [birth.origin, *names][-NEAR:]}

    def rank(name):
        # Each step has its own random rank, so adding a kind of step leaves most short scripts as they are.
        tiebreaker = sha256(f"{seed} {len(names)} {name}".encode()).digest()
        follows_first_time = ([birth.origin, *names][-1], name) not in in_a_row
        return (
            follows_first_time,
            len(pairs(name) - covered),
            -names.count(name),
            name not in used_steps,
            tiebreaker,
        )

    finish_at = None
    for index in range(length):
        fitting = _candidates(random, facts, is_last=index == length - 1)
        best = "finish" if index == finish_at else max(fitting, key=rank)
        if STEPS[best].opens:
            finish_at = min(index + 1 + random.choice(OPEN_FOR), length - 1)
        covered |= pairs(best)
        in_a_row.add(([birth.origin, *names][-1], best))
        names.append(best)
        facts = STEPS[best].after(facts)
    return Script(birth, tuple(Event(name, random.choice("ab"), random.randrange(10)) for name in names))


def _candidates(random, facts, *, is_last):
    """List the steps that can run now. One time in three, list only those that open a change, or the mishaps during one."""
    fitting = [name for name, step in STEPS.items() if step.fits(facts) and name != "finish"]
    if is_last:
        return [name for name in fitting if not STEPS[name].opens]
    if random.randrange(3) != 0:
        return fitting
    if "open" in facts:
        return [name for name in fitting if name in MISHAPS]
    return [name for name in fitting if STEPS[name].opens]
