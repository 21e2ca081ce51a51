"""Inventories that were damaged by a web page, a word processor, a template or a git merge.

Most tests damage the valid inventory `GOOD` by replacing the text `old` with `new`.
"""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.errors import UsageError

GOOD = 'cluster: prod\nversion: "3.6.14"\nnodes:\n  n1: 10.0.0.11\n  n2: 10.0.0.12\n  n3: 10.0.0.13\n'


def mistakes(text: str) -> list[str]:
    """Return the errors in this text. The file is named `i`, so each has the form `i:LINE:COLUMN: MESSAGE`."""
    with pytest.raises(UsageError) as caught:
        reader.parse(text, Path("i"))
    return caught.value.message.splitlines()


def line_numbers(errors: list[str]) -> list[str]:
    return [error.split(":")[1] for error in errors]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("n1: ", "n1:\u00a0", "i:4:6: found a no-break space"),
        ("10.0.0.11", "10.0.0.11\u00a0", "i:4:16: found a no-break space"),
        ("10.0.0.11", "10.0.0.11\u200b", "i:4:16: found an invisible character"),
        ('"3.6.14"', "“3.6.14”", "i:2:10: found a typographic quotation mark"),
        ("cluster: prod", "cluster:prod\n\n# the rest:", "i:1:8: no space after the colon"),
        ("prod", "{{ .Values.name }}", "i:1:11: this is a template"),
        ("10.0.0.11", '"{{ ansible_host }}"', "i:4:9: this is a template"),
        ('"3.6.14"', '"3.6.14', "i:2:10: invalid YAML: while scanning a quoted scalar"),
    ],
)
def test_paste_error_is_reported_once_at_its_cause(old: str, new: str, expected: str) -> None:
    errors = mistakes(GOOD.replace(old, new))
    assert len(errors) == 1
    assert errors[0].startswith(expected)


def test_all_code_fences_and_merge_markers_are_reported() -> None:
    assert line_numbers(mistakes(f"```yaml\n{GOOD}```\n")) == ["1", "8"]
    merge = GOOD.replace("nodes", "<<<<<<< HEAD\nnodes").replace("  n2", "=======\n  n2") + ">>>>>>> other\n"
    assert line_numbers(mistakes(merge)) == ["3", "6", "9"]


def test_odd_characters_do_not_hide_other_mistakes() -> None:
    # In a comment, a typographic apostrophe and a no-break space are no mistakes.
    errors = mistakes(GOOD.replace("10.0.0.11", "10.0.0  # n’est\u00a0: pas"))
    assert errors == ["i:4:7: '10.0.0' is not an IP address; expected IPv4 or IPv6, without port or prefix"]
    # Typographic quotes on line 2, and an incomplete address on line 5.
    both = mistakes(GOOD.replace('"3.6.14"', "“3.6.14”").replace("10.0.0.12", "10.0.0"))
    assert line_numbers(both) == ["2", "5"]


@pytest.mark.parametrize(
    ("old", "new", "hint"),
    [
        ("  n2", "   n2", "in the same column"),
        ("  n2", " n2", "in the same column"),
        ("nodes:", "nodes", "`name: value`"),
        ("  n", "\tn", "not tabs"),
        ("  n3", "---\n  n3", "one inventory per file"),
    ],
)
def test_yaml_syntax_error_comes_with_a_hint(old: str, new: str, hint: str) -> None:
    assert hint in mistakes(GOOD.replace(old, new))[0]
