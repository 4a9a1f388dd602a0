"""Discovery of the parts of a module that can be removed for ablation, from its AST. No I/O.

A part is a function that can be made to return a neutral value, a row of a table, or a condition.
The rest of the code is unchanged, so production code needs no switches.
"""

import ast
import re
from collections.abc import Callable, Iterator
from enum import StrEnum
from functools import partial
from typing import NamedTuple

_EMPTY = {
    "bool": "False",
    "int": "0",
    "float": "0.0",
    "str": "''",
    "None": "None",
    "list": "[]",
    "dict": "{}",
    "set": "set()",
    "frozenset": "frozenset()",
    "tuple": "()",
    "Sequence": "()",
    "Collection": "()",
    "Iterable": "()",
    "Mapping": "{}",
    "Counter": "Counter()",
    "Iterator": "iter(())",
}
"""The neutral return expression for each return type."""
_LISTS = ("list", "Sequence", "Iterable", "tuple", "Collection")
MAX_NAME_CHARS = 60
"""Maximum number of characters of a condition that appear in a part's name."""
_TOKEN = re.compile(
    r"\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\((?:\?(?:<?[=!]|[a-zA-Z-]*:|P?<\w+>))?|[|)]", re.DOTALL
)
"""Matches an escape sequence, a character class, a group start, a ``|`` or a group end."""


class AblationKind(StrEnum):
    """The kind of code that an ablation test removes: a function, a table row or a condition."""

    RULE = "rule"
    ROW = "row"
    DETAIL = "detail"
    """A condition, or one alternative of a regular expression."""


class AblationPart(NamedTuple):
    """A function, table row or condition that can be removed for ablation."""

    module: str
    position: int
    """The part's index within its module."""
    kind: AblationKind
    name: str
    """The part's name, such as ``diagnosis.metrics._silent``.

    Conditions and rows extend the name of their function or table.
    """
    function: str
    """The function that is or contains the part. Empty for a part of a table."""
    lines: int


class _Removal(NamedTuple):
    kind: AblationKind
    name: str
    node: ast.AST
    leave_out: Callable[[], None]
    """Removes the part from the AST in place."""
    function: str = ""


def parts_in(module: str, source: str) -> list[AblationPart]:
    """Return the functions, table rows and conditions of a module that ablation can remove.

    They are in source order.
    """
    return [
        AblationPart(module, index, it.kind, it.name, it.function, _lines(it.node))
        for index, it in enumerate(_removals(module, ast.parse(source)))
    ]


def without(part: AblationPart, source: str) -> ast.Module:
    """Parse ``source`` and return its AST with the given function, table row or condition removed."""
    tree = ast.parse(source)
    [*_removals(part.module, tree)][part.position].leave_out()
    return ast.fix_missing_locations(tree)


def _lines(node: ast.AST) -> int:
    first = next(iter(getattr(node, "decorator_list", ())), node)
    return int(getattr(node, "end_lineno", 0)) - int(getattr(first, "lineno", 0)) + 1


def _removals(module: str, tree: ast.Module) -> Iterator[_Removal]:
    name = module.partition(".")[2]
    for node in tree.body:
        match node:
            case (
                ast.Assign(value=value, targets=[ast.Name(id=table)])
                | ast.AnnAssign(value=ast.expr() as value, target=ast.Name(id=table))
            ) if not table.startswith("__"):
                yield from _rows(value, f"{name}.{table}")
                for it in ast.walk(value):
                    yield from _regex_alternatives(it, f"{name}.{table}")
            case _:
                yield from _removals_in(node, name)


def _removals_in(node: ast.AST, name: str, function: str = "") -> Iterator[_Removal]:
    """Yield the functions and conditions in an AST node that ablation can remove."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return  # Skip docstrings.
    if isinstance(node, ast.FunctionDef | ast.ClassDef):
        name = f"{name}.{node.name}"
    if isinstance(node, ast.FunctionDef):
        function = name
        if (empty := _neutral_result(node)) is not None:
            stub_body = partial(setattr, node, "body", ast.parse(f"return {empty}").body)
            yield _Removal(AblationKind.RULE, name, node, stub_body, name)
    for child in ast.iter_child_nodes(node):
        for it in (*_conditions(child, name), *_regex_alternatives(child, name)):
            yield it._replace(function=function)
        yield from _removals_in(child, name, function)


def _neutral_result(function: ast.FunctionDef) -> str | None:
    """Return a Python expression that ``function`` can return to have no effect, or None.

    The expression depends on the return type, such as ``False`` for ``bool`` or ``[]`` for a list.
    """
    if function.returns is None or function.name.startswith("__"):
        return None
    outer, _, inner = ast.unparse(function.returns).partition("[")
    # For a function that filters or reweights a list, the neutral result is its input.
    for argument in function.args.args:
        given = ast.unparse(argument.annotation).partition("[") if argument.annotation else ("",)
        if inner and given[0] in _LISTS and given[-1] == inner:
            return f"list({argument.arg})" if outer == "list" else argument.arg
    if ast.unparse(function.returns).endswith("| None"):
        return "None"
    return _EMPTY.get(outer)


def _rows(value: ast.expr, name: str) -> Iterator[_Removal]:
    """Yield one ablation for each entry of a dict, list or tuple literal, including nested ones.

    A literal set of words is removed as a whole.
    """
    match value:
        case ast.Dict(keys=keys, values=values):
            for key, row in zip(tuple(keys), tuple(values), strict=True):
                if key is not None:
                    own = f"{name}[{ast.unparse(key)}]"
                    yield _Removal(AblationKind.ROW, own, row, partial(_drop_key, value, key))
                    yield from _rows(row, own)
        case ast.Tuple(elts=rows) | ast.List(elts=rows) if len(rows) > 1:
            for row in tuple(rows):
                if isinstance(row, ast.Starred):
                    yield from _rows(row.value, name)
                else:
                    yield _Removal(
                        AblationKind.ROW, f"{name}[{_short(row)}]", row, partial(rows.remove, row)
                    )
        case ast.Call(args=[ast.List(elts=words) | ast.Set(elts=words) as listed]):
            drop = partial(setattr, value, "args", [])
            yield _Removal(AblationKind.ROW, f"{name}, {len(words)} words", listed, drop)
        case _:
            pass


def _drop_key(table: ast.Dict, key: ast.expr) -> None:
    index = table.keys.index(key)
    del table.keys[index], table.values[index]


def _regex_alternatives(node: ast.AST, name: str) -> Iterator[_Removal]:
    """Yield one ablation for each ``|`` alternative in a regular expression literal."""
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        for text, rest in alternatives(node.value):
            own = f"{name}: /{text[:MAX_NAME_CHARS]}/"
            yield _Removal(AblationKind.DETAIL, own, node, partial(setattr, node, "value", rest))


def _conditions(node: ast.AST, name: str) -> Iterator[_Removal]:
    """Yield one ablation for each condition in an AST node.

    An ablation disables an ``if``, drops a comprehension filter, or drops an operand of ``and`` or ``or``.
    """
    match node:
        case ast.If(test=test) | ast.IfExp(test=test):
            never = partial(setattr, node, "test", ast.Constant(value=False))
            yield _Removal(AblationKind.DETAIL, f"{name}: if {_short(test)}", test, never)
        case ast.comprehension(ifs=ifs):
            for it in tuple(ifs):
                own = f"{name}: only if {_short(it)}"
                yield _Removal(AblationKind.DETAIL, own, it, partial(ifs.remove, it))
        case ast.BoolOp(op=op, values=values):
            word = "and" if isinstance(op, ast.And) else "or"
            for it in tuple(values):
                own = f"{name}: {word} {_short(it)}"
                yield _Removal(AblationKind.DETAIL, own, it, partial(_drop_value, values, it))
        case _:
            pass


def _drop_value(values: list[ast.expr], value: ast.expr) -> None:
    values.remove(value)
    if len(values) == 1:
        values.append(values[0])  # A BoolOp needs two operands, so repeat the remaining one.


def _short(node: ast.AST) -> str:
    return ast.unparse(node)[:MAX_NAME_CHARS]


def alternatives(pattern: str) -> Iterator[tuple[str, str]]:
    """Yield each alternative of ``pattern`` together with the pattern without it.

    ``pattern`` may be a fragment of a regular expression. Groups that do not end in it are skipped.
    """
    groups = [[0]]
    """For each open group, its start offset and the offsets of its ``|`` characters."""
    for token in _TOKEN.finditer(pattern):
        match token[0][0]:
            case "(":
                groups.append([token.end()])
            case "|":
                groups[-1].append(token.start())
            case ")":
                yield from _of_group(pattern, groups.pop(), token.start())
                # The closed group started in an earlier fragment, and so did all enclosing groups.
                groups = groups or [[token.end()]]
            case _:
                pass
    if len(groups) == 1 and groups[0][0] == 0:
        yield from _of_group(pattern, groups[0], len(pattern))


def _of_group(pattern: str, bars: list[int], end: int) -> Iterator[tuple[str, str]]:
    if len(bars) == 1:
        return
    begin, first, *_ = bars
    yield pattern[begin:first], pattern[:begin] + pattern[first + 1 :]
    for bar, after in zip(bars[1:], [*bars[2:], end], strict=True):
        yield pattern[bar + 1 : after], pattern[:bar] + pattern[after:]
