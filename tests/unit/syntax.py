"""Parse each source text once: a dozen tests search the whole package, which takes seconds to parse."""

import ast
from functools import cache


@cache
def tree_of(source):
    """Return the syntax tree. It is shared, so do not change it."""
    return ast.parse(source)


@cache
def nodes_of(source):
    return tuple(ast.walk(tree_of(source)))
