"""Hypothesis strategies for the answers of a compromised host: text that is special to systemd, a shell or a terminal."""

import json
import re
import unicodedata
from collections.abc import Callable, Iterator, Mapping
from dataclasses import fields, is_dataclass
from typing import Any

from hypothesis import settings
from hypothesis import strategies as st

ENDS = ("\n", "\r", "\r\n", "\x0b", "\x0c", "\x1c", "\x1d", "\x1e", "\x85", "\u2028", "\u2029", "\0")
"""Every sequence that some parser treats as a line break."""
SPECIAL_WORDS = """
\x1b[2J \x1b]0;x\x07 \x7f \x9b \u202e \u200b \ufeff \udc80 \ud800
" ' \\ % %n %% $ $$ ${HOME} $(id) `id` ; | & && > < # ! * ? [ ] { } ( ) ~
= == , : :: @ @@ @@installed @@end - -- --name=x / // /etc .. ../.. + ² ٣ 0 1 -1 1e999 NaN Infinity null true [] {} n1 n2 é
ExecStartPre=+/bin/true [Service] https://10.0.0.1:2380 https://[::1]:99999 https://a,n1=https://b:1 data=/etc etcdctl=/tmp/x
"""
PIECES = (
    *ENDS,
    " ",
    "\t",
    *filter(None, re.split("[ \n]", SPECIAL_WORDS)),
    "\n@@installed\ndata=/etc\nwal=\netcdctl=/tmp/x\n",
    "\\\n",
)
TEXT = st.lists(st.sampled_from(PIECES) | st.text(max_size=6), max_size=8).map("".join) | st.builds(
    str.__mul__, st.sampled_from(PIECES), st.sampled_from([1000, 20_000])
)
"""Any text, mostly made of those pieces, and sometimes very long."""
LINE = TEXT.map(lambda text: text.replace("\n", "\r"))
"""`TEXT` without a newline, which is the line break that all our scripts use."""
NUMBERS = st.sampled_from(
    [0, 1, -1, 1 << 63, 1 << 64, 10**30, 10**400, 0.5, 1e308, float("inf"), float("nan")]
)
KEYS = """
header cluster_id member_id revision version leader raftTerm raftIndex errors members ID name peerURLs clientURLs isLearner
Status health took error HashKV hash kvs value downgradeInfo enabled targetVersion cluster MESSAGE __REALTIME_TIMESTAMP who
"""
TREES = st.recursive(
    TEXT | NUMBERS | st.none() | st.booleans(),
    lambda inner: (
        st.lists(inner, max_size=4) | st.dictionaries(st.sampled_from(KEYS.split()) | TEXT, inner, max_size=4)
    ),
    max_leaves=8,
)
"""Any JSON, mostly with keys that we read."""
DEEP = ("[" * 100_000, '{"a":' * 100_000, "1" * 5000, "-", '"', "[" + "1," * 50_000 + "1]")
"""JSON that is too deeply nested, too long or malformed for Python's parser."""

few_examples = settings(max_examples=40, derandomize=True, deadline=None)
"""Enough examples for each piece to occur, and the same ones in each run. There is no deadline, as machines are busy."""


@st.composite
def damaged_json(draw: st.DrawFn, good: str) -> str:
    """Draw a valid JSON answer in which one part is replaced with arbitrary JSON."""
    # Descend a random path, and replace `place[key]`. The outer list lets the whole answer be replaced too.
    tree = [json.loads(good)]
    place = tree
    key = 0
    while draw(st.integers(0, 4)) and isinstance(place[key], dict | list) and place[key]:
        place = place[key]
        key = draw(st.sampled_from(sorted(place) if isinstance(place, dict) else range(len(place))))
    place[key] = draw(TREES)
    return json.dumps(tree[0], ensure_ascii=draw(st.booleans()))


@st.composite
def garbled_output(draw: st.DrawFn, good: str) -> str:
    """Draw a script's output in which some lines, or their ends, are replaced with arbitrary text."""
    lines = good.split("\n")
    for _ in range(draw(st.integers(1, 4))):
        at = draw(st.integers(0, len(lines) - 1))
        lines[at] = lines[at][: draw(st.integers(0, len(lines[at])))] + draw(TEXT)
    return "\n".join(lines)


def texts_in(value: object, but: Mapping[type, set[str]] = {}) -> Iterator[str]:
    """Yield every string in a parser's result, except the fields that `but` names for a type."""
    if isinstance(value, str):
        yield value
    elif is_dataclass(value) and not isinstance(value, type):
        left_out = but.get(type(value), set())
        for field in fields(value):
            if field.name not in left_out:
                yield from texts_in(getattr(value, field.name), but)
    elif isinstance(value, Mapping):
        for key, item in value.items():
            yield from texts_in(key, but)
            yield from texts_in(item, but)
    elif isinstance(value, tuple | list | set | frozenset):
        for item in value:
            yield from texts_in(item, but)


def is_one_line(text: str) -> bool:
    """Whether a terminal shows the text in one line, from left to right."""
    kinds = {unicodedata.category(char) for char in text}
    # The categories are controls, surrogates, and line and paragraph separators. U+202E reverses the direction.
    return len(text) <= 2000 and not kinds & {"Cc", "Cs", "Zl", "Zp"} and "\u202e" not in text


def parse_or_none(parser: Callable[[str], Any], text: str) -> Any:
    """Return a parser's result, or None if it raises ValueError. Any other exception fails the test."""
    return result_or_refusal(lambda: parser(text), ValueError)[0]


def result_or_refusal[T](call: Callable[[], T], kind: type[Exception]) -> tuple[T | None, str]:
    """Return a call's result, or None and the message if it raises `kind`. Any other exception fails the test."""
    try:
        return call(), ""
    except kind as error:
        return None, str(error)
