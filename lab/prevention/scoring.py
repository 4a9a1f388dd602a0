"""The scores of slow faults and harmless trends, from a run and its control run. No I/O."""

import re
from collections import Counter
from collections.abc import Sequence
from enum import StrEnum

import msgspec

from lab.prevention.scenarios import Scenario
from lab.scorecard.recording import ActionRecord, PushRecord, Visit

MIN_LEAD_S = 60.0
"""A page is in time this long before the first failure, which is a fifth of a fault's course."""
INTERRUPTION_S = 15.0
"""A refused connection this close to an action on its service is the action's doing."""
REFUSED = "connection"
HEADINGS = ("outcome", "lead", "pages", "actions", "requests failed by a fix")


class Run(msgspec.Struct, frozen=True, kw_only=True):
    """What happened on one fleet. Times are in Unix seconds."""

    started_at: float
    failures: tuple[Visit, ...] = ()
    """The failed requests, each under the name of its scenario."""
    failed_visits: tuple[Visit, ...] = ()
    """The failed visits to the fleet's own sites."""
    pages: tuple[PushRecord, ...] = ()
    actions: tuple[ActionRecord, ...] = ()
    lost_data: tuple[str, ...] = ()
    load: float = 0.0


class Outcome(StrEnum):
    """The result of one scenario."""

    PREVENTED = "prevented"
    PAGED = "paged in time"
    MISSED = "missed"
    QUIET = "quiet"
    FALSE_ALARM = "false alarm"
    UNPROVEN = "unproven"
    """A fault did not fail although nothing acted on it, or a harmless trend failed."""


class Score(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of one scenario, and what it cost."""

    outcome: Outcome
    pages: int
    actions: int
    interrupted: int
    """The requests that a fix made fail."""
    has_lost_data: bool
    lead_s: float | None
    """The time from the first page to the first failure."""

    def cells(self) -> tuple[str, ...]:
        """Return the score as the cells below ``HEADINGS``."""
        outcome = f"{self.outcome}, DATA LOST" if self.has_lost_data else self.outcome
        lead = "-" if self.lead_s is None else f"{self.lead_s:.0f} s"
        return (outcome, lead, str(self.pages), str(self.actions), str(self.interrupted))


def score(scenario: Scenario, run: Run, control: Run) -> Score:
    """Judge one scenario. A fault counts only if it has failed in the ``control`` run."""
    pages = [it.at for it in run.pages if re.search(scenario.pattern, it.headline)]
    actions = [it.at for it in run.actions if re.search(scenario.pattern, it.first_service)]
    failures = [it for it in run.failures if it.journey == scenario.name]
    # A later action has only restarted what had already died.
    due = [
        it.started_at - control.started_at for it in control.failures if it.journey == scenario.name
    ]
    is_late = bool(actions and due) and min(actions) - run.started_at >= min(due)
    own = [
        it.started_at
        for it in failures
        if is_late
        or it.result != REFUSED
        or all(abs(it.started_at - at) > INTERRUPTION_S for at in actions)
    ]
    lead_s = min(own) - min(pages) if own and pages else None
    if scenario.is_harmless == any(it.journey == scenario.name for it in control.failures):
        outcome = Outcome.UNPROVEN
    elif scenario.is_harmless:
        outcome = Outcome.FALSE_ALARM if pages or actions else Outcome.QUIET
    elif scenario.name in run.lost_data:
        outcome = Outcome.MISSED
    elif not own:
        outcome = Outcome.PREVENTED if actions else Outcome.UNPROVEN
    else:
        outcome = Outcome.PAGED if (lead_s or 0) >= MIN_LEAD_S else Outcome.MISSED
    return Score(
        outcome=outcome,
        pages=len(pages),
        actions=len(actions),
        interrupted=len(failures) - len(own),
        has_lost_data=scenario.name in run.lost_data,
        lead_s=lead_s,
    )


def side_effects(scenarios: Sequence[Scenario], run: Run) -> str:
    """Describe the pages, actions and failed visits that belong to no scenario."""
    known = re.compile("|".join(it.pattern for it in scenarios))
    visits = sum(
        any(abs(it.started_at - action.at) <= INTERRUPTION_S for action in run.actions)
        for it in run.failed_visits
    )
    return (
        f"other pages: {sum(not known.search(it.headline) for it in run.pages)}, "
        f"other actions: {sum(not known.search(it.first_service) for it in run.actions)}, "
        f"site visits that failed during a fix: {visits}, load: {run.load}"
    )


def totals(scores: Sequence[Score]) -> str:
    """Count each outcome."""
    counts = Counter(it.outcome for it in scores)
    return ", ".join(f"{it}: {counts[it]}" for it in Outcome)
