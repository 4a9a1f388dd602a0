"""Decides what a message shows of the walk along a failing request. No I/O.

A message has one cause. If the walk and the leading suspect name the same service, the message uses
the walk's sentence. Otherwise it omits the walk's cause, unless that is the only confirmed one.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.agents.diagnosis.hypotheses import WALKED_PERMILLE
from engine.core.types import FaultKind
from engine.observe.checks.model import CheckedObject, RequestWalk, WalkedCause
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.catalogue import INVALID_CONFIGURATION
from engine.outputs.summary.findings import is_symptom
from engine.outputs.summary.model import IncidentSummary, SuspectedCause
from engine.stream.findings import ShownFinding

_NEXT = "Next: "
_VAGUE_KINDS = frozenset(
    {FaultKind.ERRORS, FaultKind.SLOW, FaultKind.HANG, FaultKind.UNREACHABLE, FaultKind.CRASH}
)
"""The faults that say how a service fails, but not why."""
_WORDED_BY_MANAGER = frozenset(
    it.id for it in (walk_causes.KILLED, walk_causes.STOPPED, walk_causes.SUSPENDED)
)
_QUOTING_ERROR = (walk_causes.LOGGED_ERROR.id, INVALID_CONFIGURATION.id)
"""The kinds whose statement quotes the error of their failed test."""


def is_better_walk(finding: ShownFinding, stored: ShownFinding) -> bool:
    """Check whether a walk knows more than the stored one, or has confirmed another cause since."""
    new, old = (it.walk.cause if it.walk else None for it in (finding, stored))
    if new and old and new.is_confirmed and old.is_confirmed:
        return (new.check, new.object) != (old.check, old.object)
    return _rank(finding) > _rank(stored)


def _rank(finding: ShownFinding) -> tuple[bool, bool, bool]:
    if finding.walk is None:
        return False, False, False
    cause = finding.walk.cause
    return bool(cause and cause.is_confirmed), cause is not None, True


def leading_walk(findings: Sequence[ShownFinding]) -> RequestWalk | None:
    """Return the walk of the first finding that has one."""
    return next((it.walk for it in findings if it.walk is not None), None)


def with_dependency(suspect: SuspectedCause, finding: ShownFinding) -> SuspectedCause:
    """Return the leading suspect with the fault of its external dependency as its description."""
    statement, name = finding.short_statement, finding.object.name
    statement = statement if name in statement else f"{statement}: {name}"
    found = WalkedCause(
        check=finding.check,
        object=CheckedObject(finding.object.kind, finding.object.name),
        is_confirmed=False,
        statement=statement[:1].lower() + statement[1:],
        services=(suspect.service,),
    )
    return replace(suspect, walked=found)


def with_walked_cause(suspect: SuspectedCause, findings: Sequence[ShownFinding]) -> SuspectedCause:
    """Return the leading suspect with the walk's cause, if that is more specific than its own evidence."""
    walk = leading_walk(findings)
    found = walk.cause if walk is not None else None
    if found is None or found.check not in walk_causes.WALK_CAUSES.keys() - _WORDED_BY_MANAGER:
        return suspect
    has_own = suspect.finding or suspect.change_kind or suspect.orchestrator_finding
    # Without a login, only the log of a caller shows what is wrong with a managed dependency.
    is_met = (
        suspect.service in found.services
        and walk_causes.WALK_CAUSES[found.check].is_reproduced
        and not found.is_confirmed
    )
    if has_own or suspect.walked or not (is_met or _is_about(found, suspect)):
        return suspect
    # The manager may confirm that the service is down, while the reason is only suspected.
    is_vague = suspect.kind in _VAGUE_KINDS and not (suspect.cause_id or suspect.is_confirmed)
    if not (found.is_confirmed or is_vague):
        return suspect
    is_likely = bool(found.services) and (found.is_confirmed or suspect.permille >= WALKED_PERMILLE)
    return replace(suspect, walked=found, is_sure=suspect.is_sure or is_likely or is_met)


def stated_walk_cause(summary: IncidentSummary) -> WalkedCause | None:
    """Return the walk's cause, if it is the one that the message states."""
    found = summary.suspects[0].walked if summary.suspects else None
    walk = leading_walk(summary.findings[:1])
    if found is None and walk and walk.cause and summary.suspects:
        finding = summary.suspects[0].finding
        found = walk.cause if finding and finding.check == walk.cause.check else None
    return found if found is not None and found.check in walk_causes.WALK_CAUSES else None


def walk_command(summary: IncidentSummary) -> str:
    """Return the walk's next command, if the walk's cause is the one that the message states."""
    found = stated_walk_cause(summary)
    return found.next_command if found is not None else ""


def walk_advice(summary: IncidentSummary) -> str:
    """Return how a person removes the walk's cause, if that is the one that the message states."""
    found = stated_walk_cause(summary)
    return walk_causes.advice_for(found) if found is not None else ""


def failing_hop(summary: IncidentSummary, *, is_brief: bool = False) -> list[str]:
    """Return the test at which the request has failed, and what the walk adds to the stated cause.

    If ``is_brief``, the walk adds nothing to a check's finding, and no command.
    """
    walk = leading_walk(summary.findings)
    if walk is None:
        return []
    is_shown_by_check = summary.cause is not None and summary.cause.finding is not None
    added = [] if is_brief and is_shown_by_check else _additions(walk, summary, is_brief=is_brief)
    hop = _route(walk, summary) if _repeats_cause(walk, summary) else walk.failing_hop
    return [*([f"✗ {hop}"] if hop else ()), *added]


def _repeats_cause(walk: RequestWalk, summary: IncidentSummary) -> bool:
    """Check whether the last failed test has only the error or the state that the message states anyway."""
    found, stated = walk.cause, summary.cause
    if found is None or not walk.failing_hop:
        return False
    is_of_check = stated is not None and stated.finding and stated_walk_cause(summary) is None
    if is_of_check or found.check not in walk_causes.WALK_CAUSES:
        return True  # The last test is that check, or has met its effect.
    if found.check in _WORDED_BY_MANAGER:
        return stated is not None and _is_about(found, stated)
    is_stated = stated_walk_cause(summary) is not None or bool(_additions(walk, summary))
    return found.check in _QUOTING_ERROR and is_stated


def _route(walk: RequestWalk, summary: IncidentSummary) -> str:
    """Return the way from the site to the service that has the walk's cause, or "" if it has no hop."""
    finding = next(it for it in summary.findings if it.walk is walk)
    site = next(filter(None, (it.site for it in summary.findings)), "")
    services = walk.cause.services[::-1] if walk.cause is not None else ()
    entry = finding.service if is_symptom(finding) and finding.service not in services else ""
    names = [it for it in dict.fromkeys((site, entry, *services)) if it]
    return " → ".join(names) if names[1:] else ""


def all_hops(summary: IncidentSummary) -> list[str]:
    """Return all tests of the walk, and what the walk adds to the stated cause."""
    walk = leading_walk(summary.findings)
    return [*walk.hops, *_additions(walk, summary)] if walk is not None else []


def _additions(walk: RequestWalk, summary: IncidentSummary, *, is_brief: bool = False) -> list[str]:
    found, stated = walk.cause, summary.cause
    if found is None:
        return []
    if stated and stated.finding and stated.finding.check == found.check:
        return (
            [found.evidence]
            if found.evidence and stated.finding.summary.rstrip(".") == found.statement.rstrip(".")
            else []
        )
    is_in_headline = stated is None and summary.finding and summary.finding.check == found.check
    if (summary.suspects and summary.suspects[0].walked is not None) or (
        is_in_headline and is_brief
    ):
        return [found.evidence] if found.evidence else []
    is_stronger = found.is_confirmed and not (stated and stated.is_confirmed)
    if stated is not None and not (is_stronger or _is_about(found, stated)):
        return []
    is_repeat = found.check in _WORDED_BY_MANAGER and stated and _is_about(found, stated)
    text = found.evidence if is_repeat else f"{found.statement} {found.evidence}".rstrip()
    lines = [text] if text else []
    is_useful = found.next_command and (found.is_repair or is_stronger or stated is None)
    # After the incident, the command's process or file may be gone, or be another one.
    is_shown = is_useful and not (is_brief or summary.is_over)
    return [*lines, f"{_NEXT}{found.next_command}"] if is_shown else lines


def _is_about(found: WalkedCause, suspect: SuspectedCause) -> bool:
    return found.services[:1] in ((), (suspect.service,))
