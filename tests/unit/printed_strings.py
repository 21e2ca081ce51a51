"""Find the strings that a module may print."""

import ast

from tests.unit.syntax import nodes_of


def strings(source):
    """Yield the line and the text of every string, and of every fixed part of an f-string; no docstrings."""
    nodes = nodes_of(source)
    docstrings = {id(node.value) for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in docstrings:
            yield node.lineno, node.value
