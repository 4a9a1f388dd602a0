"""The command that prints the recent output of processes from the journal. No I/O."""

from collections.abc import Sequence

from engine.observe.checks.traffic.recent_output import MAX_LINES, SHOWN_LINES, OutputCommands


def _commands(containers: Sequence[str], pids: Sequence[int]) -> OutputCommands | None:
    if containers:
        return None
    matches = [f"_PID={it}" for it in pids]
    shown = ["journalctl", "--boot", f"--lines={SHOWN_LINES}", *matches]
    options = ["--boot", "--quiet", "--output=short-unix", f"--lines={MAX_LINES}"]
    return OutputCommands([["journalctl", *options, *matches]] if matches else [], shown, b": ")


RECENT_OUTPUT = _commands
