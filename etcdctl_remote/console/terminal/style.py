"""Colours on a terminal, plain text elsewhere.

Lines and tables need no more than this, so only the live display has to import rich.
"""

import os
from collections.abc import Callable, Mapping
from typing import TextIO

Paint = Callable[[str, str], str]
"""Called with (text, style); style is a name of `_CODES` or empty."""

_CODES = {
    "bold": "1",
    "dim": "2",
    "red": "31",
    "green": "32",
    "yellow": "33",
    "blue": "34",
    "magenta": "35",
    "cyan": "36",
}

NODE_COLOURS = ("cyan", "yellow", "green", "magenta", "blue", "red")


def plain(text: str, style: str) -> str:
    return text


def ansi(text: str, style: str) -> str:
    return f"\x1b[{_CODES[style]}m{text}\x1b[0m" if style and text else text


def is_terminal(stream: TextIO, environ: Mapping[str, str]) -> bool:
    """Whether the stream is a terminal that can move its cursor."""
    return stream.isatty() and environ.get("TERM") != "dumb"


def painter(stream: TextIO, environ: Mapping[str, str]) -> Paint:
    """Choose colours for a terminal, unless NO_COLOR is set (https://no-color.org)."""
    return ansi if is_terminal(stream, environ) and not environ.get("NO_COLOR") else plain


def columns(stream: TextIO, environ: Mapping[str, str]) -> int | None:
    """Return the terminal's width; None if the stream is no terminal or its width is unknown."""
    if not is_terminal(stream, environ):
        return None
    if environ.get("COLUMNS", "").isdigit():
        return int(environ["COLUMNS"]) or None
    try:
        return os.get_terminal_size(stream.fileno()).columns or None
    except OSError:
        return None


def node_colours(nodes: tuple[str, ...]) -> dict[str, str]:
    """Give each node its colour, the same in every view of one run."""
    return {node: NODE_COLOURS[index % len(NODE_COLOURS)] for index, node in enumerate(nodes)}
