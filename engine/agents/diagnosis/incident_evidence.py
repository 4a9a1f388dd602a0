"""The immutable value from which one step of a diagnosis is decided. No I/O."""

from collections.abc import Mapping

import msgspec

from engine.agents.diagnosis.direct_causes import Outage
from engine.core.types import CauseIdentified, Digest, FaultKind, Hypothesis, ServiceName
from engine.observe.changes.verdicts.blame import Suspicion
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.check_results import TrackedFinding


class ServiceEvidence(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one service, as far as it bears on the cause of an incident."""

    is_down: bool = False
    """Whether its process is dead or halted, or was stopped although others need it."""
    was_down: bool = False
    """Whether it is down, or was within ``RECENT_DEATH_MS``."""
    is_dead: bool = False
    is_halted: bool = False
    has_halted_replica: bool = False
    was_signalled: bool = False
    """Whether its orchestrator saw a signal end it."""
    down_for_ms: int = 0
    """How long it has been halted, or has been dead in at least two reports."""
    stopped_ms: int | None = None
    """When somebody stopped it on purpose, or None if it is not stopped."""
    is_forgotten: bool = False
    """Whether somebody stopped it, and others have failed since."""
    has_reason_to_exit: bool = False
    """Whether a release, new settings, a manual restart or a new exception preceded its exit, unless it was killed."""
    has_just_failed: bool = False
    """Whether it exited with an error so recently that a change which explains it may be unreported."""
    logged_cause: str = ""
    """The id of the known cause that it logs."""
    logged_external: str = ""
    """The external dependency that the line with that cause names."""
    internal_errors: int = 0
    """The number of its recent responses with HTTP status 500."""
    fails_without_timeout: bool = False
    """Whether a check or one replica fails in a way that slowness does not explain."""


class SuspectEvidence(msgspec.Struct, frozen=True, kw_only=True):
    """What further telemetry can still show about a suspect."""

    awaited_checks: frozenset[FaultKind] = frozenset()
    """The faults that a working check may soon report."""
    may_be_only_slow: bool = False
    has_fresh_metrics: bool = True


class OwnRanking(msgspec.Struct, frozen=True, kw_only=True):
    """This agent's own ranking of the services, which is computed only when it is needed."""

    hypotheses: tuple[Hypothesis, ...] = ()
    ruled_out: tuple[Hypothesis, ...] = ()
    suspects: Mapping[ServiceName, SuspectEvidence] = {}
    watched_ms: int = 0
    """How long this agent has watched the incident since its last plan."""
    probe_due_in_ms: int = 0
    """The time within which this agent probes the affected services, or 0 if it has done so."""


class Evidence(msgspec.Struct, frozen=True, kw_only=True):
    """All that one agent knows about one incident at one time."""

    now_ms: int
    manifest: Manifest
    outage: Outage
    services: Mapping[ServiceName, ServiceEvidence] = {}
    """The affected services, the suspects, and all that they depend on."""
    findings: tuple[TrackedFinding, ...] = ()
    """All findings that no check has cleared."""
    current_findings: frozenset[Digest] = frozenset()
    """The findings that a working check has just reported."""
    findings_after_release: frozenset[Digest] = frozenset()
    """The findings that began after a suspected release of a service near them."""
    symptom_findings: frozenset[Digest] = frozenset()
    """The findings that are symptoms of the incident, other than those in access logs."""
    deployments: tuple[Suspicion, ...] = ()
    """All deployments that are not cleared, the most likely cause first."""
    changeable: frozenset[ServiceName] = frozenset()
    """The services whose deployments can have caused the incident."""
    is_blocked_by_change: bool = False
    """Whether a suspect has changed, and the orchestrator shows what now blocks its requests."""
    has_piling_queries: bool = False
    """Whether queries are piling up in a database that the affected services need, and all are alive."""
    has_unanswered_peer: bool = False
    """Whether a needed service does not answer another machine or waits for a third party, without a finding."""
    has_expiring_certificate: bool = False
    """Whether one of the incident's findings is a certificate that can be replaced."""
    agreed: tuple[Hypothesis, ...] = ()
    """The ledger's diagnosis of the current attempt."""
    last_agreed: Hypothesis | None = None
    """The top suspect of the ledger's newest diagnosis that names one, in any attempt."""
    confirmed: CauseIdentified | None = None
    """The ledger's confirmed cause."""
    has_confirmed_ended: bool = False
    """Whether that cause is a finding that the ledger has since cleared."""
    ranking: OwnRanking | None = None
    is_undiagnosed: bool = False
    """Whether the incident is confirmed and its current attempt has no diagnosis."""
    open_for_ms: int = 0
    unwalked: frozenset[ServiceName] = frozenset()
    """The running services whose machine has yet to finish a walk for this incident."""

    def service(self, name: str) -> ServiceEvidence:
        """Return the state of a service. It shows no problem if the service is unknown."""
        return self.services.get(ServiceName(name), _NO_PROBLEM)


_NO_PROBLEM = ServiceEvidence()
