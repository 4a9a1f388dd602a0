"""Alarms: what people must be told, as typed values (pure).

An incident that the swarm cannot end, a swarm that cannot look any more, more liars than it can bear.
How they reach people is ``engine.teller``'s.
"""

import shlex
from collections.abc import Collection, Mapping
from typing import Literal

import msgspec

from engine.account.making import as_quoted, cause_of, is_stopped_by_freeze
from engine.account.words import told_by
from engine.agents.backlogs import growing_queue
from engine.agents.firsthand import RELAYED_ONLY, is_relayed_only
from engine.agents.left_in_peace import is_stopped, why_it_waits
from engine.agents.own_questions import let_users_wait
from engine.cluster.complaints import remedy_in
from engine.council import Council, IncidentStatus
from engine.council.memory import incident_in
from engine.council.state import Incident
from engine.projection.accounts import read_line
from engine.projection.commands import NOTHING, would_do
from engine.projection.first_step import NOT_FOUND, NOTHING_LEFT, with_first_step
from engine.projection.holding import held_back, not_done_because
from engine.projection.operation_text import action_in_words
from engine.projection.vain_starts import started_in_vain
from engine.resources.bindings import Binding, Kubernetes
from engine.telemetry.known_causes import CAUSES
from engine.telemetry.sliding_window import SlidingWindow
from engine.teller.own_alarms import DEAD_MAN_MS, DISK_MS, DeadMan, LowDisk
from engine.teller.situation import Alarm
from engine.vocabulary import FaultKind, Hypothesis, OutcomeKind, ServiceName, SignalKind

__all__ = [
    "DEAD_MAN_MS",
    "DISK_MS",
    "Alarm",
    "DeadMan",
    "LowDisk",
    "handed_over",
    "violated",
    "while_frozen",
]

LOOK_YOURSELF = "no agent sees it itself: look whether it is so, and give the service a health page"
IN_VAIN = "it did not help to"
FROZEN, THAW = (
    "all automation is frozen",
    "mend it yourself: the swarm repairs nothing until main.py thaw",
)
MAX_CALLED = 6
"""Services that are named as the next to look at."""


def handed_over(
    council: Council,
    window: SlidingWindow | None = None,
    now_ms: int = 0,
    resources: Mapping[str, Binding] = NOTHING,
) -> list[Alarm]:
    """The incidents that wait for people now, with what ``window`` tells of their causes (pure).

    ``resources`` tell what exactly the swarm would run where it may only observe.
    """
    alarms = []
    is_own = window is not None and not window.awaits_all
    for incident in council.open_incidents:
        if incident.status is IncidentStatus.OBSERVED:
            why, remedy = "the swarm may only observe here", would_do(incident, council, resources)
            alarms.append(_with_plan(incident, "handed-over", why, f"it {remedy}"))
        if incident.status is IncidentStatus.AWAITING_APPROVAL and is_own and not council.frozen:
            # Nobody sits before a screen all night.
            remedy = (
                f"it {would_do(incident, council, resources)}; approve with a in: main.py console"
            )
            alarms.append(_with_plan(incident, "asks", "the swarm waits for your word", remedy))
        if incident.status is not IncidentStatus.HANDED_OVER:
            continue
        alarm = Alarm(
            id=incident.key,
            kind="handed-over",
            why=held_back(incident, council) or NOTHING_LEFT,
            incident=incident.key,
            attempts=_planned(incident),
        )
        suspected = _suspected(incident)
        if suspected is None and alarm.why == NOTHING_LEFT:
            alarm = msgspec.structs.replace(alarm, why=NOT_FOUND)
        if suspected is not None:
            why_not = next(filter(None, map(not_done_because, reversed(incident.attempts))), "")
            alarm = _tried(alarm, incident, suspected, council)
            alarm = _about(alarm, suspected, window, now_ms, why_not, resources)
            if window is not None and not alarm.line:
                vain = started_in_vain(suspected.service, window, council.lives, now_ms)
                if vain is not None:
                    alarm = msgspec.structs.replace(alarm, why=vain[0], remedy=vain[1])
        alarms.append(with_first_step(alarm, incident, council, window, now_ms, resources))
    return alarms


def while_frozen(council: Council, well: Collection[str] = ()) -> list[Alarm]:
    """The incidents that a freeze keeps the swarm from: nobody mends them unless people are told.

    Nobody is woken for those whose users are ``well`` again.
    """
    return [
        msgspec.structs.replace(
            _with_plan(incident, "handed-over", FROZEN, THAW), id=f"{incident.key} frozen"
        )
        for incident in council.open_incidents
        if incident.key not in well and _is_left_by_freeze(incident, council)
    ]


def _is_left_by_freeze(incident: Incident, council: Council) -> bool:
    """Whether the swarm has looked for its cause and can do no more; what it has repaired it watches on."""
    if incident.last_diagnosis is None and len(incident.attempts) < 2:
        return False
    # Also where it may only observe: what it would do is told no sooner than the thaw.
    return is_stopped_by_freeze(incident, council) and council.worked_on(incident) is None


def _planned(incident: Incident) -> int:
    """Attempts in which there was a plan: the others pass at once where only people can mend it."""
    return sum(bool(it.proposals) for it in incident.attempts)


def _suspected(incident: Incident) -> Hypothesis | None:
    """What was suspected last, though nothing may be left of it since a repair was tried in vain."""
    said = [it for attempt in incident.attempts for it in attempt.diagnoses.values()]
    return next((it.hypotheses[0] for it in reversed(said) if it.hypotheses), None)


def _with_plan(
    incident: Incident, kind: Literal["handed-over", "asks"], why: str, remedy: str
) -> Alarm:
    """What the swarm would do, for people to do it or to allow it; once for each attempt."""
    alarm = Alarm(
        id=f"{incident.key} {kind} {incident.attempt.number}",
        kind=kind,
        why=why,
        incident=incident.key,
        attempts=_planned(incident),
        remedy=remedy,
    )
    diagnosed = incident.last_diagnosis
    if diagnosed is None or not diagnosed.hypotheses:
        return alarm
    best = diagnosed.hypotheses[0]
    return msgspec.structs.replace(
        alarm,
        service=best.service,
        fault=best.kind,
        probability_permille=best.probability_permille,
    )


def _tried(alarm: Alarm, incident: Incident, best: Hypothesis, council: Council) -> Alarm:
    """The alarm with what was done in vain, and where to look next."""
    done = [
        action_in_words(action)
        for attempt in incident.attempts
        if attempt.certificate is not None
        for step, action in enumerate(attempt.certificate.plan.actions)
        if attempt.outcomes.get(step) is OutcomeKind.DONE
    ]
    if not done:
        return alarm
    called = [it.callee for it in council.manifest.call if it.caller == best.service]
    below = f", and at what it calls: {', '.join(called[:MAX_CALLED])}" if called else ""
    return msgspec.structs.replace(
        alarm,
        why=f"{IN_VAIN} {', to '.join(dict.fromkeys(done))}",
        remedy=f"look at the log of {best.service}{below}",
        line=next((it.template for it in best.evidence if it.template and not incident_in(it)), ""),
    )


def _about(
    alarm: Alarm,
    best: Hypothesis,
    window: SlidingWindow | None,
    now_ms: int,
    why_not: str,
    resources: Mapping[str, Binding],
) -> Alarm:
    """The alarm with what was suspected most, and what people have to do about it."""
    alarm = msgspec.structs.replace(
        alarm,
        service=best.service,
        fault=best.kind,
        probability_permille=best.probability_permille,
    )
    template = best.evidence[0].template if best.evidence else ""
    by_orchestrator = _by_orchestrator(alarm, best, window, now_ms, resources)
    # Of a release that does not work its log may say why: it is taken back all the same.
    if by_orchestrator is not None and best.kind is FaultKind.BAD_DEPLOY:
        return by_orchestrator
    # By the same reading as the words for what is wrong.
    suspected = cause_of(best, None, lambda it: read_line(window, it) or as_quoted(it))
    cause = CAUSES.get(told_by(suspected))
    # What a restart would have mended is not what is left after one in vain.
    if cause is not None and not (cause.restart_mends and alarm.why.startswith(IN_VAIN)):
        return msgspec.structs.replace(
            alarm, why=cause.name, remedy=cause.remedy, line=suspected.line
        )
    if by_orchestrator is not None and by_orchestrator.line == template:
        return by_orchestrator
    if why_not:
        return msgspec.structs.replace(alarm, why=f"the repair was not done: {why_not}")
    waits = why_it_waits(window, best.service, now_ms) if window is not None else ""
    if waits:
        why = f"the swarm leaves {best.service} alone, as {waits}"
        is_there = window is None or not is_stopped(window, best.service)
        remedy = f"look at the log of {best.service}" if is_there else ""
        return msgspec.structs.replace(alarm, why=why, remedy=remedy)
    if window is not None and growing_queue(window, best.service, now_ms):
        return msgspec.structs.replace(
            alarm,
            why="what it has to do waits, and only gets more",
            remedy=f"look what {best.service} waits for; if it only stands still, restart it",
        )
    if window is not None and best.service in let_users_wait(window, now_ms):
        return msgspec.structs.replace(
            alarm,
            why="it runs, and keeps whoever asks it waiting",
            remedy=f"look what {best.service} waits for: a lock, or another service; if it only stands still, restart it",
        )
    if template and best.evidence[0].signal.kind is SignalKind.LOGS and not alarm.line:
        remedy = f"look at the log of {best.service}"
        why = "it goes on failing, and its log says how"
        return msgspec.structs.replace(alarm, why=why, remedy=remedy, line=template)
    if window is not None and not window.awaits_all and window.status(best.service) is None:
        return msgspec.structs.replace(alarm, why="nothing that was configured can act on it")
    if window is not None and now_ms:
        suffering = (best.service, *window.manifest.callers_of(best.service))
        if is_relayed_only(window, suffering, now_ms):
            return msgspec.structs.replace(alarm, why=RELAYED_ONLY, remedy=LOOK_YOURSELF)
    return alarm


def _by_orchestrator(
    alarm: Alarm,
    best: Hypothesis,
    window: SlidingWindow | None,
    now_ms: int,
    resources: Mapping[str, Binding],
) -> Alarm | None:
    """The alarm with what the orchestrator says is at fault; None where it says nothing of that kind."""
    said = (it.template for it in best.evidence if it.signal.kind is SignalKind.EVENTS)
    complaint = next(said, "")
    remedy = _as_typed(complaint, best, resources)
    if not remedy:
        return None
    why = "its orchestrator names what is at fault"
    if _is_said_no_more(complaint, best.service, window, now_ms):
        why, remedy = "what its orchestrator named is over", ""
    return msgspec.structs.replace(alarm, why=why, remedy=remedy, line=complaint)


def _is_said_no_more(
    complaint: str, service: ServiceName, window: SlidingWindow | None, now_ms: int
) -> bool:
    """Whether the orchestrator tells of ``service`` now, and complains of that no longer."""
    status = window.status(service) if window is not None else None
    if window is None or status is None or not window.knows_status(service, now_ms):
        return False
    said = (f"{it.thing} {it.meaning.says}" for it in status.complaints)
    return not any(map(complaint.startswith, said))


def _as_typed(complaint: str, best: Hypothesis, resources: Mapping[str, Binding]) -> str:
    """What people do about what its orchestrator says, with a command that works from any folder."""
    binding = resources.get(best.service)
    if not isinstance(binding, Kubernetes):
        return remedy_in(complaint)
    undo = binding.undo_line if best.kind is FaultKind.BAD_DEPLOY else ""
    return remedy_in(complaint, shlex.join(binding.kubectl), undo)


def violated(council: Council) -> list[Alarm]:
    """What to tell when more agents are proven to lie than consensus can bear (pure)."""
    if not council.excess:
        return []
    liars = ", ".join(sorted(council.proven))
    why = f"{liars} are proven to lie, more than {council.genesis.f}: the replicas have halted"
    return [Alarm(id=f"violated-{council.genesis.epoch}", kind="violated", why=why)]
