"""Shared test code is in helper modules, so a test module can be changed or removed by itself."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
# Matches a dotted name with a part `test_...` or `conftest`.
TEST_MODULE = re.compile(r"(?:^|\.)(?:test_\w+|conftest)(?:\.|$)")
IMPORT_IN_TEXT = re.compile(r"\b(?:from|import) (tests\.[\w.]+)")
"""Matches an import in the source text of a program that a test starts."""


def imported_names(source: str) -> Iterator[str]:
    """Yield the dotted name of everything that the source imports."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{node.module or ''}.{alias.name}" for alias in node.names)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield from IMPORT_IN_TEXT.findall(node.value)


def imports_of_tests(source: str) -> list[str]:
    if not re.search("test_|conftest", source.replace("def test_", "")):
        return []  # most files name no test module, and it takes seconds to parse them all
    return [name for name in imported_names(source) if TEST_MODULE.search(name)]


def test_no_module_imports_from_a_test_module_or_a_conftest() -> None:
    """If this fails, move what is shared to a helper module that is named by its subject."""
    files = [path for folder in ("tests", "bench") for path in (ROOT / folder).rglob("*.py")]
    files.remove(Path(__file__))  # it has the examples below
    imports = {str(path.relative_to(ROOT)): imports_of_tests(path.read_text("utf-8")) for path in files}
    assert {path: names for path, names in imports.items() if names} == {}


@pytest.mark.parametrize(
    "source",
    [
        "import tests.unit.test_a",
        "from tests.unit import test_a",
        "from .test_a import b",
        "from .conftest import b",
        "PROGRAM = 'from tests.unit.test_a import b'",
    ],
)
def test_each_form_of_import_is_found(source: str) -> None:
    assert imports_of_tests(source)
