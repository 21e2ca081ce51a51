"""Mutants are copies of a module with one small change each. Good tests detect every mutant."""

import ast
import sys
import types
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

import pytest

import etcdctl_remote.plan.quorum_gate

PACKAGE = etcdctl_remote.__name__
SOURCES = {
    name: Path(etcdctl_remote.__path__[0], f"{name.replace('.', '/')}.py")
    for name in ("observed.health", "plan.quorum_view", "plan.quorum_gate")
}
CODES = {name: compile(source.read_text("utf-8"), f"<{name}>", "exec") for name, source in SOURCES.items()}
SWAPPED_COMPARISONS: dict[type[ast.cmpop], type[ast.cmpop]] = {
    ast.Lt: ast.LtE, ast.LtE: ast.Lt, ast.Gt: ast.GtE, ast.GtE: ast.Gt, ast.Eq: ast.NotEq, ast.NotEq: ast.Eq,
    ast.Is: ast.IsNot, ast.IsNot: ast.Is, ast.In: ast.NotIn, ast.NotIn: ast.In,
}  # fmt: skip
SWAPPED_OPERATORS: dict[type[ast.operator], type[ast.operator]] = {
    ast.Add: ast.Sub,
    ast.Sub: ast.Add,
    ast.BitOr: ast.BitAnd,
}


def mutants(path: Path, spared: Collection[str] = ()) -> Iterator[tuple[str, types.CodeType]]:
    """Yield the description and the code of each mutant.

    A mutant changes an operator, a condition or a constant, or leaves out a `yield`, an operand, a filter or an element.
    The classes named in `spared` are not changed.
    """
    tree = ast.parse(path.read_text("utf-8"))
    for place in _places(tree, spared):
        for part in (None,) * _is_changeable(place) + tuple(range(len(_parts(place)))):
            before = {
                name: value[:] if isinstance(value, list) else value for name, value in vars(place).items()
            }
            description = _change(place) if part is None else _drop(place, part)
            ast.fix_missing_locations(place)
            yield f"line {_line(place)}: {description}", compile(tree, f"<{path.stem}>", "exec")
            vars(place).update(before)


def _line(node: ast.AST) -> int:
    return node.target.lineno if isinstance(node, ast.comprehension) else getattr(node, "lineno", 0)


def _places(tree: ast.Module, spared: Collection[str]) -> list[ast.AST]:
    """Find the nodes that can be mutated. Types and decorators are skipped, because they decide nothing at run time."""
    excluded = {
        id(child) for node in ast.walk(tree) for part in _excluded_parts(node) for child in ast.walk(part)
    }
    excluded |= {
        id(child) for node in tree.body if getattr(node, "name", "") in spared for child in ast.walk(node)
    }
    return [
        node for node in ast.walk(tree) if id(node) not in excluded and (_is_changeable(node) or _parts(node))
    ]


def _excluded_parts(node: ast.AST) -> list[ast.AST]:
    match node:
        case ast.FunctionDef():
            annotations_of_arguments = [argument.annotation for argument in node.args.args]
            return [part for part in (*node.decorator_list, node.returns, *annotations_of_arguments) if part]
        case ast.ClassDef():
            return list(node.decorator_list)
        case ast.Subscript(ast.Name("Literal")):
            return [node]
        case ast.If(ast.Name("TYPE_CHECKING")) | ast.TypeAlias():
            return [node]
        case ast.AnnAssign():
            return [node.annotation]
        case _:
            return []


def module(codes: Mapping[str, types.CodeType], package: str) -> types.ModuleType:
    """Run the codes as modules of the package, so that later ones import earlier ones. Return one module with all names."""
    merged = types.ModuleType(package)
    with pytest.MonkeyPatch.context() as patch:
        for name, code in codes.items():
            submodule = types.ModuleType(f"{package}.{name}")
            submodule.__package__ = submodule.__name__.rpartition(".")[0]
            patch.setitem(sys.modules, submodule.__name__, submodule)
            exec(code, submodule.__dict__)  # noqa: S102 (our own module, changed by one word)
            vars(merged).update(vars(submodule))
    return merged


def _parts(node: ast.AST) -> list[ast.expr]:
    """List what can be left out of a node: an operand, a filter, an element."""
    match node:
        case ast.BoolOp(values=parts) | ast.comprehension(ifs=parts):
            return parts
        case (
            ast.Tuple(elts=parts, ctx=ast.Load()) | ast.List(elts=parts, ctx=ast.Load()) | ast.Set(elts=parts)
        ):
            return parts
        case _:
            return []


def _drop(node: ast.AST, number: int) -> str:
    parts = _parts(node)
    description = f"without: {ast.unparse(parts[number])}"
    if isinstance(node, ast.BoolOp):  # replace the operand with the neutral value
        parts[number] = ast.Constant(isinstance(node.op, ast.And))
    else:
        del parts[number]
    return description


def _is_changeable(node: ast.AST) -> bool:
    match node:
        case ast.Constant(value=bool() | int() | float()) | ast.BoolOp() | ast.If() | ast.IfExp():
            return True
        case ast.Compare(ops=[only]):
            return type(only) in SWAPPED_COMPARISONS
        case ast.BinOp(op=operator):
            return type(operator) in SWAPPED_OPERATORS
        case ast.UnaryOp(op=ast.Not()) | ast.Expr(value=ast.Yield() | ast.YieldFrom()):
            return True
        case _:
            return False


def _change(node: ast.AST) -> str:
    match node:
        case ast.Constant(value=bool(value)):
            node.value = not value
            return f"{value} → {not value}"
        case ast.Constant(value=int() | float() as value):
            node.value = value + 1
            return f"{value} → {value + 1}"
        case ast.Compare(ops=[only]):
            node.ops = [SWAPPED_COMPARISONS[type(only)]()]
        case ast.BoolOp():
            node.op = ast.Or() if isinstance(node.op, ast.And) else ast.And()
        case ast.If() | ast.IfExp():
            node.test = ast.UnaryOp(ast.Not(), node.test)
            return f"if {ast.unparse(node.test)}"
        case ast.UnaryOp():
            node.op = ast.Not()
            node.operand = ast.UnaryOp(ast.Not(), node.operand)
        case ast.BinOp(op=operator):
            node.op = SWAPPED_OPERATORS[type(operator)]()
        case ast.Expr():
            statement = ast.unparse(node)
            node.value = ast.Constant(None)
            return f"without: {statement}"
    return ast.unparse(node)


UNCHANGED = module(CODES, PACKAGE)
