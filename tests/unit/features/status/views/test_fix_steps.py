"""A fix is laid out in rows, so that each command begins a line."""

from __future__ import annotations

from etcdctl_remote.features.status.views.fix_steps import rows


def test_a_remark_that_begins_with_a_command_leaves_no_bracket_alone():
    fix = "free some space (`sudo du -h` shows where), then run `start`"
    assert list(rows([fix], advised=set())) == [
        ("fix", "free some space"),
        ("", "`sudo du -h` shows where"),
        ("then run", "`start`"),
    ]
