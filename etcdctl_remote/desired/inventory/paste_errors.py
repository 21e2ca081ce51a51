"""What looks right to a person and is not what YAML reads: left by web pages, word processors, templates and git.

A parser complains of what follows from it, often a line later. So where one of these is near a mistake, it is said instead.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from .yamltree import Mistake

SLIPS = tuple(
    (re.compile(pattern), text)
    for pattern, text in (
        (
            r"^\s*```",
            "``` belongs to the page that this was copied from; expected the lines between them only",
        ),
        (r"^(<{7}|={7}|>{7})( |$)", "git left a merge to be finished here; expected one of the two versions"),
        (r"\{\{|\{%", "this is a template; expected what Ansible, Helm or another program makes of it"),
        (
            "[\u00a0\u2007\u202f]",
            "a no-break space, as web pages have them, which looks like a space; expected a plain one",
        ),
        ("[\u200b-\u200d\u2060\ufeff]", "an invisible character; expected the line typed anew"),
        ("[“”„‟‘’‚«»]", 'a typographic quotation mark; expected a plain one: "'),
        (r"^\s*[A-Za-z][\w.-]*:(?=[^\s:/])", "no space behind the colon; expected `name: value`"),
    )
)
_COMMENT = re.compile(r"(^|\s)#.*")


def explained(mistakes: Iterable[Mistake], text: str) -> list[Mistake]:
    """Put the slip in the place of the mistakes that follow from it."""
    lines = [_COMMENT.sub("", line) for line in re.split("\r\n|\r|\n", text)]
    slips = {at: found for at, line in enumerate(lines, 1) if (found := _slip(at, line))}
    said: list[Mistake] = []
    for mistake in mistakes:
        if not mistake.unread:
            said.append(slips.get(mistake.line, mistake))
        elif {mistake.line, _above(lines, mistake.line)} & slips.keys():
            said += slips.values()  # nothing else of the file was looked at
        else:
            said.append(mistake)
    return said


def _slip(at: int, line: str) -> Mistake | None:
    hits = ((pattern.search(line), text) for pattern, text in SLIPS)
    return next((Mistake(at, hit.end() or 1, text) for hit, text in hits if hit), None)


def _above(lines: list[str], at: int) -> int:
    """Return the line above in which something stands."""
    return next((above for above in range(min(at - 1, len(lines)), 0, -1) if lines[above - 1].strip()), 0)
