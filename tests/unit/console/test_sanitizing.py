"""Text from hosts is sanitised before it is shown."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.console.terminal.clean import clean, escape_controls, one_line


@pytest.mark.parametrize(
    ("dirty", "expected"),
    [
        ("\x1b[31mred\x1b[0m", "red"),
        ("\x1b]0;new title\x07text", "text"),  # sets the window's title
        ("\x1b]8;;http://x\x1b\\link\x1b]8;;\x1b\\", "link"),  # a hyperlink
        ("\x1b]never ended", ""),  # a sequence without its end
        ("over\rwritten", "overwritten"),
        ("a\r\nb", "a\nb"),
        ("bell\x07 nul\x00 c1\x9b31m", "bell nul c131m"),  # 0x9b begins an 8-bit sequence
        ("a\tb", "a       b"),
        ("[bold]markup[/bold] stays text", "[bold]markup[/bold] stays text"),
        ("evil\u202etxt.exe", "eviltxt.exe"),  # reverses the direction of the text
        ("größer 日本 ✓", "größer 日本 ✓"),
    ],
)
def test_no_escape_sequence_survives(dirty: str, expected: str) -> None:
    assert clean(dirty) == expected


@given(st.text(alphabet=st.characters(max_codepoint=0x2FFF)))
def test_cleaned_text_has_no_control_characters(text: str) -> None:
    # Control characters are those below the space, and 0x7f to 0x9f. Only the line feed may stay.
    assert not [c for c in clean(text) if (c < " " and c != "\n") or "\x7f" <= c <= "\x9f"]


def test_one_line_joins_lines_with_single_spaces() -> None:
    assert one_line("  a\n\n  b \x1b[1mc\n") == "a b c"


@given(st.text())
def test_json_escapes_control_characters_without_changing_strings(text: str) -> None:
    document = escape_controls(json.dumps([text], ensure_ascii=False))
    assert json.loads(document) == [text]
    assert not [c for c in document if c < " " or "\x7f" <= c <= "\x9f"]
