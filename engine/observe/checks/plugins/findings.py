"""Turns the result of a Nagios plugin into a finding. No I/O."""

from engine.observe.checks.collector import CheckUnavailableError
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
    Measurement,
)
from engine.observe.checks.plugins.output import PluginOutput
from engine.observe.checks.plugins.settings import CommandCheckConfig

MAX_TEXT_LINES = 4
MAX_QUOTED_CHARS = 240
"""A report shortens a longer summary, which would lose the end of the quotation."""
_SEVERITIES = {0: FindingSeverity.INFO, 1: FindingSeverity.WARNING, 2: FindingSeverity.CRITICAL}
_STATES = {0: "passes", 1: "warns", 2: "is critical"}

RESULT = Check(
    id="command.result",
    title="One of your own checks reports a problem",
    why="What this check tests is outside the limits that you have set for it.",
    condition="Critical if the plugin exits with 2, a warning if it exits with 1, and information "
    "if it exits with 0. In a running instance, a new problem counts once it has repeated after 5 s.",
    unit="",
    permission="root, to run the plugin as another user",
    role=CheckRole.SYMPTOM,
)
NO_RESULT = Check(
    id="command.unknown",
    title="One of your own checks has no result",
    why="A problem that its plugin would report stays unnoticed.",
    condition="A warning if the plugin is missing, unsafe or too slow, or exits with another code "
    "than 0, 1 or 2.",
    unit="",
    role=CheckRole.SYMPTOM,
    opens_incident=False,
)
CHECKS = (RESULT, NO_RESULT)


def plugin_finding(check: CommandCheckConfig, exit_code: int, output: PluginOutput) -> CheckFinding:
    """Return the finding for a plugin that has ended.

    Raises:
        CheckUnavailableError: The exit code states no result.
    """
    status = _quoted(output.status) if output.status else "the plugin printed nothing"
    if exit_code not in _SEVERITIES:
        how = f"exit code {exit_code}" if exit_code > 0 else f"signal {-exit_code}"
        raise CheckUnavailableError(f"The result is unknown ({how}): {status}.")
    # The arguments can hold a password, so the finding has no command that repeats them.
    return CheckFinding(
        check=RESULT.id,
        severity=_SEVERITIES[exit_code],
        object=CheckedObject("command", check.name),
        service=check.service,
        summary=f"The check {check.name} {_STATES[exit_code]}: {status}.",
        value=exit_code,
        next_command=check.next_command if exit_code else "",
        details=(
            *map(_quoted, output.lines[:MAX_TEXT_LINES]),
            *map(_described, output.measurements),
        ),
        measurements=output.measurements,
    )


def no_result_finding(check: CommandCheckConfig, reason: str) -> CheckFinding:
    """Return the finding for a plugin that states no result."""
    return CheckFinding(
        check=NO_RESULT.id,
        severity=FindingSeverity.WARNING,
        object=CheckedObject("command", check.name),
        service=check.service,
        summary=f"The check {check.name} has no result. {reason}",
    )


def _quoted(text: str) -> str:
    """Mark a plugin's text as a log line, which it may be. An LLM then gets it only with consent."""
    return f"“{text[:MAX_QUOTED_CHARS].replace('“', chr(34)).replace('”', chr(34))}”"


def _described(it: Measurement) -> str:
    limits = (("warning", it.warning), ("critical", it.critical))
    listed = ", ".join(f"{name} {limit}" for name, limit in limits if limit)
    return f"{it.label}: {it.value:.15g} {it.unit}".rstrip() + (listed and f" ({listed})")
