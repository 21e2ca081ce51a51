"""Fit lines that may have colours to the width of a terminal."""

import re

_COLOUR = re.compile(r"(\x1b\[[0-9;]*m)")
_WORD = re.compile(r"""(?:`[^`]*`|"[^"]*"|(?<![^ =])'[^']*'|[^ ])+ *""")
"""Matches a word and the spaces after it. Text in `…`, "…" or '…' is never split; the ' of "don't" opens no quote."""
_NARROW = re.compile("[ -~µ·×–…→−✓✗]*")
"""Matches a text of ASCII and our own symbols, which take one cell each. Only other text is worth loading rich for."""


def cell_width(text: str) -> int:
    """Count the cells that a text takes on the screen."""
    uncoloured = _COLOUR.sub("", text)
    if uncoloured.isascii() or _NARROW.fullmatch(uncoloured):
        return len(uncoloured)
    from rich.cells import cell_len

    return cell_len(uncoloured)


def _fitting_start(text: str, width: int) -> str:
    """Return as much of an uncoloured text as fits. Half of a wide character is left out."""
    if text.isascii() or width <= 0:
        return text[: max(0, width)]
    from rich.cells import set_cell_size

    padded = set_cell_size(text, width)
    return padded if text.startswith(padded) else padded.rstrip(" ")


def clip_line(line: str, width: int) -> str:
    """Cut off what does not fit, and keep the colours."""
    parts = []
    for part in _COLOUR.split(line):
        if _COLOUR.fullmatch(part):
            parts.append(part)
        else:
            parts.append(_fitting_start(part, width))
            width -= cell_width(part)
    return "".join(parts)


def wrap_line(line: str, width: int, indent: int) -> list[str]:
    """Break a line between its words. The lines after the first are indented."""
    body = line.lstrip(" ")
    lines = [line[: len(line) - len(body)]]  # starts with the line's own indentation
    is_first_word = True
    for word in _WORD.findall(body):
        if not is_first_word and cell_width(lines[-1]) + cell_width(word.rstrip()) > width:
            lines.append(" " * indent)
        lines[-1] = lines[-1] + word
        is_first_word = False
    return [part.rstrip(" ") for part in lines]


def wrap_path(path: str, width: int) -> list[str]:
    """Break a path into lines, after a slash unless that leaves a line nearly empty. Later lines are indented."""
    lines = []
    while cell_width(path) > width:
        fitting_length = len(_fitting_start(path, width))
        slash = path.rfind("/", fitting_length // 4, fitting_length)
        end = fitting_length if slash == -1 else slash + 1
        lines.append(path[:end])
        path = f"  {path[end:]}"
    return [*lines, path]


def soft_wrap(text: str, width: int | None) -> str:
    """Widen the gaps in long lines so that the terminal wraps them between words.

    No line break is added: a line may hold a command, and half of one can do harm when it is pasted.
    """
    return text if width is None else "\n".join(_soft_wrap_line(line, width) for line in text.split("\n"))


def _soft_wrap_line(line: str, width: int) -> str:
    indent = len(line) - len(line.lstrip(" "))
    *earlier, last = wrap_line(line, width, indent=min(indent + 2, width // 2))
    if not earlier:
        return line
    # `-n % width` is the number of cells from n to the next multiple of `width`.
    padded_to_edge = (part + " " * (-cell_width(part) % width) for part in earlier)
    return "".join(padded_to_edge) + last
