"""The enumerations used in operations: roles, faults, risks, votes, incident steps and signals."""

from enum import StrEnum


class AgentRole(StrEnum):
    """An agent's main responsibility. Every agent has the logic of all roles, so it can stand in."""

    DETECTION = "detection"
    DIAGNOSIS = "diagnosis"
    PREDICTION = "prediction"
    RESOLUTION = "resolution"
    COMMUNICATION = "communication"


class FaultKind(StrEnum):
    """The kind of fault that a service has."""

    CRASH = "crash"
    """The process has exited or does not accept connections."""
    HANG = "hang"
    """The process is running but does not respond."""
    BAD_DEPLOY = "bad-deploy"
    """A newly deployed release causes requests to fail."""
    ERRORS = "errors"
    """Requests fail, and neither a crash nor a release explains it."""
    SLOW = "slow"
    """Responses are slow."""
    LEAK = "leak"
    """The service steadily consumes more of a limited resource."""
    # The following are valid since log format 2.
    BAD_SETTINGS = "bad-settings"
    """A new configuration causes requests to fail, while the release is unchanged."""
    LOCKED = "locked"
    """Database sessions are blocked by a session that holds a lock."""
    USED_UP = "used-up"
    """A limited resource is exhausted: connections, file descriptors, a disk, a cache or a quota."""
    UNREACHABLE = "unreachable"
    """The service works, but a network, DNS or proxy problem keeps its callers from reaching it."""
    REFUSED = "refused"
    """A credential has expired or was revoked."""
    OVERLOADED = "overloaded"
    """The service gets more requests than it can handle, or the same requests repeatedly."""
    # The following are valid since log format 3.
    BACKLOG = "backlog"
    """The service's queue of pending work keeps growing."""
    FAILED = "failed"
    """A job exited without completing its work."""


class RiskLevel(StrEnum):
    """The risk of executing a plan, which determines the vote threshold and the applicable policy."""

    LOW = "low"
    MEDIUM = "medium"
    HIGH = "high"


class Policy(StrEnum):
    """The swarm's level of autonomy for a risk level: observe only, ask for approval, or act."""

    OBSERVE = "observe"
    ASK = "ask"
    AUTO = "auto"

    def stricter(self, other: Policy) -> Policy:
        """Return whichever of the two policies gives the swarm less autonomy."""
        return min(self, other, key=list(Policy).index)


class AssessmentVerdict(StrEnum):
    """One agent's vote on a proposed plan."""

    ACCEPT = "accept"
    REJECT = "reject"
    ABSTAIN = "abstain"


class OutcomeKind(StrEnum):
    """The outcome of an action, as observed by the actuator."""

    DONE = "done"
    NOT_DONE = "not-done"
    UNKNOWN = "unknown"


class IncidentStep(StrEnum):
    """A stage in the handling of an incident. Each stage can time out."""

    CORROBORATE = "corroborate"
    DIAGNOSE = "diagnose"
    PROPOSE = "propose"
    PLAN = "plan"
    """The stage of obtaining any plan at all, including one from a stand-in agent."""
    ASSESS = "assess"
    APPROVE = "approve"
    CERTIFY = "certify"
    ACT = "act"
    UNDO = "undo"
    RECOVER = "recover"


class SignalKind(StrEnum):
    """What a signal measures."""

    ERRORS = "errors"
    """Fraction of requests that failed."""
    LATENCY = "latency"
    """Fraction of requests that were slower than the SLO allows."""
    TRAFFIC = "traffic"
    """Requests per second."""
    LIVENESS = "liveness"
    """Whether the process is running and passes its health check."""
    RELEASE = "release"
    """The currently deployed release."""
    LOGS = "logs"
    """How often a log template appears."""
    ALERT = "alert"
    """Whether another system's alert about the service is firing."""
    MEMORY = "memory"
    """Fraction of the memory limit in use. The following resource kinds are also such fractions."""
    DISK = "disk"
    FILES = "files"
    """Open files and sockets, as a fraction of the process's limit."""
    POOL = "pool"
    """Connections in use, as a fraction of the pool's size."""
    QUEUE = "queue"
    QUOTA = "quota"
    CPU = "processor"
    """CPU usage as a fraction of the limit. This and the following kinds are valid since log format 2."""
    RESTARTS = "restarts"
    """How often the orchestrator has restarted the service."""
    EVENTS = "events"
    """The orchestrator's reports about the service: a state, a reason or a condition."""

    @property
    def is_bounded(self) -> bool:
        """Whether the signal measures the used fraction of a limited resource."""
        return self in _BOUNDED


_BOUNDED = frozenset(
    {
        SignalKind.MEMORY,
        SignalKind.DISK,
        SignalKind.FILES,
        SignalKind.POOL,
        SignalKind.QUEUE,
        SignalKind.QUOTA,
        SignalKind.CPU,
    }
)


class RuntimeParameterKind(StrEnum):
    """The kinds of runtime parameter of a service that a ``SetParameter`` action can change."""

    SETTINGS = "settings"
    """The active configuration, identified by its name or digest."""
    REPLICAS = "replicas"
    """The number of the service's replicas."""
    ROUTE = "route"
    """The route, among several, by which a caller reaches the service."""
    CACHE_MB = "cache-mb"
    RETRIES = "retries"
    """The number of times that the service retries a failed request."""
    ADMITTED = "admitted"
    """The thousandths of requests that the service admits. The rest are rejected immediately."""
    INSTANCE = "instance"
    """Whether one of several replicas receives requests: ``in`` or ``out``."""


class OperatorRole(StrEnum):
    """An operator's role, which limits their commands. Each role includes the ones listed before it."""

    ANSWER = "answer"
    """May acknowledge, add notes and close an incident that people are handling."""
    RESPOND = "respond"
    """May also approve, reject, undo, take over, start maintenance windows, freeze and unfreeze."""
    GOVERN = "govern"
    """May also change the policy, the fleet, the catalogue, the keys and the list of operators."""


class ManualResolution(StrEnum):
    """The reason that an operator gave for closing an incident manually."""

    FIXED = "mended"
    FALSE_ALARM = "false-alarm"
    DUPLICATE = "duplicate"


# --- since log format 3 ---------------------------------------------------------------------------


class SourceKind(StrEnum):
    """The kind of telemetry source through which an agent observes a failure."""

    PROBE = "promise"
    """The synthetic probe of the user-facing URL."""
    HEALTH = "health"
    """The service's health check."""
    ORCHESTRATOR = "orchestrator"
    """The orchestrator's report that the service is down or of why it is failing."""
    ALERT = "alert"
    REQUESTS = "requests"
    """Real requests from the service's callers."""
    LOGS = "logs"
    METRICS = "metrics"
    CHECK = "check"
    """A finding of a direct check, named by its digest. Valid since revision 1 of format 4."""


class ServiceChangeKind(StrEnum):
    """The kind of change to a service's process instances."""

    STARTED = "started"
    ENDED = "ended"
    """The process exited after completing its work."""
    CRASHED = "crashed"
    """The process exited unexpectedly."""
    STOPPED = "stopped"
    RESTARTED = "restarted"
    RELEASED = "released"
    SCALED = "scaled"
    CONFIGURED = "configured"


class ChangeInitiator(StrEnum):
    """The initiator of a change to a service's process instances."""

    SWARM = "swarm"
    PERSON = "person"
    DEPLOYMENT = "deployment"
    ORCHESTRATOR = "orchestrator"
    UNKNOWN = "unknown"


class EnrolledRole(StrEnum):
    """The role of an additional cluster member: an executor on a node, or an external monitor."""

    EXECUTOR = "hands"
    """An executor, which carries out certified plans on the services of its own node."""
    EXTERNAL_MONITOR = "watcher"
    """An external monitor, which probes the user-facing URLs from outside."""
