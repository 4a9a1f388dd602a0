"""The scores of ``inspect --json`` on generated faults. No I/O."""

import re
import statistics
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from lab.faults.planning import Fault
from lab.faults.usage import host_of, port_of

FINE_EXIT_CODES = (0, 1)


class Inspection(msgspec.Struct, frozen=True):
    """One run of ``inspect --json``."""

    exit_code: int
    duration_s: float
    output: dict[str, Any]
    """Empty if the command printed no JSON object."""
    stderr: str = ""


class Baseline(msgspec.Struct, frozen=True, tag=True):
    """The inspection of the healthy fleet."""

    inspection: Inspection


class Attempt(msgspec.Struct, frozen=True, tag=True):
    """One injected fault. It has an inspection only if visits failed before and after ``inspect``."""

    fault: Fault
    failed_visits: dict[str, str] = {}
    down_units: tuple[str, ...] = ()
    """The units that the fault stopped or hung."""
    inspection: Inspection | None = None


class Score(msgspec.Struct, frozen=True):
    """The result of ``inspect`` for one fault."""

    is_object_named: bool
    wrong_causes: tuple[str, ...]
    is_reported_fine: bool
    duration_s: float


class _Object(msgspec.Struct, frozen=True):
    kind: str = ""
    name: str = ""


class _Finding(msgspec.Struct, frozen=True):
    check: str = ""
    severity: str = ""
    object: _Object | None = None
    summary: str = ""
    details: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        return "\n".join([self.object.name if self.object else "", self.summary, *self.details])


class _Cause(msgspec.Struct, frozen=True):
    is_confirmed: bool = False
    object: _Object | None = None
    summary: str = ""

    @property
    def text(self) -> str:
        return f"{self.object.name if self.object else ''}\n{self.summary}"


class _Walk(msgspec.Struct, frozen=True):
    target: str = ""
    cause: _Cause | None = None


class _Output(msgspec.Struct, frozen=True):
    findings: tuple[_Finding, ...] = ()
    walks: tuple[_Walk, ...] = ()


def score_fault(attempt: Attempt, inspection: Inspection, healthy: Inspection) -> Score:
    """Score one inspection. Findings and causes that the ``healthy`` fleet also has do not count."""
    fault = attempt.fault
    now, before = (msgspec.convert(it.output, _Output) for it in (inspection, healthy))
    old_findings = {(it.check, it.severity, it.object) for it in before.findings}
    old_causes = {(it.target, it.cause.object) for it in before.walks if it.cause}
    findings = [it for it in now.findings if (it.check, it.severity, it.object) not in old_findings]
    causes = [
        it.cause for it in now.walks if it.cause and (it.target, it.cause.object) not in old_causes
    ]
    statements: list[_Cause | _Finding] = [*causes, *findings]
    is_named = any(names_target(it.text, fault) for it in statements)
    if fault.action == "hang":  # The stopped processes are the broken thing, too.
        objects = [it.object for it in statements if it.object and it.object.kind == "service"]
        is_named = is_named or any(_names_unit(it.name, fault.unit) for it in objects)
    wrong = [
        it.summary
        for it in causes
        if it.is_confirmed
        and not names_target(it.text, fault)
        and not any(_names_unit(it.text, unit) for unit in attempt.down_units)
    ]
    # A fleet with old problems never exits with 0 or 1, so only a new critical finding reports it.
    is_unchanged = inspection.exit_code == healthy.exit_code and not any(
        it.severity == "critical" for it in findings
    )
    is_fine = bool(inspection.output) and (inspection.exit_code in FINE_EXIT_CODES or is_unchanged)
    return Score(is_named, tuple(dict.fromkeys(wrong)), is_fine, inspection.duration_s)


def false_alarms(healthy: Inspection, known_problems: Sequence[str]) -> list[str]:
    """Return the healthy fleet's critical findings, except those about its known problems."""
    return [
        it.summary
        for it in msgspec.convert(healthy.output, _Output).findings
        if it.severity == "critical" and not any(re.search(old, it.text) for old in known_problems)
    ]


def names_target(text: str, fault: Fault) -> bool:
    """Check whether ``text`` names the broken file or address. A parent directory does not count."""
    return any(
        re.search(pattern, text)
        for it in (fault.target, *fault.aliases)
        for pattern in _patterns(it)
    )


def _patterns(name: str) -> Iterator[str]:
    if not (port := port_of(name)):
        yield rf"(?<![\w./-]){re.escape(name)}(?![\w/-]|\.\w)"
        return
    hosts = [re.escape(name.rpartition(":")[0])]
    if host_of(name).startswith(("127.", "::1")):
        hosts += [r"localhost", r"127\.0\.0\.1", r"\[::1?\]", r"0\.0\.0\.0", r"\*"]
    yield rf"(?<![\w.])(?:{'|'.join(hosts)}|):{port}(?!\d)"
    yield rf"(?i:port) {port}(?!\d)"


def _names_unit(text: str, unit: str) -> bool:
    name = unit.removesuffix(".service")
    spellings = {name, name.replace("@", "-"), name.partition("@")[0]}
    return any(re.search(rf"(?<![\w/-]){re.escape(it)}(?![\w/-])", text) for it in spellings)


def describe(score: Score) -> str:
    """Return a score as one line. Capitals mark a wrong result."""
    parts = ["named" if score.is_object_named else "MISSED"]
    parts += ["REPORTED FINE"] if score.is_reported_fine else []
    parts += [f"WRONG CAUSE ({it})" for it in score.wrong_causes]
    return ", ".join([*parts, f"{score.duration_s:.1f} s"])


def totals(scores: Sequence[Score]) -> dict[str, float]:
    """Return the totals of a run."""
    return {
        "faults": len(scores),
        "object_named": sum(it.is_object_named for it in scores),
        "confirmed_cause_wrong": sum(bool(it.wrong_causes) for it in scores),
        "down_but_reported_fine": sum(it.is_reported_fine for it in scores),
        "median_inspect_s": round(statistics.median([it.duration_s for it in scores] or [0]), 2),
    }
