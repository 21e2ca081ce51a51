"""All mistakes that can be derived from the working cluster's setup, and the cases that a seed draws from them."""

import itertools
import random
from collections import Counter
from dataclasses import dataclass

from tests.lab.archives import FOR_TESTS

from . import wrong_files, wrong_hosts, wrong_owners, wrong_settings, wrong_syntax, wrong_units
from .certificates import Certificate
from .mistake import MILD, Mistake
from .setups import CA_NAME, Host, working_setups
from .styles import STYLES

COUNT = 40  # cases for each seed
MEMBERS = ("n1", "n2", "n3")


@dataclass(frozen=True)
class Case:
    number: int
    version: str
    style: str
    mistake: Mistake
    hosts: tuple
    """The members on which the mistake is made: one, or all."""
    other: str
    """The member whose value is copied, or whose entry in a list is wrong."""
    later: bool
    """Whether the mistake is made after the cluster has worked, and not before its first start."""

    def applied(self, setups):
        """Return the setups of the members that the mistake changes."""
        wrong = {name: self.mistake.make(setups[name], setups[self.other]) for name in self.hosts}
        return {name: setup for name, setup in wrong.items() if setup != setups[name]}

    def __str__(self):
        where = "all" if len(self.hosts) > 1 else self.hosts[0]
        when = "later" if self.later else "before the first start"
        mistake = f"{self.mistake.thing}: {self.mistake.way}"
        return f"{self.number:2} {self.version} {self.style}, on {where}, {when}: {mistake}"


def example_setups():
    """Return the setups of an imaginary working cluster. Its mistakes apply to any cluster of the same form."""
    hosts = [Host(name, f"192.0.2.{number}") for number, name in enumerate(MEMBERS, 11)]
    return working_setups(hosts, Host("n4", "192.0.2.14"), Certificate(CA_NAME))


def all_mistakes(setups):
    first, second, *_ = setups.values()
    sources = (wrong_settings, wrong_files, wrong_hosts, wrong_units, wrong_syntax, wrong_owners)
    return [mistake for source in sources for mistake in source.mistakes(first, second)]


def draw_cases(seed):
    """Return the cases of a seed. No mistake comes twice, and each version comes in each style."""
    rng = random.Random(seed)  # noqa: S311 (test data)
    mistakes = all_mistakes(example_setups())
    way_count = Counter(mistake.thing for mistake in mistakes)
    versions_and_styles = list(itertools.product(sorted(FOR_TESTS), STYLES))
    rng.shuffle(versions_and_styles)
    cases = []
    for number, (version, style) in zip(range(1, COUNT + 1), itertools.cycle(versions_and_styles)):
        choices = [
            (candidate, later)
            for candidate in mistakes
            if style in candidate.styles
            for later in (False, True)
        ]
        weights = [_weight(candidate, later, way_count[candidate.thing]) for candidate, later in choices]
        ((mistake, later),) = rng.choices(choices, weights)
        mistakes.remove(mistake)
        member, other = rng.sample(MEMBERS, 2)
        hosts = rng.choice([(member,), MEMBERS])
        cases.append(Case(number, version, style, mistake, hosts, other, later))
    return cases


def _weight(mistake, later, way_count):
    """A thing that can be wrong in many ways comes more often, but does not crowd out the others."""
    # A later change of a setting that etcd stored at its first start probably breaks nothing, so it is drawn less often.
    return mistake.weight * (MILD if later and mistake.stored else 1.0) / way_count**0.5
