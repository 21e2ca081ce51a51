"""Sentences that carry a code, such as `not-managed`, for scripts to match. The wording may change, the code never."""

from collections.abc import Callable, Mapping


class Coded(str):
    """A sentence with a code, which JSON output shows beside it.

    Write the code as a string literal, so that `tests/unit/values/test_codes.py` finds and pins it.
    """

    code: str

    def __new__(cls, code: str, sentence: str) -> Coded:
        """Take the code first, so that a long sentence does not hide it."""
        instance = super().__new__(cls, sentence)
        instance.code = code
        return instance

    def __getnewargs__(self) -> tuple[str, str]:  # type: ignore[override]  # for copy and pickle
        return self.code, str(self)


def reports[**P](code: str) -> Callable[[Callable[P, Mapping[str, str]]], Callable[P, dict[str, str]]]:
    """Decorate a check that returns a sentence for each host, so that all have this code."""

    def decorate(check: Callable[P, Mapping[str, str]]) -> Callable[P, dict[str, str]]:
        def check_with_code(*args: P.args, **named: P.kwargs) -> dict[str, str]:
            return {host: Coded(code, sentence) for host, sentence in check(*args, **named).items()}

        return check_with_code

    return decorate


def with_code_of(cause: str, sentence: str) -> str:
    """Give `sentence` the code of `cause`, an earlier sentence that it builds on. Without such a code it stays plain."""
    return Coded(code, sentence) if (code := code_of(cause)) else sentence


def code_of(sentence: str) -> str | None:
    code: str | None = getattr(sentence, "code", None)
    return code
