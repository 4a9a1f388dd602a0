"""Data types of an incident summary. Times are Unix milliseconds, or 0 if unknown."""

from enum import StrEnum

import msgspec

from engine.consensus.state_machine.cause_status import CauseStatus
from engine.core.types import ChangeInitiator, FaultKind, SignalKind
from engine.observe.checks.model import WalkedCause
from engine.stream.changes import WhatChanged
from engine.stream.findings import ShownFinding


class SummaryStruct(msgspec.Struct, frozen=True):
    """Base class of the immutable structs that make up an incident summary."""


class UserImpact(SummaryStruct, frozen=True):
    """The impact of an incident on users."""

    subject: str = ""
    """Name of the user-facing function that failed. Empty if none failed or it is unknown."""
    permille: int = 0
    """Share of requests, in per mille, that fail now or that failed during the outage."""
    failed: int = 0
    """Approximate number of failed user requests."""
    requests: int = msgspec.field(name="asked", default=0)
    """Total number of user requests, or 0 if ``permille`` was not measured by counting requests."""
    lasted_ms: int = 0
    is_kept: bool = False
    """Whether measurements show that users were unaffected for the whole incident."""
    healthy_since_ms: int = msgspec.field(name="well_since_ms", default=0)
    """Time since which user requests succeed again, or 0 if they still fail."""
    since_ms: int = 0
    """Time of the first failed probe, if a probe is configured."""
    evidence: str = ""
    """If ``is_kept`` is set, the measurements that show no impact, such as ``3 probes succeeded``."""
    is_counted: bool = False
    """Whether ``failed`` and ``requests`` were counted in access logs. Without ``requests``, ``failed`` is a lower bound."""
    is_lower_bound: bool = False
    """Whether ``permille`` is from access logs and may be too low, because probes failed more often or on an error page."""
    is_probe_only: bool = False
    """Whether probes failed but the fleet's access logs do not show it, so that the share of user requests is unknown."""


class ExitKind(StrEnum):
    """How a service went down, from the most to the least specific."""

    CRASHED = "crashed"
    STOPPED = "stopped"
    NOT_RUNNING = "not-running"
    """The service is down, and nothing shows a crash."""


class SuspectedCause(SummaryStruct, frozen=True):
    """A suspected root cause and its evidence."""

    service: str
    kind: FaultKind
    permille: int = 0
    is_sure: bool = False
    """Whether the cause is certain enough to be reported as a fact."""
    cause_id: str = ""
    """The cause that a log line indicates, as an id in ``engine.observe.telemetry.known_causes``."""
    line: str = ""
    """The log line that indicates or supports the cause, with placeholders for variable parts."""
    orchestrator_finding: str = msgspec.field(name="complaint", default="")
    """The problem that the service's orchestrator reports."""
    check: str = ""
    """The failing check and its reason, such as ``health check: HTTP status 503``."""
    is_confirmed: bool = False
    """Whether a direct check or the orchestrator shows this cause."""
    finding: ShownFinding | None = None
    """The finding that confirms the cause."""
    change_kind: str = ""
    """The kind of the change that is blamed, such as ``package``. Empty if none is."""
    is_requested_undo: bool = False
    """Whether an operator asked to undo the cited change, which is not known to be unhealthy."""
    is_stateful: bool = False
    """Whether the service stores data, so that a login in its log is that of a client."""
    finding_kind: str = msgspec.field(name="complaint_kind", default="")
    """The kind of the orchestrator's finding in ``orchestrator_finding``, or ``stop`` for a stopped service."""
    finding_object: str = msgspec.field(name="complaint_object", default="")
    """The object of that finding, such as ``Secret orders-key``."""
    exit_kind: ExitKind | None = None
    """How the service went down, after a crash or a bad release, if known. It affects only the wording."""
    label: str = ""
    """The name of an instance for people, such as ``shop on app1``. Empty for another service."""
    walked: WalkedCause | None = None
    """The cause that a walk has found in this service, if that is the most specific description."""
    is_left_behind: bool = False
    """Whether the service is blamed only for running a release that was undone for others."""
    resource: SignalKind | None = None
    """The resource that runs out, if ``kind`` is a leak and the evidence names only one."""

    @property
    def name(self) -> str:
        """The service's name for people."""
        return self.label or self.service


class AnomalyTexts(SummaryStruct, frozen=True):
    """An anomaly in words, with and without its values."""

    full: str
    current: str
    """Without the usual value."""
    plain: str
    """Also without the share of requests, which could contradict the current user impact."""
    service: str = ""
    is_alert: bool = False


class ExternalAlert(SummaryStruct, frozen=True):
    """An alert from another monitoring system that relates to the incident."""

    name: str
    """The name of the alerting rule."""
    service: str


class CommitRange(SummaryStruct, frozen=True):
    """The commits by which two releases of a service differ."""

    service: str
    old: str
    new: str
    count: int = 0
    newest: tuple[str, ...] = ()
    """The newest commits, each with its subject line (untrusted text)."""
    is_back: bool = False
    """Whether the new release removes these commits, as in a rollback."""
    why_not: str = ""
    """The reason why the commits could not be determined."""


class OffLedgerDetails(SummaryStruct, frozen=True):
    """Details of an incident that the engine received but that are not in the ledger."""

    alerts: tuple[ExternalAlert, ...] = ()
    lines: tuple[tuple[str, str], ...] = ()
    """Pairs of a log template and the cause it indicates, as an id in ``known_causes``."""
    commits: tuple[CommitRange, ...] = ()
    user_impact: UserImpact | None = msgspec.field(name="felt", default=None)
    """The total user impact. None while the incident is open, or if no engine measured it."""
    what_changed: WhatChanged | None = None
    began_ms: int = 0
    """The start that the engine displayed, if it preceded the detection."""
    served_ms: int = 0
    """The recovery that the engine displayed, if it preceded the closure."""


class IncidentAction(SummaryStruct, frozen=True):
    """An action taken during an incident."""

    by: ChangeInitiator
    service: str
    text: str
    """Description that follows the actor's name, such as ``restarted payments``."""
    at_ms: int = 0
    helped: bool | None = None
    """Whether the action helped, or None if that is not known."""
    why: str = ""
    """The reason for the value of ``helped``."""
    attempt: int = 0
    """Number of the remediation attempt in which the swarm took the action."""
    was_refused: bool = False
    """Whether the actuator refused the action, so that it changed nothing."""
    is_refused_undo: bool = False
    """Whether the action is the undo of a change, and the actuator objected to that undo itself."""
    is_coincident: bool = False
    """Whether somebody else took the action, and only its time connects it with the incident."""
    kind: str = ""
    """The tag of an action that the swarm has completed, such as ``restart-service``."""


class PrecedingChange(SummaryStruct, frozen=True):
    """A change made to a service shortly before the incident began."""

    service: str
    text: str
    at_ms: int
    is_release: bool = False
    old: str = ""
    """The value before the change, if there is one."""
    new: str = ""
    commits: CommitRange | None = None
    """The commits in the release, if the settings name a git repository."""
    change: str = ""
    """The id in the change log. Empty for an event that only the ledger has, such as a restart."""
    is_blamed: bool = False


class ResponderNote(SummaryStruct, frozen=True):
    """A note that a person wrote about the incident."""

    text: str
    at_ms: int = 0


CALLED = "called"
"""The ``kind`` of a ``Told`` ledger operation that records that a person was paged."""


class PagingEvent(SummaryStruct, frozen=True):
    """A record that a person was paged or acknowledged a page."""

    at_ms: int
    channel: str = msgspec.field(name="way")
    person: str = ""
    answered: bool = False


class IncidentSummary(SummaryStruct, frozen=True):
    """Everything known about one incident: impact, suspected causes, actions and status."""

    incident: str
    status: str
    subject: str
    """The service at which the incident was first detected."""
    is_over: bool = False
    since_ms: int = 0
    ended_ms: int = 0
    user_impact: UserImpact = msgspec.field(default=UserImpact(), name="user_impact")
    anomaly_texts: tuple[str, ...] = msgspec.field(name="signs", default=())
    """Descriptions of the anomalies that the agents detected, most certain first."""
    alerts: tuple[ExternalAlert, ...] = ()
    suspects: tuple[SuspectedCause, ...] = ()
    """The suspected causes, most likely first."""
    changes: tuple[PrecedingChange, ...] = ()
    called: tuple[PagingEvent, ...] = ()
    actions: tuple[IncidentAction, ...] = msgspec.field(default=(), name="actions")
    notes: tuple[ResponderNote, ...] = msgspec.field(name="said", default=())
    approved_by: str = ""
    responders: tuple[str, ...] = msgspec.field(name="looked_after_by", default=())
    """The people who acknowledged or took over the incident, whether or not they acted."""
    ended_as: str = ""
    """The resolution that a person gave when closing the incident manually, if any."""
    was_escalated: bool = msgspec.field(name="was_handed_over", default=False)
    """Whether the swarm escalated the incident at any time."""
    has_calls: bool = True
    """Whether pages are recorded in the ledger, which requires operators to authorize the notifier."""
    is_frozen: bool = False
    """Whether a freeze currently prevents the swarm from fixing the incident."""
    frozen_ms: int = 0
    """How long a freeze delayed the fix."""
    unfrozen_by: str = msgspec.field(name="thawed_by", default="")
    """The person who lifted the freeze."""
    findings: tuple[ShownFinding, ...] = ()
    """The findings of direct checks that belong to the incident, with the confirmed cause first."""
    what_changed: WhatChanged | None = None
    """The incident's entries of the change log, or None if there was no change log."""
    severity: int = 0
    """From 1 (highest) to 4, or 0 if no severity is known."""
    declared_by: str = ""
    """The operator who declared the incident. Empty if the agents opened it."""
    declared_title: str = ""
    closes_itself: bool = False
    """Whether the incident only records a manual action, so that no operator has to resolve it."""
    action_result: str = ""
    """The result of that action, once the incident has closed without a confirmed failure."""
    is_unverified: bool = False
    """Whether the incident was closed without evidence of a recovery."""
    site: str = ""
    """The only site that leads to the failing services, unless its users are known to be served."""
    is_removed: bool = False
    """Whether the incident was closed because its service left the fleet."""
    down_sites: tuple[str, ...] = ()
    """The incident's sites that the engine sees down, until the agents cite one in ``findings``."""
    failover: tuple[ShownFinding, ...] = ()
    """The findings of the replicas that an operator could promote."""
    subject_label: str = ""
    """If the subject is an instance, its name for people."""
    anomalous_services: tuple[str, ...] = ()
    """The names for people of the services that ``anomaly_texts`` describes."""
    served_ms: int = 0
    """When users were served again, if that is known to precede ``ended_ms``."""
    sites_down_ms: int = 0
    """For how long a site of the closed incident was down."""
    anomalies: tuple[AnomalyTexts, ...] = ()
    """The data behind ``anomaly_texts``, in the same order."""

    @property
    def lasted_ms(self) -> int:
        """The time until users were served again or else until the closure, or 0 if unknown."""
        return max(0, (self.served_ms or self.ended_ms) - self.since_ms) if self.since_ms else 0

    @property
    def subject_name(self) -> str:
        """The subject's name for people."""
        return self.subject_label or self.subject

    @property
    def cause_status(self) -> CauseStatus:
        """Whether the cause is confirmed, suspected or unknown."""
        if not self.suspects:
            return CauseStatus.UNKNOWN
        return CauseStatus.CONFIRMED if self.suspects[0].is_confirmed else CauseStatus.SUSPECTED

    @property
    def finding(self) -> ShownFinding | None:
        """The health check finding that confirms the cause, or else the incident's first other finding."""
        return self.findings[0] if self.findings else None

    @property
    def cause(self) -> SuspectedCause | None:
        """The root cause, or None if no suspect is certain enough."""
        best = self.suspects[0] if self.suspects else None
        return best if best is not None and best.is_sure else None
