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
    """Return the result of `build`, and leave in `folder` the files that it writes there.

    `recipe` must have all that the result depends on. So a test that patches the program before a build cannot use this.
    Two builds within one test give different clusters, with their own CAs and tokens.
    """
    use = (
        os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0],
        recipe,
    )  # the last word is the test's phase
    _uses[use] += 1
    has_files = folder.exists() and any(folder.iterdir())
    if has_files or _uses[use] > MOST_PER_RECIPE:
        return build()
    key = recipe, _uses[use]
    if prototype := _prototypes.get(key):
        prototype.files.write_to(folder)
        return deepcopy(prototype.result)
    result = build()
    _prototypes[key] = Prototype(deepcopy(result), FolderCopy.of(folder))
    return result
