"""Prove this commit: `make proof`. With names, run only those pieces, also if they have passed. See README.md here."""

import argparse
import math
import sys
from pathlib import Path

from tests import exit_codes

from . import record
from .pieces import PIECES
from .runner import CheckoutChanged, Proof, commit_of

ROOT = Path(__file__).parents[2]


def main():
    by_name = {piece.name: piece for piece in PIECES}
    parser = argparse.ArgumentParser(prog="make proof", usage='make proof [PIECE="NAME …"] [WORKERS=N]')
    parser.add_argument("names", nargs="*", choices=by_name, metavar="PIECE")
    parser.add_argument("--workers", type=int, default=2)
    arguments = parser.parse_args()

    proof = Proof(ROOT, PIECES, commit_of(ROOT), arguments.workers)
    if not (proof.commit or arguments.names):
        parser.error("the checkout has changes. Commit them, or name pieces to try: make proof PIECE=backups")
    pieces = [by_name[name] for name in arguments.names] or proof.due()
    print(
        f"{len(pieces)} of {len(PIECES)} pieces to run, in about {_minutes(proof, pieces)} minutes",
        flush=True,
    )

    if failed := proof.run(pieces):
        print(f"failed: {' '.join(piece.name for piece in failed)}")
        return 1
    if not proof.commit:
        print("passed, and not recorded: the checkout has changes")
    elif due := proof.due():
        print(f"passed; {len(due)} pieces are not yet recorded for {proof.commit}: run `make proof`")
        return 0 if arguments.names else 1
    else:
        print(f"{proof.commit} is proven, in {_minutes(proof, PIECES)} minutes: commit {record.PATH}")
    return 0


def _minutes(proof, pieces):
    return math.ceil(record.minutes_of(pieces, record.read(ROOT), proof.workers))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except CheckoutChanged as changes:
        sys.exit(f"stopped, because the checkout has changed. Commit or undo this:\n{changes}")
    except KeyboardInterrupt:
        print("stopped: `make proof` runs the pieces that have not passed on this commit")
        sys.exit(exit_codes.INTERRUPTED)
