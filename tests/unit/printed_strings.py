"""Find the strings that a module may print."""

import ast

from tests.unit.syntax import find_all, tree_of


def strings(source):
    """Yield the line and the text of every string, and of every fixed part of an f-string; no docstrings."""
    tree = tree_of(source)
    docstrings = {id(node.value) for node in find_all(tree, ast.Expr)}
    for node in find_all(tree, ast.Constant):
        if isinstance(node.value, str) and id(node) not in docstrings:
            yield node.lineno, node.value
