"""Find the places where source code depends on the wording of a text that is written for people.

A text is recognised by where it comes from: a field such as `title` or `hint`, the `str()` of a step or of one of our
errors, a journal entry's text, a constant that is also part of a message, or a local name that was given one of these.
The output of other programs does not count as such a text.

Comparing two whole texts to avoid printing a duplicate is allowed, because rewording changes both alike.
"""

import ast
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from tests.unit.syntax import find_all, name_of, tree_of

# Attributes that hold a text.
FIELDS = {
    "title",
    "fix",
    "message",
    "what",
    "hint",
    "notes",
    "note_texts",
    "advice",
    "change_lines",
    "unsaved_changes",
    "unreachable",
    "details",
    "problem",
    "headline",
    "description",
    "sentence",
}
COLLECTIONS = {"notes", "note_texts", "advice", "change_lines", "unsaved_changes", "unreachable", "details"}
"""The fields that hold several texts. Slicing them or looking up a key does not depend on any wording."""
NAMES = {"title", "hint", "note", "advice", "reason", "why"}  # variables that hold a text
PRINTABLE = {"step", "stage", "problem", "refusal", "change", "renewal", "finding"}
"""The names of objects whose `str()` is one of our texts."""
KEYS = {"title", "step", "message"}  # keys of a journal entry that hold a text
# Our functions that return a text.
FUNCTIONS = {
    "message_without_host",
    "error_text",
    "name_unhealthy",
    "why_unhealthy",
    "describe_unhealthy",
    "why_not_shown",
    "gate",
}
# Methods of `str` that search or cut.
METHODS = {
    "startswith", "endswith", "find", "rfind", "index", "rindex", "count", "replace", "removeprefix", "removesuffix",
    "split", "rsplit", "splitlines", "partition", "rpartition",
}  # fmt: skip
# Functions of `re` that search or cut.
PATTERNS = {"search", "match", "fullmatch", "findall", "finditer", "sub", "subn", "split"}
# Methods whose result still has the wording of the text, or of the texts, that they are called on.
SAME_TEXT = {"lower", "upper", "casefold", "strip", "lstrip", "rstrip", "values", "items"}


@dataclass(frozen=True)
class Use:
    """One place that depends on a wording."""

    module: str
    function: str
    line: int
    code: str


def find_uses(sources: Mapping[str, str]) -> list[Use]:
    """Search the modules of one program. `sources` maps each module's name to its code."""
    trees = {name: tree_of(source) for name, source in sources.items()}
    errors = _error_classes(trees.values())
    sentences = {name: _sentences(tree) for name, tree in trees.items()}
    other_constants = {
        name for module, tree in trees.items() for name in _constants(tree) - sentences[module]
    }
    shared_sentences = set().union(*sentences.values()) - other_constants
    dependent_uses = []
    for module, tree in trees.items():
        for name, code in _definitions(tree):
            scope = Scope(code, errors, sentences[module] | shared_sentences)
            for node in find_all(code, ast.Compare, ast.Call, ast.Subscript, ast.Match):
                if scope.reads(node):
                    dependent_uses.append(Use(module, name, node.lineno, ast.unparse(node)))
    return dependent_uses


class Scope:
    """One function, with the names in it that hold texts."""

    def __init__(self, code: ast.AST, errors: set[str], sentences: set[str]) -> None:
        self.sentences = sentences
        self.texts = set(NAMES)
        self.printable = PRINTABLE | set(_caught_errors(code, errors))
        bindings = list(_bindings(code))
        self.labels = {"code_of"} | {
            name for name, value in bindings if "code_of" in map(name_of, ast.walk(value))
        }
        # A name that is given a text is a text too. Repeat until no new name is found.
        while new_texts := {
            name for name, value in bindings if name not in self.texts and self.is_text(value)
        }:
            self.texts |= new_texts

    def is_text(self, node: ast.AST) -> bool:
        match node:
            case ast.Name(name):
                return name in self.texts or name in self.sentences
            case ast.Attribute(attr=name):
                return name in FIELDS or name in self.sentences
            case ast.Subscript(slice=ast.Constant(str(key))) | ast.Call(
                ast.Attribute(attr="get"), [ast.Constant(str(key)), *_]
            ):
                return key in KEYS
            case ast.Call(ast.Name("str"), [value]) | ast.FormattedValue(value):
                return name_of(value) in self.printable or self.is_text(value)
            case ast.Call(ast.Attribute(value, method)) if method in (*SAME_TEXT, "get"):
                return self.is_text(value)
            case ast.Call(function):
                return name_of(function) in FUNCTIONS
            case ast.Subscript(value) | ast.NamedExpr(value=value):
                return self.is_text(value)
            case ast.BoolOp(values=parts) | ast.JoinedStr(parts):
                return any(map(self.is_text, parts))
            case ast.IfExp(body=left, orelse=right) | ast.BinOp(left, ast.Add(), right):
                return self.is_text(left) or self.is_text(right)
        return False

    def reads(self, node: ast.AST) -> bool:
        """Whether the expression compares, searches or cuts a text, or compares its code."""
        match node:
            case ast.Compare() | ast.Match() if self._has_label(node):
                return True
            case ast.Compare(left, [ast.In() | ast.NotIn()], [right]):
                return self._is_single_text(right) or self._compares_with_fixed_text(left, right)
            case ast.Compare(left, [ast.Eq() | ast.NotEq()], [right]):
                return self._compares_with_fixed_text(left, right)
            case ast.Call(ast.Attribute(value, method), arguments) if method in METHODS or method in PATTERNS:
                return self._is_single_text(value) or any(map(self._is_single_text, arguments))
            case ast.Subscript(value, ast.Slice()):
                return self._is_single_text(value)
            case ast.Match(subject, cases):
                return self.is_text(subject) and any(isinstance(c.pattern, ast.MatchValue) for c in cases)
        return False

    def _has_label(self, node: ast.Compare | ast.Match) -> bool:
        """Whether the code of a sentence is tested, which is only a label for JSON."""
        tested = node.subject if isinstance(node, ast.Match) else node
        return any(name_of(part) in self.labels for part in ast.walk(tested))

    def _is_single_text(self, node: ast.AST) -> bool:
        return self.is_text(node) and name_of(node) not in COLLECTIONS

    def _compares_with_fixed_text(self, left: ast.AST, right: ast.AST) -> bool:
        if any(name_of(side) in self.sentences for side in (left, right)):
            return True
        return (self.is_text(left) and _is_fixed_text(right)) or (
            self.is_text(right) and _is_fixed_text(left)
        )


def _is_fixed_text(node: ast.AST) -> bool:
    """Whether an expression is a literal text, a constant or a call."""
    match node:
        case ast.Constant(str(text)):
            return bool(text)
        case ast.Tuple(parts) | ast.List(parts) | ast.Set(parts):
            return any(map(_is_fixed_text, parts))
    return isinstance(node, ast.JoinedStr | ast.Call) or name_of(node).isupper()


def _definitions(tree: ast.Module | ast.ClassDef) -> Iterator[tuple[str, ast.AST]]:
    for node in tree.body:
        if isinstance(node, ast.ClassDef):
            yield from _definitions(node)
        else:
            yield getattr(node, "name", ""), node


def _bindings(code: ast.AST) -> Iterator[tuple[str, ast.AST]]:
    """Yield each local name with the expression assigned to it. Of a pair only the last counts, as a key is never a text."""
    for node in find_all(code, ast.Assign, ast.NamedExpr, ast.For, ast.comprehension):
        match node:
            case ast.Assign([ast.Name(name)], value) | ast.NamedExpr(ast.Name(name), value):
                if name_of(value) not in COLLECTIONS:
                    yield name, value
            case ast.For(target, value) | ast.comprehension(target, value):
                last = target.elts[-1] if isinstance(target, ast.Tuple) else target
                if isinstance(last, ast.Name) and name_of(value) != "unreachable":
                    yield last.id, value


def _caught_errors(code: ast.AST, errors: set[str]) -> Iterator[str]:
    for node in find_all(code, ast.ExceptHandler):
        if node.name and errors & set(map(name_of, ast.walk(node.type))):
            yield node.name


def _error_classes(trees: Iterable[ast.Module]) -> set[str]:
    """Return the names of `Problem` and all its subclasses."""
    classes = [node for tree in trees for node in find_all(tree, ast.ClassDef)]
    error_names = {"Problem"}
    while (
        subclasses := {
            definition.name for definition in classes if error_names & set(map(name_of, definition.bases))
        }
        - error_names
    ):
        error_names |= subclasses
    return error_names


def _constants(tree: ast.Module) -> set[str]:
    targets = (node.targets[0] for node in tree.body if isinstance(node, ast.Assign))
    return {name for target in targets for name in map(name_of, ast.walk(target)) if name.isupper()}


def _sentences(tree: ast.Module) -> set[str]:
    """Return the names of the prose constants that the module formats into a text, returns, yields or assigns."""
    usages = find_all(tree, ast.FormattedValue, ast.Return, ast.Yield, ast.Assign)
    used_names = {name_of(node.value) for node in usages if node.value}
    constants = (
        node for node in tree.body if isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant)
    )
    return used_names & {name_of(node.targets[0]) for node in constants if _is_prose(node.value.value)}


def _is_prose(text: object) -> bool:
    """Whether a value is a text of several words, and neither shell code nor a format."""
    return isinstance(text, str) and " " in text.strip() and not set(text) & set("\n$=\\")
