"""What is known about the resources of one region. No I/O."""

from collections.abc import Mapping
from enum import Enum, StrEnum
from typing import NamedTuple

import msgspec

from engine.core.types import ChangeKind
from engine.integrations.aws.operations import Call
from engine.observe.checks.model import Check, CheckedObject


class Kind(StrEnum):
    """The kinds of resource. Settings and ledgers store the values."""

    ECS = "ecs"
    FUNCTION = "lambda"
    GROUP = "asg"
    DATABASE = "rds"
    CLUSTER = "aurora"
    CACHE = "elasticache"
    TABLE = "dynamodb"
    QUEUE = "sqs"
    BALANCER = "elb"
    HTTP_API = "httpapi"
    REST_API = "restapi"


TITLES: Mapping[Kind, str] = {
    Kind.ECS: "ECS service",
    Kind.FUNCTION: "Lambda function",
    Kind.GROUP: "Auto Scaling group",
    Kind.DATABASE: "RDS instance",
    Kind.CLUSTER: "RDS cluster",
    Kind.CACHE: "ElastiCache cluster",
    Kind.TABLE: "DynamoDB table",
    Kind.QUEUE: "SQS queue",
    Kind.BALANCER: "load balancer",
    Kind.HTTP_API: "HTTP API",
    Kind.REST_API: "REST API",
}
DATABASES = frozenset({Kind.DATABASE, Kind.CLUSTER})
STORES = DATABASES | {Kind.CACHE, Kind.TABLE, Kind.QUEUE}
COMPUTE = frozenset({Kind.ECS, Kind.FUNCTION, Kind.GROUP})
OWN_STACK_TAG = "incident-commander:stack"
"""Marks the resources of a deployment of this product, which must not fix itself."""
IGNORE_TAG = "incident-commander:ignore"
READ_ONLY_TAG = "incident-commander:read-only"
"""Marks the roles of a deployment that has no rights for fixes."""
MANAGED_TAG = "incident-commander:managed"
"""A deployment may fix a hand-written resource only if this tag has the environment's name."""


class Key(NamedTuple):
    """What identifies a resource in its region."""

    kind: Kind
    name: str
    """``CLUSTER/SERVICE`` for ECS, the id of an API, and otherwise the resource's name."""


class Listed(NamedTuple):
    """A resource as a list shows it."""

    key: Key
    label: str
    arn: str
    """Its region and account may be empty."""
    tags: Mapping[str, str] | None = None
    stacks: tuple[str, ...] = ()
    """The name of its CloudFormation stack, and then those of the stacks in which that is nested."""


class TrailQuery(NamedTuple):
    """How the call that made a change is found in CloudTrail."""

    events: tuple[str, ...]
    identifier: str
    """A name or an id among the call's parameters."""
    parameter: str = ""
    """A parameter that the call must have."""
    cluster: str = ""


class Setting(msgspec.Struct, frozen=True, kw_only=True):
    """One part of a resource's configuration, which the change log compares."""

    name: str
    value: str = ""
    """A short text for people. It is empty if only ``content`` describes the setting."""
    content: str = ""
    kind: ChangeKind = ChangeKind.CONFIG
    calls: tuple[Call, ...] = ()
    """The calls that set this value again."""
    is_restorable: bool = False
    """Whether the actuator may run them. A setting without calls then returns with its release."""
    needs_approval: bool = True
    sensitive: str = ""
    """A value that no undo may change without approval."""
    is_loaded: bool = True
    changed_ms: int = 0
    trail: TrailQuery | None = None
    stack: str = ""
    """The stack of the object that its calls change, such as a rule of a shared load balancer."""


class Impact(Enum):
    """What a problem means by itself."""

    OUTAGE = "outage"
    LATENT = "latent"
    """It may be intended, and counts only while requests fail or messages wait."""
    POSSIBLE = "possible"
    """It counts only if a caller's log shows it."""
    RISK = "risk"
    """It is worth a warning, but explains no failure."""


class Problem(msgspec.Struct, frozen=True, kw_only=True):
    """Something that can make a resource fail."""

    check: Check
    object: CheckedObject
    statement: str
    evidence: tuple[str, ...] = ()
    impact: Impact = Impact.LATENT
    is_confirmed: bool = True
    may_be_effect: bool = False
    """Whether a failing dependency can lead to it."""
    sign: str = ""
    """A regular expression for the errors that it causes in a caller's log, if they are special."""
    next_call: Call | None = None
    is_repair: bool = False
    settings: tuple[str, ...] = ()
    """The names of the resource's settings whose change can have caused it."""
    trail: TrailQuery | None = None
    queue: str = ""
    """The ARN of the only queue whose consumption it stops."""
    seen_ms: int = 0
    """The time of its newest evidence, or 0 if it is part of the current state."""


class Measure(StrEnum):
    """What a metric counts."""

    REQUESTS = "requests"
    FAILED = "failed"
    UNSERVED = "unserved"
    """Requests that a load balancer has answered with an error of its own."""
    THROTTLED = "throttled"
    AGE_S = "age"
    CONNECTIONS = "connections"
    MEMORY_PERCENT = "memory"


class Metric(NamedTuple):
    """One CloudWatch metric of the resource or target group whose ARN is ``subject``."""

    subject: str
    measure: Measure
    namespace: str
    name: str
    dimensions: tuple[tuple[str, str], ...]
    statistic: str = "Sum"


class Task(NamedTuple):
    """A task that ECS wants to run."""

    id: str
    release: str
    started_ms: int
    is_running: bool


class Backend(msgspec.Struct, frozen=True, kw_only=True):
    """A target group, or the integration of an API's route."""

    arn: str
    name: str
    function: str = ""
    state: str = ""
    port: int = 0
    problem: Problem | None = None
    is_empty: bool = False


class Entry(msgspec.Struct, frozen=True, kw_only=True):
    """One route of a load balancer or an API."""

    hosts: tuple[str, ...]
    """The host names that it is limited to."""
    path: str
    backend: Backend
    port: int = 443
    is_tls: bool = True
    setting: str = ""
    """The name of the setting that chooses the backend."""


class Rollout(msgspec.Struct, frozen=True, kw_only=True):
    """The newest deployment of a resource."""

    release: str = ""
    id: str = ""
    began_ms: int = 0
    ended_ms: int = 0
    slack_ms: int = 0
    """How long before ``began_ms`` it may have begun, if only a poll dates it."""
    is_running: bool = False
    is_held: bool = False
    """Whether AWS or a deployment tool is at work, so that no fix may run."""
    stops_first: bool = False
    """Whether a deployment may stop all tasks before a new one is healthy."""


class Resource(msgspec.Struct, frozen=True, kw_only=True):
    """One monitored resource. ``variables`` and ``settings`` can contain secrets."""

    key: Key
    label: str
    arn: str
    state: str = ""
    running: int = 1
    desired: int = 1
    rollout: Rollout = Rollout()
    tasks: tuple[Task, ...] = ()
    settings: tuple[Setting, ...] = ()
    problems: tuple[Problem, ...] = ()
    metrics: tuple[Metric, ...] = ()
    """The metrics that are always read."""
    detail_metrics: tuple[Metric, ...] = ()
    """The metrics that are read only while a caller fails."""
    dimensions: tuple[tuple[str, str], ...] = ()
    """The dimensions by which an alarm refers to it."""
    hosts: tuple[str, ...] = ()
    port: int = 0
    engine: str = ""
    endpoint: str = ""
    """``HOST:PORT`` of a database's writer."""
    security_groups: tuple[str, ...] = ()
    subnets: tuple[str, ...] = ()
    entries: tuple[Entry, ...] = ()
    target_groups: tuple[str, ...] = ()
    """The ARNs of the target groups that it serves."""
    consumed: tuple[str, ...] = ()
    """The ARNs of the queues that it consumes."""
    dead_letters: str = ""
    """The ARN of a queue's dead-letter queue."""
    messages: int = 0
    variables: tuple[tuple[str, str], ...] = ()
    secrets: tuple[tuple[str, str], ...] = ()
    """The variables and ARNs of the secrets that its tasks get when they start."""
    role: str = ""
    passed_roles: tuple[str, ...] = ()
    logs: tuple[tuple[str, str], ...] = ()
    """Its log groups, each with the prefix of its streams."""
    stack: str = ""
    is_ignored: bool = False
    changed: Mapping[str, int] = {}
    """By a setting's name, when a recent poll has seen it change."""
    has_moving_image: bool = False
    """Whether a new deployment of the same definition may pull other code."""
    has_encrypted_variables: bool = False
    """Whether only the users of a customer-managed KMS key can read its variables."""
    is_paced: bool = False
    """Whether it may throttle all new calls for a whole minute while it works on earlier ones."""
    is_complete: bool = True
    """False if a call has failed, so that a missing setting or problem proves nothing."""

    @property
    def title(self) -> str:
        """The kind and the name, such as ``RDS instance shop-db``."""
        return f"{TITLES[self.key.kind]} {self.label}"

    @property
    def subject(self) -> CheckedObject:
        return subject_of(self.key)

    @property
    def releases(self) -> tuple[str, ...]:
        """The names of the settings that decide which code runs, and with which variables."""
        return tuple(it.name for it in self.settings if it.kind is not ChangeKind.CONFIG)

    def setting(self, name: str) -> Setting | None:
        return next((it for it in self.settings if it.name == name), None)


def subject_of(key: Key) -> CheckedObject:
    """Return the object by which a finding names a resource."""
    return CheckedObject(key.kind.value, key.name)
