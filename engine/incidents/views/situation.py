"""Builds the notifier's input: a short description of each open incident. No I/O.

No single agent controls any of the text. Service names come from the manifest, anomalies must have
been reported by f + 1 agents, and a log line is quoted only if the engine has read it too.
Everything else is typed values in fixed phrases.
"""

from collections.abc import Iterator, Mapping

from engine.agents.scope import joined_subjects
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.cluster.fleet_manifest import OUTSIDE
from engine.consensus.state_machine import Council, IncidentStatus
from engine.consensus.state_machine.state import Incident, Proposal
from engine.core.types import (
    Acknowledged,
    IncidentKey,
)
from engine.incidents.views.alarms import FROZEN, handed_over, violated, while_frozen
from engine.incidents.views.blockers import UNDER_WAY, held_back
from engine.incidents.views.check_facts import failed_checks
from engine.incidents.views.commands import NOTHING, commands_in_words, proposal_to_show
from engine.incidents.views.current_failures import current_failures
from engine.incidents.views.incident import why_no_plan
from engine.incidents.views.summaries import agreed_signs as agreed_signs
from engine.incidents.views.summaries import ended as ended
from engine.incidents.views.summaries import told
from engine.notify.engine_status import LOG_LINE, OLD_LOG_LINE, Alarm, Fact, Failure, Stage, Trouble
from engine.notify.summary.formatting import (
    changed,
    counted,
    effect,
    headline,
    sentence,
    suspicion,
    told_by,
    unmeasured,
)
from engine.notify.summary.impact import Feelings
from engine.notify.summary.model import Account
from engine.notify.summary.phrases import UNNAMED_ALERT, deed
from engine.remediation.resources.bindings import Binding
from engine.telemetry.sliding_window import SlidingWindow

MOST_NAMED = 6
CURRENT_LINE_MS = 30_000
"""A line that has not been logged for this long is quoted as a past error."""
CONSOLE = "main.py console"

"""The command with which a person reviews a plan and decides on it."""
_AT_WORK = {
    IncidentStatus.OPEN: "looks for the cause",
    IncidentStatus.DIAGNOSED: "looks for a repair",
    IncidentStatus.PROPOSED: "weighs a repair",
    IncidentStatus.DECIDED: "has agreed on a repair",
    IncidentStatus.CERTIFIED: "repairs it",
    IncidentStatus.ACTED: "has repaired it and watches whether that helps",
    IncidentStatus.UNDOING: "takes its repair back",
}


def troubles(
    council: Council,
    window: SlidingWindow | None,
    opened_ms: Mapping[IncidentKey, int],
    resources: Mapping[str, Binding] = NOTHING,
    now_ms: int = 0,
    feelings: Feelings | None = None,
) -> tuple[tuple[Trouble, ...], tuple[Alarm, ...]]:
    """Return all current failures, both for the notification channels and as ``[handover]`` alarms.

    ``feelings`` tracks how many user requests have failed since each incident began.
    """
    alarms = [*handed_over(council, window, now_ms, resources), *violated(council)]
    waiting = [it for it in council.open_incidents if it.status is not IncidentStatus.CLAIMED]
    accounts = {it.key: told(it, council, window, opened_ms, feelings) for it in waiting}
    alarms += while_frozen(council, {key for key, it in accounts.items() if it.felt.well_since_ms})
    by_incident = {alarm.incident: alarm for alarm in alarms if alarm.incident}
    found = [
        _trouble(
            incident,
            by_incident.get(incident.key),
            council,
            window,
            resources,
            accounts[incident.key],
            why_no_plan(incident, window, now_ms),
            now_ms,
            current_failures(
                *(incident, council, window, accounts[incident.key]),
                *(opened_ms.get(incident.key, 0), now_ms, feelings),
            ),
        )
        for incident in waiting
    ]
    own = (
        Trouble(
            alarm.id,
            alarm.kind,
            "too many agents lie",
            Stage.PEOPLE,
            (Fact("What", alarm.why), Fact("You can", "main.py verify, and docs/consensus.md")),
            is_own=True,
        )
        for alarm in alarms
        if alarm.kind == "violated"
    )
    return (*found, *own), tuple(alarms)


def _trouble(
    incident: Incident,
    alarm: Alarm | None,
    council: Council,
    window: SlidingWindow | None,
    resources: Mapping[str, Binding],
    account: Account,
    no_plan: str = "",
    now_ms: int = 0,
    failures: tuple[Failure, ...] = (),
) -> Trouble:
    stage = Stage.PEOPLE if alarm is not None and alarm.why == FROZEN else _stage(incident)
    joined = joined_subjects(incident, council)
    more = f" and {len(joined)} more" if joined else ""
    facts = [
        *_impact(incident, council, account),
        *((Fact("Also in trouble", ", ".join(joined)),) if joined else ()),
        *failed_checks(incident, account, window),
        *_cause(account),
        *_log_line(incident, account, window, now_ms),
        *_swarm(incident, stage, alarm, council, no_plan),
        *_you(incident, stage, alarm, council, resources),
    ]
    timed = incident.acknowledged
    person, until_ms = "", 0
    if timed is not None and isinstance(timed.order, Acknowledged):
        person, until_ms = timed.order.person or timed.operator, timed.order.until_ms
    elif incident.status is IncidentStatus.TAKEN_OVER:
        person = "an operator"
    asked = proposal_to_show(incident, council) if stage is Stage.ASKS else None
    return Trouble(
        key=incident.key,
        subject=incident.subject,
        title=headline(account) + more,
        stage=stage,
        facts=tuple(facts),
        since_ms=account.since_ms,
        acknowledged=person,
        is_planned=council.worked_on(incident) is not None,
        do=_first(incident, stage, alarm, council, account),
        fault=_fault(account),
        acknowledged_until_ms=until_ms,
        well_since_ms=account.felt.well_since_ms,
        waits_until_ms=asked.plan.not_after_ms if asked is not None else 0,
        approved=sum(
            it.approval is not None
            for attempt in incident.attempts
            for it in attempt.proposals.values()
        ),
        is_undiagnosed=not account.suspects,
        template=account.suspects[0].line if account.suspects else "",
        failures=failures,
    )


def _fault(account: Account) -> str:
    """Return a key for the fault that is the same if the fault recurs."""
    if account.suspects:
        best = account.suspects[0]
        return f"{best.service} {best.kind} {told_by(best)}".rstrip()
    return " ".join(sorted(it.name for it in account.alerts)) or account.subject


def _stage(incident: Incident) -> Stage:
    if incident.status is IncidentStatus.AWAITING_APPROVAL:
        return Stage.ASKS
    return Stage.MENDING if incident.status.is_automatic else Stage.PEOPLE


# --- Symptoms and impact --------------------------------------------------------------------------


def _impact(incident: Incident, council: Council, account: Account) -> Iterator[Fact]:
    # Alerts are listed separately, by name.
    named = UNNAMED_ALERT if account.alerts else "\n"
    signs = [it for it in account.signs if not it.startswith(named)]
    if signs:
        # The title has the current failure rate. The agents' first measurement would contradict it.
        yield Fact("Broken", "; ".join(map(unmeasured, signs) if effect(account) else signs))
    subject = council.manifest.objective.subject
    callers = council.manifest.callers_of(incident.subject)[:MOST_NAMED]
    if account.felt.subject or incident.subject == subject:
        yield Fact("For", "all users" if subject == OUTSIDE else f"whoever uses {subject}")
    elif callers:
        is_one = len(callers) == 1 and callers[0] != OUTSIDE
        yield Fact("For", f"{', '.join(callers)}, which need{'s' if is_one else ''} it")


# --- Cause ----------------------------------------------------------------------------------------


def _cause(account: Account) -> Iterator[Fact]:
    if account.alerts:
        yield Fact("Alert", ", ".join(it.name for it in account.alerts))
    if account.changes:
        yield Fact("Changed before", "; ".join(counted(map(changed, account.changes))))
    if not account.suspects:
        yield Fact("Why", "not known")
        return
    best = account.suspects[0]
    named = [best] if best.is_sure else account.suspects
    yield Fact("Suspected", ", ".join(suspicion(it, over=False) for it in named))
    if best.complaint:
        yield Fact("Its orchestrator says", best.complaint)


def _log_line(
    incident: Incident, account: Account, window: SlidingWindow | None, now_ms: int
) -> Iterator[Fact]:
    """Quote the suspect's log line. Label it as a past error once it stops or users are served again."""
    line = account.suspects[0].line if account.suspects else ""
    diagnosis = incident.told_diagnosis
    if not line or window is None or diagnosis is None:
        return
    cited = (it for hypothesis in diagnosis.hypotheses for it in hypothesis.evidence)
    is_logged = any(
        it.template == line
        for service in {it.signal.service for it in cited if it.template == line}
        for it in window.logs(service, max(0, now_ms - CURRENT_LINE_MS), 1 << 62)
    )
    is_current = is_logged and not account.felt.well_since_ms
    yield Fact(LOG_LINE if is_current else OLD_LOG_LINE, f"“{line}”")


# --- Response -------------------------------------------------------------------------------------


def _swarm(
    incident: Incident, stage: Stage, alarm: Alarm | None, council: Council, no_plan: str
) -> Iterator[Fact]:
    worked_on = council.worked_on(incident)
    if worked_on is not None:
        yield Fact("The swarm", f"waits: people work on {worked_on}")
    elif council.frozen:
        yield Fact("The swarm", "does nothing: all automation is frozen")
    elif incident.status is IncidentStatus.DIAGNOSED and no_plan:
        yield Fact("The swarm", f"waits: {no_plan}")
    elif stage is Stage.MENDING:
        held = held_back(incident, council)
        waits = incident.status in UNDER_WAY and held
        at_work = "waits" if waits else _AT_WORK.get(incident.status, "works on it")
        yield Fact("The swarm", f"{at_work}: {held}" if held else at_work)
    elif incident.status is IncidentStatus.TAKEN_OVER:
        yield Fact("The swarm", "only watches: an operator has taken it over")
    elif alarm is not None:
        why = alarm.why.removeprefix("the swarm ")
        yield Fact("The swarm", why if why != alarm.why else f"does not mend it: {why}")
    else:
        yield Fact("The swarm", "waits for your word")


def _is_put_to_people(incident: Incident, stage: Stage) -> bool:
    """Check whether the plan is waiting for a person to approve or run it.

    During a freeze an approval would have no effect.
    """
    return stage is Stage.ASKS or incident.status is IncidentStatus.OBSERVED


def _first(
    incident: Incident, stage: Stage, alarm: Alarm | None, council: Council, account: Account
) -> str:
    """Return the first step for the person who was paged."""
    if stage is Stage.MENDING:
        return ""
    proposal = proposal_to_show(incident, council)
    if proposal is not None and _is_put_to_people(incident, stage):
        plan = ", then ".join(deed(it, over=False) for it in proposal.plan.actions)
        return f"Approve or refuse this: {plan}" if stage is Stage.ASKS else sentence(plan)
    if alarm is not None and alarm.remedy:
        return sentence(alarm.remedy)
    return f"Look at {account.suspects[0].service} first" if account.suspects else ""


def _you(
    incident: Incident,
    stage: Stage,
    alarm: Alarm | None,
    council: Council,
    resources: Mapping[str, Binding],
) -> Iterator[Fact]:
    if stage is Stage.MENDING:
        return
    proposal = proposal_to_show(incident, council)
    if proposal is not None and _is_put_to_people(incident, stage):
        yield from _plan(proposal, resources, council)
        if stage is Stage.ASKS:
            yield Fact("You can", f"approve it with a, refuse it with r, in: {CONSOLE}")
        else:
            service = proposal.plan.actions[0].service
            again = f"have the swarm ask you the next time: main.py trust {service} ask"
            yield Fact("You can", f"do that yourself, or {again}")
        return
    remedy = alarm.remedy if alarm is not None else ""
    yield Fact("You can", f"{remedy}; all of it: {CONSOLE}" if remedy else f"look: {CONSOLE}")


def _plan(proposal: Proposal, resources: Mapping[str, Binding], council: Council) -> Iterator[Fact]:
    """Yield the facts that a person needs before approving a plan."""
    plan = proposal.plan
    more = f" and {plan.reached_unnamed} more" if plan.reached_unnamed else ""
    yield Fact("Plan", commands_in_words(plan, resources, council.manifest))
    yield Fact("Reaches", f"{', '.join(plan.reached[:MOST_NAMED]) or 'nothing else'}{more}")
    yield Fact("Digest", plan_digest(plan).hex()[:12])
