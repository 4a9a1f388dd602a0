"""How a service is started, according to its unit or program. No I/O."""

import re
import shlex
from collections.abc import Callable, Collection, Iterable, Mapping

import msgspec

from engine.core.integrations import ExtensionPoint

MAX_WORDS = 256
"""Maximum number of words that are examined in one command."""
_VARIABLE = re.compile(r"\$(?:\{(\w+)\}|(\w+))")
_ASSIGNMENT = re.compile(r"^[ \t]*(?:export[ \t]+)?([A-Za-z_]\w*)[ \t]*=(.*)$", re.MULTILINE)
_NAME = re.compile(r"[A-Za-z_]\w*")
_VOLATILE = re.compile(
    r"_|PWD|OLDPWD|SHLVL|TERM\w*|COLORTERM|COLUMNS|LINES|DISPLAY|MAIL|STY|WINDOW\w*|LS_COLORS|PS\d"
    r"|TRACEPARENT|TRACESTATE|NODE_UNIQUE_ID|(?:SSH|SUDO|XDG|DBUS|TMUX|LC)(?:_\w*)?"
    r"|\w*(?:PID|_FDS?|_SESSION_ID|_INSTANCE_ID|_STARTED|_TIMESTAMP)"
)
"""Variables that differ between two starts, or between the shells from which people start a service."""
MANAGER_VARIABLES = ExtensionPoint[Callable[[Collection[str]], Iterable[str]]]("variables")
"""Each selects, among the names of a process's variables, those that a manager adds for its own use."""


class HostService(msgspec.Struct, frozen=True, kw_only=True):
    """What the settings say about a service on this machine. All fields are empty for a plain process."""

    unit: str = ""
    is_user_unit: bool = False
    owner: str = ""
    """The user whose own systemd or PM2 daemon runs the service."""
    supervisor_socket: str = ""
    program: str = ""
    """The supervisord program, as ``program`` or ``group:program``."""
    release_link: str = ""
    files: tuple[str, ...] = ()
    """Patterns of further configuration files."""
    discover: bool = True
    """Whether to look for more than ``release_link`` and ``files``."""


class Launch(msgspec.Struct, frozen=True, kw_only=True):
    """The commands and the environment with which a service is started."""

    commands: tuple[tuple[str, ...], ...] = ()
    directory: str = ""
    user: str = ""
    variables: Mapping[str, str] = {}
    variable_files: tuple[str, ...] = ()
    """The paths of the files with further variables. They may contain wildcards."""
    can_reload: bool = False


def split_words(text: str) -> tuple[str, ...]:
    """Split a command into words as a shell does, or at spaces if its quotes are unbalanced."""
    try:
        return tuple(shlex.split(text)[:MAX_WORDS])
    except ValueError:
        return tuple(text.split()[:MAX_WORDS])


def expand_words(words: Iterable[str], variables: Mapping[str, str]) -> tuple[str, ...]:
    """Replace the known variables in a command. As in systemd, a word ``$NAME`` can become several."""
    expanded: list[str] = []
    for word in words:
        if word.startswith("$") and word[1:].isidentifier():
            expanded += split_words(variables.get(word[1:], ""))
        else:
            expanded.append(_VARIABLE.sub(lambda it: variables.get(it[1] or it[2], it[0]), word))
    return tuple(expanded[:MAX_WORDS])


def parse_variables(text: str) -> dict[str, str]:
    """Return the variables that a file with ``NAME=value`` lines sets."""
    return {name: value.strip().strip("'\"") for name, value in _ASSIGNMENT.findall(text)}


def process_variables(environ: str) -> dict[str, str] | None:
    """Return the lasting variables in ``/proc/PID/environ``, or None if the process has overwritten them.

    Servers such as nginx and PostgreSQL reuse this memory for their process titles.
    """
    entries = [it.partition("=") for it in environ.removesuffix("\0").split("\0")]
    if not _NAME.fullmatch(entries[0][0]) or not all(it[1] for it in entries):
        return None
    found = {name: value for name, _, value in entries}
    own = {name for added in MANAGER_VARIABLES.all.values() for name in added(found)}
    return {
        name: it for name, it in found.items() if not (name in own or _VOLATILE.fullmatch(name))
    }


def format_variables(variables: Mapping[str, str]) -> bytes:
    """Return one ``NAME=value`` line for each variable, sorted by name."""
    lines = (f"{name}={value}".replace("\n", "\\n") for name, value in sorted(variables.items()))
    return "".join(f"{it}\n" for it in lines).encode(errors="replace")
