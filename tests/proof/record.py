"""`tests/proof_record.tsv`: for each piece its name, the commit at which it has passed, and its minutes."""

from dataclasses import dataclass

PATH = "tests/proof_record.tsv"
FAILED = "failed"
"""Stands in the place of the commit."""


@dataclass(frozen=True)
class Row:
    """The defaults are those of a piece that has never run."""

    commit: str = ""
    minutes: float = 3.0


def read(root):
    path = root / PATH
    lines = path.read_text("utf-8").splitlines() if path.exists() else []
    fields = (line.split() for line in lines if line.strip())
    return {name: Row(commit, float(minutes)) for name, commit, minutes in fields}


def write(root, rows):
    lines = (f"{name}\t{row.commit}\t{row.minutes:.1f}\n" for name, row in sorted(rows.items()))
    (root / PATH).write_text("".join(lines), "utf-8")


def minutes_of(pieces, rows, workers):
    """Estimate how long the pieces take together."""
    alone = [rows.get(piece.name, Row()).minutes for piece in pieces if piece.alone]
    shared = [rows.get(piece.name, Row()).minutes for piece in pieces if not piece.alone]
    return sum(alone) + max([sum(shared) / workers, *shared])
