"""Read a guide's code blocks, and compare the output that it shows with a transcript.

In a `console` block, `$` is the reader's computer, `db1,db2$` names other places, and `…` is a cut. The commands of a
`crontab` block run once. Any other block is added to the file that its first line names: `# [PLACES: ]PATH`.
In the inventory, it replaces the sections of the same name.

To check a corrected page without nodes: `python -m tests.cluster.guide_pages PAGE TRANSCRIPT`.
"""

import re
import sys
from dataclasses import dataclass
from pathlib import Path

_COMMAND = re.compile(r"^([\w,]*)\$ ((?:.*\\\n)*.*)\n", re.M)
_VARYING = {
    r"\d{4}-\d\d-\d\d([T ][\d:]+Z?)?|\d{8}T\d+Z?": "DATE",
    r"\b[0-9a-f]{8,}\b": "ID",
    r"\b[\d.]+ m?s\b": "TIME",
    r"\b[\d.]+ ([KMG]i)?B\b": "SIZE",
    r"\brevision \d+": "REVISION",
    r"\d+ writes": "WRITES",
    r"\b(n|db)\d\b": r"\1",  # any of them may lead
    r"\b(Leader|Replica)\b": "ROLE",
}


@dataclass(frozen=True)
class Command:
    places: str
    text: str
    output: str = ""

    def __str__(self):
        return f"{self.places}$ {self.text}\n{self.output}"


@dataclass(frozen=True)
class Snippet:
    places: str
    path: str
    text: str


def steps(page):
    for kind, block in re.findall(r"^```(\w*)\n(.*?)^```", page, re.M | re.S):
        if kind == "console":
            yield from commands(block)
        elif kind == "crontab":
            yield from map(_cron_command, block.splitlines())
        else:
            yield Snippet(*re.fullmatch(r"# (?:(\S+): )?(\S+)\n(.*)", block, re.S).groups(""))


def commands(text):
    # The split gives three parts for each command: its places, its text, and the output that follows.
    _, *parts = _COMMAND.split(text)
    return [Command(*parts[at : at + 3]) for at in range(0, len(parts), 3)]


def _cron_command(line):
    sets_variable = line[0].isalpha()
    if sets_variable:
        return Command("cron", f"export {line}")
    return Command("cron", line.split(maxsplit=5)[5])  # the command follows five fields for the time


def mismatches(page, transcript):
    """Yield each command that did not run or failed, and each shown line that was not printed."""
    ran = iter(commands(transcript))
    for shown in (step for step in steps(page) if isinstance(step, Command)):
        for place in shown.places.split(","):
            real = next(ran, None)
            if real is None or (real.places, real.text) != (place, shown.text):
                yield f"{shown.text}: did not run"
            else:
                yield from (f"{shown.text}: {fault}" for fault in _faults(shown, real))


def _faults(shown, real):
    if not real.output.endswith("[exit 0]\n"):
        yield f"failed:\n{real.output}"
    elif '|| echo "$out"' in shown.text and real.output != "[exit 0]\n":
        yield f"raised an alert:\n{real.output}"
    rest = _normalise(real.output)
    for line in shown.output.splitlines():
        pieces = (re.escape(_normalise(piece)) for piece in line.split("…") if piece.strip())
        if match := re.search(".*?".join(rf"(?<!\w){piece}(?!\w)" for piece in pieces), rest):
            rest = rest[match.end() :]
        else:
            yield f"did not print, or not in this order: {line}"


def _normalise(text):
    """Collapse whitespace and mask what varies. Lines break elsewhere because the lab's addresses and paths are longer."""
    text = " ".join(text.split())
    for pattern, word in _VARYING.items():
        text = re.sub(pattern, word, text)
    return text


if __name__ == "__main__":
    sys.exit("\n".join(mismatches(*(Path(name).read_text("utf-8") for name in sys.argv[1:]))) or None)
