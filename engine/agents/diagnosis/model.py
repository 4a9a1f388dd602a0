"""The values that a diagnosis produces: candidates for the cause, waits and the decision. No I/O."""

from enum import IntEnum, StrEnum

import msgspec

from engine.agents.diagnosis.direct_causes import DirectCause
from engine.core.types import Digest, FaultKind, Hypothesis, HypothesisEvidence, ServiceName
from engine.observe.changes.verdicts.blame import Suspicion
from engine.observe.telemetry.check_results import TrackedFinding


class Mechanism(StrEnum):
    """The ways in which a candidate is found. Of two causes, that of the earlier mechanism comes first."""

    CHANGE = "change"
    """The verdict on a deployment."""
    FINDING = "finding"
    """A direct check's finding."""
    WARNING = "warning"
    """A direct check's warning, whose cause a service also logs."""
    THREAT = "threat"
    """A finding that opened the incident before anything failed, and that shows its own fix."""
    OVERLOAD = "overload"
    """A host that is short of CPU or of disk throughput."""
    WALK = "walk"
    """The cause at which the walk along a failing request has ended, unless that is a finding."""
    RANKING = "ranking"
    """The statistical ranking of services, from calls, metrics, logs and orchestrators."""
    PROCESS = "process"
    """A process that is dead, halted or stopped. It confirms a ranked cause or explains a finding."""
    LOG = "log"
    """A log line that names a known cause. It is weighed by the ranking, and limits other candidates."""
    SYMPTOM = "symptom"
    """A finding that is one of the incident's symptoms, such as a stalled queue or a filling disk."""


FINDING_MECHANISMS = (Mechanism.FINDING, Mechanism.WARNING, Mechanism.THREAT, Mechanism.OVERLOAD)
"""The mechanisms whose causes have a ``finding``."""


class Strength(IntEnum):
    """How well the evidence supports a candidate."""

    POSSIBLE = 1
    """It is not reported as a cause, but it can weaken other candidates or justify a wait."""
    SUSPECTED = 2
    CONFIRMED = 3


class Candidate(msgspec.Struct, frozen=True, kw_only=True):
    """One possible cause of an incident."""

    mechanism: Mechanism
    cause: str
    """The id of a check, a logged cause or an orchestrator's finding, or else the kind of fault."""
    service: ServiceName
    """Empty if a machine has the fault."""
    fault: FaultKind
    strength: Strength
    object: str = ""
    """What a person must touch, such as ``mount /var/log``. It is a name that the ledger may store."""
    onset_ms: int = 0
    """When the problem began, or 0 if that is unknown."""
    finding: TrackedFinding | None = None
    deployment: Suspicion | None = None
    hypothesis: Hypothesis | None = None
    """The ranking's result, with its probability and its evidence."""

    @property
    def change(self) -> Digest | None:
        """The id of the related change, or None."""
        return self.deployment.changes[0] if self.deployment and self.deployment.changes else None

    @property
    def evidence(self) -> tuple[HypothesisEvidence, ...]:
        """The ranking's evidence for the candidate."""
        return self.hypothesis.evidence if self.hypothesis is not None else ()


class Objection(msgspec.Struct, frozen=True):
    """The application of one rule to one candidate."""

    candidate: Candidate
    rule: str
    """The id of the rule in ``engine.agents.diagnosis.rules``."""
    by: Candidate | None = None
    """The candidate that explains it, or None if the rule needs no second candidate."""


class WaitReason(StrEnum):
    """Why an agent does not diagnose or propose yet. The ledger stores these ids."""

    LOCK_FINDING = "lock-finding"
    CHANGE_VERDICT = "change-verdict"
    CHANGE_REPORT = "change-report"
    CERTAINTY = "certainty"
    CHECK = "check"
    METRICS = "metrics"
    LATE_EVIDENCE = "late-evidence"
    PROBE = "probe"
    READINGS = "readings"
    STARTUP = "startup"
    WALK = "walk"
    REACHABILITY = "reachability"


WAIT_TEXTS = {
    WaitReason.LOCK_FINDING: "queries are piling up in a database, and its check may name a lock",
    WaitReason.CHANGE_VERDICT: "a recent change is suspected, and its verdict is due",
    WaitReason.CHANGE_REPORT: "a process has exited with an error, and a change may yet be reported",
    WaitReason.CERTAINTY: "no cause is probable enough yet",
    WaitReason.CHECK: "a direct check may name the lock or the exhausted resource",
    WaitReason.METRICS: "only the symptom is known, and the next readings of the suspect may explain it",
    WaitReason.LATE_EVIDENCE: "only the symptom is known, and a log line may still explain it",
    WaitReason.PROBE: "this agent has not probed the affected services since the incident began",
    WaitReason.READINGS: "readings that may justify a safer fix are due",
    WaitReason.STARTUP: "the suspect is starting or is being deployed",
    WaitReason.WALK: "the walk along the failing request has not ended",
    WaitReason.REACHABILITY: "a host or a third party does not answer, and a check may confirm that",
}
_PAUSING = frozenset(
    {
        *(WaitReason.LOCK_FINDING, WaitReason.CHANGE_VERDICT, WaitReason.CHANGE_REPORT),
        *(WaitReason.READINGS, WaitReason.STARTUP, WaitReason.REACHABILITY),
    }
)


class Wait(msgspec.Struct, frozen=True):
    """The decision to wait for more evidence."""

    reason: WaitReason
    deadline_ms: int
    """The Unix time at which the agent decides with what it has, or 0 if an orchestrator sets it."""

    @property
    def pauses_timeouts(self) -> bool:
        """Whether the wait can outlast the timeout of the incident's step, which then does not run."""
        return self.reason in _PAUSING


class Decision(msgspec.Struct, frozen=True, kw_only=True):
    """One agent's current answer for one incident."""

    causes: tuple[Candidate, ...] = ()
    """The most likely cause comes first."""
    wait: Wait | None = None
    """Set while the causes are too provisional to be reported."""
    ruled_out: tuple[Objection, ...] = ()
    doubts: tuple[Objection, ...] = ()
    """Why candidates that direct evidence shows are not confirmed."""
    confirmed: Candidate | None = None
    """The finding or the dead process that this agent reports as the confirmed cause."""
    symptom: Candidate | None = None
    """If there is no cause, the symptom for which a guarded fix may still be proposed."""
    deployment: Suspicion | None = None
    """The deployment that best explains the incident, even if its verdict is still due."""
    is_hidden: bool = False
    """Whether people still see a confirmed cause that has ended, instead of the leading one."""
    awaits_verdict: bool = False
    """Whether a verdict on ``deployment`` can add anything to what the orchestrator shows."""

    @property
    def direct_cause(self) -> DirectCause | None:
        """The finding that best explains the incident, or None."""
        for it in self.causes:
            if it.finding is not None:
                return DirectCause(it.finding, it.service, it.strength is Strength.CONFIRMED)
        return None
