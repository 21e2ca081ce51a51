"""A reader can tell the classes and the folders of the package apart."""

import ast
from collections import Counter
from pathlib import Path

from tests.unit.syntax import find_all, tree_of

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "etcdctl_remote"
MODULES = sorted(PACKAGE.rglob("*.py"))


def test_no_two_public_classes_have_the_same_name():
    """A reader who meets the name should not have to look at the imports."""
    statements = (node for path in MODULES for node in tree_of(path.read_text("utf-8")).body)
    names = Counter(
        node.name for node in statements if isinstance(node, ast.ClassDef) and node.name[0] != "_"
    )
    assert [name for name, count in names.items() if count > 1] == []


def test_no_string_hides_a_meaning_in_its_class():
    """Any f-string or `join` loses that meaning. What code decides by belongs in a field."""
    classes = (node for path in MODULES for node in find_all(tree_of(path.read_text("utf-8")), ast.ClassDef))
    strings = {node.name for node in classes if "str" in map(ast.unparse, node.bases)}
    assert strings == {"Coded"}


def test_every_folder_of_the_package_says_what_it_is_for():
    inits = sorted({path.with_name("__init__.py") for path in MODULES})
    assert [path for path in inits if not ast.get_docstring(tree_of(path.read_text("utf-8")))] == []
