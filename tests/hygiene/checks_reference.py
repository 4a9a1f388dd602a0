"""Generates docs/reference/checks.md from the registry: ``python -m tests.hygiene.checks_reference``."""

from collections.abc import Iterator
from pathlib import Path

from engine.checks.model import Check, CheckRole
from engine.checks.registry import GROUPS

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "checks.md"
HEAD = """\
# Checks reference

This page lists every direct check. [Direct checks](../how-to/checks.md) explains how to run the checks and how to ignore a finding.
A finding is a problem that a check reports. Its severity is informational, warning or critical.
The page is generated from the check definitions: run `python -m tests.hygiene.checks_reference` in the repository to update it.
"""


def _effect(check: Check) -> str:
    if check.role is CheckRole.SYMPTOM:
        return "opens an incident"
    cause = "can confirm the root cause"
    return (
        f"opens an incident and {cause} of that incident"
        if check.opens_incident
        else f"{cause} of an incident that is already open"
    )


def _lines() -> Iterator[str]:
    yield HEAD
    for heading, checks in GROUPS.items():
        yield f"## {heading}\n"
        for check in checks:
            yield f"### `{check.id}`\n\n{check.title}. {check.why}\n"
            yield f"- **Condition:** {check.condition}"
            if "critical" in check.condition.lower():
                yield f"- **Effect:** A critical finding of this check {_effect(check)}."
            if check.permission:
                yield f"- **Permissions:** This check needs {check.permission}."
            yield ""


def page() -> str:
    """Return the text of the reference page."""
    return "\n".join(_lines()).rstrip() + "\n"


if __name__ == "__main__":
    PAGE.write_text(page())
