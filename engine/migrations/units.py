"""Converts the systemd units that earlier releases wrote. No I/O.

All other lines are kept, because they depend on the environment of the installation.
"""

import re
from collections.abc import Sequence

from engine.migrations.command_lines import current_arguments

_COMMAND_LINE = re.compile(r'(?m)^(Exec\w+=.*?main\.py"? )(.*)$')
"""A line that runs the program, and the arguments in it."""


def with_current_arguments(unit: str) -> str:
    """Return the text of a unit with the current names of commands and flags."""

    def converted(line: re.Match[str]) -> str:
        return line[1] + " ".join(current_arguments(line[2].split(" ")))

    return _COMMAND_LINE.sub(converted, unit)


def with_isolation(unit: str) -> str:
    """Return the text of the engine's or the actuator's unit with separate users switched on."""
    unit = with_current_arguments(unit)
    if "--isolate" in unit:
        return unit
    unit = re.sub(r"(?m)^(Exec.* (--owner \S+|--external actuator))", r"\1 --isolate", unit)
    return unit.replace("\nUser=incident-commander\n", "\n") if "--isolate" in unit else unit


def with_oom_directives(unit: str, directives: Sequence[str]) -> str:
    """Replace the setting that made the kernel kill the services first with ``directives``."""
    return unit.replace("\nOOMScoreAdjust=-500\n", "\n".join(["", *directives, ""]))
