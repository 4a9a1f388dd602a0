"""What the commands that change an incident need to know from the engine. No I/O."""

from collections.abc import Mapping

import msgspec

from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.cluster.operator_requests import IncidentStatusRequest
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.incident_opening import machine_subjects
from engine.core.types import IncidentKey, MuteOrigin
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.requested_plans import RequestProgress, request_progress
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.offered_actions import offered_actions
from engine.stream.queries import OfferedAction


class OpenIncident(msgspec.Struct, frozen=True):
    """An open incident, with the version that a command to close it must name."""

    key: IncidentKey
    subject: str
    version: int
    is_for_action: bool = False
    """Whether the incident was declared only to record a manual action."""
    is_confirmed: bool = False
    """Whether enough agents see a failure."""


class ControlStatus(msgspec.Struct, frozen=True):
    """The engine's reply to an ``IncidentStatusRequest``."""

    subjects: tuple[str, ...]
    """What an incident can be about: first the SLO, then the services and the machines."""
    incidents: tuple[OpenIncident, ...]
    actions: tuple[OfferedAction, ...] = ()
    no_actions_reason: str = ""
    progress: RequestProgress | None = None
    false_alarm_mutes: tuple[str, ...] = ()
    """The targets that are muted as the symptoms of false alarms."""


def control_status(
    request: IncidentStatusRequest,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    resources: Mapping[str, Binding],
    now_ms: int,
    host: str = "",
) -> ControlStatus:
    """Return the open incidents, with the actions or the progress that ``request`` asks for."""
    manifest, incidents = state_machine.manifest, []
    for it in state_machine.open_incidents:
        declaration = state_machine.declaration_of(it.key)
        is_for_action = declaration is not None and declaration.is_for_action
        is_confirmed = state_machine.includes_honest_agent(it.witnesses)
        incidents.append(OpenIncident(it.key, it.subject, it.version, is_for_action, is_confirmed))
    actions, reason = (
        offered_actions(request.service, state_machine, window, resources, now_ms, host)
        if request.service
        else ((), "")
    )
    requests = (it for handling in state_machine.handling.values() for it in handling.requests)
    wanted = next((it for it in requests if plan_digest(it.plan) == request.plan), None)
    return ControlStatus(
        subjects=(
            manifest.slo.subject,
            *(it.name for it in manifest.service),
            *machine_subjects(state_machine),
        ),
        incidents=tuple(incidents),
        actions=actions,
        no_actions_reason=reason,
        progress=request_progress(wanted, state_machine) if wanted is not None else None,
        false_alarm_mutes=tuple(
            target
            for target, it in state_machine.mutes.items()
            if it.origin is MuteOrigin.FALSE_ALARM
        ),
    )
