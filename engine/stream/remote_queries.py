"""The allowlist of read-only CLI commands that a remote user may run on the engine. No I/O.

The remote input becomes the arguments of a process. Every allowed option is therefore listed here,
none may name a file, and all others are rejected. The check runs on the client, which can suggest
an alternative, and again on the engine, where it is enforced.
"""

from collections.abc import Mapping, Sequence
from datetime import timedelta

CLIENT_COLUMNS_ENV = "IC_COLUMNS"
"""Environment variable that passes the remote user's terminal width to the command."""
MAX_ARGUMENTS = 64
MAX_CHARACTERS = 4_000
"""Maximum total length of all arguments, which is enough for a long question."""
_ANY = "any"
_FLAG = ""
_STDOUT = "-"
"""The file argument that means standard output."""
_FIND = {"--service": _ANY, "--kind": _ANY}
REMOTE_QUERIES: Mapping[tuple[str, ...], Mapping[str, str]] = {
    ("ask",): {
        "--json": _FLAG,
        "--line": _ANY,
        "--no-llm": _FLAG,
        "--postmortem": _FLAG,
        "--fallback-model": _FLAG,
    },
    ("change", "list"): {
        **_FIND,
        "--json": _STDOUT,
        "--limit": _ANY,
        "--since": _ANY,
        "--until": _ANY,
        "--verdict": _ANY,
    },
    ("change", "show"): {"--json": _FLAG},
    ("incident", "list"): {
        **_FIND,
        "--all": _FLAG,
        "--csv": _STDOUT,
        "--json": _STDOUT,
        "--since": _ANY,
    },
    ("incident", "explain"): {"--json": _FLAG, "--utc": _FLAG},
    ("incident", "show"): {"--json": _FLAG, "--utc": _FLAG},
    ("incident", "investigate"): {"--background": _FLAG, "--fallback-model": _FLAG},
    ("incident", "export"): {"--format": _ANY, "--utc": _FLAG},
    ("incident", "report"): {"--day": _FLAG, "--format": _ANY, "--since": _ANY, "--week": _FLAG},
    ("incident", "runbook"): {**_FIND, "--json": _FLAG, "--limit": _ANY},
    ("notify", "status"): {},
}
"""The allowed options of each command, and the kind of value that each option takes."""


def remote_arguments(arguments: Sequence[str]) -> tuple[str, ...]:
    """Return the ``arguments`` to send to the engine, without ``--connect`` and ``--traceback``."""
    words, rest = [], iter(arguments)
    for word in rest:
        if word == "--connect":
            next(rest, None)
        elif word != "--traceback" and not word.startswith("--connect="):
            words.append(word)
    return tuple(words)


def remote_query_error(words: Sequence[str]) -> str:
    """Return why the given command-line arguments may not run remotely, or an empty string if they may."""
    if len(words) > MAX_ARGUMENTS or sum(map(len, words)) > MAX_CHARACTERS:
        return f"a remote query is limited to {MAX_CHARACTERS} characters"
    command = next((it for it in REMOTE_QUERIES if tuple(words[: len(it)]) == it), None)
    if command is None:
        return f"{' '.join(words[:1])}: works only on the engine's host"
    rest = iter(words[len(command) :])
    for word in rest:
        if not word.startswith("-"):
            continue
        name, has_value, value = word.partition("=")
        takes = REMOTE_QUERIES[command].get(name)
        if takes is None or (takes == _FLAG and has_value):
            return f"{name}: works only on the engine's host{_alternative_hint(name)}"
        if takes and not has_value:
            value = next(rest, "")
        if takes == _STDOUT and value != _STDOUT:
            return f"{name}: a remote query cannot write files; use {name} - > FILE"
    return ""


def _alternative_hint(option: str) -> str:
    return "; use > FILE instead" if option == "--out" else ""


def zone_name(east: timedelta) -> str:
    """Return the POSIX ``TZ`` value for the given offset east of UTC."""
    minutes = round(east.total_seconds() / 60)
    hours, rest = divmod(abs(minutes), 60)
    sign = "-" if minutes > 0 else "+"  # POSIX offsets are positive to the west.
    shown = f"{'+' if minutes >= 0 else '-'}{hours:02}{f'{rest:02}' if rest else ''}"
    return f"<{shown}>{sign}{hours:02}:{rest:02}"
