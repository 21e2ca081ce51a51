"""Show a page of the manual: rendered and paged on a terminal, and as plain Markdown in a pipe.

A command is never broken or padded, so that it can be pasted. The terminal wraps one that is too long.
"""

import os
import pydoc
import re
import sys
import textwrap
from collections.abc import Iterator

from .terminal.style import Paint, columns, is_terminal, painter

_BULLET = r" *(?:[-*]|\d+\.) "
_BLOCK = re.compile(
    r"^ *```.*\n(?P<code>(?:.*\n)*?) *```$"
    r"|^(?P<table>\|.*(?:\n\|.*)+)"
    r"|^(?P<heading>#+ .*)"
    rf"|^(?P<margin>{_BULLET}| *)(?P<prose>\S.*(?:\n(?!{_BULLET}| *```|[|#]) *\S.*)*)",
    re.M,
)
"""One block of Markdown. Prose, with its bullet or indentation as `margin`, ends at an empty line or the next block."""
_SPAN = re.compile(r"`[^`]+`")  # `code`
_MARKUP = re.compile(r"`[^`]+`|!?\[(?P<label>[^\]]*)\]\((?P<target>[^)]+)\)|\*+\b(?P<stressed>[^*]+)\*+")
"""`code`, which is matched only to leave it alone; or [label](target); or *stressed*."""


def show(text: str, topic: str) -> None:
    if not is_terminal(sys.stdout, os.environ):
        print(text, end="")
        return
    os.environ.setdefault("LESS", "-FRX")  # quit if one screen is enough, show colours, keep the text
    width = min(100, columns(sys.stdout, os.environ) or 80)
    pydoc.pager(render_markdown(text, topic, painter(sys.stdout, os.environ), width))


def render_markdown(text: str, topic: str, paint: Paint, width: int) -> str:
    """Render the Markdown that the manual uses: code, tables, headings, lists and paragraphs."""

    def render_block(match: re.Match[str]) -> str:
        if match["code"] is not None:
            return "\n".join(paint(line, "cyan") for line in textwrap.dedent(match["code"]).splitlines())
        if match["heading"]:
            return paint(_fill_paragraph(match["heading"], "", width), "bold")
        if match["table"]:
            body = "\n".join(_table(match["table"], topic, width)).rstrip()
        else:
            body = _fill_paragraph(_plain_text(match["prose"], topic), match["margin"], width)
        return _SPAN.sub(lambda span: paint(span[0], "cyan"), body)

    without_comments = re.sub(r"(?ms)^<!--.*?-->\n", "", text)
    return _BLOCK.sub(render_block, without_comments)


def _plain_text(text: str, topic: str) -> str:
    """Join the lines, drop the stars of emphasis, and turn a link to `safety.md#dangers` into `help safety dangers`."""

    def replace_markup(match: re.Match[str]) -> str:
        if not match["target"]:
            return match["stressed"] or match[0]
        link = re.fullmatch(r"(?:(?P<page>[\w-]+)\.md)?(?:#-*(?P<anchor>.+))?", match["target"])
        if not link:  # an external link
            return f"{match['label']} ({match['target']})"
        words = f"{link['page'] or topic} {link['anchor'] or ''}".strip()
        return f"{match['label']} (`help {words}`)"

    return _MARKUP.sub(replace_markup, re.sub(r"\n *", " ", text.strip()))


def _fill_paragraph(text: str, margin: str, width: int) -> str:
    """Wrap between words. The spaces of a code span are hidden meanwhile, which makes it one word."""
    joined = _SPAN.sub(lambda span: span[0].replace(" ", "\0"), text)
    lines = textwrap.wrap(joined, max(1, width - len(margin)), break_long_words=False, break_on_hyphens=False)
    return margin + f"\n{' ' * len(margin)}".join(lines).replace("\0", " ")


def _table(text: str, topic: str, width: int) -> Iterator[str]:
    """Align a table that fits. In a wider one, each row becomes its first cell, with the others listed below it."""
    head, _dashes, *rows = (
        [_plain_text(cell.replace(r"\|", "|"), topic) for cell in re.split(r"(?<!\\)\|", line)[1:-1]]
        for line in text.splitlines()  # the cells lie between bars; `\|` is a bar within a cell
    )
    widths = [max(map(len, column)) for column in zip(head, *rows, strict=False)]
    if sum(widths) + 2 * (len(widths) - 1) <= width:
        for row in (head, ["-" * column_width for column_width in widths], *rows):
            yield "  ".join(map(str.ljust, row, widths, strict=False)).rstrip()
        return
    for row in rows:
        for number, (label, cell) in enumerate(zip(head, row, strict=False)):
            if cell:
                yield _fill_paragraph(f"{label}: {cell}" if label else cell, "  - " if number else "", width)
        yield ""
