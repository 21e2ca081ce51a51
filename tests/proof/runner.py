"""Run the pieces that have not yet passed on this commit, and record each as soon as it ends."""

import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from . import record
from .record import FAILED, Row

_ALL_BUT_RECORD = ("--", ".", f":!{record.PATH}")
_NARROWING = ("CASES", "PYTEST_ADDOPTS", "PYTHONPATH", "SEED")
"""Variables with which a piece would run other tests, or other code, than its row says."""


def changes_in(root):
    """Return git's lines for the checkout's changed files, except the record."""
    return _git(root, "status", "--porcelain")


def commit_of(root):
    """Return the last commit that changed more than the record; empty if the checkout has other changes."""
    return "" if changes_in(root) else _git(root, "log", "-1", "--format=%H")[:9]


def _git(root, *words):
    return subprocess.check_output(["git", *words, *_ALL_BUT_RECORD], cwd=root, text=True)


class CheckoutChanged(Exception):
    """The checkout is no longer the commit that is being proven. The text has the changed files."""


@dataclass
class Proof:
    """The pieces of a checkout. Without a commit, they run and nothing is recorded."""

    root: Path
    pieces: tuple
    commit: str
    workers: int
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _stopped: bool = False

    def due(self):
        rows = record.read(self.root)
        return [piece for piece in self.pieces if rows.get(piece.name, Row()).commit != self.commit]

    def run(self, pieces):
        """Run the pieces that need the whole machine one by one, then the others, longest first. Return the failed ones."""
        rows = record.read(self.root)
        alone = [piece for piece in pieces if piece.alone]
        others = [piece for piece in pieces if not piece.alone]
        others.sort(key=lambda piece: rows.get(piece.name, Row()).minutes, reverse=True)
        return self._run_side_by_side(alone, workers=1) + self._run_side_by_side(others, self.workers)

    def _run_side_by_side(self, pieces, workers):
        with ThreadPoolExecutor(workers) as pool:
            try:
                passed = list(pool.map(self._run_piece, pieces))
            except KeyboardInterrupt:  # the running pieces have got it too, and remove their labs
                self._stopped = True
                pool.shutdown(cancel_futures=True)
                raise
        return [piece for piece, has_passed in zip(pieces, passed, strict=True) if not has_passed]

    def _run_piece(self, piece):
        self._require_same_commit()
        folder = Path(tempfile.mkdtemp(prefix="proof-"))
        log = folder / "output"
        _say(f"{piece.name:<28} begins; its output is in {log}")
        began = time.monotonic()
        code = self._call(piece.command(folder / "files"), log)
        if code == 0 or self._stopped:
            shutil.rmtree(folder)
        minutes = (time.monotonic() - began) / 60
        if code == 0:
            _say(f"{piece.name:<28} passed in {minutes:.1f} min")
            self._record(piece, Row(self.commit, minutes))
        elif not self._stopped:
            _say(f"{piece.name:<28} FAILED after {minutes:.1f} min: see {log}")
            self._record(piece, Row(FAILED, minutes))
        return code == 0

    def _call(self, command, log):
        env = {name: value for name, value in os.environ.items() if name not in _NARROWING}
        with log.open("wb") as output:
            return subprocess.call(
                command, cwd=self.root, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )

    def _require_same_commit(self):
        if self.commit and commit_of(self.root) != self.commit:
            raise CheckoutChanged(changes_in(self.root) or "it has another commit")

    def _record(self, piece, row):
        """Write a row, and drop those of pieces that are gone."""
        if not self.commit:
            return
        with self._lock:
            self._require_same_commit()
            rows = record.read(self.root) | {piece.name: row}
            record.write(self.root, {each.name: rows[each.name] for each in self.pieces if each.name in rows})


def _say(line):
    sys.stdout.write(f"{time.strftime('%H:%M')}  {line}\n")
    sys.stdout.flush()
