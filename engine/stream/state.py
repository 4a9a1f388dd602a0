"""The state that UI clients display: tables of rows keyed by name, and two growing lists.

The engine builds these immutable rows from the state machine, its own telemetry and the consensus
trace. Clients see nothing else. Rates and fractions can be floats, because the replicated state
machine does not use them.

Text fields are for display and may be reworded at any time, so every fact that a program needs has
its own column. Add new columns at the end of a row, with a default (see ``engine.stream.extension_columns``).
"""

from enum import StrEnum

import msgspec

from engine.stream.briefs import FixStep, IncidentBrief
from engine.stream.findings import ShownFinding, statement_of

UNVERIFIED_STATUS = "recovery not verified"
"""What people see instead of the stored status of an incident that closed without evidence."""
CHECK_SOURCE_PREFIX = "check "
"""The start of the keys in ``ScreenState.sources`` that stand for direct checks which cannot run."""


class Health(StrEnum):
    """The health of a service, link or agent. Clients show it as a symbol, a word and a colour."""

    OK = "ok"
    WARN = "warn"
    BROKEN = "broken"
    UNKNOWN = "unknown"


class StreamRow(msgspec.Struct, frozen=True):
    """Base class of all rows in the stream's state."""


class ServiceRow(StreamRow, frozen=True):
    """One service of the fleet."""

    name: str
    health: Health
    release: str
    pid: int
    rate: float
    """Incoming requests per second."""
    errors: float
    """Fraction of requests that fail, from 0 to 1."""
    p95_ms: float
    """The 95th percentile latency, or 0 if the telemetry source provides no percentiles."""
    note: str = ""
    """A short status text, for example ``exited: signal 9``."""
    mean_ms: float = 0.0
    """The mean request latency, or 0 if it is not reported."""
    seen_by: str | None = None
    """The kinds of telemetry that currently cover the service, for example ``status, calls``.

    Empty if there are none, and null if the engine does not report this.
    """
    managed_by: str | None = msgspec.field(name="mended_by", default=None)
    """The orchestrator that can restart the service (``supervisord``). Empty if it is only monitored."""
    worked_on: str = ""
    """A manual action in progress, such as ``restarted by somebody, is starting``. Empty if none."""
    node_name: str = msgspec.field(name="place", default="")
    """The node on which the service runs. Empty for the engine's own node."""
    counts_requests: bool = False
    """Whether requests are counted now. If not, a ``rate`` of 0 means that there is no data."""
    service: str = ""
    """The name that the service shares with its instances on other nodes. Empty if it has none."""
    role: str = ""
    """``primary``, ``replica`` or ``pooler``, as last read. Empty for another service."""

    @property
    def node(self) -> str:
        """The key of the service's host in ``ScreenState.nodes``."""
        return self.node_name or NodeRole.ENGINE.value

    @property
    def label(self) -> str:
        """The name for people, such as ``shop on app1``."""
        return f"{self.service} on {self.node}" if self.service else self.name


class LinkRow(StreamRow, frozen=True):
    """The traffic from one caller to one callee, as measured on that link."""

    caller: str
    callee: str
    rate: float
    errors: float
    p95_ms: float
    """The 95th percentile latency, or 0 if the telemetry source provides no percentiles."""
    mean_ms: float = 0.0
    """The mean request latency, or 0 if it is not reported."""
    health: Health | None = None
    """The result of the synthetic probe on this link, or null if the link has real request counts."""
    note: str = ""
    """The probe's result as short text: ``healthy``, ``slow``, ``failing`` or ``hanging``."""
    since_ms: int = 0
    """Unix milliseconds since which the probe has had this result, or 0 if the link is not probed."""


class AgentRow(StreamRow, frozen=True):
    """One agent's health, consensus progress and current vote, as shown in UI clients."""

    id: str
    role: str
    health: Health
    primary: bool
    view: int
    executed: int
    """The highest sequence number that the agent has executed."""
    phase: str
    """The replica's consensus phase: idle, pre-prepared, prepared, committed or view-change."""
    vote: str
    """The agent's vote on the current proposal: accept, reject, abstain, or empty."""
    restarts: int
    age_s: float
    """Seconds since the last message from the agent."""
    key: str = ""
    """The agent's Ed25519 public key in the current epoch, in hexadecimal."""
    quarantined: bool | None = msgspec.field(name="convicted", default=None)
    """Whether the agent is quarantined for proven Byzantine behaviour. Null if not reported."""
    node_name: str = msgspec.field(name="place", default="")
    """The node on which the agent runs. Empty for the engine's own node."""


class TimelineEntry(StreamRow, frozen=True):
    """One event in an incident's timeline, with text generated from typed values."""

    at_ms: int
    """Time at which the engine received the event's batch, in Unix milliseconds."""
    sequence_number: int
    kind: str
    """The operation's tag, or a derived event such as ``decided`` or ``closed``."""
    who: str
    text: str
    outcome: str = ""
    """The event's result as a single word, or empty if it has none.

    For an action or its undo, this is ``done``, ``not-done`` or ``unknown``. For an assessment it
    is the verdict, and for a closed incident it is the final status.
    """
    about: tuple[str, ...] = ()
    """The services and agents that the event concerns, most important first."""
    title: str = ""
    """The top suspect of a diagnosis or the actions of a proposal, without the details in ``text``."""
    note: tuple[str, str] | None = None
    """For a note that the notifier has relayed, its author and its text. Otherwise null."""


class IncidentRow(StreamRow, frozen=True):
    """An incident's status, diagnosis and current plan."""

    key: str
    title: str
    status: str
    """The status: claimed, open, diagnosed, proposed, decided, certified, acted, recovered, handed over, ..."""
    version: int
    attempt: int
    opened_ms: int
    closed_ms: int
    """Time at which the incident was closed, or 0 while it is open."""
    hypotheses: tuple[str, ...]
    """The root-cause hypotheses, best first: ``payments crash``."""
    plan: str
    """Description of the currently proposed plan. Empty if there is none."""
    plan_digest: str
    """The plan's digest in hexadecimal, which an approval must reference."""
    risk: str
    blast_radius: tuple[str, ...]
    not_after_ms: int
    needs_approval: bool
    accepts: int
    rejects: int
    threshold: int
    certificate: str
    """The certificate's digest in hexadecimal. Empty until a quorum has signed."""
    suspect: str | None = None
    """The most likely root-cause service. Empty if there is none, and null if not reported."""
    target: str | None = None
    """The first service that the plan changes. Empty if there is none, and null if not reported."""
    runbook: str | None = None
    """The user's matching runbook, with its path. Empty if none matches, and null if not searched."""
    held: str | None = None
    """The reason why the swarm is blocked on this incident. Empty if it is not; null if not reported."""
    hurts_users: bool | None = None
    """Whether user requests are currently failing in the affected services. Null if not reported."""
    log_line: str | None = None
    """The redacted log line that supports the diagnosis; null if the engine has none."""
    log_trace: tuple[str, ...] | None = None
    """The stack trace of that line."""
    log_ms: int | None = None
    """When the engine read that line."""
    cause_status: str | None = None
    """``confirmed``, ``suspected`` or ``unknown``. Null if not reported."""
    cause: str | None = None
    """The confirmed or suspected cause in words. Empty if it is unknown; null if not reported."""
    finding: ShownFinding | None = None
    """The finding that confirms the cause, or else the incident's first other finding."""
    snapshot: tuple[str, ...] | None = None
    """A title and a summary of the newest snapshot of evidence; null if the engine has none."""
    irreversible: str | None = None
    """A warning that the plan cannot be undone. Empty if it can; null if not reported."""
    approves_attempt: bool | None = None
    """Whether the ledger accepts an approval that names the attempt instead of the version."""
    blamed_changes: tuple[str, ...] | None = None
    """The ids of the changes that the incident blames. Null if not reported."""
    what_changed: tuple[str, ...] | None = None
    """One text for each blamed change, followed by the other recent changes. Null if not reported."""
    undo_step: str | None = None
    """How a person undoes the blamed change. Empty while the agents work on it; null if not reported."""
    brief: IncidentBrief | None = None
    """The incident's text for the person on call. Null if not reported."""
    approval_notice: str | None = None
    """The entry of ``ScreenState.notices`` that asks to approve this plan. Null if there is none."""
    undo: tuple[FixStep, ...] | None = None
    """The steps that an undo of this plan would run now. Empty if none; null if not reported."""
    is_unverified: bool | None = None
    """Whether the incident was closed without evidence of a recovery. Null if not reported."""
    began_ms: int | None = None
    """The time of the first failed request, if it preceded ``opened_ms``. Otherwise null."""
    services: tuple[str, ...] | None = None
    """The services that cause the incident or, before a diagnosis, show it. Null if not reported."""
    notice: str | None = None
    """The start of the entry of ``ScreenState.notices`` about this incident. Null if there is none."""
    served_ms: int | None = None
    """When users were served again, if that is known to precede ``closed_ms``. Otherwise null."""

    @property
    def started_ms(self) -> int:
        """The time from which the incident's duration is counted."""
        return self.began_ms or self.opened_ms

    @property
    def shown_status(self) -> str:
        """The status for people, in which an unverified closure is not a resolution."""
        return UNVERIFIED_STATUS if self.is_unverified else self.status


class LedgerRow(StreamRow, frozen=True):
    """One batch of operations in the ledger."""

    sequence_number: int
    view: int
    at_ms: int
    operations: tuple[str, ...]
    """Each operation in the form ``author: tag``."""
    chain: str
    """First 12 hexadecimal digits of the chain digest."""


class LlmCosts(msgspec.Struct, frozen=True):
    """What the configured LLM has cost, in US dollars. Days and months are in UTC."""

    models: tuple[str, ...]
    """The configured model and its fallback model. Empty if the provider's defaults are used."""
    day_budget: float
    month_budget: float
    day: float = 0.0
    month: float = 0.0
    month_requests: int = 0
    error: str = ""
    """Why the costs cannot be read. If it is not empty, the costs are unknown."""


class SwarmRow(StreamRow, frozen=True):
    """The swarm's overall consensus and automation status."""

    cluster: str
    epoch: int
    n: int
    f: int
    quorum: int
    view: int
    primary: str
    executed: int
    budget: int
    """Number of further agent failures that consensus can tolerate."""
    frozen: bool
    policy: str
    """The automation policy by risk level, for example ``low auto, medium ask, high ask``."""
    bus_dropped: int
    trace_dropped: int
    ready: bool
    llm: LlmCosts | None = None
    """The costs of the LLM. Null if no LLM is configured."""
    ledger_fault: tuple[str, ...] | None = None
    """Why the engine's ledger is incomplete, and the remedy. Null if it is complete, or if not reported."""


class SloRow(StreamRow, frozen=True):
    """The results of the independent SLO probe."""

    subject: str
    green: bool
    held_ms: int
    success: float
    """Fraction of the probe's requests that succeeded in the last ten seconds."""
    history: tuple[int, ...]
    """Successes per thousand requests in each of the last 120 seconds, oldest first."""


class DrillTimes(msgspec.Struct, frozen=True):
    """The milliseconds from a drill's injection to each stage. A stage that was not reached is None."""

    injected_ms: int
    """The time of the injection, in Unix milliseconds."""
    impact: int | None = None
    detection: int | None = None
    diagnosis: int | None = None
    """When a diagnosis first named the injected fault."""
    decision: int | None = None
    action: int | None = None
    recovery: int | None = None


class FinishedDrill(msgspec.Struct, frozen=True):
    """The result of a drill that has ended."""

    experiment: str
    times: DrillTimes
    failure: str = ""
    """Why the drill failed. Empty if it passed."""
    is_prevented: bool = False
    """Whether the fault was fixed before it affected users."""
    quarantined: tuple[str, ...] = ()
    """The agents that were quarantined during the drill."""


class DrillRow(StreamRow, frozen=True):
    """The drill status. It reveals that a drill is running, but not which fault it injects."""

    running: bool
    text: str = ""
    """The banner. Between drills, only the demo's tour has one."""
    offers: tuple[str, ...] = ()
    """The available drills, each as a name and a description: ``quiet nothing is broken``."""
    last: str = ""
    """The result of the most recent drill, once it has finished."""
    passed: bool | None = None
    """Whether the most recent drill passed. Null if not reported."""
    times: DrillTimes | None = None
    """The times of the running or most recent drill that a UI client started, from its injection on."""
    choices: tuple[tuple[str, str], ...] | None = None
    """The name and the description of each drill in ``offers``. Null if not reported."""
    target: str | None = None
    """The service that ``text`` announces as the drill's target, or empty. Null if not reported."""
    finished: tuple[FinishedDrill, ...] | None = None
    """The newest drills that have ended, whoever started them, oldest first. Null if not reported."""


class DeployRow(StreamRow, frozen=True):
    """The status of one deployment environment and of its latest deployment.

    Each item in the list fields starts with a ``Health`` value, which clients show as a coloured symbol.
    """

    environment: str
    target: str
    """The deployment target (emulator or AWS, account, region), or the reason why it is unavailable."""
    health: Health
    """The worst result among the health checks. Inconclusive checks are ignored."""
    phase: str
    """The latest run's phase: pre-flight, synthesis, plan, approval, apply, ... Empty without a run."""
    busy: bool
    """Whether a deployment process is currently working on the environment."""
    run: int
    build: str
    """The build that the latest run deployed or rolled back to."""
    began_ms: int
    good: int
    """Number of the current known-good run, or 0 if there is none."""
    plan: str
    """Hexadecimal digest of the plan that awaits approval. Empty if there is none."""
    needs_name: bool
    """Whether the approver must type the environment's name."""
    reason: str
    """The reason why the run did not go as intended, and what can be done about it."""
    output: str = msgspec.field(name="said")
    """The last output of the deployment process that this engine started. Empty once a run reports more."""
    checked_ms: int
    """Time of the last health checks, or 0 if they never ran."""
    drift: str
    hazards: tuple[str, ...] = ()
    """The plan's hazards, worst first."""
    stacks: tuple[str, ...] = ()
    """The status of each stack, such as ``ok Ic-local-Api 3/19 UPDATE_IN_PROGRESS, about 4 s left``."""
    checks: tuple[str, ...] = ()
    """The result of each health check, such as ``ok http: 200, build 4f3efd4``."""
    history: tuple[str, ...] = ()
    """Summaries of the environment's runs, newest first."""
    back: int = 0
    """Number of the run that a manual rollback would restore, or 0 if no run was ever good."""
    drifted: bool | None = None
    """Whether the environment has drifted from what was deployed. Null if not checked or not reported."""


class SourceRow(StreamRow, frozen=True):
    """The status of one telemetry source."""

    name: str
    health: Health
    """The source's health. It is unknown for an optional source that has never sent data."""
    spoke_ms: int
    """Time of the last data in Unix milliseconds, accurate to a few seconds, or 0 if there was none."""
    taken: int
    """Number of records, responses or lines accepted so far."""
    left_out: int
    """Number of received items that were dropped as unusable."""
    why: str
    """The reason why the source is silent or why data was last dropped. Empty if there is no problem."""
    unread: str = ""
    """Description of the source's least understood log lines, with one masked example."""
    setting: str = ""
    """The setting with which the lines in ``unread`` could be parsed."""
    uncounted: tuple[str, ...] | None = None
    """For a check that cannot run, the service whose requests it no longer counts and the reason.

    Empty for any other check, and null if not reported.
    """
    drop_reason: str | None = None
    """``overload`` or ``unknown-service`` if ``why`` reports that, otherwise empty. Null if not reported."""


class QuestionRow(StreamRow, frozen=True):
    """A prompt that asks the user to map an unknown service name in telemetry to a service."""

    name: str
    """The name as the telemetry's sender gave it. This is untrusted text."""
    text: str
    """The prompt's text, for example ``3,464 spans of bookings-api: is that api?``."""
    service: str
    """The most likely service, or an empty string if there is no suggestion."""
    command: str = msgspec.field(name="order")
    """A ready-to-paste command that sets the alias. Without a suggestion, it has a ``SERVICE`` placeholder."""
    why: str
    """Evidence for the suggested service other than its name. Empty if there is none."""


class NodeRole(StrEnum):
    """The role of a host in the swarm."""

    ENGINE = "engine"
    NODE = "node"
    MONITOR = "monitor"
    """An external monitor, which has no services and no actuator."""


class NodeRow(StreamRow, frozen=True):
    """One host: the engine's own, a node or an external monitor."""

    name: str
    role: NodeRole
    reachable: bool
    last_contact_ms: int
    """Unix milliseconds, rounded down to five seconds; 0 if the engine knows of no contact."""
    version: str
    """The package version and a digest of the source; empty if the host has not reported it."""
    frozen: bool | None
    """The last freeze status that the host's actuator reported, or null if it has reported none."""
    bus_server: bool
    services: tuple[str, ...]
    duplicates: tuple[str, ...]
    """Services that were moved to another node and still run here."""


class WarningRow(StreamRow, frozen=True):
    """A finding of a direct check that puts something at risk, but is not an incident."""

    id: str
    check: str
    object_kind: str
    object_name: str
    summary: str
    """One sentence with the object and the measured value. This is untrusted text."""
    next_command: str
    service: str
    """The service that has the problem. Empty if a machine has it."""
    node: str
    since_ms: int
    mute_id: str = ""
    """The id for the command ``mute``. It is the ``name`` of the warning's ``MuteRow``."""

    @property
    def statement(self) -> str:
        """The summary without a final full stop, followed by the node if it is another machine."""
        return statement_of(self.summary, self.node, self.service)


class ChangeRow(StreamRow, frozen=True):
    """A recent change of a service, without its diff."""

    id: str
    service: str
    kind: str
    at_ms: int
    summary: str
    """What changed, beginning with the service's name. This is untrusted text."""
    author: str
    verdict: str
    """``pending``, ``healthy``, ``unhealthy`` or ``inconclusive``."""
    reverted_ms: int
    """When Incident Commander undid the change, or 0."""


NO_DATA = -1
"""The value in a ``TrendRow`` for an interval without a measurement."""


class TrendRow(StreamRow, frozen=True):
    """A service's recent traffic for charts, with one value for each interval, oldest first."""

    service: str
    end_ms: int
    """The end of the newest interval, in Unix milliseconds."""
    step_ms: int
    requests_per_minute: tuple[int, ...]
    errors_permille: tuple[int, ...]
    latency_ms: tuple[int, ...]
    is_probe: bool
    """Whether the values come from probes, because real requests are not measured."""


class HostRow(StreamRow, frozen=True):
    """The resource usage of one machine, in percent. A value that is not measured is ``NO_DATA``."""

    name: str
    health: Health
    cpu: int
    memory: int
    disk: int
    """The usage of the fullest disk."""
    disk_mount: str
    note: str

    @property
    def is_unmeasured(self) -> bool:
        """Whether nothing is known about the machine. ``note`` then gives the reason."""
        return self.health is Health.UNKNOWN and max(self.cpu, self.memory, self.disk) == NO_DATA


class _MuteSubject(StreamRow, frozen=True):
    target: str
    """The key in the ledger, such as ``service:api`` or ``site:shop.example``."""
    kind: str
    """``site``, ``service``, ``warning``, ``finding`` or ``symptom``."""
    name: str
    """The name or id that an operator types."""
    problem: str
    """What is wrong now, or empty. This is untrusted text."""

    @property
    def statement(self) -> str:
        """The kind, the name and the problem in one line."""
        return f"{self.kind} {self.name}{f': {self.problem}' if self.problem else ''}"


class MuteTargetRow(_MuteSubject, frozen=True):
    """Something that an operator can mute."""

    needs_duration: bool = False
    """Whether the agents cannot see a recovery of the target."""

    @property
    def can_recover(self) -> bool:
        """Whether it makes sense to mute the target until it recovers."""
        return bool(self.problem) and not self.needs_duration


class MuteRow(_MuteSubject, frozen=True):
    """A mute or a known problem."""

    origin: str
    """``operator``, ``known-problem``, ``false-alarm`` or, for a site, ``never-worked``."""
    operator: str = ""
    reason: str = ""
    until_ms: int = 0
    """The end of the mute, or 0 if it lasts until the target recovers."""
    incidents: tuple[str, ...] = ()
    """The keys of the open incidents whose pages the mute stops."""
    services: tuple[str, ...] = ()
    """The services whose failures it covers besides its target: a dependency's callers, and their proxies."""


class GapRow(StreamRow, frozen=True):
    """Something that is not monitored, and how to change that."""

    id: str
    service: str
    """The affected service, or an empty string."""
    summary: str
    remedy: str
    """The setting or command that closes the gap."""
    unchecked: str = ""
    """For checks that cannot run, their name and the reason. ``summary`` adds a label to it."""


class SiteRow(StreamRow, frozen=True):
    """The health of one site. A figure that is not measured is null."""

    name: str
    health: Health
    detail: str = ""
    """The last probe's result, or why there is none. This is untrusted text."""
    is_stale: bool = False
    """Whether the health is unknown because there is no current result."""
    since_ms: int = 0
    latency_ms: int | None = None
    availability_permille: int | None = None
    """The share of the monitored time in the last 24 hours in which the site was up."""
    requests: int | None = None
    """The visitors' requests in the last five minutes."""
    failed: int = 0
    incident: str = ""
    """The key of the site's open incident, or empty."""
    proxy: str = ""
    backends: tuple[str, ...] = ()
    failing_services: tuple[str, ...] = ()
    """While the site is down, the services that should serve it. This is not a diagnosis."""
    node: str = ""


class ExternalRow(StreamRow, frozen=True):
    """The health of one external dependency, as a fresh connection and its callers' sockets and logs show it."""

    name: str
    health: Health
    detail: str
    kind: str = ""
    """Such as ``postgres``, ``http`` or ``dns``. Empty if it is not known."""


class WorkRow(StreamRow, frozen=True):
    """The state of a worker, a queue or a scheduled job. The texts are untrusted."""

    name: str
    kind: str
    """``worker``, ``queue`` or ``job``."""
    health: Health
    detail: str = ""
    succeeded_ms: int = 0
    """The time of the last success or progress, or 0."""
    backlog: int | None = None
    next_ms: int = 0
    schedule: str = ""
    service: str = ""
    consumers: tuple[str, ...] = ()
    is_packaged: bool = False
    node: str = ""

    @property
    def key(self) -> str:
        """The row's key in its table."""
        return f"{self.kind}:{self.node}:{self.service}:{self.name}"

    @property
    def label(self) -> str:
        """The name with its node."""
        return f"{self.name} on {self.node}" if self.node else self.name


class MapLine(msgspec.Struct, frozen=True):
    """One line of the map's tree. The texts are untrusted."""

    branch: str
    """The drawing before the name, with three characters for each level. Empty for a root."""
    kind: str
    """``site``, ``service``, ``external`` or ``route``."""
    name: str
    detail: str
    detail_without_node: str | None = None
    """``detail`` for a service whose label already names its node. Null if not reported."""

    @property
    def depth(self) -> int:
        return len(self.branch) // 3


class MapRow(StreamRow, frozen=True):
    """The structure of the fleet. It has no health, so it rarely changes."""

    lines: tuple[MapLine, ...] = ()
    connections: tuple[tuple[str, str], ...] = ()
    """Each caller with a service or an external dependency that it calls."""
    omissions: tuple[str, ...] = ()
    """What was left out, and why."""
    stale: tuple[str, ...] = ()
    """One sentence for each machine whose check results are missing or stale."""


class ScreenState(msgspec.Struct, frozen=True):
    """The complete state that a UI client displays. ``engine.stream.state_delta`` applies deltas to it."""

    at_ms: int = 0
    swarm: SwarmRow | None = None
    slo: SloRow | None = None
    drill: DrillRow | None = None
    incident: IncidentRow | None = None
    services: dict[str, ServiceRow] = {}
    links: dict[str, LinkRow] = {}
    """The links between services, keyed by ``caller>callee``."""
    agents: dict[str, AgentRow] = {}
    deploys: dict[str, DeployRow] = {}
    """The deployment status by environment. Empty if the engine cannot deploy."""
    timeline: tuple[TimelineEntry, ...] = ()
    """The newest 200 timeline entries of the displayed incident."""
    ledger: tuple[LedgerRow, ...] = ()
    """The newest 50 batches of the ledger."""
    notices: tuple[str, ...] = ()
    """Up to 8 urgent notices for the user, such as a freeze, a lost quorum or stale telemetry."""
    sources: dict[str, SourceRow] = {}
    """The telemetry sources of your own fleet, by name. Empty for the demo shop."""
    questions: dict[str, QuestionRow] = {}
    """The open prompts about unknown names in the telemetry, by name, in the order to be asked."""
    beside: dict[str, IncidentRow] = {}
    """The other open incidents, by key. Each may have its own plan that awaits approval."""
    nodes: dict[str, NodeRow] = {}
    """The hosts of the swarm by name. The engine's own host is named ``engine``."""
    warnings: dict[str, WarningRow] = {}
    """Up to 64 warnings, by the id of their finding."""
    changes: dict[str, ChangeRow] = {}
    """The newest 16 changes of the last 24 hours, by id."""
    trends: dict[str, TrendRow] = {}
    """The last 15 minutes of each service's traffic, by service."""
    hosts: dict[str, HostRow] = {}
    """The resource usage of each machine, by the keys of ``nodes``."""
    gaps: dict[str, GapRow] = {}
    """Up to 32 things that are not monitored, most important first."""
    mutes: dict[str, MuteRow] = {}
    """The mutes and the known problems, by target."""
    mute_targets: dict[str, MuteTargetRow] = {}
    """The sites, services and warnings that can be muted, by target."""
    map: MapRow | None = None
    sites: dict[str, SiteRow] = {}
    externals: dict[str, ExternalRow] = {}
    work: dict[str, WorkRow] = {}

    @property
    def unmuted_warnings(self) -> list[WarningRow]:
        """The warnings that ``mutes`` does not list."""
        muted = {it.name for it in self.mutes.values()}
        covered = {(it.name, service) for it in self.mutes.values() for service in it.services}
        return [
            it
            for it in self.warnings.values()
            if it.mute_id not in muted and (it.object_name, it.service) not in covered
        ]
