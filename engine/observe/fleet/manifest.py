"""The fleet manifest, and the fleet's current status as the orchestrator reports it."""

import re
import unicodedata
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Annotated

import msgspec

from engine.core.codec import Malformed, decode, digest_of, encode
from engine.core.installation import COMMAND
from engine.core.lifecycle import ProcessLifecycle
from engine.core.types import (
    Digest,
    HostWorkload,
    InstanceId,
    Policy,
    RuntimeParameterKind,
    ServiceName,
    SignalKind,
)
from engine.migrations.settings import read_aliased_toml
from engine.observe.fleet.command_triggers import MAX_COMMANDS, CommandTrigger
from engine.observe.fleet.findings import MAX_FINDINGS, OrchestratorFinding
from engine.observe.fleet.first_manifest import first_digest
from engine.observe.fleet.replica_status import MAX_REPLICAS, ReplicaStatus
from engine.observe.fleet.runtime_parameters import (
    MAX_BLOCKERS,
    MAX_PARAMETERS,
    BlockingSession,
    RuntimeParameter,
)

MAX_SERVICES = 512
MAX_SLOS = 64
KINDS = frozenset({"http", "postgres", "redis", "datastore"})
PROTOCOLS = frozenset({"http", "tcp"})
MAX_INVALID_NAMES_LISTED = 4
"""Maximum number of invalid names that one error message lists."""
MAX_NAME_CHARS_SHOWN = 80
"""Maximum number of characters shown for each invalid name."""
_NAME_FIELDS = {
    "": ("name",),
    "service": ("name",),
    "objective": ("subject",),
    "call": ("caller", "callee"),
}
"""The fields that contain names, by manifest table."""
HOST_NAMESPACE = "@host"
"""The namespace of the workloads on the engine's machine. No Kubernetes namespace has this name."""
EXTERNAL_CALLER = "customers"
"""Default name of the external caller."""

_PATTERN = r"^[a-z0-9]([a-z0-9_-]{0,62}[a-z0-9])?\Z"
_NAME = msgspec.Meta(pattern=_PATTERN)
Name = Annotated[str, _NAME]
"""A name with a restricted character set, because it is used in file names, keys and messages."""
Release = Annotated[str, msgspec.Meta(min_length=1, max_length=128)]
"""A release identifier. An image ID has 71 characters."""
Millis = Annotated[int, msgspec.Meta(ge=1, le=24 * 3_600_000)]


class ManifestSection(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Base class of manifest sections. Adding a field with a default does not change any digest."""


EVERY_REPAIR = "*"
"""Wildcard key in ``modes`` for all actions that are not listed by name."""


class ServiceSpec(ManifestSection, frozen=True):
    """One service of the fleet."""

    name: Annotated[ServiceName, _NAME]
    """The name of the service."""
    kind: str
    """The type of service: ``http``, ``postgres``, ``redis``, or ``datastore`` for another store that serves no HTTP, such as MySQL."""
    release: Release
    """The release that is live when the fleet starts."""
    stateful: bool = False
    """Whether the service holds data that other services need. Restarting such a service counts as a riskier fix."""
    aliases: tuple[str, ...] = ()
    """Other names for the service, spelled as in telemetry or as users write them."""
    modes: dict[str, Policy] = msgspec.field(name="may", default={})
    """The most automatic mode that each type of fix may use on this service, even if the policy allows more."""
    bound: str = ""
    """A hash of the service's resource settings and commands, used to detect changes to them.

    Empty if they are not pinned.
    """
    job: bool = False
    """Whether the service is a job that runs to completion. Plans never restart a job."""
    node: str = msgspec.field(name="place", default="")
    """The node where the service runs. Empty for the engine's own node."""
    commands: Annotated[tuple[CommandTrigger, ...], msgspec.Meta(max_length=MAX_COMMANDS)] = ()
    """The triggers and hashes of the service's ``[[action]]`` settings. They are set automatically."""
    workload: str = ""
    """The service's workload, such as ``shop/Deployment/orders``, if its namespace is watched. It is set automatically."""
    found: HostWorkload | None = None
    """How to monitor a discovered service that the settings do not list. It is set automatically."""
    moved_port: Annotated[tuple[int, ...], msgspec.Meta(min_length=2, max_length=2)] | None = None
    """The port in the health check's URL, and the port that is used instead. It is set automatically."""

    @property
    def is_on_host(self) -> bool:
        """Whether ``[discovery]`` follows this service."""
        return self.workload.startswith(f"{HOST_NAMESPACE}/") and not self.node

    def __hash__(self) -> int:
        """Return a hash that omits the unhashable dict field ``modes``, so that manifests can be cache keys."""
        return hash((self.name, self.kind, self.release))

    def word(self, repair: str) -> Policy | None:
        """Return the automation mode that operators set for the given action on this service, or None."""
        return self.modes.get(repair, self.modes.get(EVERY_REPAIR))

    def mode(self, repair: str) -> Policy:
        """Return the most permissive automation mode that this service allows for the given action."""
        return self.word(repair) or Policy.AUTO


class CallSpec(ManifestSection, frozen=True):
    """An edge of the call graph: ``caller`` calls ``callee``."""

    caller: Name
    """A service, or the name of an outside caller such as ``customers``."""
    callee: Annotated[ServiceName, _NAME]
    """The service that is called."""
    protocol: str = "http"
    """``http`` (requests and errors are counted) or ``tcp`` (connections and bytes)."""
    known_by: str = ""
    """How the call was discovered, if not configured: ``traces``, ``environment``, ``sockets`` or ``guess``."""
    learned: bool = False
    """Whether the running instance found the call. It is set automatically."""


class Slo(ManifestSection, frozen=True):
    """A service level objective (SLO), which the probe checks."""

    subject: Name
    """The name of the users that the SLO applies to, such as ``customers``."""
    availability_permille: Annotated[int, msgspec.Meta(ge=1, le=1_000)]
    """Share of requests that must succeed, in thousandths."""
    latency_ms: Millis
    """A response slower than this counts as failed."""
    hold_ms: Millis
    """How long the SLO must be met without interruption to count as recovered."""
    service: str = ""
    """The user-facing service, or empty if unknown."""


class Permit(ManifestSection, frozen=True):
    """Permission for a node's executor to run an action while it is partitioned from the swarm."""

    service: Annotated[ServiceName, _NAME]
    """The service that the action may run on."""
    repair: str
    """The name of the fix that the node may run, such as ``restart-service``."""
    times: Annotated[int, msgspec.Meta(ge=1, le=100)]
    """Maximum number of executions within ``within_ms``."""
    within_ms: Millis
    """The time window for ``times``, in milliseconds."""
    until_ms: int
    """When the permit expires, in Unix milliseconds."""


class WatchedNamespace(ManifestSection, frozen=True):
    """A Kubernetes namespace, or the host, whose workloads join and leave the fleet without an operator's command."""

    namespace: Annotated[str, msgspec.Meta(max_length=63)]
    """The name of the namespace."""
    bound: Annotated[str, msgspec.Meta(max_length=32)]
    """A hash of the cluster and the selectors in the ``[[kubernetes]]`` settings."""
    follows_policy: bool = False
    """Whether the policy applies to a new workload. Otherwise it starts in observe mode."""
    deleted: tuple[str, ...] = ()
    """The workloads that an admin deleted from the settings. They do not join again."""
    absent: tuple[str, ...] = ()
    """The workloads that the settings list, but that were removed from the host."""


class Manifest(ManifestSection, frozen=True):
    """The definition of a fleet: its services, call graph and SLOs."""

    name: Name
    """The name of the fleet."""
    slo: Slo = msgspec.field(name="objective")
    """The fleet's main SLO."""
    service: tuple[ServiceSpec, ...]
    """The services of the fleet."""
    call: tuple[CallSpec, ...] = ()
    """The calls between services."""
    drillable: bool = False
    """Whether faults may be injected at all."""
    earns_trust: bool = False
    """Whether automatic fixes are enabled separately for each service.

    If so, a service's ``may`` setting overrides the policy, and a fix that has never worked on that
    service needs approval.
    """
    extra_slos: tuple[Slo, ...] = msgspec.field(name="promise", default=())
    """Additional SLOs besides the main one."""
    permit: tuple[Permit, ...] = ()
    """The actions that a node may run while it is partitioned from the swarm."""
    watch: tuple[WatchedNamespace, ...] = ()
    """The namespaces of the ``[[kubernetes]]`` settings. They are set automatically."""

    @property
    def has_workloads(self) -> bool:
        """Whether the manifest refers to watched namespaces, which needs ledger format 4.4."""
        return bool(self.watch) or any(it.workload for it in self.service)

    @property
    def namespaces(self) -> tuple[WatchedNamespace, ...]:
        """The entries of ``watch`` for the ``[[kubernetes]]`` settings."""
        return tuple(it for it in self.watch if it.namespace != HOST_NAMESPACE)

    @property
    def host_watch(self) -> WatchedNamespace | None:
        """The entry of ``watch`` for the ``[discovery]`` settings, if there is one."""
        return next((it for it in self.watch if it.namespace == HOST_NAMESPACE), None)

    @property
    def has_host_workloads(self) -> bool:
        """Whether the manifest has a field of ``[discovery]``, which needs ledger format 5.1."""
        return (
            any(it.deleted or it.absent or it.namespace == HOST_NAMESPACE for it in self.watch)
            or any(it.found or it.moved_port for it in self.service)
            or any(it.learned for it in self.call)
        )

    @property
    def slos(self) -> tuple[Slo, ...]:
        """All SLOs of the fleet, starting with the one in the ``slo`` field."""
        return (self.slo, *self.extra_slos)

    @property
    def format(self) -> int:
        """The oldest format version that can represent this manifest."""
        if self.has_host_workloads:
            return 5
        if self.has_workloads:
            return 4
        if self.extra_slos or self.permit or self.slo.service:
            return 3
        if any(it.job or it.node for it in self.service):
            return 3
        return 1 if _fits_first_format(self) else 2

    @property
    def digest(self) -> Digest:
        """The manifest's hash, by which the genesis refers to it."""
        return digest_of("fleet", encode(self))

    def digest_in(self, format_version: int) -> Digest:
        """Return the manifest's hash as computed in the given version of the ledger format.

        Version 1 omits the fields that were added later.
        """
        return (
            first_digest(self) if format_version == 1 and _fits_first_format(self) else self.digest
        )

    @property
    def watched(self) -> Manifest:
        """This manifest without its autonomy settings, which do not affect monitoring."""
        services = tuple(msgspec.structs.replace(spec, modes={}) for spec in self.service)
        return msgspec.structs.replace(self, service=services, earns_trust=False)

    def with_host_watch(self, watch: WatchedNamespace) -> Manifest:
        """Return this manifest with another entry for the ``[discovery]`` settings."""
        return msgspec.structs.replace(self, watch=(*self.namespaces, watch))

    def without(self, names: Collection[str]) -> Manifest:
        """Return this manifest without the named services and their calls."""
        return msgspec.structs.replace(
            self,
            service=tuple(it for it in self.service if it.name not in names),
            call=tuple(it for it in self.call if it.caller not in names and it.callee not in names),
        )

    def spec(self, name: str) -> ServiceSpec | None:
        """Return the service called ``name``, or None."""
        return _index_of(self).specs.get(name)

    def services_on(self, node: str) -> frozenset[str]:
        """Return the names of the services of ``node``, which is empty for the engine's host."""
        return _index_of(self).by_node.get(node, frozenset())

    def is_server(self, name: str) -> bool:
        """Check whether ``name`` must keep running because users or other services call it."""
        spec = self.spec(name)
        if spec is None or spec.job:
            return False
        serves_users = any(it.service == name for it in self.slos)
        return serves_users or name in _index_of(self).called

    def callers_of(self, name: str) -> tuple[ServiceName, ...]:
        """Return all direct and indirect callers of ``name``, nearest first."""
        known = _index_of(self).callers
        if name not in known:
            known[name] = self._find_callers(name)
        return known[name]

    def dependencies_of(self, name: str) -> tuple[ServiceName, ...]:
        """Return all services that the service ``name`` calls directly or indirectly."""
        known = _index_of(self).dependencies
        if name not in known:
            known[name] = tuple(it.name for it in self.service if name in self.callers_of(it.name))
        return known[name]

    def _find_callers(self, name: str) -> tuple[ServiceName, ...]:
        found: list[ServiceName] = []
        frontier = [name]
        while frontier:
            callee = frontier.pop(0)
            for call in self.call:
                caller = ServiceName(call.caller)
                if call.callee == callee and self.spec(caller) and caller not in found:
                    found.append(caller)
                    frontier.append(caller)
        return tuple(found)


class _ManifestIndex:
    """Lookup tables for one manifest. Agents use them for every observation of every node."""

    def __init__(self, manifest: Manifest) -> None:
        self.manifest = manifest
        """Keeps the manifest alive, so that no other object gets its ID."""
        self.specs = {str(it.name): it for it in reversed(manifest.service)}
        names: dict[str, list[str]] = {}
        for it in manifest.service:
            names.setdefault(it.node, []).append(it.name)
        self.by_node = {node: frozenset(it) for node, it in names.items()}
        # Ignore guessed calls: a service that merely starts later may have been waiting for a job.
        self.called = {str(it.callee) for it in manifest.call if it.known_by != "guess"}
        self.callers: dict[str, tuple[ServiceName, ...]] = {}
        self.dependencies: dict[str, tuple[ServiceName, ...]] = {}


_indexes: dict[int, _ManifestIndex] = {}
MAX_CACHED_MANIFESTS = 8


def _index_of(manifest: Manifest) -> _ManifestIndex:
    index = _indexes.get(id(manifest))
    if index is None:
        if len(_indexes) >= MAX_CACHED_MANIFESTS:
            _indexes.clear()
        index = _indexes[id(manifest)] = _ManifestIndex(manifest)
    return index


def _fits_first_format(manifest: Manifest) -> bool:
    """Check whether the manifest uses only the fields of the first release."""
    if manifest.earns_trust or manifest.extra_slos or manifest.permit or manifest.slo.service:
        return False
    if manifest.has_workloads or any(it.job or it.node or it.commands for it in manifest.service):
        return False
    return not any(it.aliases or it.modes or it.bound for it in manifest.service) and not any(
        call.known_by for call in manifest.call
    )


MAX_FLEET_BYTES = 64 << 10


def decode_fleet(data: bytes) -> Manifest:
    """Decode and validate a canonically encoded manifest that an operator submitted.

    Raises:
        Malformed: The data is not a manifest, or the manifest is inconsistent.
    """
    if len(data) > MAX_FLEET_BYTES:
        raise Malformed(
            f"the list of services has {len(data)} bytes; the limit is {MAX_FLEET_BYTES}"
        )
    decode(data, Manifest)
    return validate_fleet(data)


def validate_fleet(data: bytes) -> Manifest:
    """Decode and validate a manifest whose encoding may include fields with default values.

    Raises:
        Malformed: The data is not a manifest, or the manifest is inconsistent or too large to submit.
    """
    try:
        manifest = msgspec.msgpack.decode(data, type=Manifest)
    except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
        raise Malformed(str(error)) from None
    objection = _manifest_error(manifest)
    if objection:
        raise Malformed(objection)
    if len(encode(manifest)) > MAX_FLEET_BYTES:
        raise Malformed(f"the list of services exceeds the limit of {MAX_FLEET_BYTES} bytes")
    return manifest


def read_manifest(path: Path) -> Manifest:
    """Read a manifest from a TOML file.

    Raises:
        Malformed: The file is missing or invalid. The message gives the file, the location and the fix.
    """
    try:
        file = read_aliased_toml(path, "fleet")
    except OSError as error:
        raise Malformed(f"{path}: cannot read the manifest: {error.strerror}") from None
    misnamed = _invalid_names_error(file.tables)
    if misnamed:
        raise Malformed(f"{path}: {misnamed}")
    try:
        manifest = msgspec.convert(file.tables, Manifest)
    except msgspec.ValidationError as error:
        raise Malformed(
            f"{path}: {file.as_written(error)}. See assets/fleets/shop.toml for an example."
        ) from None
    objection = _manifest_error(manifest)
    if objection:
        raise Malformed(f"{path}: {objection}")
    return manifest


def _invalid_names_error(found: Mapping[str, object]) -> str:
    """Return an error that lists the invalid names with replacements, or an empty string if all are valid."""
    wrong = [name for name in dict.fromkeys(_names_in(found)) if not re.match(_PATTERN, name)]
    if not wrong:
        return ""
    changes = ", ".join(
        f"{name[:MAX_NAME_CHARS_SHOWN]!r} to {_suggest_name(name)!r}"
        if _suggest_name(name)
        else repr(name[:MAX_NAME_CHARS_SHOWN])
        for name in wrong[:MAX_INVALID_NAMES_LISTED]
    )
    more = (
        f" and {len(wrong) - MAX_INVALID_NAMES_LISTED} more"
        if len(wrong) > MAX_INVALID_NAMES_LISTED
        else ""
    )
    return (
        f"change the name {changes}{more}: a name can have up to 64 lower-case letters, "
        "digits, - and _. Telemetry can still spell it with capitals and dots"
    )


def _names_in(found: Mapping[str, object]) -> Iterator[str]:
    """Yield the value of every name field in a raw manifest."""
    for table, fields in _NAME_FIELDS.items():
        rows = found if not table else found.get(table)
        for row in rows if isinstance(rows, list) else [rows]:
            named = [row.get(field) for field in fields] if isinstance(row, Mapping) else []
            yield from (name for name in named if isinstance(name, str))


def _suggest_name(text: str) -> str:
    """Convert a name such as ``OrderService`` to ``order-service``. The result may be empty."""
    latin = unicodedata.normalize("NFKD", text).encode("ascii", "ignore").decode()
    words = re.findall(r"[A-Z]+(?![a-z])\d*|[A-Z]?[a-z]+\d*|\d+", latin)
    return "-".join(words).lower()[:64].strip("-")


def _manifest_error(manifest: Manifest) -> str:
    names = Counter(service.name for service in manifest.service)
    if not 1 <= names.total() <= MAX_SERVICES:
        return f"{names.total()} services are listed, but a fleet must have 1 to {MAX_SERVICES}"
    for service in manifest.service:
        if names[service.name] > 1:
            return f"service {service.name!r} is listed twice; remove one"
        if service.kind not in KINDS:
            return (
                f"service {service.name!r} has the unknown kind {service.kind!r}; use one of "
                f"{sorted(KINDS)}"
            )
    calls = Counter(manifest.call)
    for call in manifest.call:
        if call.callee not in names:
            return (
                f"a call goes to {call.callee!r}, which is not a service of the fleet; add "
                "the service or remove the call. For a service on another node, run: "
                f"{COMMAND} fleet call CALLER CALLEE"
            )
        if call.protocol not in PROTOCOLS:
            return (
                f"the call to {call.callee!r} has the unknown protocol {call.protocol!r}; use "
                f"one of {sorted(PROTOCOLS)}"
            )
        if calls[call] > 1 or call.caller == call.callee:
            return (
                f"the call from {call.caller!r} to {call.callee!r} is listed twice, or is "
                "from a service to itself"
            )
    return _slo_or_permit_error(manifest, names)


def _slo_or_permit_error(manifest: Manifest, names: Collection[str]) -> str:
    if max(len(manifest.extra_slos), len(manifest.permit)) > MAX_SLOS:
        return f"more than {MAX_SLOS} SLOs or permits are listed"
    subjects = [it.subject for it in manifest.slos]
    for slo in manifest.slos:
        if subjects.count(slo.subject) > 1:
            return f"SLO {slo.subject!r} is listed twice; remove one"
        if slo.service and slo.service not in names:
            return (
                f"SLO {slo.subject!r} refers to {slo.service!r}, which is not a "
                "service of the fleet"
            )
    permitted = [(it.service, it.repair) for it in manifest.permit]
    for service, repair in permitted:
        if service not in names or permitted.count((service, repair)) > 1:
            return (
                f"the permit for {repair} on {service!r} is listed twice, or that service is "
                "not in the fleet"
            )
    return ""


# --- status from the orchestrator: read-only, scraped separately by each agent --------------------


class ReleaseChange(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A release and the time at which it went live."""

    release: str
    live_since_ms: int
    """When the release went live, in Unix milliseconds."""


MAX_USES = 16


class ResourceUsage(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A process instance's usage of one limited resource, as in ``kubectl top``."""

    kind: SignalKind
    used: Annotated[int, msgspec.Meta(ge=0)]
    limit: Annotated[int, msgspec.Meta(ge=1)]


class ServiceStatus(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The status of one service as its orchestrator reports it, as in ``kubectl get pod``."""

    name: ServiceName
    alive: bool
    """Whether the process exists. It may still be unhealthy."""
    process_instance: InstanceId | None = msgspec.field(name="generation")
    """The current process instance, or the last one if the service is down."""
    exit: str = ""
    """How the last process instance exited, such as ``signal 9`` or ``code 1``. Empty while it runs."""
    changes: tuple[ReleaseChange, ...] = ()
    """The newest 16 releases in the order in which they went live. The last one is live."""
    uses: Annotated[tuple[ResourceUsage, ...], msgspec.Meta(max_length=MAX_USES)] = ()
    """Resource usage of the current process instance. Empty if it is not measured."""
    restarts: int = 0
    """Number of automatic restarts by the orchestrator."""
    last_exit: str = ""
    """How the previous process instance exited, if the orchestrator restarted the service."""
    process: int = 0
    """PID of the main process, if it runs on this machine. Use ``process_instance`` to identify the instance."""
    findings: Annotated[tuple[OrchestratorFinding, ...], msgspec.Meta(max_length=MAX_FINDINGS)] = (
        msgspec.field(name="complaints", default=())
    )
    """The problems that keep the service from working, most significant first."""
    parameters: Annotated[tuple[RuntimeParameter, ...], msgspec.Meta(max_length=MAX_PARAMETERS)] = (
        msgspec.field(name="dials", default=())
    )
    """The parameters that can be changed while the service runs."""
    blockers: Annotated[tuple[BlockingSession, ...], msgspec.Meta(max_length=MAX_BLOCKERS)] = ()
    """For a database, the sessions that block others."""
    life: ProcessLifecycle | None = None
    """The service's lifecycle state and who initiated it, or None if it is not tracked."""
    unanswered: int = 0
    """Number of incoming connections that have waited seconds for a response, according to the kernel."""
    halted: bool = False
    """Whether a signal has stopped (suspended) the process."""
    waits_for: tuple[ServiceName, ...] = ()
    """The services whose responses this one has awaited for seconds, according to the kernel."""
    coming: ReleaseChange | None = None
    """A release that is rolling out next to the live one but does not serve traffic yet."""
    replicas: Annotated[tuple[ReplicaStatus, ...], msgspec.Meta(max_length=MAX_REPLICAS)] = ()
    """The state of each container of a Compose service that has several."""
    stops_first: bool = False
    """Whether the orchestrator ends the running instance before a new one is ready."""

    def find_parameter(
        self, parameter_kind: RuntimeParameterKind, about: str = ""
    ) -> RuntimeParameter | None:
        """Return the service's runtime parameter of the given kind, or None if the service has none."""
        return next(
            (it for it in self.parameters if (it.parameter, it.about) == (parameter_kind, about)),
            None,
        )


class FleetStatus(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The status of all services as their orchestrator reports it."""

    services: tuple[ServiceStatus, ...]


class ReportedFleetStatus(FleetStatus, frozen=True, forbid_unknown_fields=True):
    """The status of all services, together with any errors from reading it."""

    unread: dict[str, str] = {}
    """The services whose status cannot be read now, each with the reason."""
    partly: str = ""
    """A description of which data is late or incomplete, and why."""


class ServiceEndpoints(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The health, metrics and log locations of one service."""

    health: str
    """URL that returns 200 while the service is healthy. Empty if there is none."""
    metrics: str
    """URL of the service's Prometheus metrics. Empty if there is none."""
    log: str
    """Path of the service's log, which has one JSON object per line."""


class Endpoints(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The monitoring endpoints of a running fleet. Its orchestrator writes them at startup."""

    status: str
    """URL of a ``FleetStatus`` as JSON."""
    links: tuple[str, ...]
    """URLs of the proxies' Prometheus metrics: requests, errors and latency of each link."""
    services: dict[ServiceName, ServiceEndpoints]


def read_endpoints(path: Path) -> Endpoints:
    """Read the endpoints file of a running fleet.

    Raises:
        Malformed: The file is missing or invalid.
    """
    try:
        return msgspec.json.decode(path.read_bytes(), type=Endpoints)
    except OSError as error:
        raise Malformed(
            f"{path}: cannot read the endpoints: {error.strerror}. Check that the fleet is running."
        ) from None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(f"{path}: {error}. Restart the fleet.") from None
