"""A mistake: which thing is wrong, in which way, and the words by which advice may name that thing."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from .styles import STYLES, config_key, variable


@dataclass(frozen=True)
class Mistake:
    thing: str
    way: str
    make: Callable
    """Takes a member's setup and that of another member, and returns the wrong setup."""
    names: tuple
    """Regular expressions. A line of advice names the thing if it matches one of them."""
    weight: float = 1.0
    """Below 1 if etcd will probably work all the same, or if many things share this way."""
    stored: bool = False
    """Whether etcd stores the setting in its data at the first start, and mostly ignores it later."""
    styles: tuple = STYLES


MILD = 0.15
"""The weight of a mistake that probably breaks nothing."""


def word(text):
    """Return a pattern that matches the text, but not inside a longer name, path or address."""
    return rf"(?<![\w.])(?<!\w-){re.escape(text)}(?![\w/]|[-.]\w)"


def setting_names(setting):
    """Return the patterns of a setting as a flag, as a variable, and as a key of the configuration file."""
    section, key = config_key(setting)
    in_section = f"{section}.*{key}|{key}.*{section}"
    if "-" not in setting:  # also a word of ordinary sentences, and a flag of `replace-node`
        spelled = [f"(?<!-node ){word(f'--{setting}')}", f"`{setting}[`:=]", f"{word(setting)} in /"]
    elif section.startswith("client"):
        # The peers' section has the same keys, so a line about that section must not match.
        spelled = [rf"^(?!.*peer-transport-security).*{word(key)}", in_section]
    elif section:
        spelled = [word(setting), in_section]
    else:
        spelled = [word(setting)]
    return (*spelled, word(variable(setting)))
