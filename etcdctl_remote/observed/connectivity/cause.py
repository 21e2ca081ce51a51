"""What the rules on connections share. Their findings name the node on which something has to change."""

from dataclasses import replace

from ...values.finding import Finding, Trait
from ...values.fix import Fix, run, steps
from .evidence import MemberFacts

DEPLOY = run("deploy").which("writes the settings and the CAs of the inventory")
DATA_DIR = "data-dir"
IDENTITY = "identity"
MEMBER_LIST = "member list"
DATA_TOPICS = (DATA_DIR, IDENTITY, MEMBER_LIST)
"""The topics of the causes that concern a member's data. During an unfinished restore, these causes mislead."""


def at(member: MemberFacts, topic: str, finding: Finding, traits: Trait = Trait.PEER_PORT) -> Finding:
    """Place a finding on a member, which is also its victim."""
    return replace(
        finding, nodes=(member.node,), victims=frozenset({member.node}), topic=topic, traits=traits
    )


def edit(member: MemberFacts, fix: Fix | str, if_ours: Fix = DEPLOY) -> Fix:
    """Choose between an edit on the host, and the task that writes the files of our own installation."""
    return if_ours if member.setup.from_inventory else steps(fix)
