"""The commands that print the recent output of containers. No I/O."""

from collections.abc import Sequence

from engine.observe.checks.traffic.recent_output import MAX_LINES, SHOWN_LINES, OutputCommands

MAX_CONTAINERS = 4


def _commands(containers: Sequence[str], _pids: Sequence[int]) -> OutputCommands | None:
    if not containers:
        return None
    command = ["docker", "logs", "--timestamps", f"--tail={MAX_LINES}", "--"]
    shown = ["docker", "logs", f"--tail={SHOWN_LINES}", containers[0][:12]]
    return OutputCommands([[*command, it] for it in containers[:MAX_CONTAINERS]], shown)


RECENT_OUTPUT = _commands
