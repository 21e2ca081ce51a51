"""Show a page of the manual: rendered and paged on a terminal, as it is in a pipe."""

from __future__ import annotations

import os
import sys

from .style import is_terminal


def show(page: str) -> None:
    """Show Markdown."""
    if not is_terminal(sys.stdout, os.environ):
        print(page, end="")
        return
    from rich.console import Console
    from rich.markdown import Markdown
    from rich.theme import Theme

    os.environ.setdefault("LESS", "-FRX")
    # Only the terminal's own colours, so that it reads on a light background too.
    console = Console(theme=Theme({"markdown.code": "cyan", "markdown.code_block": "none"}))
    with console.pager(styles=True):
        console.print(Markdown(page, code_theme="ansi_light", hyperlinks=True))
