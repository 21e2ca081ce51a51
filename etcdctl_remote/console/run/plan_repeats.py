"""Find the stages of a plan that repeat an earlier stage on another host."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from ...plan.step import PlainLines, Stage
from .diff_words import changed_lines, step_in_words

_CERTIFICATE_DIRECTORY = "[0-9a-f]{16}"  # the name of a set of certificates, which differs by host


def find_repeats(stages: Sequence[Stage]) -> dict[int, int]:
    """Map each repeating stage's number to that of its original: {3: 2} if "2. Restart n1" and "3. Restart n2" are alike."""
    # The longest names come first, so that the pattern does not take "db" out of "db-2".
    hosts = sorted({host for stage in stages for host in stage.hosts}, key=len, reverse=True)
    varying = re.compile(rf"\b({'|'.join([*map(re.escape, hosts), _CERTIFICATE_DIRECTORY])})\b")
    first_by_text: dict[str, int] = {}
    originals = {}
    for number, stage in enumerate(stages, 1):
        if len(stage.hosts) == 1:
            text_without_host = varying.sub("", "\n".join(_lines(stage)))
            originals[number] = first_by_text.setdefault(text_without_host, number)
    return {number: earlier for number, earlier in originals.items() if earlier != number}


def _lines(stage: Stage) -> Iterator[str]:
    yield stage.title
    for step in stage.steps:
        yield str(step)
        if isinstance(step.diff, PlainLines):  # a list, such as of keys, and not a diff
            yield step.diff
        else:
            yield from list(step_in_words(step)) or changed_lines(step.diff)
