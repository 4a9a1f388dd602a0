"""State transitions that open an incident (one agent reports it, f+1 confirm it), and forecasts."""

from collections.abc import Sequence

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine.closing import begin_attempt, escalate_incident
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.severity import release_set_severity, require_valid_severity
from engine.consensus.state_machine.state import (
    Attempt,
    Declaration,
    IncidentLifecycleState,
    IncidentStatus,
)
from engine.core.types import (
    Finding,
    ForecastWarning,
    IncidentCorroborated,
    IncidentDeclared,
    IncidentKey,
    IncidentOpened,
)
from engine.observe.fleet.finding_refs import (
    SITE_SUBJECTS_SINCE,
    is_site_subject,
    machine_subject,
)

MAX_OPEN_INCIDENTS = 16
"""Maximum number of open incidents. Further failures are added to the newest, so none goes unreported."""
MAX_DECLARED = 8
"""Maximum number of open declared incidents, so that they leave room for those that agents detect."""
MAX_DECLARED_ATTEMPTS = 32
"""From this attempt on, a new failure in a declared incident is escalated without further attempts."""
MAX_JOINED = 512
MAX_CLAIMS_PER_AGENT = 2
"""Maximum unconfirmed reports per agent, so that a Byzantine agent cannot fill all incident slots."""


def apply_incident_report(state_machine: MachineState, operation: IncidentOpened) -> None:
    """Record a report of a new incident, or count it as confirmation if that incident already exists."""
    if not operation.anomalies:
        raise OperationIgnored("the report lists no anomaly")
    existing = state_machine.incidents.get(operation.incident)
    if existing is not None:
        add_witness(state_machine, existing, operation)
        return
    subject = subject_of(state_machine, operation.incident)
    if subject in state_machine.planned:
        raise OperationIgnored("the service is in a maintenance window")
    waiting = state_machine.open_incidents
    if len(waiting) >= MAX_OPEN_INCIDENTS and state_machine.effective_policy.format_version < 3:
        raise OperationIgnored(f"{MAX_OPEN_INCIDENTS} incidents are already open")
    if any(incident.subject == subject for incident in waiting):
        raise OperationIgnored("an incident is already open for this service or SLO")
    if len(waiting) >= MAX_OPEN_INCIDENTS:
        _join_newest_incident(state_machine, waiting, subject)
        return
    if sum(_is_lone_claim(state_machine, incident) for incident in waiting) >= MAX_CLAIMS_PER_AGENT:
        raise OperationIgnored("this agent's earlier reports are still unconfirmed")
    state_machine.opened += 1
    state_machine.incidents[operation.incident] = IncidentLifecycleState(
        key=operation.incident,
        subject=subject,
        status=IncidentStatus.CLAIMED,
        opened_at=state_machine.sequence_number,
        anomalies=operation.anomalies,
        witnesses={state_machine.author: operation.anomalies},
        attempts=[Attempt(0)],
    )
    _drop_unusable_forecasts(state_machine)


def _drop_unusable_forecasts(state: MachineState) -> None:
    """Drop the forecasts for incident keys that can no longer be assigned."""
    state.warnings = {key: it for key, it in state.warnings.items() if key in state.incidents}


def apply_declaration(state: MachineState, operation: IncidentDeclared) -> None:
    """Open an incident on an operator's command."""
    require_valid_severity(operation.severity)
    if not operation.title.strip():
        raise OperationIgnored("the incident has no title")
    declaration = Declaration(state.author, operation.title, operation.severity)
    declare_incident(state, operation.subject, declaration)


def declare_incident(
    state: MachineState, subject: str, declaration: Declaration
) -> IncidentLifecycleState:
    """Open and return a declared incident. It takes over an agent's unconfirmed report of ``subject``."""
    waiting = state.open_incidents
    incident = next((it for it in waiting if it.subject == subject), None)
    if incident is None:
        key = state.next_key(subject)
        subject_of(state, key)
        if sum(state.declaration_of(it.key) is not None for it in waiting) >= MAX_DECLARED:
            raise OperationIgnored(f"{MAX_DECLARED} declared incidents are open; resolve one first")
        state.opened += 1
        incident = IncidentLifecycleState(key, subject, IncidentStatus.OPEN, state.sequence_number)
        state.incidents[key] = incident
        _drop_unusable_forecasts(state)
    elif incident.status is not IncidentStatus.CLAIMED:
        raise OperationIgnored(f"incident {incident.key} is already open for {subject}")
    incident.attempts = [Attempt(1)]
    incident.move(IncidentStatus.OPEN)
    state.handle(incident).declaration = declaration
    state.emit("open", incident.key)
    return incident


def incident_covering(state_machine: MachineState, subject: str) -> IncidentLifecycleState | None:
    """Return the open incident into which the failing service or SLO ``subject`` was merged, or None.

    Failures are merged into an existing incident when too many incidents are open.
    """
    for incident in state_machine.open_incidents:
        case = state_machine.cases.get(incident.key)
        if case is not None and state_machine.includes_honest_agent(case.joined.get(subject, ())):
            return incident
    return None


def _join_newest_incident(
    state_machine: MachineState, waiting: Sequence[IncidentLifecycleState], subject: str
) -> None:
    """Count an agent's report that ``subject`` is failing while too many incidents are open.

    Once f+1 agents have reported it, the failure is merged into the newest incident.
    """
    if incident_covering(state_machine, subject) is not None:
        raise OperationIgnored("an open incident already covers this failure")
    seen = [it for it in waiting if it.status is not IncidentStatus.CLAIMED]
    # A declared incident may page nobody, and its fixes are never automatic.
    detected = [it for it in seen if state_machine.declaration_of(it.key) is None]
    crowd = (detected or seen or waiting)[-1]
    joined = state_machine.case(crowd).joined
    if state_machine.author in joined.get(subject, ()):
        raise OperationIgnored("this agent has already reported this")
    if subject not in joined and len(joined) >= MAX_JOINED:
        raise OperationIgnored(f"{MAX_JOINED} failures are already merged into the incident")
    joined.setdefault(subject, set()).add(state_machine.author)
    if state_machine.includes_honest_agent(joined[subject]):
        crowd.version += 1
        state_machine.emit("joined", crowd.key, note=subject)


def apply_corroboration(state_machine: MachineState, operation: IncidentCorroborated) -> None:
    """Count an agent that confirms the incident from its own telemetry."""
    if not operation.anomalies:
        raise OperationIgnored("the report lists no anomaly")
    add_witness(state_machine, state_machine.incident(operation.incident), operation)


def add_witness(
    state_machine: MachineState,
    incident: IncidentLifecycleState,
    operation: IncidentOpened | IncidentCorroborated,
) -> None:
    """Count an agent that sees the failure. With f+1 agents, the report becomes an open incident."""
    if incident.status.is_closed or state_machine.author in incident.witnesses:
        raise OperationIgnored("this agent has already reported this, or the incident is closed")
    is_declared = state_machine.declaration_of(incident.key) is not None
    if is_declared and incident.status is IncidentStatus.UNDOING and state_machine.has_revision(4):
        # A failure that is confirmed now would stay with the operators without a page.
        raise OperationIgnored("an action is in progress")
    was_confirmed = state_machine.includes_honest_agent(incident.witnesses)
    incident.witnesses[state_machine.author] = operation.anomalies
    if incident.status is IncidentStatus.CLAIMED and state_machine.includes_honest_agent(
        incident.witnesses
    ):
        incident.attempts = [Attempt(1)]
        incident.move(IncidentStatus.OPEN)
        state_machine.emit("open", incident.key)
    elif is_declared and not was_confirmed:
        _confirm_declared(state_machine, incident)


def _confirm_declared(state: MachineState, incident: IncidentLifecycleState) -> None:
    """Resume work on a declared incident once f+1 agents see a failure.

    While a declared incident is open, the agents cannot open another one about its subject.
    """
    if not state.includes_honest_agent(incident.witnesses):
        return
    incident.anomalies = next(iter(incident.witnesses.values()))
    request = state.current_request(incident) if incident.status.is_automatic else None
    status = incident.status if request is None else request.returns_to
    # A takeover ends with the failure that it was for, as it does when an ordinary incident closes.
    needed = state.genesis.quorum - state.genesis.f
    has_recovered = any(len(it.recovered) >= needed for it in incident.attempts)
    # From revision 4 on, it also does not cover a failure that was unconfirmed when it began.
    is_past_takeover = status is IncidentStatus.TAKEN_OVER and (
        has_recovered or state.has_revision(4)
    )
    if status is not IncidentStatus.ESCALATED and not is_past_takeover:
        return
    _reset_for_new_failure(state, incident)
    is_exhausted = state.has_revision(4) and incident.attempt.number >= MAX_DECLARED_ATTEMPTS
    if request is not None:
        # If the requested plan fails, the agents continue or the operators are paged.
        request.returns_to = IncidentStatus.ESCALATED if is_exhausted else IncidentStatus.OPEN
    elif is_exhausted:
        incident.attempt.recovered.clear()  # Those reports were about the previous failure.
        why = f"a new failure, and the incident has had its {MAX_DECLARED_ATTEMPTS} attempts"
        escalate_incident(state, incident, why)
    else:
        begin_attempt(state, incident, "the agents have detected a failure")


def _reset_for_new_failure(state: MachineState, incident: IncidentLifecycleState) -> None:
    """Renew a declared incident's attempts, and end what would keep its new failure from paging."""
    handling = state.handle(incident)
    handling.uncounted_attempts = incident.attempt.number - state.case(incident).renewed
    release_set_severity(state, incident)
    if incident.acknowledged is not None:
        incident.acknowledged = None
        state.emit("unacknowledged", incident.key, note="the agents have detected a new failure")


def apply_forecast(state_machine: MachineState, operation: ForecastWarning) -> None:
    """Record a forecast for an open incident, or for the incident that would open next."""
    if state_machine.manifest.spec(operation.signal.service) is None:
        raise OperationIgnored("the forecast is for a service that is not monitored")
    existing = state_machine.incidents.get(operation.incident)
    if existing is None:
        subject_of(state_machine, operation.incident)
    elif existing.status.is_closed:
        raise OperationIgnored("no such open incident")
    if state_machine.author in state_machine.warnings.get(operation.incident, {}):
        raise OperationIgnored("this agent has already reported this forecast")
    state_machine.warnings.setdefault(operation.incident, {})[state_machine.author] = operation


def subject_of(state_machine: MachineState, key: IncidentKey) -> str:
    """Return the service or SLO named in an incident key, which must be valid for the next incident."""
    subject = key.removeprefix(f"{state_machine.manifest.name}/").rpartition("#")[0]
    if key != state_machine.next_key(subject):
        raise OperationIgnored("the incident number is not the next in sequence")
    is_known = subject == state_machine.manifest.slo.subject or subject in machine_subjects(
        state_machine
    )
    is_known |= allows_site_subjects(state_machine) and is_site_subject(subject)
    if not is_known and state_machine.manifest.spec(subject) is None:
        raise OperationIgnored("the incident is about neither the SLO nor a monitored service")
    return subject


def allows_site_subjects(state: MachineState) -> bool:
    """Check whether the ledger's format allows an incident about one site."""
    return state.effective_policy.catalogue.version >= SITE_SUBJECTS_SINCE


def machine_subjects(state_machine: MachineState) -> dict[str, str]:
    """Return a mapping from each name under which a machine can have an incident to that machine's node.

    The engine's own machine is the node ``""``. The mapping is empty before ledger format 4, revision 1.
    """
    if not state_machine.effective_policy.catalogue.allows(Finding):
        return {}
    manifest = state_machine.manifest
    nodes = {"", *amendments_of(state_machine.genesis).nodes.values()}
    taken = {manifest.slo.subject, *(spec.name for spec in manifest.service)}
    return {machine_subject(it): it for it in sorted(nodes) if machine_subject(it) not in taken}


def _is_lone_claim(state_machine: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether ``incident`` is unconfirmed and was reported by the current operation's author."""
    return incident.status is IncidentStatus.CLAIMED and state_machine.author in incident.witnesses
