"""The nearest known word to a mistyped one."""

import difflib
from collections.abc import Iterable


def nearest(word: str, candidates: Iterable[str]) -> str | None:
    """Return the known word that was probably meant, or None."""
    choices = {choice.lower(): choice for choice in candidates}
    matches = difflib.get_close_matches(word.lower().replace("_", "-"), choices, n=1, cutoff=0.6)
    if not matches:  # most names have dashes, but some do have underscores
        matches = difflib.get_close_matches(word.lower(), choices, n=1, cutoff=0.6)
    return choices[matches[0]] if matches else None


def did_you_mean(word: str, candidates: Iterable[str], otherwise: str) -> str:
    """Say `did you mean …?`, or what was expected when nothing is near."""
    suggestion = nearest(word, candidates)
    return f"did you mean `{suggestion}`?" if suggestion else f"expected {otherwise}"
