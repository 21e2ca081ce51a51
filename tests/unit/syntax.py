"""Read, parse and walk each source text once: a dozen tests search the whole package, which takes seconds."""

import ast
from functools import cache
from pathlib import Path

PACKAGE = Path(__file__).parents[2] / "etcdctl_remote"


@cache
def package_sources():
    """Map the path of each module, such as `pki/store.py`, to its text."""
    return {str(path.relative_to(PACKAGE)): path.read_text("utf-8") for path in sorted(PACKAGE.rglob("*.py"))}


@cache
def tree_of(source):
    """Return the syntax tree. It is shared, so do not change it."""
    return ast.parse(source)


def nodes_of(source):
    return _nodes(tree_of(source))


@cache
def find_all(tree, *kinds):
    """Return the nodes of these classes, at any depth."""
    return tuple(node for node in _nodes(tree) if type(node) in kinds)


def name_of(node):
    """Return `c` for both `c` and `a.b.c`, and an empty text for any other expression."""
    if isinstance(node, ast.Attribute):
        return node.attr
    return node.id if isinstance(node, ast.Name) else ""


@cache
def _nodes(tree):
    """Do what `ast.walk` does, without its two generators for each node. `Load` and `Store` are left out."""
    nodes = [tree]
    for node in nodes:  # the list grows during the loop
        for field in node._fields:
            value = getattr(node, field)
            if field != "ctx" and isinstance(value, ast.AST):
                nodes.append(value)
            elif isinstance(value, list):
                nodes += [item for item in value if isinstance(item, ast.AST)]
    return tuple(nodes)
