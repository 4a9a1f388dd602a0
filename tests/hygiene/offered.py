"""A program's public API: its modules, classes and functions with their signatures.

The source is parsed instead of imported, which is faster and does not need an old release's
dependencies. A signature is written as ``(path, limit=, *, mode=)``, where ``=`` marks a default.
"""

import ast
import gc
import io
import subprocess
import tarfile
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[2]
PROGRAM = ("engine", "controlroom", "chaos", "infra", "lab", "main.py")
ANYTHING = "(...)"
"""Signature of a class whose constructor comes from another library."""
FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
ENUMS = {"Enum", "IntEnum", "StrEnum"}
OF_FIELDS = {"Struct", "NamedTuple"}

Definition = ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef


class Place(NamedTuple):
    """The location of a definition."""

    module: str
    node: Definition


class Module(NamedTuple):
    """The names in one module."""

    defined: dict[str, Definition]
    imported: dict[str, tuple[str, str]]
    """Source module and original name of each import. The name is empty for a module import."""
    exported: frozenset[str]
    beside: str
    """The module whose names this one re-exports. See ``engine._compat.import_hook.offering``."""


class Program:
    """The source code of a release or of the working tree."""

    def __init__(self, sources: Iterable[tuple[str, bytes]]) -> None:
        # Garbage collection would take half of the time and find nothing.
        gc.disable()
        try:
            self.modules = {
                path.removesuffix(".py").removesuffix("/__init__").replace("/", "."): _read(source)
                for path, source in sources
            }
        finally:
            gc.enable()

    @classmethod
    def at(cls, commit: str) -> "Program":
        listing = ["git", "ls-tree", "--name-only", commit, "--", *PROGRAM]
        parts = subprocess.run(listing, cwd=ROOT, capture_output=True, check=True, text=True)
        command = ["git", "archive", commit, "--", *parts.stdout.split()]
        packed = subprocess.run(command, cwd=ROOT, capture_output=True, check=True).stdout
        with tarfile.open(fileobj=io.BytesIO(packed)) as files:
            found = [(it.name, files.extractfile(it)) for it in files if it.name.endswith(".py")]
            return cls((path, file.read()) for path, file in found if file is not None)

    @classmethod
    def of_today(cls) -> "Program":
        paths = [ROOT / "main.py", *(it for part in PROGRAM for it in (ROOT / part).rglob("*.py"))]
        return cls((str(it.relative_to(ROOT)), it.read_bytes()) for it in paths)

    def find(self, module: str, name: str) -> Place | None:
        """Return where a name is defined, or None if it is missing or from another library."""
        there = self.modules.get(module)
        if there is None:
            return None
        first, _, rest = name.partition(".")
        if first in there.defined:
            return Place(module, there.defined[first])
        if first in there.imported:
            origin, original = there.imported[first]
            return self.find(*((f"{origin}.{original}", rest) if rest else (origin, original)))
        return self.find(there.beside, name)

    def taken(self, module: str, name: str) -> str | None:
        """Return the signature of a name from ``offers``, or None if the module lacks it."""
        owner, _, member = name.partition(".")
        place = self.find(module, owner)
        return self.takes(place, member) if place is not None else None

    def offers(self, module: str) -> dict[str, str]:
        """Return a module's public names with their signatures, which are empty for non-callables.

        A class's members follow the class, each prefixed with a dot.
        """
        there = self.modules[module]
        passed_on = there.exported & there.imported.keys()
        offered = {name: "" for name in passed_on if self.find(module, name) is not None}
        for name, node in there.defined.items():
            if not name.startswith("_"):
                place = Place(module, node)
                offered[name] = self.takes(place) or ""
                offered |= {f"{name}.{it}": taken for it, taken in self._shown(place)}
        return offered

    def takes(self, place: Place, member: str = "") -> str | None:
        """Return the signature of a function, a class or its ``member``, or None if it is missing."""
        node = place.node
        if not isinstance(node, ast.ClassDef):
            return _taken(node)
        bases = self._bases(place)
        own = _members(node)
        if member or "__init__" in own:
            found = [own.get(member or "__init__")]
            found += [self.takes(base, member) for base in bases.values() if base is not None]
            return next((it for it in found if it is not None), None)
        if bases.keys() & {"Protocol", *ENUMS}:
            return ""
        fields = self._fields(place)
        if fields is not None:
            by_name = [it[1:] for it in fields.values() if it.startswith("*")]
            by_place = [it for it in fields.values() if not it.startswith("*")]
            return _written([*by_place, *(["*", *by_name] if by_name else [])])
        ours = [self.takes(base) for base in bases.values() if base is not None]
        return ours[0] if ours else ANYTHING if bases.keys() - {"Generic"} else "()"

    def _shown(self, place: Place) -> Iterator[tuple[str, str]]:
        """Yield a class's members, except constants and constructor parameters."""
        if isinstance(place.node, ast.ClassDef):
            fields = self._fields(place) or {}
            is_enum = bool(self._bases(place).keys() & ENUMS)
            for name, taken in _members(place.node).items():
                if name[0] != "_" and name not in fields and (is_enum or not name.isupper()):
                    yield name, taken

    def _bases(self, place: Place) -> dict[str, Place | None]:
        assert isinstance(place.node, ast.ClassDef)
        names = [ast.unparse(it).partition("[")[0] for it in place.node.bases]
        return {it.rpartition(".")[2]: self.find(place.module, it) for it in names}

    def _fields(self, place: Place) -> dict[str, str] | None:
        """Return the fields that a generated constructor takes, with a star if keyword-only."""
        node = place.node
        if not isinstance(node, ast.ClassDef):
            return None
        bases = self._bases(place)
        inherited = [self._fields(it) for it in bases.values() if it is not None]
        known = [it for it in inherited if it is not None]
        if not known and not bases.keys() & OF_FIELDS and "dataclass" not in _decorators(node):
            return None
        star = "*" if any(it.arg == "kw_only" for it in node.keywords) else ""
        fields = {name: word for each in known for name, word in each.items()}
        for it in node.body:
            if isinstance(it, ast.AnnAssign) and "ClassVar" not in ast.unparse(it.annotation):
                name = ast.unparse(it.target)
                fields[name] = f"{star}{name}{'=' * _has_default(it)}"
        return fields


def _read(source: bytes) -> Module:
    there = Module({}, {}, frozenset(), "")
    for node in ast.parse(source).body:
        _empty(node)
        match node:
            case ast.ClassDef() | ast.FunctionDef() | ast.AsyncFunctionDef():
                there.defined[node.name] = node
            case ast.ImportFrom(module=str(origin)):
                for it in node.names:
                    there.imported[it.asname or it.name] = origin, it.name
            case ast.Assign(targets=[ast.Name("__all__")]):
                there = there._replace(exported=frozenset(ast.literal_eval(node.value)))
            case ast.Assign(targets=[ast.Name("__getattr__")], value=ast.Call(args=[only])):
                there = there._replace(beside=ast.literal_eval(only))
            case ast.Assign(targets=[ast.Name(name)], value=ast.Name(other)):
                if other in there.defined:
                    there.defined[name] = there.defined[other]
                elif other in there.imported:
                    there.imported[name] = there.imported[other]
            case _:
                pass
    return there


def _empty(node: ast.AST) -> None:
    """Drop function bodies to save memory. Keep constructors, which define the attributes."""
    if isinstance(node, FUNCTIONS) and node.name != "__init__":
        node.body.clear()
    elif isinstance(node, ast.ClassDef):
        for it in node.body:
            _empty(it)


@cache
def _members(node: ast.ClassDef) -> dict[str, str]:
    """Return a class's own members with their signatures, which are empty for non-callables."""
    found = {}
    for it in node.body:
        if isinstance(it, FUNCTIONS):
            decorators = _decorators(it)
            if it.name == "__init__":
                found |= dict.fromkeys(_kept_by(it), "")
            if decorators & {"property", "cached_property", "setter"}:
                found[it.name] = ""
            else:
                found[it.name] = _taken(it, after="staticmethod" not in decorators)
        elif isinstance(it, ast.Assign | ast.AnnAssign):
            target = it.targets[0] if isinstance(it, ast.Assign) else it.target
            names = target.elts if isinstance(target, ast.Tuple) else [target]
            found |= dict.fromkeys(map(ast.unparse, names), "")
    return found


def _kept_by(constructor: ast.AST) -> Iterator[str]:
    for it in ast.walk(constructor):
        match it:
            case ast.Attribute(ast.Name("self"), name, ast.Store()):
                yield name


def _taken(node: ast.FunctionDef | ast.AsyncFunctionDef, *, after: bool = False) -> str:
    """Return a function's signature, without the first parameter if ``after`` is set."""
    it = node.args
    by_place = [each.arg for each in (*it.posonlyargs, *it.args)]
    needed = len(by_place) - len(it.defaults)
    words = [name + "=" * (place >= needed) for place, name in enumerate(by_place)][after:]
    if it.vararg is not None or it.kwonlyargs:
        words.append(f"*{it.vararg.arg if it.vararg is not None else ''}")
    named = zip(it.kwonlyargs, it.kw_defaults, strict=True)
    words += [each.arg + "=" * (default is not None) for each, default in named]
    return _written([*words, *([f"**{it.kwarg.arg}"] if it.kwarg is not None else [])])


def _has_default(field: ast.AnnAssign) -> bool:
    match field.value:
        case ast.Call(func=ast.Name("field") | ast.Attribute(attr="field"), keywords=given):
            return any(str(it.arg).startswith("default") for it in given)
    return field.value is not None


def _decorators(node: Definition) -> set[str]:
    return {ast.unparse(it).partition("(")[0].rpartition(".")[2] for it in node.decorator_list}


def _written(words: Iterable[str]) -> str:
    return f"({', '.join(words)})"
