"""An import hook that loads a module with one function, table row or condition removed."""

import sys
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from importlib.abc import MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType

from lab.evaluation.ablation import parts
from lab.evaluation.ablation.parts import AblationPart

PROJECT_PACKAGES = ("engine.", "chaos.", "lab.", "tests.")


@contextmanager
def without(part: AblationPart | None) -> Generator[None]:
    """Within this context, import the project's code with the given piece of code removed.

    Project modules that are imported in the context are unloaded afterwards. Modules that are
    already loaded stay unchanged, so the module that contains that piece must not be loaded yet.
    """
    known = frozenset(sys.modules)
    assert part is None or part.module not in known, f"{part.module} is loaded already"
    finder = None if part is None else _Finder(part)
    if finder is not None:
        sys.meta_path.insert(0, finder)
    try:
        yield
    finally:
        if finder is not None:
            sys.meta_path.remove(finder)
        for name in [
            it for it in sys.modules if it not in known and f"{it}.".startswith(PROJECT_PACKAGES)
        ]:
            _forget(name)


def _forget(name: str) -> None:
    del sys.modules[name]
    package, _, own = name.rpartition(".")
    if package in sys.modules:
        vars(sys.modules[package]).pop(own, None)  # Or the package would still expose it.


class _Finder(MetaPathFinder):
    def __init__(self, part: AblationPart) -> None:
        self._part = part

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return an import spec that loads the module under test with the ablated code removed.

        Return None for all other modules.
        """
        if fullname != self._part.module:
            return None
        found = PathFinder.find_spec(fullname, path, target)
        assert found is not None, fullname
        assert found.origin is not None, fullname
        found.loader = _Loader(fullname, found.origin, self._part)
        return found


class _Loader(SourceFileLoader):
    def __init__(self, fullname: str, path: str, part: AblationPart) -> None:
        super().__init__(fullname, path)
        self._part = part

    def get_code(self, fullname: str) -> CodeType:
        """Compile the module with the ablated code removed, ignoring any cached bytecode."""
        tree = parts.without(self._part, self.get_data(self.path).decode())
        return compile(tree, self.path, "exec", dont_inherit=True)
