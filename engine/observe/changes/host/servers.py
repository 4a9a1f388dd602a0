"""Where common servers keep their configuration, and how they check and reload it. No I/O."""

import posixpath
import re
from collections.abc import Sequence
from enum import Enum, auto

import msgspec

from engine.core.integrations import ExtensionPoint


class Loading(Enum):
    """What shows that a service has read a file since the file was edited."""

    AT_ONCE = auto()
    MAIN_PROCESS = auto()
    """The main process has started since."""
    ANY_WORKER = auto()
    """A process has started since. The server starts workers only when it reloads."""
    ALL_WORKERS = auto()
    """All workers have started since. The server also starts workers under load."""
    ACCESS = auto()
    """The file has been read since. The server reloads without new processes."""
    UNKNOWN = auto()
    """A process has started since, or the file has been read."""


class Server(msgspec.Struct, frozen=True, kw_only=True):
    """The conventions of one server program."""

    name: str
    programs: str
    """A regular expression for the names of the server's executables."""
    defaults: tuple[str, ...] = ()
    """The files that the server reads if no argument names one. ``{version}`` is from its name.

    Those of a reverse proxy are in its ``ProxyProgram``.
    """
    file_options: tuple[str, ...] = ()
    prefix_options: tuple[str, ...] = ()
    """The options that name the directory to which other paths are relative."""
    prefix_files: tuple[str, ...] = ()
    """The files that the server reads in that directory."""
    further: tuple[str, ...] = ()
    """The files that the server always reads."""
    check: tuple[str, ...] = ()
    """The arguments with which the server checks its configuration and exits."""
    check_options: tuple[str, ...] = ()
    """Further options with a value that the check needs as the server got them."""
    loading: Loading = Loading.MAIN_PROCESS
    is_web_server: bool = False
    runs_code: bool = True
    """Whether the server can load an application into its own processes, as Apache does with PHP."""
    entry_points: dict[str, str] = {}
    """The scripts with which container images start the server, each with the program that checks."""
    reload_signal: str = ""
    """The name of the signal that makes the main process reload its configuration."""
    reload_options: tuple[str, ...] = ()
    """The signal has that effect only if the server was started with one of these, if there are any."""
    can_run_php: bool = False
    """Whether the server runs the PHP scripts in its document roots itself, unless it passes them on."""
    packaged_check: str = ""
    """The script that checks the configuration instead of a program in ``/usr/sbin``, if it is installed."""


SERVERS = ExtensionPoint[Server]("server")
_GENERAL_PROGRAMS = re.compile(
    r"(?:python|pypy|ruby|perl|php|node|nodejs|bun|deno|java|dotnet|beam\.smp|lua|(?:ba|da|z|k)?sh"
    r"|env|sudo|su|runuser|setpriv|nice|flock|sleep|timeout|npm|yarn|bundle|uv|docker|podman)[\d.]*"
)


def server_of(program: str) -> Server | None:
    """Return the conventions of the server with this executable, or None for other programs."""
    name = posixpath.basename(program)
    return next((it for it in SERVERS.all.values() if re.fullmatch(it.programs, name)), None)


def is_general_program(program: str) -> bool:
    """Check whether an executable is an interpreter or a wrapper, whose name says nothing about a service."""
    return _GENERAL_PROGRAMS.fullmatch(posixpath.basename(program)) is not None


def options_in(words: Sequence[str], names: Sequence[str]) -> list[tuple[str, str]]:
    """Return each of the named options in a command with its value, from ``-c X`` or ``--config=X``."""
    found: list[tuple[str, str]] = []
    for word, following in zip(words, (*words[1:], ""), strict=False):
        name, has_value, value = word.partition("=")
        if name in names and (value or following):
            found.append((name, value if has_value else following))
    return found


def check_arguments(server: Server, words: Sequence[str], directory: str) -> tuple[str, ...]:
    """Return the arguments that check the configuration of a server that was started with ``words``."""
    paths = (*server.prefix_options, *server.file_options)
    has_prefix = bool(options_in(words, server.prefix_options))
    arguments = list(server.check)
    for name, value in options_in(words, (*paths, *server.check_options)):
        is_from_directory = name in server.prefix_options or (name in paths and not has_prefix)
        arguments += (name, posixpath.join(directory or "/", value) if is_from_directory else value)
    return tuple(arguments)
