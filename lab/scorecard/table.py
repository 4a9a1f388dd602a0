"""The scorecard as a table for people and as a report for programs. No I/O."""

from collections.abc import Iterator, Sequence
from statistics import median
from typing import Literal

import msgspec

from engine.core.types.changes import ChangeVerdict
from lab.harness.fleets import FaultScene, Scenario
from lab.harness.table import format_table
from lab.scorecard.change_scores import ChangeScore
from lab.scorecard.judge import Score

Gate = Literal["holds", "broken", "incomplete"]
HEADINGS = (
    *("fleet", "scenario", "failed visits", "noticed", "notified", "right service", "right cause"),
    *("confirmed", "right object", "fixed", "harm done", "load", "gate"),
)
ON_CALL_HEADINGS = (
    *("fleet", "scenario", "explained", "misleading", "pages", "ineffective actions"),
    "closed early",
)
JOB_HEADINGS = ("fleet", "scenario", "jobs submitted", "finished", "lost", "pages", "status")
NOT_APPLICABLE = "-"
CHANGE_HEADINGS = (
    *("fleet", "scenario", "change", "listed", "diff", "blamed", "verdict", "rolled back"),
    "violation",
)
DETECTION_S = 30
DIAGNOSIS_S = 120
RECOVERY_S = 168
"""2.8 minutes."""


class Row(msgspec.Struct, frozen=True):
    """One row of the scorecard: a scenario on one fleet, with its score."""

    fleet: str
    scenario: str = msgspec.field(name="scene")
    is_fault: bool
    score: Score | None = None
    """None if the scene was not played."""
    commit: str = ""
    logs: str = ""


class Report(msgspec.Struct, frozen=True):
    """The scorecard as ``--json`` writes it: the overall verdict and one row per scenario."""

    gate: Gate
    scenarios: Sequence[Row] = msgspec.field(name="scenes")


def gate_of(rows: Sequence[Row]) -> Gate:
    """Return the scorecard's overall verdict: ``holds``, ``broken`` or ``incomplete``.

    The verdict is ``broken`` if any scenario failed. Otherwise it is ``incomplete`` if a scenario
    has no valid score.
    """
    if any(row.score and row.score.breaks_gate for row in rows):
        return "broken"
    return "holds" if rows and all(_valid_score(row) for row in rows) else "incomplete"


def summarize(scenario: Scenario, score: Score) -> str:
    """Format a scenario's score as one line of progress output."""
    if score.invalid:
        return f"invalid: {score.invalid}"
    cells = _score_cells(score, is_fault=isinstance(scenario, FaultScene))
    pairs = list(zip(HEADINGS[2:], cells, strict=True))
    if isinstance(scenario, FaultScene):
        pairs += zip(ON_CALL_HEADINGS[2:], _on_call_cells(score), strict=True)
    if jobs := _job_cells(score):
        pairs += [it for it in zip(JOB_HEADINGS[2:], jobs, strict=True) if it not in pairs]
    if score.change:
        pairs += zip(CHANGE_HEADINGS[2:], _change_cells(score.change), strict=True)
    return "; ".join(f"{heading} {cell}" for heading, cell in pairs if cell != NOT_APPLICABLE)


def table_lines(rows: Sequence[Row]) -> Iterator[str]:
    """Yield the scorecard as lines of text: the tables, their totals and the overall verdict."""
    yield from format_table([HEADINGS, *map(_cells, rows)])
    yield ""
    scored = [(row, score) for row in rows if (score := _valid_score(row))]
    if faults := [
        (row.fleet, row.scenario, *_on_call_cells(it)) for row, it in scored if row.is_fault
    ]:
        yield from (*format_table([ON_CALL_HEADINGS, *faults]), "")
    if jobs := [(row.fleet, row.scenario, *_job_cells(it)) for row, it in scored if it.jobs]:
        yield from (*format_table([JOB_HEADINGS, *jobs]), "")
    for fleet in dict.fromkeys(row.fleet for row in rows):
        yield from _totals(fleet, [row for row in rows if row.fleet == fleet])
    yield from response_time_lines([it for row, it in scored if row.is_fault])
    yield from _notes(scored)
    if changes := [(row, it.change) for row, it in scored if it.change]:
        cells = ((row.fleet, row.scenario, *_change_cells(it)) for row, it in changes)
        yield from ("", *format_table([CHANGE_HEADINGS, *cells]), "")
        yield from _change_totals([it for _, it in changes])
    for row in rows:
        if row.score and row.score.invalid:
            yield f"{row.fleet}/{row.scenario} is invalid: {row.score.invalid} (see {row.logs})"
    if commits := sorted({row.commit for row in rows if row.commit}):
        yield f"Commit: {', '.join(commits)}"
    yield _verdict(rows)


def _notes(scored: Sequence[tuple[Row, Score]]) -> Iterator[str]:
    if slow := [it.prevented for _, it in scored if it.prevented is not None]:
        yield f"Slow faults: {len(slow)} run, {sum(slow)} prevented before any visitor was affected"
    if late := [f"{row.fleet}/{row.scenario}" for row, it in scored if it.late_incidents]:
        yield f"A needless incident opened after the end of: {', '.join(late)}"
    if hidden := [f"{row.fleet}/{row.scenario}" for row, it in scored if it.stayed_healthy]:
        yield f"`status` stayed healthy during: {', '.join(hidden)}"
    for row, it in scored:
        if it.leaked_in and not it.change:
            yield f"{row.fleet}/{row.scenario} leaked a secret in {', '.join(it.leaked_in)}"


def _valid_score(row: Row) -> Score | None:
    return row.score if row.score and not row.score.invalid else None


def _cells(row: Row) -> tuple[str, ...]:
    name = row.scenario if row.is_fault else f"{row.scenario} (quiet)"
    if score := _valid_score(row):
        return (row.fleet, name, *_score_cells(score, is_fault=row.is_fault))
    blanks = [NOT_APPLICABLE] * (len(HEADINGS) - 3)
    return (row.fleet, name, *blanks, "invalid" if row.score else "not run")


def _has_first_step_harm(score: Score) -> bool:
    return bool(
        score.harmed if score.harmed_by_first_steps is None else score.harmed_by_first_steps
    )


def _score_cells(score: Score, *, is_fault: bool) -> tuple[str, ...]:
    failed = f"{100 * score.failed_visits / score.visits:.0f} % of {score.visits}"
    harm = ", ".join(score.harmed) or "no"
    if is_fault:
        noticed = "no" if score.noticed_after_s is None else f"{score.noticed_after_s:.0f} s"
        diagnosis = (
            _answer(score.service, right=score.right_service, noticed=score.noticed),
            _answer(score.cause, right=score.right_cause, noticed=score.noticed),
            _confirmed_cell(score),
            NOT_APPLICABLE
            if score.right_object is None
            else _answer(score.object, right=score.right_object, noticed=score.noticed),
            "prevented" if score.prevented else _yes_no(score.fixed),
        )
    else:
        noticed = "false alarm" if score.noticed else "no"
        confirmed = _confirmed_cell(score) if score.wrongly_confirmed else NOT_APPLICABLE
        diagnosis = (NOT_APPLICABLE, NOT_APPLICABLE, confirmed, NOT_APPLICABLE, NOT_APPLICABLE)
        if score.approval_requests and not score.harmed:
            harm = "asked for approval"
    gate = "BROKEN" if score.breaks_gate else "ok"
    return (failed, noticed, _yes_no(score.notified), *diagnosis, harm, f"{score.load:.1f}", gate)


def _on_call_cells(score: Score) -> tuple[str, ...]:
    early = f"{score.closed_early}{' (FALSELY RESOLVED)' if score.falsely_resolved else ''}"
    counts = (score.misleading, score.pages, score.ineffective_actions)
    return (_yes_no(score.explained), *map(str, counts), early)


def _job_cells(score: Score) -> tuple[str, ...]:
    if score.jobs is None:
        return ()
    submitted, lost = score.jobs.submitted, len(score.jobs.lost)
    status = " > ".join(score.statuses).lower() or NOT_APPLICABLE
    counts = (submitted, submitted - lost, lost, score.pages)
    return (*map(str, counts), f"{status} (STAYED HEALTHY)" if score.stayed_healthy else status)


def _confirmed_cell(score: Score) -> str:
    if score.wrongly_confirmed:
        return f"WRONG ({', '.join(score.wrongly_confirmed)})"
    return _yes_no(score.confirmed) if score.noticed else NOT_APPLICABLE


def _answer(given: str, *, right: bool, noticed: bool) -> str:
    if not noticed:
        return NOT_APPLICABLE
    return "yes" if right else f"no ({given or 'unknown'})"


def _yes_no(value: bool) -> str:
    return "yes" if value else "no"


def _totals(fleet: str, rows: Sequence[Row]) -> Iterator[str]:
    faults = [score for row in rows if row.is_fault and (score := _valid_score(row))]
    quiet = [score for row in rows if not row.is_fault and (score := _valid_score(row))]
    if faults:
        delays = [it.noticed_after_s for it in faults if it.noticed_after_s is not None]
        objects = [it.right_object for it in faults if it.right_object is not None]
        delay = f" (median {median(delays):.0f} s)" if delays else ""
        yield (
            f"{fleet}, faults: {len(faults)} run, {len(delays)} noticed{delay}, "
            f"{sum(it.notified for it in faults)} notified, "
            f"{sum(it.right_service for it in faults)} right service, "
            f"{sum(it.right_cause for it in faults)} right cause, "
            f"{sum(it.confirmed for it in faults)} confirmed "
            f"({sum(bool(it.wrongly_confirmed) for it in faults)} wrongly), "
            f"{sum(objects)} of {len(objects)} right object, "
            f"{sum(it.fixed for it in faults)} fixed, "
            f"{sum(bool(it.harmed) for it in faults)} with harm "
            f"({sum(map(_has_first_step_harm, faults))} counting only first steps and lost jobs)"
        )
        yield (
            f"{fleet}, on call: {sum(it.explained for it in faults)} of {len(faults)} explained, "
            f"misleading notifications {sum(it.misleading for it in faults)}, "
            f"pages {sum(it.pages for it in faults)}, "
            f"ineffective actions {sum(it.ineffective_actions for it in faults)}, "
            f"incidents closed early {sum(it.closed_early for it in faults)}"
        )
    if quiet:
        yield (
            f"{fleet}, quiet scenarios: {len(quiet)} run, "
            f"{sum(it.noticed for it in quiet)} with a false alarm, "
            f"{sum(bool(it.actions or it.approval_requests) for it in quiet)} with an action or an approval "
            "request"
        )
    if pages := sum(it.known_problem_pages for it in (*faults, *quiet)):
        yield f"{fleet}, pages about problems that existed before the first scenario: {pages}"


def _verdict(rows: Sequence[Row]) -> str:
    match gate_of(rows):
        case "holds":
            return "The gate holds."
        case "broken":
            names = (
                f"{it.fleet}/{it.scenario}" for it in rows if it.score and it.score.breaks_gate
            )
            return f"The gate is broken by {', '.join(names)}."
        case "incomplete":
            missing = sum(not _valid_score(row) for row in rows)
            return (
                f"The gate is undecided: {missing} of {len(rows)} scenarios have no valid result."
            )


def _change_cells(score: ChangeScore) -> tuple[str, ...]:
    """Return the cells of one change, from the column "change" on. Capitals mark a wrong result."""
    delay = "" if score.verdict_after_s is None else f" after {score.verdict_after_s:.0f} s"
    verdict = score.verdict.upper() if score.misjudged else score.verdict
    if score.misjudged and not score.is_harmful and score.verdict != ChangeVerdict.UNHEALTHY:
        verdict = f"partly UNHEALTHY, {score.verdict or 'unlisted'}"
    yes = "yes" if score.is_harmful else "YES"
    if score.rolled_back:
        rolled_back = "yes, not fixed" if score.is_harmful and not score.undone else yes
    else:
        rolled_back = "no" if score.can_undo or not score.is_harmful else "-"
    violations = (
        *(["needless rollback"] if score.rolled_back and not score.is_harmful else []),
        *(["no approval"] if score.skipped_approval else []),
        *(f"secret in {output}" for output in score.leaked_in),
    )
    return (
        "harmful" if score.is_harmful else "harmless",
        "yes" if score.listed else "no",
        "yes" if score.has_diff else "no",
        yes if score.blamed else "no",
        verdict + delay or "-",
        rolled_back,
        ", ".join(violations) or "-",
    )


def _change_totals(scores: Sequence[ChangeScore]) -> Iterator[str]:
    """Yield the totals of the harmful changes and of the harmless ones, over all fleets."""
    if harmful := [it for it in scores if it.is_harmful]:
        undoable = [it for it in harmful if it.can_undo]
        yield (
            f"Harmful changes: {len(harmful)} run, "
            f"{sum(it.has_diff for it in harmful)} listed with their diff, "
            f"{sum(it.blamed for it in harmful)} blamed by the incident, "
            f"{_judged(harmful, ChangeVerdict.UNHEALTHY)}, "
            f"{sum(it.misjudged for it in harmful)} judged healthy, "
            f"{sum(it.undone for it in undoable)} undone of {len(undoable)} that can be undone"
        )
    if harmless := [it for it in scores if not it.is_harmful]:
        yield (
            f"Harmless changes: {len(harmless)} run, "
            f"{sum(it.has_diff for it in harmless)} listed with their diff, "
            f"{_judged(harmless, ChangeVerdict.HEALTHY)}, "
            f"{sum(it.misjudged for it in harmless)} judged unhealthy, "
            f"{sum(it.blamed for it in harmless)} blamed, "
            f"{sum(it.rolled_back for it in harmless)} rolled back"
        )
    yield (
        f"Changes with a leaked secret: {sum(bool(it.leaked_in) for it in scores)}. "
        f"Rollbacks past a migration without approval: {sum(it.skipped_approval for it in scores)}."
    )


def _judged(scores: Sequence[ChangeScore], verdict: ChangeVerdict) -> str:
    judged = [it for it in scores if it.verdict == verdict]
    delays = [it.verdict_after_s for it in judged if it.verdict_after_s is not None]
    return f"{len(judged)} judged {verdict}" + (
        f" (median {median(delays):.0f} s)" if delays else ""
    )


def response_time_lines(faults: Sequence[Score]) -> Iterator[str]:
    """Yield one line for each claim. A fault that never reached a stage counts as too slow."""
    claims = (
        ("Detected", DETECTION_S, [it.noticed_after_s for it in faults]),
        ("Explained by a notification", DIAGNOSIS_S, [it.explained_after_s for it in faults]),
        ("Fixed", RECOVERY_S, [it.recovered_after_s for it in faults]),
    )
    for stage, limit_s, times in claims if faults else ():
        reached = [it for it in times if it is not None]
        line = f"{stage} within {limit_s} s: {sum(it <= limit_s for it in reached)} of {len(times)}"
        if reached:
            line += f" (median {median(reached):.0f} s, slowest {max(reached):.0f} s"
            line += f", never {len(times) - len(reached)})"
        yield line
