"""The registry of integrations, through which general code learns about particular technologies.

Each package in ``engine/integrations/`` is one technology. Its ``__init__.py`` declares how the
technology is recognised, and imports nothing else. Each further module with the name of an
``ExtensionPoint`` is found here and imported when it is first needed. Only this product's own
directories are searched, because the code may run as root.
"""

import posixpath
import re
from collections.abc import Callable, Iterable, Mapping
from enum import StrEnum
from functools import cache, cached_property
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

_DIRECTORY = Path(__file__).parents[1] / "integrations"
_MODULES = {
    directory.name: frozenset(it.stem for it in directory.glob("*.py"))
    for directory in sorted(_DIRECTORY.iterdir())
    if (directory / "__init__.py").is_file()
}


class Role(StrEnum):
    """What a technology does in a fleet."""

    PROXY = "proxy"
    """It accepts HTTP requests, and serves files or passes the requests on."""
    STORE = "store"
    PLATFORM = "platform"
    """It starts and stops services."""
    SERVER = "server"
    """Any other server."""


class Integration(NamedTuple):
    """How one technology is recognised."""

    title: str
    """The name for people, such as ``PostgreSQL``."""
    role: Role
    programs: str = ""
    """A regular expression for the names of its executables and processes."""
    ports: tuple[int, ...] = ()
    """The ports that are registered for its own protocol."""
    pools: str = ""
    """For a connection pooler, the integration whose protocol it speaks."""
    foreign_options: tuple[str, ...] = ()
    """Options with which only another program of the same name runs as a server."""


@cache
def integrations() -> Mapping[str, Integration]:
    """Return all integrations by the names of their directories."""
    return {it: import_module(f"engine.integrations.{it}").INTEGRATION for it in _MODULES}


def integration_of(program: str, role: Role | None = None) -> str | None:
    """Return the name of the integration with this executable or process name, or None."""
    name = posixpath.basename(program)
    for key, it in integrations().items():
        if role in (None, it.role) and it.programs and re.fullmatch(it.programs, name):
            return key
    return None


def is_namesake(program: str, arguments: Callable[[], Iterable[str]]) -> bool:
    """Check whether a process only has the name of an integration's program, as BusyBox's ``httpd`` has."""
    key = integration_of(program)
    options = integrations()[key].foreign_options if key else ()
    return bool(options) and any(it.startswith(options) for it in arguments())


def integrations_with(*modules: str) -> list[str]:
    """Return the names of the integrations that have all these modules, without importing any."""
    return [name for name, found in _MODULES.items() if found.issuperset(modules)]


def import_part(name: str, module: str) -> ModuleType:
    """Return one module of an integration."""
    return import_module(f"engine.integrations.{name}.{module}")


class ExtensionPoint[Part]:
    """One thing that integrations can provide: the constant ``MODULE`` in their file ``module.py``."""

    def __init__(self, module: str) -> None:
        self._module = module

    def of(self, name: str | None) -> Part | None:
        """Return the part of one integration, or None if it has none. No other one is imported."""
        has_part = name is not None and self._module in _MODULES.get(name, ())
        return self._load(name) if name and has_part else None

    def for_program(self, program: str) -> Part | None:
        """Return the part of the integration with this executable or process name, or None."""
        return self.of(integration_of(program))

    @cached_property
    def all(self) -> Mapping[str, Part]:
        """The parts by the names of their integrations, in alphabetical order."""
        return {it: self._load(it) for it in integrations_with(self._module)}

    def _load(self, name: str) -> Part:
        part: Part = getattr(import_part(name, self._module), self._module.upper())
        return part
