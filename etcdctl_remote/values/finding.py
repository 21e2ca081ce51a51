"""What a rule has found: a problem, its evidence and its fix. `status`, `check` and the refusals all use this type."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from enum import Flag, IntEnum, auto

from .basis import Basis
from .codes import Coded
from .fix import NO_FIX, Fix, steps

Consequences = frozenset[tuple[str, str]]
"""Pairs of a node and the code of a finding about it."""
ANY_NODE = ""
ANY_MEMBER_FAULT = ""
"""In the place of a code, it stands for all findings of `Layer.MEMBER`."""


class Layer(IntEnum):
    """The parts of the report, in the order in which they are shown."""

    DATA = auto()
    WRITES = auto()
    """Members that take no writes, or keep being stopped."""
    RUNNING = auto()
    UNFINISHED = auto()
    INSTALLATION = auto()
    SYSTEMD = auto()
    IDENTITY = auto()
    """Certificates and addresses with which every connection fails."""
    CONNECTION = auto()
    MEMBER_CHANGE = auto()
    MEMBER = auto()
    WARNING = auto()


class Trait(Flag):
    """What a task may need to know of a finding, to decide whether it can go on."""

    NONE = 0
    MENDED_BY_DEPLOY = auto()
    """Writing the member's files removes it."""
    NEEDS_RESTART = auto()
    """etcd notices the fix only at its next start."""
    MENDED_BY_RESTART = auto()
    """The member only has to load its changed files."""
    CERTIFICATES = auto()
    """Other certificates would help."""
    PEER_PORT = auto()
    CLIENT_PORT = auto()
    BLOCKS_CLIENTS = auto()
    """No client can connect, although the member listens for clients."""
    CAN_WAIT = auto()
    """Nothing is at risk until somebody acts, so `maintain` sends no mail for it."""


@dataclass(frozen=True)
class Clue:
    """One line of evidence."""

    label: str
    text: str


@dataclass(frozen=True)
class Finding:
    """One problem. Write the code as a string literal, so that `tests/unit/values/test_codes.py` finds and pins it."""

    code: str
    problem: str
    """One sentence."""
    fix: Fix = NO_FIX
    details: tuple[str, ...] = ()
    """More sentences about the problem."""
    nodes: tuple[str, ...] = ()
    """The nodes on which something has to change; none if it concerns the whole cluster."""
    basis: Basis = Basis.SEEN
    layer: Layer = Layer.MEMBER
    topic: str = ""
    """The file, setting, port or inventory key that it is about. `status` shows the first finding for a node's topic."""
    log: tuple[str, ...] = ()
    """The lines of etcd's log from which it follows."""
    evidence: tuple[Clue, ...] = ()
    victims: frozenset[str] = frozenset()
    """The nodes that are unhealthy because of it."""
    explains: Consequences = frozenset()
    """The findings of other layers that `status` leaves out for this one."""
    yields_to: Consequences = frozenset()
    """The findings for which `status` leaves this one out, because they say more."""
    traits: Trait = Trait.NONE
    label: str = ""
    """The node whose name stands before the problem, as in `n1: its disk is full`."""

    @property
    def node(self) -> str:
        return self.nodes[0]

    def has(self, traits: Trait) -> bool:
        """Whether it has any of these traits."""
        return bool(self.traits & traits)

    def of(self, node: str, joint: str = " ") -> Finding:
        """Name the node of a finding whose problem is worded to follow that name."""
        return replace(self, problem=f"{node}{joint}{self.problem}", nodes=(node,))

    def on(self, node: str) -> Finding:
        """Name the node of a finding whose problem is a whole sentence."""
        return replace(self, label=node, nodes=(node,))

    @property
    def headline(self) -> str:
        return f"{self.label}: {self.problem}" if self.label else self.problem

    @property
    def description(self) -> Coded:
        """The problem in sentences, without its fix."""
        quotations = "".join(f'\n      "{line}"' for line in self.log)
        parts = (self.headline, quotations and f"Its log says:{quotations}", *self.details)
        return Coded(self.code, ". ".join(filter(None, parts)))

    @property
    def advice(self) -> str:
        """The details and the fix, for a message that has stated the problem."""
        return str(steps(*self.details, self.fix))

    @property
    def sentence(self) -> Coded:
        """All of it as one text, for JSON and for messages."""
        text = f"{self.description}; {self.fix}" if self.fix else self.description
        unsaid = [f"{clue.label}: {clue.text}" for clue in self.evidence if not self.states(clue)]
        return Coded(self.code, f"{text}. Seen: {'; '.join(unsaid)}" if unsaid else text)

    def states(self, clue: Clue) -> bool:
        return clue.text in self.description

    def __str__(self) -> str:
        return str(self.sentence)


def consequences(nodes: Iterable[str], *codes: str) -> Consequences:
    return frozenset((node, code) for node in nodes for code in codes)


def anywhere(*codes: str) -> Consequences:
    return consequences([ANY_NODE], *codes)


def in_layer(layer: Layer, findings: Iterable[Finding]) -> list[Finding]:
    return [replace(finding, layer=layer) for finding in findings]


def sentences(by_node: Mapping[str, Finding | None]) -> dict[str, str]:
    """Word the findings on several hosts, for the lines of a refusal."""
    return {node: finding.sentence for node, finding in by_node.items() if finding}
