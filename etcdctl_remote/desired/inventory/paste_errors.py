"""Text that looks right but is not valid YAML, left by web pages, word processors, templates and git.

The parser reports only the consequence, often a line later. So a paste error near that line is reported instead.
"""

import re
from collections.abc import Iterable

from .yamltree import Mistake

PATTERNS = tuple(
    (re.compile(pattern), text)
    for pattern, text in (
        (
            r"^\s*```",
            "``` is a code fence from the page that this was copied from; remove this line",
        ),
        (r"^(<{7}|={7}|>{7})( |$)", "unresolved git merge conflict; keep one of the two versions"),
        (
            r"\{\{|\{%",
            "this is a template; render it first with Ansible, Helm or the program it was written for",
        ),
        (
            "[\u00a0\u2007\u202f]",
            "found a no-break space, which often comes from a web page; replace it with a normal space",
        ),
        ("[\u200b-\u200d\u2060\ufeff]", "found an invisible character; type the line again"),
        ("[“”„‟‘’‚«»]", 'found a typographic quotation mark; replace it with a plain one: "'),
        (r"^\s*[A-Za-z][\w.-]*:(?=[^\s:/])", "no space after the colon; expected `name: value`"),
    )
)
_COMMENT = re.compile(r"(^|\s)#.*")


def replace_symptoms(mistakes: Iterable[Mistake], text: str) -> list[Mistake]:
    """Replace the mistakes that a paste error causes with the paste error itself."""
    lines = [_COMMENT.sub("", line) for line in re.split("\r\n|\r|\n", text)]
    paste_errors_by_line = {}
    for number, line in enumerate(lines, 1):
        if paste_error := _paste_error(number, line):
            paste_errors_by_line[number] = paste_error
    reported: list[Mistake] = []
    for mistake in mistakes:
        if not mistake.is_syntax_error:  # only its own line can be the cause
            reported.append(paste_errors_by_line.get(mistake.line, mistake))
        elif {mistake.line, _line_above(lines, mistake.line)} & paste_errors_by_line.keys():
            reported += paste_errors_by_line.values()  # the parser read no further, so report them all
        else:
            reported.append(mistake)
    return reported


def _paste_error(line_number: int, line: str) -> Mistake | None:
    for pattern, text in PATTERNS:
        if match := pattern.search(line):
            return Mistake(line_number, match.end() or 1, text)  # columns count from 1
    return None


def _line_above(lines: list[str], line_number: int) -> int:
    """Return the number of the nearest line above that is not empty; 0 if there is none."""
    for above in range(min(line_number - 1, len(lines)), 0, -1):
        if lines[above - 1].strip():
            return above
    return 0
