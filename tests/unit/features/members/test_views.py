"""`members` prints a table for people, and a JSON document for scripts."""

import json

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.features.members.members import MemberRow, Members
from etcdctl_remote.features.members.views import members_document, members_table


def test_the_table_rewords_a_role_that_json_keeps() -> None:
    """A "ghost" is a member that no node of the inventory matches. Scripts compare that word, so JSON must keep it."""
    members = Members(
        "demo",
        (MemberRow(role="ghost", id=0xD1, name="old", peer_urls=(), node=None, learner=True),),
        known=True,
    )
    assert "not in inventory (learner)" in members_table(members).text(plain)
    assert '"role": "ghost"' in json.dumps(members_document(members))
