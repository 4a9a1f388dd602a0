"""The measured health of the sites, external dependencies and background work on a map. No I/O."""

from enum import StrEnum

from engine.observe.topology.model import MapPart


class Availability(StrEnum):
    """Whether a site or an external dependency works."""

    UP = "up"
    DOWN = "down"
    UNKNOWN = "unknown"


class SiteHealth(MapPart, frozen=True):
    """The results of one site's probe, and its visitors' recent requests."""

    name: str
    state: Availability = Availability.UNKNOWN
    detail: str = ""
    """The last result, such as ``HTTP 502``, or the reason why there is none."""
    has_worked: bool = False
    """Whether a probe has ever succeeded. A site that is down without this is a known problem."""
    probed_ms: int = 0
    since_ms: int = 0
    """When the site entered ``state``."""
    latency_ms: int | None = None
    availability_permille: int | None = None
    """The share of the monitored time in the last 24 hours in which the site was up.

    None unless its visitors' requests were counted.
    """
    requests: int | None = None
    """The visitors' requests in the last five minutes. None if no log tells the sites apart."""
    failed: int = 0
    is_degraded: bool = False
    """Whether visitors' requests fail although ``state``, which only the probe decides, is not down."""
    is_doubted: bool = False
    """Whether requests fail that may be this site's or another's."""


class ExternalHealth(MapPart, frozen=True):
    """What a fresh connection and the callers' sockets show about an external dependency."""

    name: str
    state: Availability = Availability.UNKNOWN
    detail: str = ""


class WorkKind(StrEnum):
    """The kinds of background work."""

    WORKER = "worker"
    QUEUE = "queue"
    JOB = "job"


class WorkHealth(MapPart, frozen=True):
    """The state of a worker, a queue or a scheduled job. A time of 0 is not known."""

    name: str
    kind: WorkKind
    state: Availability = Availability.UNKNOWN
    detail: str = ""
    """The last result or the problem, or why progress is not checked."""
    service: str = ""
    """The service that does the work or stores the queue, if it is monitored."""
    succeeded_ms: int = 0
    """When a job last succeeded, a worker last made progress, or a queue last moved."""
    next_ms: int = 0
    schedule: str = ""
    backlog: int | None = None
    consumers: tuple[str, ...] = ()
    """The services that take jobs from a queue."""
    is_packaged: bool = False
    """Whether the job came with a package. Its problems notify nobody."""
    producers: tuple[str, ...] = ()
    """The services that send jobs. A broker shows them only for a whole database or virtual host."""
    schedulers: tuple[str, ...] = ()
    """The services that are known to send jobs and to run none."""
    jobs: tuple[str, ...] | None = None
    """The names of the tasks that a queue's consumers hold, or None if that is not known."""
    read_ms: int = 0
    """When the reading of ``jobs`` began."""
    idle_ms: int = 0
    """When the consumers last held no job."""
