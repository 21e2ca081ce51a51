"""Record the README's pictures from real runs on a lab: `make pictures`."""

import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from html import escape
from pathlib import Path

from rich.console import Console
from rich.terminal_theme import DIMMED_MONOKAI as THEME
from rich.text import Text

from tests.cluster.screen import screen

DOCS = Path(__file__).resolve().parents[1] / "docs"
COLUMNS = 100
CELL = 8.4
LINE = 19
MARGIN = 14


def svg(screen_text: str) -> str:
    """Draw a terminal's text with its colours. Each piece is put at its column, whatever font the reader has."""
    lines = Text.from_ansi(re.sub(r"(\n(\x1b\[[0-9;]*m)*\$?\s*)+$", "", screen_text)).split()
    width = COLUMNS * CELL + 2 * MARGIN
    height = len(lines) * LINE + 2 * MARGIN
    return "\n".join(
        (
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width:g} {height}" width="{width:g}" '
            'font-family="ui-monospace,Menlo,Consolas,monospace" font-size="14" fill="#ddd">',
            '<rect width="100%" height="100%" rx="6" fill="#191919"/>',
            *(
                f'<text y="{MARGIN + row * LINE + 14}">{"".join(_pieces(line))}</text>'
                for row, line in enumerate(lines)
            ),
            "</svg>\n",
        )
    )


def _pieces(line: Text) -> Iterator[str]:
    column = 0
    for text, style, _ in line.render(Console()):
        look = f' fill="{style.color.get_truecolor(THEME).hex}"' if style and style.color else ""
        look += (' font-weight="bold"' if style and style.bold else "") + (
            ' opacity=".6"' if style and style.dim else ""
        )
        for words in re.finditer(r"\S+( \S+)*", text):
            place = (
                f'x="{MARGIN + (column + words.start()) * CELL:.1f}" textLength="{len(words[0]) * CELL:.1f}"'
            )
            yield f"<tspan {place}{look}>{escape(words[0])}</tspan>"
        column += len(text)


def record(folder: Path) -> None:
    """Deploy; then watch a restart and some load."""
    inventory = ".lab/prod/inventory.yaml"

    def run(*words: str) -> None:
        program = Path(sys.executable).with_name("etcdctl-remote")
        subprocess.run([program, *words], cwd=folder, check=True, capture_output=True)

    run("lab.up", "--name", "prod")
    try:
        with screen(folder / ".lab/prod", COLUMNS, 50) as terminal:
            terminal.type("etcdctl-remote deploy", "Enter")
            terminal.wait_for("[y/N]")
            terminal.type("y", "Enter")
            terminal.wait_for("every member is healthy")
            (DOCS / "deploy.svg").write_text(svg(terminal.text(colours=True)), "utf-8")
            run("backup", "-i", inventory)
            terminal.type("etcdctl-remote status --watch", "Enter")
            time.sleep(10)
            run("restart", "-i", inventory, "--node", "n3", "-y")
            with suppress(
                subprocess.CalledProcessError
            ):  # it is only load: 150 writes a second, for a minute
                run("etcdctl", "-i", inventory, "-c", "check perf --load=s")
            (DOCS / "watch.svg").write_text(svg(terminal.text(colours=True)), "utf-8")
    finally:
        run("lab.down", "--name", "prod")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as place:
        record(Path(place))
