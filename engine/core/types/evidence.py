"""Value types for observations: signals, anomalies, evidence, hypotheses and process instances."""

from enum import StrEnum

import msgspec

from engine.core.types.kinds import FaultKind, SignalKind, SourceKind
from engine.core.types.names import Grown, ServiceName, Value


class SignalId(Value, frozen=True):
    """Identifier of one metric of a service.

    If ``caller`` is set, the metric covers only the calls from that caller to the service.
    """

    service: ServiceName
    kind: SignalKind
    caller: str = ""
    """The calling service. Empty for a signal of the service itself."""


class Anomaly(Value, frozen=True):
    """A signal that deviates from its baseline."""

    signal: SignalId
    observed_permille: int
    expected_permille: int
    samples: int
    """Number of requests or scrapes on which the observation is based."""
    likelihood_permille: int
    """Probability, in thousandths, that the signal really deviates from its baseline."""


class CitationKind(StrEnum):
    """The kinds of observation that evidence can cite, each with the meaning of its id."""

    CHECK = "check"
    """The id of a direct check."""
    PROBE = "probe"
    """The reason for which a probe or a health check failed."""
    LOG = "log"
    """The id of the known cause that the line reports, or empty."""
    ORCHESTRATOR = "orchestrator"
    """The kind of an orchestrator's finding."""
    STOP = "stop"
    """Somebody stopped the service. There is no id."""
    CHANGE = "change"
    """The id of a blamed change, in hexadecimal."""


class Citation(Grown, frozen=True):
    """What a piece of evidence is based on, so that no reader has to interpret its text."""

    SINCE = 5
    kind: CitationKind
    id: str = ""
    object: str = ""
    """For an orchestrator's finding, the object at fault, such as ``Secret orders-key``."""


class HypothesisEvidence(Value, frozen=True):
    """One piece of evidence for or against a suspected root cause: a metric, change or log template."""

    signal: SignalId
    weight_permille: int
    """The signed change in the hypothesis's log-odds (natural logarithm), in thousandths."""
    template: str = ""
    """A log template with typed placeholders in place of every variable part; never a raw line."""
    cites: Citation | msgspec.UnsetType = msgspec.UNSET
    """From format 5 on. An unset field is not encoded, so earlier encodings stay canonical."""


class Hypothesis(Value, frozen=True):
    """A suspected service and kind of fault, with a probability and its evidence."""

    service: ServiceName
    kind: FaultKind
    probability_permille: int
    evidence: tuple[HypothesisEvidence, ...] = ()


class InstanceId(Value, frozen=True):
    """Identifier of one process instance of a service.

    A remediation action names the instance that it targets, and runs only if that instance is still
    the current one.
    """

    pid: int
    """The process ID or, for a container, pod or unit, a 48-bit number derived from its own ID.

    That number also distinguishes process instances, and fits into every wire format.
    """
    started_ms: int
    """When the process started, in Unix milliseconds as its supervisor recorded it."""
    release: str
    """The release as the orchestrator names it. A container image ID has 71 characters."""


# --- since log format 3 ---------------------------------------------------------------------------


class SymptomSource(Grown, frozen=True):
    """A telemetry source in which an agent saw a failure.

    The same source must later confirm the recovery.
    """

    SINCE = 3
    kind: SourceKind
    service: ServiceName
    digest: bytes = b""
    """Digest of the alert name, address or log template, if there are several. Never the text itself."""


class RecordedFact(Grown, frozen=True):
    """A named text or number in a ``FactsRecorded`` ledger record."""

    SINCE = 3
    name: str
    text: str = ""
    number: int = 0
