"""Types for the status that the engine periodically sends to the notifier, and for its reply.

The notifier has no access to the ledger or telemetry. Everything in the status was observed by the
engine itself, or by more agents than can be Byzantine (f + 1).
"""

from enum import StrEnum
from typing import Literal

import msgspec

from engine.core.types import FaultKind, ServiceName
from engine.stream.changes import WhatChanged
from engine.stream.findings import ShownFinding


class NotificationStage(StrEnum):
    """How urgently an incident needs a person, from least to most."""

    OVER = "over"
    WARNING = "warning"
    """Something is at risk, but there is no incident. Nobody is paged."""
    FIXING = "mending"
    """The swarm is fixing the incident."""
    ASKS = "asks"
    """The swarm is waiting for approval of a plan."""
    PEOPLE = "people"
    """The incident is escalated; only people can fix it."""

    @property
    def is_urgent(self) -> bool:
        """Whether someone must be paged at this stage."""
        return self in (NotificationStage.ASKS, NotificationStage.PEOPLE)

    @property
    def rank(self) -> int:
        """The stage's position in the order of urgency. Higher is more urgent."""
        return list(NotificationStage).index(self)


class EscalationAlarm(msgspec.Struct, frozen=True):
    """An alarm that a person is needed, in the form that is sent as JSON.

    It contains no raw telemetry, except for at most one redacted log line.
    """

    id: str
    """The alarm's permanent id, which receivers can use to detect duplicates."""
    kind: Literal["handed-over", "asks", "dead-man", "violated", "disk", "ledger"]
    why: str
    incident: str = ""
    attempts: int = 0
    service: ServiceName = ServiceName("")
    """The top suspect of the last diagnosis, or empty if there is none."""
    fault: FaultKind | None = None
    probability_permille: int = 0
    remedy: str = ""
    """The manual fix, if the service's log indicates a known cause."""
    line: str = ""
    """The template of the log line that shows the cause.

    The engine replaces it with a redacted example for the notifier.
    """
    cause_status: str = ""
    """``confirmed``, ``suspected`` or ``unknown``. Empty for an alarm about the swarm itself."""
    finding: ShownFinding | None = None
    ends_with_command: bool = False
    """Whether ``remedy`` ends with a command, of which any further text would become a part."""

    @property
    def in_words(self) -> str:
        """The alarm as one line of text for display."""
        remedy = f"; {self.remedy}" if self.remedy else ""
        line = f" (“{self.line}”)" if self.line else ""
        return f"{self.service or self.incident}: {self.why}{remedy}{line}"


class FieldLabel(StrEnum):
    """The displayed label of a notification field that has a different key in webhooks."""

    SYMPTOM = "Symptom"
    AFFECTED = "Affected"
    ALSO_AFFECTED = "Also affected"
    BLAMED = "Blamed change"
    VERDICT = "Verdict"
    DIFF = "Diff"
    UNDO_COMMAND = "Undo command"
    CHANGES = "Recent changes"
    CAUSE = "Cause"
    SUSPECTED = "Suspected cause"
    CONFIRMED = "Cause (confirmed)"
    FINDING = "Finding"
    EVIDENCE = "Evidence"
    NEXT_COMMAND = "Next command"
    ORCHESTRATOR = "Orchestrator"
    LOG = "Log"
    EARLIER_LOG = "Earlier log"
    STATUS = "Status"
    BLAST_RADIUS = "Blast radius"
    DIGEST = "Plan digest"
    NEXT_STEP = "Next step"
    DETAILS = "Details"
    CURRENT_STATE = "Current state"
    RECURRING = "Recurring"
    RESTARTS = "Restarts"
    OVERDUE = "Overdue"
    RESOLVED = "Resolved"
    RESOLUTION = "Resolution"
    POSTMORTEM = "Postmortem"
    DETECTED = "Detected"
    PROBE_RESULT = "Probe result"
    REQUEST_PATH = "Request path"
    FAILED_CHECK = "Failed check"
    FAILOVER = "Failover"
    PROMOTE_COMMAND = "Promote command"


_WEBHOOK_KEYS: dict[str, str] = {
    FieldLabel.SYMPTOM: "Broken",
    FieldLabel.AFFECTED: "For",
    FieldLabel.ALSO_AFFECTED: "Also in trouble",
    FieldLabel.CHANGES: "Changed before",
    FieldLabel.CAUSE: "Why",
    FieldLabel.SUSPECTED: "Suspected",
    FieldLabel.CONFIRMED: "Suspected",
    FieldLabel.ORCHESTRATOR: "Its orchestrator says",
    FieldLabel.LOG: "Its log says",
    FieldLabel.EARLIER_LOG: "Its log said earlier",
    FieldLabel.STATUS: "The swarm",
    FieldLabel.BLAST_RADIUS: "Reaches",
    FieldLabel.DIGEST: "Digest",
    FieldLabel.NEXT_STEP: "You can",
    FieldLabel.DETAILS: "What",
    FieldLabel.CURRENT_STATE: "Now",
    FieldLabel.RECURRING: "Again",
    FieldLabel.OVERDUE: "Late",
    FieldLabel.RESOLVED: "Over",
    FieldLabel.RESOLUTION: "How",
    FieldLabel.POSTMORTEM: "Its story",
    FieldLabel.DETECTED: "Seen",
    FieldLabel.PROBE_RESULT: "Its answer",
}
"""The released keys of a webhook's ``facts``. Receivers depend on them, so they never change."""

LOG_LINE, OLD_LOG_LINE, TRACE = FieldLabel.LOG, FieldLabel.EARLIER_LOG, "Stack trace"
"""Labels of the facts that quote a log."""


class NotificationField(msgspec.Struct, frozen=True, array_like=True):
    """One labeled line of a notification."""

    label: str
    words: str

    @property
    def is_log_text(self) -> bool:
        """Whether the field's text is quoted from a log, so it may have several lines and any characters."""
        # Compare keys, because fields that an older release has stored use them as labels.
        return self.key in (_WEBHOOK_KEYS[LOG_LINE], _WEBHOOK_KEYS[OLD_LOG_LINE], TRACE)

    @property
    def is_quoted(self) -> bool:
        """Whether the field's text has log lines or a diff, which a channel must show as code."""
        return self.is_log_text or self.has_lines

    @property
    def has_lines(self) -> bool:
        """Whether the field's text consists of several lines: a stack trace, a diff or a request's path."""
        return self.label in (TRACE, FieldLabel.DIFF, FieldLabel.REQUEST_PATH)

    @property
    def is_command(self) -> bool:
        """Whether the field's text is a shell command, which a channel must show without reformatting."""
        return self.label.startswith(
            (FieldLabel.NEXT_COMMAND, FieldLabel.UNDO_COMMAND, FieldLabel.PROMOTE_COMMAND)
        )

    @property
    def key(self) -> str:
        """The field's key in the JSON payload of webhooks and custom commands."""
        return _WEBHOOK_KEYS.get(self.label, self.label)


class PageOutline(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a phone shows of an incident's fields, below a headline that has the cause and the next step."""

    omitted: tuple[str, ...] = ()
    """The labels of the fields that stay behind the link."""
    shortened: tuple[NotificationField, ...] = ()
    """The fields that take the place of those with the same label."""
    in_headline: tuple[str, ...] = ()
    """The labels of the fields that are needed only if the headline has to be cut."""
    incidents: tuple[NotificationField, ...] = ()
    """One line for each incident, in a message about several."""


class Failure(msgspec.Struct, frozen=True, omit_defaults=True):
    """A failure, such as a failed probe, that the engine observes itself during an open incident.

    It is independent of the agents' diagnosis.
    """

    text: str
    """Identifies the failure and names it: ``nginx probe: TLS certificate expired``."""
    service: str = ""
    is_confirmed: bool = False
    """False while the failure may be chance or the effect of a repair."""
    is_initial: bool = False
    """Whether the failure was there when the incident opened."""
    is_explained: bool = False
    """Whether the failure is left to another incident."""
    recovered_ms: int = 0
    """For a probe, when it last had passed for a while. A failure before that time has ended."""
    statement: str = ""
    """What a check has found, if that is more than ``text``."""
    next_command: str = ""


class StatedCause(msgspec.Struct, frozen=True):
    """The ids of the cause that a notification states in words."""

    service: str
    kind: str
    cause_id: str = ""
    """The id of a logged cause or of an orchestrator's finding, which is more specific than ``kind``."""


class OpenProblem(msgspec.Struct, frozen=True, omit_defaults=True):
    """An open incident or an active alarm about the swarm itself."""

    key: str
    """The incident's key, or the alarm's id."""
    subject: str
    """The grouping key. Repeated problems with the same subject share one notification."""
    title: str
    stage: NotificationStage
    facts: tuple[NotificationField, ...] = ()
    since_ms: int = 0
    """Start time in Unix milliseconds, or 0 if the engine no longer knows it."""
    acknowledged: str = ""
    """The person who acknowledged the incident, according to the ledger."""
    is_planned: bool = False
    """Whether a maintenance window covers the incident, in which case nobody is paged."""
    is_own: bool = False
    """Whether the problem concerns the swarm itself.

    Such a problem always gets its own notification.
    """
    do: str = ""
    """The recipient's next step.

    Empty if the swarm is handling the incident or no step is known.
    """
    fault: str = ""
    """A name for the fault that stays the same on each occurrence, unlike the title, which includes the user impact."""
    acknowledged_until_ms: int = 0
    """Expiry time of the acknowledgement in the ledger.

    It also distinguishes successive acknowledgements.
    """
    healthy_since_ms: int = msgspec.field(name="well_since_ms", default=0)
    """Time since which user requests succeed again, or 0 if they still fail or are not measured."""
    waits_until_ms: int = 0
    """The deadline for approving the plan, or 0 if no plan is waiting."""
    approved: int = 0
    """Number of the incident's plans that a person has approved."""
    is_undiagnosed: bool = False
    """Whether ``fault`` is only a placeholder because no cause is suspected yet."""
    template: str = ""
    """Template of the log line that supports the diagnosis. Empty if there is none."""
    failures: tuple[Failure, ...] = ()
    cause_status: str = ""
    """``confirmed``, ``suspected`` or ``unknown``. Empty for an alarm about the swarm itself."""
    finding: ShownFinding | None = None
    """The finding that confirms the cause, or else the incident's first other finding."""
    what_changed: WhatChanged | None = None
    """The incident's changes, each with at most a few lines of its diff."""
    severity: int = 0
    """From 1 (highest) to 4, or 0 if no severity is known."""
    never_pages: bool = False
    """Whether an operator declared the incident as a minor one, and the agents see no failure."""
    note: str = ""
    """The newest note on the incident, with its author."""
    note_entry: int = 0
    """The number of the ledger entry with ``note``, or 0."""
    symptoms: tuple[str, ...] = ()
    """The failing routes, their statuses and the awaited servers. They tell apart failures with the same ``fault``."""
    has_returned: bool = False
    """Whether the fault is back although a fix had ended it."""
    awaits_requests: bool = False
    """Whether only a successful request is missing, or a late source's data from after a fix."""
    cause: StatedCause | None = None
    is_revised: bool = False
    """Whether the agents have found a new cause since the escalation."""
    muted_by: str = ""
    """Who muted everything that fails in the incident. A mute acts as an acknowledgement."""
    sites: tuple[str, ...] = ()
    """The host names with which the incident's headline begins."""
    page: PageOutline | None = None
    ends_with_command: bool = False
    """Whether ``do`` ends with a command."""
    short_title: str = ""
    """What is broken, without the impact and the details. An earlier release has stored none."""


class ActiveWarning(msgspec.Struct, frozen=True):
    """A finding of a direct check that people are notified of, but never paged for."""

    key: str
    """Stays the same while the problem lasts, even if it moves to another session or process."""
    finding: ShownFinding
    is_muted: bool = False
    """Whether an incident or a maintenance window holds back its first notification."""
    is_incident: bool = False
    """Whether the finding belongs to an incident, or is about to open one."""
    has_mute: bool = False
    """Whether a mute covers the warning. If it outlasts the mute, it is notified again."""


class FleetNotice(msgspec.Struct, frozen=True):
    """A change that discovery has made to the fleet. It is sent once, and never pages."""

    epoch: int
    at_ms: int
    text: str


class IncidentResolution(msgspec.Struct, frozen=True, array_like=True):
    """A description of how an incident was resolved."""

    key: str
    how: str
    title: str = ""
    """The incident's title in the past tense."""
    do: str = ""
    """The manual follow-up that remains."""
    ended_ms: int = 0
    """End time in Unix milliseconds, or 0 if the engine no longer knows it."""
    is_unverified: bool = False
    """Whether the incident was closed without evidence of a recovery."""
    served_ms: int = 0
    """When users were served again, if that is known to precede ``ended_ms``."""


class CurrentUserImpact(msgspec.Struct, frozen=True, array_like=True):
    """The current failure rate of user requests to the feature that the SLO covers."""

    subject: str
    failing: int
    """The share of user requests that fail, in per mille."""


class UnreachableNode(msgspec.Struct, frozen=True):
    """A node that has stopped reporting, and the services that are unmonitored as a result."""

    node: str = msgspec.field(name="place")
    since_ms: int
    services: tuple[str, ...]


class WatchedService(msgspec.Struct, frozen=True, array_like=True):
    """The engine's own view of one service, which a page needs if no incident can open."""

    name: str
    pid: int = 0
    """The main process, if it runs on the engine's machine."""
    problem: str = ""
    """How the service fails. Empty if it does not, or if that is unknown."""
    is_unread: bool = False
    """Whether the actuator should report the service's state, and does not."""


class EngineStatusReport(msgspec.Struct, frozen=True, omit_defaults=True):
    """The engine's complete status at one point in time, as sent to the notifier."""

    at_ms: int
    fleet: str
    cluster: str
    """The cluster id in hexadecimal."""
    epoch: int
    ready: bool = True
    """Whether a quorum of agents is healthy."""
    blind: bool = False
    """Whether telemetry is stale."""
    disk: str = ""
    """A description of the disk space problem in the data directory, or empty if there is none."""
    make_room: str = ""
    """The suggested fix for the disk space problem."""
    problems: tuple[OpenProblem, ...] = msgspec.field(name="troubles", default=())
    ended: tuple[IncidentResolution, ...] = ()
    """The most recently resolved incidents."""
    alarms: tuple[EscalationAlarm, ...] = ()
    """The incidents that need people, in the alarm format for ``[handover]``."""
    speaker: str = ""
    """The public key, in hexadecimal, with which the notifier may submit responses.

    Empty until operators authorize it.
    """
    ordered: tuple[int, ...] = ()
    """The counters of the notifier's recent submissions that are in the ledger."""
    users: CurrentUserImpact | None = None
    """The current user impact, or None if it is not measured."""
    away: tuple[UnreachableNode, ...] = ()
    ledger: str = ""
    """Why the engine cannot write or follow the ledger. Empty if it can."""
    ledger_remedy: str = ""
    entries_missing: bool = False
    """Whether the engine's ledger may lack entries. Disk and ledger alarms do not end while it does."""
    warnings: tuple[ActiveWarning, ...] = ()
    fleet_notices: tuple[FleetNotice, ...] = ()
    blind_reason: str = ""
    """Why telemetry is stale, as a sentence, if that is known."""
    services: tuple[WatchedService, ...] = ()
    """The services other than jobs and muted ones."""
    is_assumed: bool = False
    """Whether the notifier has made up this status because no engine has reported its incidents. It resolves nothing."""
    failing_checks: tuple[tuple[str, str, str], ...] = ()
    """The node, the service or "", and the id of each check that cannot run. Its warnings stay open."""
    is_catching_up: bool = False
    """Whether the engine is still applying old entries, so that its incidents may have ended long ago."""
    awaits_upgrade: bool = False
    """Whether the ledger has an older format, in which the agents report nothing."""

    def without_history(self, previous: EngineStatusReport | None) -> EngineStatusReport:
        """Return this status, but while the engine catches up, with the incidents and warnings of ``previous``."""
        if not self.is_catching_up:
            return self
        previous = previous or EngineStatusReport(0, "", "", 0, is_assumed=True)
        held = ("problems", "ended", "alarms", "warnings", "fleet_notices", "away", "is_assumed")
        return msgspec.structs.replace(self, **{name: getattr(previous, name) for name in held})


class ChannelTest(msgspec.Struct, frozen=True):
    """The result of the test notification that a deployed notifier sends to one channel."""

    channel: str
    delivered_ms: int = 0
    """When the channel accepted the notification, or 0."""
    error: str = ""
    """Why the last attempt failed. Empty before the first one has ended."""


FAILING_CHANNEL = "notifications via"
"""The start of the notice about a channel whose deliveries fail."""
FAILING_HANDOVER = "escalation NOT delivered"
"""Part of the notice about a failed delivery to the ``[handover]`` command or webhook."""


class NotifierReply(msgspec.Struct, frozen=True, omit_defaults=True):
    """The notifier's reply to an engine status."""

    notices: tuple[str, ...] = ()
    """Warnings that every screen must show, such as failed deliveries and skipped paging steps."""
    submissions: tuple[bytes, ...] = ()
    """People's responses, signed by the notifier, for the engine to submit to the ledger."""
    tests: tuple[ChannelTest, ...] = ()
