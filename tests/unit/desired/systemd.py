"""Read a unit as systemd does: systemd.syntax(7), and "Command lines" in systemd.service(5)."""

from collections.abc import Iterator

Line = tuple[str, str, str]
"""Section, key, value."""


def lines(unit: str) -> list[Line]:
    """Parse a unit into its settings, and fail on a malformed line."""
    settings: list[Line] = []
    section = ""
    for line in _logical_lines(unit):
        if line.startswith("[") and line.endswith("]"):
            section = line[1:-1]
        else:
            key, equals, value = line.partition("=")
            assert equals, f"{line!r} is no line of a unit"
            settings.append((section, key.strip(), value.strip()))
    return settings


def _logical_lines(unit: str) -> Iterator[str]:
    """Join lines that end in a backslash, and drop comments between them."""
    whole = ""
    for line in unit.replace("\r\n", "\n").replace("\r", "\n").replace("\0", "\n").split("\n"):
        if line.lstrip().startswith(("#", ";")) or (not line.strip() and not whole):
            continue
        slashes = len(line) - len(line.rstrip("\\"))
        continues = slashes % 2 == 1  # two backslashes are an escaped one
        whole += line[:-1] + " " if continues else line
        if not continues:
            yield whole.strip()
            whole = ""
    assert not whole, "the unit ends in a backslash"


def arguments(command: str) -> list[str]:
    """Split a command into its arguments. Fail on a specifier or variable that systemd would expand."""
    words: list[str] = []
    rest = iter(command)
    for char in rest:
        if char in " \t":
            continue
        words.append(_literal(_word(char, rest)))
    return words


def _word(char: str, rest: Iterator[str]) -> str:
    """Read the word that begins with `char`, and remove its quotes and escapes."""
    word = ""
    quote = ""
    while char and (quote or char not in " \t"):
        if char == "\\":
            escaped = next(rest)
            word += {"n": "\n", "t": "\t", "s": " "}.get(escaped, escaped)
        elif char == quote:
            quote = ""
        elif char in "\"'" and not quote:
            quote = char
        else:
            word += char
        char = next(rest, "")
    assert not quote, f"{word!r} has no end"
    return word


def _literal(word: str) -> str:
    """Turn `%%` and `$$` into one character. Fail on a single one."""
    out = ""
    rest = iter(word)
    for char in rest:
        if char in "%$":
            assert next(rest, "") == char, f"systemd fills something in for {word!r}"
        out += char
    return out
