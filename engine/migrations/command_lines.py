"""Converts the command lines that earlier releases wrote into units, containers and tasks. No I/O.

A service manager starts such a line before anything could rewrite it, so the program also converts
its own arguments. Only generated spellings are listed.
"""

from collections.abc import Sequence

_COMMANDS = {
    "engine": ("serve", "engine"),
    "actuator": ("serve", "actuator"),
    "agent": ("serve", "agent"),
    "bus": ("serve", "bus"),
    "join": ("node", "join"),
    # An engine of the previous release restarts these two until ``admin upgrade`` replaces it.
    "teller": ("serve", "notifier"),
    "scribe": ("serve", "llm"),
}
_FLAGS = {
    "--run-dir": "--data-dir",
    "--elsewhere": "--external",
    "--hand-to": "--owner",
    "--let-in": "--remote-listen",
    "--door": "--freeze-at",
}


def current_arguments(arguments: Sequence[str]) -> list[str]:
    """Return ``arguments`` with current names, if an earlier release generated them."""
    if not arguments or arguments[0] not in _COMMANDS:
        return list(arguments)
    return [*_COMMANDS[arguments[0]], *(_FLAGS.get(word, word) for word in arguments[1:])]
