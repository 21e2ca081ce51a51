"""Find the stages of a plan that repeat an earlier stage on another host."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from ...plan.step import PlainLines, Stage
from .diff_words import changed_lines, step_in_words

_CERTIFICATE_DIRECTORY = "[0-9a-f]{16}"


def find_repeats(stages: Sequence[Stage]) -> dict[int, int]:
    """Map the number of each repeating stage to that of the first stage with the same text but for its host."""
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
        if isinstance(step.diff, PlainLines):
            yield step.diff
        else:
            yield from list(step_in_words(step)) or changed_lines(step.diff)
