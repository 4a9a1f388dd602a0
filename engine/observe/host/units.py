"""Reads a systemd unit's properties, and the environment and rights that they give it (systemd.exec(5))."""

import errno
import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress

from engine.observe.host import files, identity
from engine.observe.host.effects import ProgramTest
from engine.observe.host.files import regular_text
from engine.observe.host.local import HOST
from engine.observe.host.sandbox import ExecutionContext
from engine.observe.host.users import User, user_with_name

TIMEOUT_S, MAX_FILES = 5.0, 32
_COMMAND = re.compile(r"path=(.+?) ; argv\[\]=(.*?) ; ignore_errors=(\w+)")
_ASSIGNMENT = re.compile(
    r"""^[ \t]*([A-Za-z_]\w*)[ \t]*=[ \t]*(?:'([^']*)'|"((?:\\.|[^"\\])*+)")?((?:\\.|[^\n\\])*+)""",
    re.MULTILINE | re.DOTALL,
)
_OWN_FILES = ("RootDirectory", "RootImage", "TemporaryFileSystem")
MANAGED_DIRECTORIES = {
    "Runtime": "/run",
    "State": "/var/lib",
    "Cache": "/var/cache",
    "Logs": "/var/log",
    "Configuration": "/etc",
}
"""Where systemd creates the directories of settings such as ``RuntimeDirectory=``."""


def read_unit(name: str) -> dict[str, str]:
    """Return a unit's properties, or none if systemd does not answer. Repeated ones have several lines."""
    with suppress(OSError):
        shown = HOST.run(ProgramTest.SYSTEM_QUERY, ("systemctl", "show", "--", name), TIMEOUT_S)
        return properties_in(shown.stdout.decode(errors="replace"))
    return {}


def properties_in(shown: str) -> dict[str, str]:
    """Parse the properties of one unit."""
    found: dict[str, str] = {}
    for line in shown.splitlines():
        key, _, value = line.partition("=")
        found[key] = f"{found[key]}\n{value}" if key in found else value
    return found


def listed(unit: Mapping[str, str], key: str) -> list[str]:
    """Return the words of a property that is a list."""
    try:
        return [re.sub(r"\\([$`])", r"\1", it) for it in shlex.split(unit.get(key, ""))]
    except ValueError:
        return unit.get(key, "").split()


def commands(unit: Mapping[str, str], key: str) -> list[tuple[list[str], bool]]:
    """Return the words of each command in a property, and whether the command must succeed."""
    found = _COMMAND.findall(unit.get(key, ""))
    return [([path, *words.split()[1:]], ignores == "no") for path, words, ignores in found]


def environment_files(unit: Mapping[str, str]) -> Iterator[tuple[str, bool]]:
    """Yield each file with variables, and whether the unit requires it."""
    rows = re.findall(r"(/.*) \(ignore_errors=(\w+)\)", unit.get("EnvironmentFiles", ""))
    for pattern, ignores in rows[:MAX_FILES]:
        for path in files.glob(pattern, MAX_FILES, hidden=True) or [pattern]:
            yield path, ignores == "no"


def unit_user(unit: Mapping[str, str]) -> User | None:
    """Return a unit's user with all its groups, or None if one of them has no account."""
    user = user_with_name(unit.get("User") or "root")
    if user is None or not unit or unit.get("DynamicUser") == "yes":
        return None
    names = (unit.get("Group") or str(user.gid), *listed(unit, "SupplementaryGroups"))
    try:
        gids = [int(it) if it.isdecimal() else identity.group(it).gr_gid for it in names]
    except KeyError:
        return None
    memberships = (it for it in user.groups if it != user.gid and unit.get("User"))
    return User(user.uid, gids[0], tuple(dict.fromkeys((*gids, *memberships))))


def execution_context(unit: Mapping[str, str]) -> ExecutionContext:
    """Return how systemd would start a unit now.

    Raises:
        OSError: The unit's user, files or variables cannot be reproduced.
    """
    if own := next((it for it in _OWN_FILES if unit.get(it)), None):
        raise OSError(errno.ENOTSUP, f"the sandbox cannot reproduce the unit's {own}=")
    if (user := unit_user(unit)) is None:
        raise OSError(errno.ENOENT, "the unit's user or one of its groups has no account")
    setting = unit.get("WorkingDirectory", "")
    if (directory := setting.lstrip("!-")) == "~":
        directory = identity.expand_home(f"~{unit.get('User') or 'root'}")
    if not directory or (setting[0] in "!-" and not files.is_directory(directory)):
        directory = "/"
    hidden = [it.lstrip("-+") for it in listed(unit, "InaccessiblePaths")]
    hidden += ("/home", "/root", "/run/user") if unit.get("ProtectHome") in ("yes", "tmpfs") else ()
    capabilities = tuple(listed(unit, "CapabilityBoundingSet"))
    return ExecutionContext(user, _variables(unit), directory, capabilities, tuple(hidden))


def _variables(unit: Mapping[str, str]) -> dict[str, str]:
    found = {
        f"{kind.upper()}_DIRECTORY": ":".join(f"{base}/{it}" for it in names)
        for kind, base in MANAGED_DIRECTORIES.items()
        if (names := listed(unit, f"{kind}Directory"))
    }
    found |= {
        key: value for key, _, value in (it.partition("=") for it in listed(unit, "Environment"))
    }
    for path, is_required in environment_files(unit):
        text = regular_text(path)
        if text is None and is_required:
            raise OSError(errno.ENOENT, f"the environment file {path} cannot be read")
        for name, single, double, bare in _ASSIGNMENT.findall(text or ""):
            inner = single or re.sub(r'\\(?:\n|(["\\$`]))', r"\1", double)
            found[name] = inner + re.sub(r"\\(?:\n|(.))", r"\1", bare.strip())
    unset = set(listed(unit, "UnsetEnvironment"))
    return {name: it for name, it in found.items() if not {name, f"{name}={it}"} & unset}
