"""Ledger records of what direct checks found: identifiers and numbers, never texts.

All of these types need revision 1 of format 4 (``docs/adr/0007``).
"""

from engine.core.types.kinds import FaultKind
from engine.core.types.names import Digest, Grown, IncidentKey, ServiceName


class ObjectRef(Grown, frozen=True):
    """An object in a monitored system, such as a database session or a mount point."""

    SINCE = 4
    REVISION = 1
    kind: str
    name: str
    """The object's name, or a digest if the name is private or has unusual characters."""
    node: str = ""
    """The node on which the object is. Empty for the engine's own machine."""
    started_ms: int = 0
    """When the object was created, if its name can be reused."""


class Finding(Grown, frozen=True):
    """One result of a check. Its identity is ``(check, service, object)``."""

    SINCE = 4
    REVISION = 1
    check: str
    """The check's id in ``engine.observe.checks.registry``, which also gives the unit and the wording."""
    service: ServiceName
    """The service that has the problem. Empty if the problem concerns a machine."""
    object: ObjectRef
    severity: int
    """1 for a warning and 2 for a critical finding, as in ``FindingSeverity``."""
    value: int = 0
    """The measured value when the finding reached its severity. Later values are not recorded."""
    limit: int = 0
    since_ms: int = 0
    """When the finding reached its severity, in Unix milliseconds."""
    preexisting: bool = False
    """Whether the check's first run already showed the finding, so that its onset is unknown."""


class FindingsRaised(Grown, frozen=True, tag="findings-raised"):
    """An agent's report of findings that are new or whose severity has changed."""

    SINCE = 4
    REVISION = 1
    findings: tuple[Finding, ...]


class FindingsCleared(Grown, frozen=True, tag="findings-cleared"):
    """An agent's withdrawal of findings that it reported, named by the digests of their identities."""

    SINCE = 4
    REVISION = 1
    findings: tuple[Digest, ...]
    unverified: bool = False
    """Whether the check has been unable to run for a long time, so that the problem may still exist."""


class CauseIdentified(Grown, frozen=True, tag="cause-identified"):
    """An agent's report that direct evidence shows the cause of an incident."""

    SINCE = 4
    REVISION = 1
    incident: IncidentKey
    service: ServiceName
    """The service that has the fault. Empty if a machine has it."""
    fault: FaultKind
    finding: Digest = Digest(b"")
    """The digest of the finding's identity. Empty if the orchestrator reports a dead or halted process."""


class ImpactMeasured(Grown, frozen=True, tag="impact-measured"):
    """An agent's count of the users' requests during a closed incident, from one service's access log.

    The two ages are the times from the first and the last failure until the incident was closed.
    Both are 0 if no request failed.
    """

    SINCE = 4
    REVISION = 1
    incident: IncidentKey
    service: ServiceName
    """The proxy or web server that users call."""
    requests: int
    failed: int
    first_age_ms: int = 0
    last_age_ms: int = 0


class EvidenceSaved(Grown, frozen=True, tag="evidence-saved"):
    """An executor's record of a snapshot of evidence, which is stored beside the ledger."""

    SINCE = 4
    REVISION = 1
    incident: IncidentKey
    node: str
    """The node on which the snapshot was taken. Empty for the engine's own machine."""
    digest: Digest
    size_bytes: int
