"""Run the pieces that have not yet passed on this commit, and record each as soon as it ends."""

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


def commit_of(root):
    """Return the last commit that changed more than the record; empty if the checkout has other changes."""

    def git(*words):
        return subprocess.check_output(["git", *words, *_ALL_BUT_RECORD], cwd=root, text=True)

    return "" if git("status", "--porcelain") else git("log", "-1", "--format=%H")[:9]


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
        folder = Path(tempfile.mkdtemp(prefix="proof-"))
        log = folder / "output"
        _say(f"{piece.name:<28} begins; its output is in {log}")
        began = time.monotonic()
        with log.open("wb") as output:
            command = piece.command(folder / "files")
            code = subprocess.call(
                command, cwd=self.root, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        minutes = (time.monotonic() - began) / 60
        if code == 0:
            shutil.rmtree(folder)
            _say(f"{piece.name:<28} passed in {minutes:.1f} min")
            self._record(piece, Row(self.commit, minutes))
        elif not self._stopped:
            _say(f"{piece.name:<28} FAILED after {minutes:.1f} min: see {log}")
            self._record(piece, Row(FAILED, minutes))
        return code == 0

    def _record(self, piece, row):
        """Write a row, unless the checkout has changed meanwhile. Drop the rows of pieces that are gone."""
        with self._lock:
            if self.commit and commit_of(self.root) == self.commit:
                rows = record.read(self.root) | {piece.name: row}
                record.write(
                    self.root, {each.name: rows[each.name] for each in self.pieces if each.name in rows}
                )


def _say(line):
    sys.stdout.write(f"{time.strftime('%H:%M')}  {line}\n")
    sys.stdout.flush()
