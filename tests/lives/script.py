"""The birth and the steps of one life, chosen by a seed or read from a text. Needs no nodes."""

from __future__ import annotations

from dataclasses import dataclass
from hashlib import sha256
from random import Random

from .birth import Birth
from .steps import MISHAPS, STEPS

SERIES = 10
"""Seeds that differ only in their last digit avoid each other's pairs of steps."""
NEAR = 3
"""Two steps have met if one came at most so many steps after the other."""
OPEN_FOR = (0, 1, 1, 2, 2, 3, 3)
"""How many steps may come between a paused or killed change and its `finish`."""


@dataclass(frozen=True)
class Event:
    """Written as `lost-disk:b:2`, or without the folder `a` and the number 0."""

    step: str
    folder: str = "a"
    number: int = 0

    @classmethod
    def parse(cls, text):
        step, *rest = text.split(":")
        assert step in STEPS, f"unknown step {step}; there are: {', '.join(STEPS)}"
        return cls(step, *rest[:1], *map(int, rest[1:]))

    def __str__(self):
        return f"{self.step}:{self.folder}:{self.number}"


@dataclass(frozen=True)
class Script:
    """Written as the birth and the events, with spaces between them."""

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


def chosen(seed, length):
    """Return the script of a seed."""
    met = set()
    for earlier in range(seed - seed % SERIES, seed):
        if is_attached(earlier) == is_attached(seed):
            _choose(earlier, length, met)
    return _choose(seed, length, met)


def _choose(seed, length, met):
    """Take the step that makes the most new pairs, and of those the rarest so far. Add to `met`."""
    random = Random(seed)  # noqa: S311 - no secret
    birth = Birth.chosen(random, attached=is_attached(seed), replaces=seed % 2 == 1)
    names = []
    facts = birth.facts
    seen = {later for _, later in met}

    def pairs(name):
        return {(earlier, name) for earlier in [birth.origin, *names][-NEAR:]}

    def rank(name):
        # Each step draws its own lot, so a new step leaves most short scripts as they are.
        lot = sha256(f"{seed} {len(names)} {name}".encode()).digest()
        return len(pairs(name) - met), -names.count(name), name not in seen, lot

    finish_at = None
    for index in range(length):
        fitting = _candidates(random, facts, is_last=index == length - 1)
        best = "finish" if index == finish_at else max(fitting, key=rank)
        if STEPS[best].opens:
            finish_at = min(index + 1 + random.choice(OPEN_FOR), length - 1)
        met |= pairs(best)
        names.append(best)
        facts = STEPS[best].after(facts)
    return Script(birth, tuple(Event(name, random.choice("ab"), random.randrange(10)) for name in names))


def _candidates(random, facts, *, is_last):
    """Name the steps that fit. One time in three, name only those that open a change, or the mishaps during one."""
    fitting = [name for name, step in STEPS.items() if step.fits(facts) and name != "finish"]
    if is_last:
        return [name for name in fitting if not STEPS[name].opens]
    if random.randrange(3):
        return fitting
    if "open" in facts:
        return [name for name in fitting if name in MISHAPS]
    return [name for name in fitting if STEPS[name].opens]
