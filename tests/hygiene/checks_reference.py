"""Generates docs/reference/checks.md from the registry: ``python -m tests.hygiene.checks_reference``."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

from engine.observe.checks.model import Check, CheckRole
from engine.observe.checks.registry import GROUPS

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "checks.md"
HEAD = """\
# Checks reference

This page lists every [direct check](../how-to/checks.md). A problem that a check reports is a finding, which is informational, a warning or critical.
A critical finding opens an incident, and can confirm the root cause of an open one. A check that is marked *symptom* only opens one, and a check that is marked *explanation* only confirms a cause.
To regenerate the page, run `python -m tests.hygiene.checks_reference`.
"""
SEVERITY = re.compile(
    r"The finding is (?:also |only )?(?:a )?(critical|warning|informational) if,? (.+)"
)
SEVERAL_CONDITIONS = re.compile(r"\b(critical|warning|informational|or if)\b")
EXPLANATION = "It explains an incident, but opens none."
"""The sentence that the mark *explanation* replaces."""
MIN_SHARED_WORDS = 12
"""A shorter sentence is easier to read again than to look up."""
MIN_ALIKE = 3
"""So many checks with one condition are listed below that condition."""


def _mark(check: Check) -> str:
    # Some checks only refer to the thresholds of another, which can be critical.
    if not re.search("critical|thresholds are", check.condition.lower()):
        return ""
    if check.role is CheckRole.SYMPTOM:
        return " (*symptom*)"
    return "" if check.opens_incident else " (*explanation*)"


def _sentences(check: Check) -> list[str]:
    sentences = re.split(r"(?<=\.) (?=[A-Z`])", check.condition)
    return [it for it in sentences if it != EXPLANATION or check.opens_incident]


def _names(checks: Sequence[Check], group: Sequence[Check]) -> str:
    """Name ``checks``, by their common prefix if no other check of the group has it."""
    if len(checks) == len(group):
        return "all these checks"
    names: dict[str, None] = {}
    for check in checks:
        prefix = check.id.partition(".")[0] + "."
        family = [it for it in group if it.id.startswith(prefix)]
        is_whole = len(family) > 1 and all(it in checks for it in family)
        names[f"`{prefix}*`" if is_whole else f"`{check.id}`"] = None
    return ", ".join(names)


def _by(checks: Iterable[Check], keys: Callable[[Check], list[str]]) -> dict[str, list[Check]]:
    """Return the checks that have each key, in their order."""
    found: dict[str, list[Check]] = {}
    for check in checks:
        for key in keys(check):
            found.setdefault(key, []).append(check)
    return found


def _permissions(group: Sequence[Check]) -> Iterator[str]:
    needs = _by(group, lambda it: [it.permission] if it.permission else [])
    if len(needs) == 1:
        [(permission, checks)] = needs.items()
        subject = f"`{checks[0].id}` needs" if len(checks) == 1 else f"{_names(checks, group)} need"
        yield f"{_capitalised(subject)} {permission}.\n"
    elif needs:
        yield "| check | needs |\n| --- | --- |"
        yield from (f"| {_names(checks, group)} | {it} |" for it, checks in needs.items())
        yield ""


def _capitalised(text: str) -> str:
    return text[0].upper() + text[1:]


def _conditions(sentences: list[str]) -> Iterator[str]:
    """Yield the condition of each severity with a label, and the sentences between them."""
    others: list[str] = []
    for sentence in sentences:
        found = SEVERITY.fullmatch(sentence)
        if found is None or SEVERAL_CONDITIONS.search(found[2]):
            others.append(sentence)
            continue
        if others:
            yield " ".join(others)
            others = []
        label = f"{found[1]} instead" if sentence.startswith("The finding is only") else found[1]
        yield f"**{_capitalised(label)}:** {_capitalised(found[2])}"
    if others:
        yield " ".join(others)


def _section(group: Sequence[Check]) -> Iterator[str]:
    """Yield the checks of one group, and state what several of them share only once."""
    yield from _permissions(group)
    alike = [it for it in _by(group, lambda it: [it.condition]).values() if len(it) >= MIN_ALIKE]
    single = [it for it in group if not any(it in checks for checks in alike)]
    shared = {
        sentence: _names(checks, group)
        for sentence, checks in _by(single, _sentences).items()
        if len(checks) > 1 and len(sentence.split()) >= MIN_SHARED_WORDS
    }
    for names in dict.fromkeys(shared.values()):
        yield f"For {names}: {' '.join(it for it in shared if shared[it] == names)}\n"
    for check in single:
        yield f"### `{check.id}`\n\n{check.title}{_mark(check)}. {check.why}\n"
        items = list(_conditions([it for it in _sentences(check) if it not in shared]))
        yield from items if len(items) == 1 else (f"- {it}" for it in items)
        yield ""
    for checks in alike:
        marks = {_mark(it) for it in checks}
        common = marks.pop() if len(marks) == 1 else ""
        condition = " ".join(_sentences(checks[0]))
        yield f"### Further checks\n\nThese checks share one condition{common}. {condition}\n"
        yield from (
            f"- `{it.id}`: {it.title}{'' if common else _mark(it)}. {it.why}" for it in checks
        )
        yield ""


def _lines() -> Iterator[str]:
    yield HEAD
    for heading, checks in GROUPS.items():
        yield f"## {heading}\n"
        yield from _section(checks)


def page() -> str:
    """Return the text of the reference page."""
    return "\n".join(_lines()).rstrip() + "\n"


if __name__ == "__main__":
    PAGE.write_text(page())
