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
“If critical” says whether a critical finding opens an incident, and whether it can confirm the root cause of an open one.
The page is generated from the check definitions: run `python -m tests.hygiene.checks_reference` in the repository to update it.
"""


def _effect(check: Check) -> str:
    if check.role is CheckRole.SYMPTOM:
        return "opens an incident"
    return "opens an incident, confirms a cause" if check.opens_incident else "confirms a cause"


def _lines() -> Iterator[str]:
    yield HEAD
    for heading, checks in GROUPS.items():
        yield f"## {heading}\n"
        for check in checks:
            yield f"### `{check.id}`\n\n{check.title}. {check.why}\n"
            yield f"- **Condition:** {check.condition}"
            if "critical" in check.condition.lower():
                yield f"- **If critical:** {_effect(check)}"
            if check.permission:
                yield f"- **Needs:** {check.permission}"
            yield ""


def page() -> str:
    """Return the text of the reference page."""
    return "\n".join(_lines()).rstrip() + "\n"


if __name__ == "__main__":
    PAGE.write_text(page())
