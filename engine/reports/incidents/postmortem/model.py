"""The postmortem data model, which ``incident export --format json`` writes.

Times are Unix milliseconds and durations are milliseconds. A null value means unknown. Texts are
for human readers.
"""

import msgspec

from engine.core.types import Certificate
from engine.observe.checks.evidence.model import SavedSnapshot
from engine.observe.telemetry.log_examples import LogExample
from engine.outputs.summary.model import IncidentSummary
from engine.stream.changes import WhatChanged
from engine.stream.findings import ShownFinding
from engine.stream.opinions import ModelOpinion
from engine.stream.state import UNVERIFIED_STATUS, TimelineEntry

FORMAT = 1
"""Version of the JSON format. It increases when a field changes meaning, but not for new fields."""


class PostmortemPart(msgspec.Struct, frozen=True):
    """Base class of the postmortem's immutable structs."""


class StageDurations(PostmortemPart, frozen=True, kw_only=True):
    """The duration of each stage of an incident."""

    notice_ms: int | None = None
    """Time from the first failed request to the first agent's report."""
    decide_ms: int | None = None
    """Time from the first agent's report to the decision on the last fix that was executed."""
    fix_ms: int | None = msgspec.field(name="mend_ms", default=None)
    """Time from the decision on the fix until users were served again."""
    total_ms: int | None = None
    """Time from the first symptom until users were served again, or until the incident was closed."""


class Impact(PostmortemPart, frozen=True, kw_only=True):
    """The user impact, as the SLO probe measured it with its own requests."""

    subject: str = ""
    """The name of the SLO. Empty if data is missing for all or part of the incident."""
    bad: tuple[tuple[int, int], ...] = ()
    """The periods in which the SLO was violated. An end of 0 means that the violation is ongoing."""
    bad_ms: int = 0
    """The total duration of the violations, up to the newest ledger entry."""
    worst_permille: int | None = None
    """The share of successful requests in the worst second."""
    shared_with: tuple[str, ...] = ()
    """Other incidents that were open at the same time and may have caused part of the impact."""
    anomaly_texts: tuple[str, ...] = msgspec.field(name="signs", default=())
    """The anomalies that the agents observed."""
    by_page: bool = False
    """Whether the impact was measured by the agents' probes of the user-facing URL."""
    evidence: str = ""
    """If nothing failed, the measurements that cover the incident: ``3 probes succeeded``."""
    failed_probes: int = 0
    """How many of the agents' probes failed, also if they were too few to mark a period as bad."""
    by_access_log: bool = False
    """Whether access logs extend ``bad``, because the probes saw only a part of the outage."""
    site_outages: tuple[tuple[int, int], ...] = ()
    """The periods in which a site of the incident was down, according to that site's own probe."""


class EvidenceItem(PostmortemPart, frozen=True, kw_only=True):
    """One piece of evidence for or against a suspected cause."""

    text: str
    weight: float
    """How much this evidence moved the diagnosing agent, in natural-log odds. Negative means against."""
    service: str = ""
    """The service that the evidence is about."""
    template: str = ""
    """The evidence's text in the ledger, such as the template of a log line."""


class PostmortemSuspect(PostmortemPart, frozen=True, kw_only=True):
    """One suspected cause."""

    text: str
    service: str
    kind: str
    probability: float
    reasons: tuple[EvidenceItem, ...] = ()
    cause_id: str = ""
    """The ID of a cause found in the log that is more specific than ``kind``, such as ``certificate-expired``."""


class RootCauseAnalysis(PostmortemPart, frozen=True, kw_only=True):
    """The agents' findings on the cause of the incident."""

    suspect: PostmortemSuspect | None = None
    found_by: tuple[str, ...] = ()
    """The agents that ranked this suspect first."""
    less_likely: tuple[PostmortemSuspect, ...] = ()
    ruled_out: tuple[PostmortemSuspect, ...] = ()
    is_sure: bool = True
    """Whether the suspect is certain enough to be presented as the cause."""
    is_confirmed: bool = False
    """Whether a direct check or the orchestrator shows the cause."""


class FixAttempt(PostmortemPart, frozen=True, kw_only=True):
    """One attempt to fix the incident."""

    number: int
    plan: str
    """A description of the plan. Empty if there was none."""
    risk: str = ""
    accepted_by: tuple[str, ...] = ()
    rejected_by: tuple[str, ...] = ()
    approved_by: str = ""
    """The operator who approved the plan, if it needed approval."""
    certificate: str = ""
    """The certificate's digest in hexadecimal. Empty if no certificate was completed."""
    outcome: str = ""
    """A description of the attempt's outcome."""
    proposed_by: str = ""
    """The API client that proposed the plan. Empty if an agent or an operator did."""
    reasons: tuple[str, ...] = ()
    """The agents' votes on that proposal, with their reasons."""
    proposer_text: str = ""
    """The proposer's explanation. Empty if an LLM may receive the postmortem."""


class CertificateRecord(PostmortemPart, frozen=True, kw_only=True):
    """A certificate in a postmortem: the agents' signed agreement on a fix.

    ``admin verify`` can check it.
    """

    digest: str
    signed_by: tuple[str, ...]
    entry: int
    """The number of the ledger entry at which the plan was decided."""
    certificate: Certificate


class TimelineMoment(PostmortemPart, frozen=True, kw_only=True):
    """One line of the timeline. Identical statements by several agents are merged into one."""

    at_ms: int
    who: tuple[str, ...]
    text: str
    entry: int
    """The number of the first ledger entry that records it, or 0 for a probe measurement."""


class EarlierIncident(PostmortemPart, frozen=True, kw_only=True):
    """An earlier incident with the same suspect."""

    key: str
    status: str
    repair: str
    helped: bool
    is_unverified: bool = False
    """Whether the incident was closed without evidence of a recovery."""

    @property
    def shown_status(self) -> str:
        """The status for people, in which an unverified closure is not a resolution."""
        return UNVERIFIED_STATUS if self.is_unverified else self.status


class ActionItem(PostmortemPart, frozen=True, kw_only=True):
    """A follow-up action after the incident."""

    text: str
    command: str = ""
    """A command that performs the action or helps with it."""
    owner: str = ""
    """The proposed owner: the person who acknowledged the incident. Empty if nobody did."""
    due_ms: int = 0
    """The proposed due time. 0 means now."""


class ImpactGraph(PostmortemPart, frozen=True, kw_only=True):
    """A per-second time series, as pairs of a time and a value in per mille."""

    name: str
    points: tuple[tuple[int, int], ...]


class Postmortem(PostmortemPart, frozen=True, kw_only=True):
    """The complete description of one incident, for readers who were not involved."""

    format: int = FORMAT
    incident: str
    cluster: str
    """The ID, in hexadecimal, of the cluster whose keys signed the records."""
    title: str
    status: str
    summary: str
    """A summary in two sentences."""
    began_ms: int
    """The time of the first symptom: a failed request or an agent's report."""
    ended_ms: int
    """When the incident was closed, or 0 while it is open."""
    entries: tuple[int, int]
    """The numbers of the first and the last ledger entry about the incident."""
    times: StageDurations
    impact: Impact
    cause: RootCauseAnalysis
    tries: tuple[FixAttempt, ...]
    timeline: tuple[TimelineMoment, ...]
    alike: tuple[EarlierIncident, ...]
    tasks: tuple[ActionItem, ...]
    certificates: tuple[CertificateRecord, ...]
    record: tuple[TimelineEntry, ...]
    """The unmerged timeline, with every statement by every author."""
    left_out: int = 0
    """Number of timeline entries omitted from ``record`` because of its size limit."""
    served: tuple[ImpactGraph, ...] = ()
    """Graphs of the probe's share of successful requests."""
    failing: tuple[ImpactGraph, ...] = ()
    """Graphs of the share of failed requests, one per called service."""
    severity: int = 0
    """From 1 (highest) to 4, or 0 if no severity is known."""
    declared_by: str = ""
    """The operator who declared the incident. Empty if the agents opened it."""
    runbook: str = ""
    """The title and path of the user's runbook that matches the incident."""
    doubts: tuple[str, ...] = ()
    """Warnings about data that could not be read, and what is missing as a result."""
    incident_summary: IncidentSummary | None = msgspec.field(name="account", default=None)
    """The incident summary used in notifications: pages, outside actions and preceding changes."""
    meanwhile: tuple[str, ...] = ()
    """The known causes of concurrent incidents, each with its incident key."""
    log_ends_ms: int = 0
    """The end time of a ledger copy in which the incident is still open. Otherwise 0."""
    log_examples: tuple[LogExample, ...] = ()
    """The real log lines behind the cause, with their stack traces. Empty in what an LLM receives."""
    times_observed: bool = False
    """Whether the agents recorded its times. Otherwise they are the engine's times of receipt."""
    clock_step_ms: int = 0
    """How far the clocks were stepped while it was open. Times are by the clock after the step."""
    cause_status: str = "unknown"
    """``confirmed`` if a check shows the cause, ``suspected`` if it is inferred, else ``unknown``."""
    finding: ShownFinding | None = None
    """The finding that confirms the cause, or else the first other one. ``incident_summary`` has them all."""
    snapshots: tuple[SavedSnapshot, ...] = ()
    """The processes and stacks when the incident opened and before each action, oldest first."""
    what_changed: WhatChanged | None = None
    """The blamed and the other recent changes with their masked diffs, or None without a change log."""
    opinion: ModelOpinion | None = None
    """A model's investigation of the incident. Always None in what an LLM receives."""
    is_unverified: bool = False
    """Whether the incident was closed without evidence of a recovery."""

    @property
    def shown_status(self) -> str:
        """The status for people, in which an unverified closure is not a resolution."""
        return UNVERIFIED_STATUS if self.is_unverified else self.status
