"""The flag `--allow`, with which a script accepts the dangers that come from circumstances."""

from collections.abc import Iterable

from ...errors import UsageError
from ...values import untrusted
from ...values.dangers import Circumstance


def parse_allowed(words: Iterable[str]) -> frozenset[Circumstance]:
    """Read the values of `--allow`."""
    return frozenset(map(_parse_code, words))


def _parse_code(word: str) -> Circumstance:
    try:
        return Circumstance(word)
    except ValueError:
        raise UsageError.unchanged(
            f"--allow {untrusted.line(word)}: no danger that needs this flag has that code",
            "a dry run lists the codes that its plan needs; give the flag once for each. "
            f"These are all codes: {', '.join(Circumstance)}",
        ) from None
