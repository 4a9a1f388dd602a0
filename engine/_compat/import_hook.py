"""The import hook that keeps released names of modules, classes, functions and constants working.

A released name gives the same object as the current one, also with ``python -m``, and raises a
``DeprecationWarning`` that names the replacement.
"""

import importlib
import importlib.abc
import importlib.util
import sys
import warnings
from collections.abc import Callable, Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType
from typing import cast

from engine._compat.tables import moved_names, read_rows, renamed_names

MOVED = {row[0]: row[1] for row in read_rows("moved_modules.txt")}
PARTED = {"engine.resources.kubernetes_": "engine._compat.kept.kubernetes"}
"""Which module has what others, with names that begin so, no longer hold."""


def present_name(former: str) -> str | None:
    """The module that is what ``former`` was; None for a name that did not move."""
    parts = former.split(".")
    for length in range(len(parts), 0, -1):
        moved = MOVED.get(".".join(parts[:length]))
        if moved is not None:
            return ".".join((moved, *parts[length:]))
    return None


def _as_asked_for(former: str) -> str:
    """``from package import module`` asks for the module under the name that the package has now."""
    package, _, module = former.rpartition(".")
    return f"{present_name(package) or package}.{module}"


MOVED |= {_as_asked_for(it): name for it, name in MOVED.items() if _as_asked_for(it) != name}
OURS = frozenset({"engine", "controlroom", "chaos", "infra", "lab"})
_DECLARED = "__declared_all__"
"""Holds a module's own ``__all__``, so that the lookup can add the released names on demand."""


def offering(module: str) -> Callable[[str], object]:
    """A package's ``__getattr__`` that also offers what the module of the same name once held."""

    def getattr_(name: str) -> object:
        if name.startswith("__"):
            raise AttributeError(name)
        return getattr(importlib.import_module(module), name)

    return getattr_


def _renamed_in(module: ModuleType, released: str) -> tuple[str, str] | None:
    """Return the defining module and the current name of what ``module`` had as ``released``."""
    rows = () if released.startswith("_") else renamed_names().get(released, ())
    names = vars(module)
    for home, current in rows:
        if current in names and names[current] is getattr(sys.modules.get(home), current, None):
            return home, current
    return None


def _moved_from(module: ModuleType, released: str) -> tuple[str, str] | None:
    """Return the defining module and the current name of what has left ``module``."""
    if released.startswith("_"):
        return None
    renamed = (new for _, new in renamed_names().get(released, ()))
    for current in (released, *renamed):
        if home := moved_names().get((module.__name__, current)):
            return home, current
    return None


def _star_names(module: ModuleType) -> list[str]:
    """Return the names for ``from module import *``, each also in its released spelling."""
    names = vars(module)
    public = names.get(_DECLARED, [it for it in names if not it.startswith("_")])
    renamed = ((it, _renamed_in(module, it)) for it in renamed_names() if it not in names)
    moved = (name for home, name in moved_names() if home == module.__name__)
    return [*public, *moved, *(it for it, found in renamed if found and found[1] in public)]


def _alias_lookup(
    module: ModuleType, fallback: Callable[[str], object] | None
) -> Callable[[str], object]:
    """Return a module ``__getattr__`` that finds what ``module`` defines or imports by its released name."""

    def lookup(name: str) -> object:
        if name == "__all__":
            return _star_names(module)
        if found := _renamed_in(module, name):
            home, current = found
            warnings.warn(f"{name} is now {home}.{current}", DeprecationWarning, stacklevel=2)
            return vars(module)[current]
        if found := _moved_from(module, name):
            home, current = found
            warnings.warn(f"{name} is now {home}.{current}", DeprecationWarning, stacklevel=2)
            return getattr(importlib.import_module(home), current)
        # A submodule is an attribute of its package as soon as any code has imported it.
        moved = MOVED.get(f"{module.__name__}.{name}", "")
        if moved in sys.modules:
            warnings.warn(f"{name} is now {moved}", DeprecationWarning, stacklevel=2)
            return sys.modules[moved]
        if fallback is not None:
            return fallback(name)
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}", name=name)

    return lookup


class _AliasLoader(SourceFileLoader):
    """Loads a module and then gives it the lookup of released names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        names = vars(module)
        if "__all__" in names:
            names[_DECLARED] = names.pop("__all__")
        names["__getattr__"] = _alias_lookup(module, names.get("__getattr__"))


def _spec_with_aliases(fullname: str, path: Sequence[str] | None) -> ModuleSpec | None:
    spec = PathFinder.find_spec(fullname, path)
    if spec is not None and type(spec.loader) is SourceFileLoader:
        spec.loader = _AliasLoader(fullname, spec.loader.path)
    return spec


class FormerNames(importlib.abc.MetaPathFinder, importlib.abc.InspectLoader):
    """Finds a module under the name that it had.

    It is asked first: a package under its former name would else give second copies of its modules.
    """

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """The module's spec under its former name; None where there never was one."""
        if fullname.partition(".")[0] not in OURS:
            return None
        name = present_name(fullname)
        if name in (None, fullname):
            return _spec_with_aliases(fullname, path)
        found = importlib.util.find_spec(_present(fullname))
        if found is None:
            return None
        warnings.warn(f"{fullname} is now {name}", DeprecationWarning, stacklevel=2)
        is_package = found.submodule_search_locations is not None
        return ModuleSpec(fullname, self, origin=found.origin, is_package=is_package)

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """The module itself, not a copy."""
        module = importlib.import_module(_present(spec.name))
        for beginning, kept in PARTED.items():
            if spec.name.startswith(beginning):
                vars(module)["__getattr__"] = _alias_lookup(module, offering(kept))
        self._own_spec = module.__spec__
        return module

    def exec_module(self, module: ModuleType) -> None:
        """Nothing: it was run under its present name. The import system has just renamed it."""
        module.__spec__ = self._own_spec

    def get_code(self, fullname: str) -> CodeType | None:
        """What ``python -m`` runs."""
        name = _present(fullname)
        spec = importlib.util.find_spec(name)
        assert spec is not None
        return cast(importlib.abc.InspectLoader, spec.loader).get_code(name)

    def get_source(self, fullname: str) -> str | None:
        """The present module's source, for tracebacks."""
        spec = importlib.util.find_spec(_present(fullname))
        assert spec is not None
        return cast(importlib.abc.InspectLoader, spec.loader).get_source(_present(fullname))


def _present(former: str) -> str:
    name = present_name(former)
    assert name is not None, former
    return name


def install() -> None:
    """Have former names found from now on; once is enough."""
    if not any(isinstance(finder, FormerNames) for finder in sys.meta_path):
        sys.meta_path.insert(0, FormerNames())
    # A top-level package that installs the hook is already being loaded without it.
    for package in (sys.modules[it] for it in OURS if it in sys.modules):
        if vars(package).get("install") is install:
            vars(package).setdefault("__getattr__", _alias_lookup(package, None))
