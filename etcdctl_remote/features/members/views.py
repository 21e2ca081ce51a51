"""`members`: its table and its document."""

from ...console.terminal.tables import Cell, Table
from ...values.codes import code_of
from .members import MemberRow, Members

HEADINGS = ("NODE", "MEMBER ID", "NAME", "ROLE", "PEER URL", "WHAT TO DO")
_STYLES = {
    "leader": "green",
    "learner": "yellow",
    "unstarted": "yellow",
    "ghost": "red",
    "not a member": "yellow",
}
_ROLE_WORDS = {"ghost": "not in inventory"}
"""Roles that the table spells out. JSON has the role itself."""


def members_table(members: Members) -> Table:
    """Show one row for each member, and for each node that is not a member."""
    after = [Cell(f"{name} is unreachable", "yellow") for name in members.unreachable]
    if not members.known:
        caveat = "this list may be out of date" if members.rows else "the member list is unknown"
        after.append(Cell(f"{caveat}: no member responds to a linearizable read; see `status`", "red"))
    # A narrow terminal may leave out the names in etcd if they only repeat the nodes' names.
    optional = ("NAME",) if all(row.name in ("", row.node) for row in members.rows) else ()
    return Table(HEADINGS, tuple(_row(row) for row in members.rows), after=tuple(after), optional=optional)


def _row(row: MemberRow) -> tuple[Cell | str, ...]:
    role = _ROLE_WORDS.get(row.role, row.role)
    role += " (learner)" if row.learner and row.role != "learner" else ""
    return (
        row.node or "-",
        "-" if row.id is None else f"{row.id:x}",
        row.name or "-",
        Cell(role, _STYLES.get(row.role, "")),
        " ".join(row.peer_urls) or "-",
        Cell(row.fix, "yellow"),
    )


def members_document(members: Members) -> dict[str, object]:
    """Return the JSON shape of `members`; ids are hex strings."""
    return {
        "cluster": members.cluster,
        "told": members.known,  # whether a member answered a linearizable read
        "unreachable": list(members.unreachable),
        "members": [
            {
                "node": row.node,
                "id": None if row.id is None else f"{row.id:x}",
                "name": row.name or None,
                "role": row.role,
                "learner": row.learner,
                "peer_urls": list(row.peer_urls),
                "in_inventory": row.node is not None,
                "fix": row.fix or None,
                "fix_code": code_of(row.fix),
            }
            for row in members.rows
        ],
    }
