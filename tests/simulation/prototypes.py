"""Build a cluster once for all tests that ask for it, and give each test a copy. A copy takes a tenth of the time."""

import os
from collections import Counter
from collections.abc import Callable, Hashable
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path

from tests.simulation.folder_copies import FolderCopy

MOST_PER_RECIPE = 3
"""A test that follows a recipe more often than this builds the other clusters itself."""


@dataclass(frozen=True)
class Prototype:
    result: object
    files: FolderCopy


_prototypes: dict[Hashable, Prototype] = {}
_uses: Counter[Hashable] = Counter()


def built_once[T](recipe: Hashable, folder: Path, build: Callable[[], T]) -> T:
    """Return the result of `build`, and leave `folder` as it does.

    `recipe` must have all that the result depends on. So a test that patches the program before a build cannot use this.
    Two builds within one test give different clusters, with their own CAs and tokens.
    """
    test, _, _phase = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")
    _uses[test, recipe] += 1
    number = _uses[test, recipe]
    if number > MOST_PER_RECIPE:
        return build()
    if prototype := _prototypes.get((recipe, number)):
        prototype.files.write_to(folder)
        return deepcopy(prototype.result)
    result = build()
    _prototypes[recipe, number] = Prototype(deepcopy(result), FolderCopy.of(folder))
    return result


def with_new_store[T](recipe: Hashable, folder: Path, build: Callable[[], T]) -> T:
    """Like `built_once`, for a build that creates the store in a folder. A store that exists is never replaced."""
    store = folder / "certs"
    return build() if store.exists() else built_once(recipe, store, build)
