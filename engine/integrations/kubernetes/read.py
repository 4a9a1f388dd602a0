"""Reading of the state of Kubernetes workloads.

The actuator reads a copy of each namespace that watches keep current (``watch/``). A command that
reads the state only once runs ``kubectl get``.
"""

import asyncio
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import msgspec
import structlog

from engine.core.installation import COMMAND
from engine.core.lifecycle import OrchestratorPhase
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.findings import diagnose_namespace
from engine.integrations.kubernetes.diagnosis.history import FindingHistory
from engine.integrations.kubernetes.diagnosis.objects import parse_objects
from engine.integrations.kubernetes.jobs import JOB_KINDS, parse_job_states
from engine.integrations.kubernetes.kubectl_errors import (
    explain_failure,
    is_list_expired,
)
from engine.integrations.kubernetes.resources import RESOURCES, Resource
from engine.integrations.kubernetes.rollouts import (
    Rollout,
    UnobservedChange,
    find_unobserved_changes,
    state_from_kubernetes,
    workloads_in,
)
from engine.integrations.kubernetes.startup import measured_startup_ms
from engine.integrations.kubernetes.versions import listed_versions
from engine.observe.fleet.findings import OrchestratorFinding
from engine.observe.platforms import tools
from engine.observe.platforms.custom_parameters import replicas_parameter
from engine.observe.platforms.event_stream import EventStream
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError

if TYPE_CHECKING:
    from engine.integrations.kubernetes.watch.namespace import NamespaceCache


REQUEST_TIMEOUT_S = 15.0
_JSON = "--output=json"
_SETTINGS = "ConfigMaps"
_OTHERS = "other workloads, webhooks and cluster roles"
CONTEXT_QUERIES = {
    "events": ("events", "--field-selector=type!=Normal", _JSON),
    "services and claims": ("services,persistentvolumeclaims", _JSON),
    "nodes": ("nodes", _JSON),
    "StatefulSets, DaemonSets, limits, routes and roles": (
        (
            "statefulsets.apps,daemonsets.apps,limitranges,"
            "ingresses.networking.k8s.io,networkpolicies.networking.k8s.io,"
            "roles.rbac.authorization.k8s.io,rolebindings.rbac.authorization.k8s.io"
        ),
        "--show-managed-fields",
        _JSON,
    ),
    _SETTINGS: ("configmaps", "--show-managed-fields", _JSON),
    _OTHERS: (
        (
            "deployments.apps,replicasets.apps,replicationcontrollers,jobs.batch,cronjobs.batch,"
            "horizontalpodautoscalers.autoscaling,"
            "mutatingwebhookconfigurations.admissionregistration.k8s.io,"
            "validatingwebhookconfigurations.admissionregistration.k8s.io,"
            "clusterroles.rbac.authorization.k8s.io,clusterrolebindings.rbac.authorization.k8s.io"
        ),
        _JSON,
    ),
}
"""Additional queries for diagnosing failing pods. Secrets are never listed, because that would expose their values."""
CONTEXT_INTERVAL_S = 60.0
"""Interval of the additional queries while all pods work. A Service may still lose its pods."""
NEW_FAILURE_S = 600.0
"""A failure that has lasted longer is queried at the normal interval, because it may last weeks."""
MIN_LIST_INTERVAL_S = 10.0
"""Interval of the lists of a kind that cannot be watched, during a new failure."""
DELETED = ObservedState(alive=False, exit="the workload was deleted", on_purpose=True)
_REFUSED = re.compile(r'cannot list resource "([a-z]{1,60})"')

log = structlog.get_logger()


def watch(binding: Kubernetes) -> tuple[str, ...]:
    """Return the command that prints a line whenever a pod in the namespace changes."""
    return (*binding.kubectl, "get", "pods", "--watch-only", "--output=name")


def source(binding: Kubernetes) -> tuple[WorkloadReader, EventStream]:
    """Return the reader for the binding's namespace, and the stream that schedules its polls."""
    reader = JobReader() if binding.is_job else WorkloadReader()
    return reader, NamespaceEvents(reader, binding)


class NamespaceEvents(EventStream):
    """Provides a reader with the watched copy of its namespace, and triggers a poll on each change."""

    def __init__(self, reader: WorkloadReader, binding: Kubernetes) -> None:
        super().__init__()
        self._reader = reader
        self._binding = binding
        self._describe_gaps: Callable[[], str] = str

    async def run(self) -> None:
        """Watch the namespace until cancelled."""
        # Import lazily: commands that read the state once need no HTTP client.
        from engine.integrations.kubernetes.watch import namespace

        self._describe_gaps = namespace.describe_gaps
        with namespace.namespace_cache(self._binding) as cache:
            self._reader.cache = cache
            cache.listeners.add(self._on_change)
            try:
                await asyncio.Event().wait()
            finally:
                cache.listeners.discard(self._on_change)
                self._reader.cache = None

    def _on_change(self, resource: Resource) -> None:
        if not resource.is_busy or self._reader.has_new_failure:
            self._spoken.set()

    def _is_streaming(self) -> bool:
        cache = self._reader.cache
        pods = cache.collections["pods"] if cache is not None else None
        return pods is not None and not pods.is_polled and not pods.error

    @property
    def unreadable(self) -> str:
        """Which kinds of object cannot be read, with the fix."""
        return self._describe_gaps()

    def demand_fresh_state(self) -> None:
        """List the workloads again, so that an action never relies on a watch that lags."""
        if (cache := self._reader.cache) is not None:
            for kind in self._reader.own_kinds:
                cache.collections[kind].list_again()


class WorkloadReader:
    """Reads the state of all monitored workloads of one Kubernetes namespace."""

    def __init__(self) -> None:
        self.cache: NamespaceCache | None = None
        """The watched copy of the namespace. Without one, each poll runs ``kubectl get``."""
        self._history = FindingHistory()
        self._bindings: dict[str, Kubernetes] = {}
        self._diagnosed: tuple[int, float] = (-1, 0.0)
        """The cache's count of changes at the latest diagnosis, and the time of that diagnosis."""
        self._around: dict[str, str] = {}
        self._queried_s: dict[str, float] = {}
        """When each additional query last ran, or else the time of the first poll."""
        self._read_s: dict[str, float] = {}
        """When each additional query last succeeded."""
        self.own_kinds: frozenset[str] = frozenset()
        """The kinds that every poll reads anyway."""
        self._ailed = False
        self._unhealthy: frozenset[str] = frozenset()
        self._unhealthy_changed_s = float("inf")
        """When the set of failing workloads last changed."""
        self._unread: set[str] = set()
        self._unheeded: dict[str, UnobservedChange] = {}
        self._took_ms: dict[str, int] = {}
        """For each workload, how long its pods last took to start."""
        self._latest_findings: dict[str, tuple[OrchestratorFinding, ...]] | None = None
        """The latest findings, or None before the first poll."""

    @property
    def has_new_failure(self) -> bool:
        """Whether pods have begun to fail recently, so that every change may explain why."""
        now_s = asyncio.get_running_loop().time()
        return bool(self._unhealthy) and now_s - self._unhealthy_changed_s < NEW_FAILURE_S

    async def poll(
        self, bindings: Mapping[str, Kubernetes]
    ) -> dict[str, ObservedState | StateUnavailableError]:
        """Return the current state of each service in ``bindings``.

        Raises:
            StateUnavailableError: The cluster does not respond.
        """
        one = next(iter(bindings.values()))
        self._bindings |= bindings  # A poll of one service must not discard the others' findings.
        self.own_kinds = _without_groups(_kinds_to_query(self._bindings.values()))
        printed = await self._cached() or await _query_workloads(one, *self._bindings.values())
        found = _workloads_in(printed)
        listed_versions(one).note("workloads", printed)
        self._unheeded = find_unobserved_changes(found, self._unheeded, _now_ms())
        there = {
            name: it
            for name, it in self._bindings.items()
            if (it.kind, it.deployment) in found
            and not (
                self._drops_deleted
                and found[it.kind, it.deployment].deployment.metadata.deletion_timestamp
            )
        }
        unhealthy = frozenset(
            name for name, it in there.items() if not found[it.kind, it.deployment].is_complete
        )
        states = {name: self._seen(it, found[it.kind, it.deployment]) for name, it in there.items()}
        new = unhealthy - self._unhealthy
        if unhealthy != self._unhealthy:
            self._unhealthy, self._unhealthy_changed_s = (
                unhealthy,
                asyncio.get_running_loop().time(),
            )
        findings_by_service = self._latest_findings
        # Report a workload that has just begun to start at once. If it still fails, the next poll
        # diagnoses it.
        is_starting = new and all(states[it].phase is OrchestratorPhase.STARTING for it in new)
        if findings_by_service is None or (
            not is_starting and self._needs_diagnosis(findings_by_service)
        ):
            findings_by_service = await self._read_findings(
                one, printed, there, ail=bool(unhealthy)
            )
            self._latest_findings = findings_by_service
        return {
            name: msgspec.structs.replace(states[name], findings=findings_by_service.get(name, ()))
            if name in there
            else self._absent(binding, found)
            for name, binding in bindings.items()
        }

    async def _cached(self) -> str:
        """Return the watched workloads and pods as a JSON list, or an empty string without a cache."""
        if (cache := self.cache) is None:
            return ""
        kinds = sorted(self.own_kinds)
        await cache.require(kinds)
        return cache.text(kinds)

    @property
    def _drops_deleted(self) -> bool:
        return self.cache is not None and self.cache.drops_deleted

    def _absent(
        self, binding: Kubernetes, found: Mapping[tuple[str, str], Rollout]
    ) -> ObservedState | StateUnavailableError:
        return DELETED if self._drops_deleted else _missing(binding, found)

    def _needs_diagnosis(self, findings: Mapping[str, Sequence[OrchestratorFinding]]) -> bool:
        """Check whether the findings may differ now. A healthy namespace is diagnosed when it changes."""
        if self.cache is None or self._unhealthy or any(findings.values()):
            return True
        changes, at_s = self._diagnosed
        age_s = asyncio.get_running_loop().time() - at_s
        return changes != self.cache.changes or age_s >= CONTEXT_INTERVAL_S

    def _seen(self, binding: Kubernetes, rollout: Rollout) -> ObservedState:
        took = measured_startup_ms(rollout.pods) or self._took_ms.get(binding.workload, 0)
        self._took_ms[binding.workload] = took
        parameters = replicas_parameter(rollout.deployment.spec.replicas, binding.max_replicas)
        return msgspec.structs.replace(state_from_kubernetes(rollout, took), parameters=parameters)

    async def _read_findings(
        self, one: Kubernetes, printed: str, bindings: Mapping[str, Kubernetes], *, ail: bool
    ) -> dict[str, tuple[OrchestratorFinding, ...]]:
        """Return, for each service, why its pods do not work."""
        if self.cache is None:
            around, listed = await self._query_context(one, ail=ail)
        else:
            around, listed = await self._cached_context(self.cache, one)
        services = {f"{it.kind} {it.deployment}": name for name, it in bindings.items()}
        # Use a thread: a large namespace takes seconds, and the actuator must stay responsive.
        unheeded = {title: it.since_ms for title, it in self._unheeded.items()}
        texts = [printed, *around]
        judged = asyncio.to_thread(
            _diagnose_output,
            texts,
            services,
            _now_ms(),
            listed=listed,
            unheeded=unheeded,
            history=self._history if self.cache is None else self.cache.histories[type(self)],
        )
        why, dropped = await judged
        self._log_unreadable("objects", f"{dropped} objects could not be parsed" if dropped else "")
        return why

    async def _cached_context(
        self, cache: NamespaceCache, one: Kubernetes
    ) -> tuple[list[str], frozenset[str]]:
        """Return the other watched objects as JSON lists, and the kinds whose list is complete."""
        self._diagnosed = cache.changes, asyncio.get_running_loop().time()
        kinds = [it.plural for it in RESOURCES if it.plural not in self.own_kinds]
        max_age_s = MIN_LIST_INTERVAL_S if self.has_new_failure else float("inf")
        await cache.wait_until_read(kinds, max_age_s)
        for kind in kinds:
            self._log_unreadable(kind, cache.collections[kind].error)
        text = cache.text(it for it in kinds if it != "controllerrevisions")
        listed_versions(one).note(f"context of {type(self).__name__}", text)
        listed = (it.resource.kind for it in cache.collections.values() if not it.error)
        return [text], frozenset(listed)

    async def _query_context(
        self, one: Kubernetes, *, ail: bool
    ) -> tuple[list[str], frozenset[str]]:
        """Run the diagnostic queries that are due. Return all results, and the kinds known to be complete."""
        now_s = asyncio.get_running_loop().time()
        due = [name for name in CONTEXT_QUERIES if self._is_due(name, now_s, ail=ail)]
        outputs = await asyncio.gather(*(self._ask_around(one, name) for name in due))
        for name, printed_now in zip(due, outputs, strict=True):
            if printed_now:
                self._read_s[name] = now_s
                if name != _OTHERS:  # That query is not repeated while all pods work.
                    listed_versions(one).note(name, printed_now)
            if printed_now or now_s - self._read_s.get(name, now_s) >= CONTEXT_INTERVAL_S:
                self._around[name] = printed_now
            # A single failed query does not discard the previous result.
            self._around.setdefault(name, "")
        self._queried_s |= dict.fromkeys(due, now_s)
        self._ailed = ail
        around = [outputs for name, outputs in self._around.items() if ail or name != _OTHERS]
        is_whole = bool(self._around.get(_SETTINGS)) and _SETTINGS not in self._unread
        return around, frozenset(["ConfigMap"] if is_whole else [])

    def _is_due(self, name: str, now_s: float, *, ail: bool) -> bool:
        """Check whether it is time to rerun the named diagnostic query, such as events or nodes.

        Most queries run once a minute, and on every poll during a new pod failure. ConfigMaps may
        be megabytes, so they are read when a failure begins and then once a minute. Other workloads
        and webhooks are read only while pods fail, and at most once a minute.
        """
        if name == _OTHERS:
            return (
                ail and now_s - self._queried_s.get(name, -CONTEXT_INTERVAL_S) >= CONTEXT_INTERVAL_S
            )
        is_news = ail and now_s - self._unhealthy_changed_s < NEW_FAILURE_S
        if is_news and not (self._ailed and name == _SETTINGS):
            return True
        return now_s - self._queried_s.setdefault(name, now_s) >= CONTEXT_INTERVAL_S

    async def _ask_around(self, one: Kubernetes, name: str) -> str:
        """Run the named diagnostic ``kubectl get`` query, such as events, and return its output.

        Return an empty string if the query fails, because these queries are optional.
        """
        resources, *flags = CONTEXT_QUERIES[name]
        kinds = [
            it for it in resources.split(",") if _without_groups(it).isdisjoint(self.own_kinds)
        ]
        try:
            completed = await tools.run(
                (*one.kubectl, "get", ",".join(kinds), *flags), REQUEST_TIMEOUT_S
            )
        except StateUnavailableError as error:
            self._log_unreadable(name, str(error))
            return ""
        refused = ", ".join(dict.fromkeys(_REFUSED.findall(completed.errors)))
        self._log_unreadable(name, f"no permission to list {refused}" if refused else completed.why)
        return completed.output  # If only some kinds are readable, this contains those.

    def _log_unreadable(self, name: str, why: str) -> None:
        """Log once that the named kind of cluster data cannot be read, with the given reason.

        An empty reason marks the data as readable, so that the next failure is logged again.
        """
        if why and name not in self._unread:
            hint = f"{COMMAND} connect --print-permissions"
            log.warning("cluster_unread", what=name, why=why, fix=hint)
        (self._unread.add if why else self._unread.discard)(name)


class JobReader(WorkloadReader):
    """Reads the state of all monitored Jobs and CronJobs of one namespace."""

    def __init__(self) -> None:
        super().__init__()
        self._cached_findings: dict[str, tuple[OrchestratorFinding, ...]] = {}
        self._findings_cache_key: object = None
        self._findings_cached_s = 0.0

    async def poll(
        self, bindings: Mapping[str, Kubernetes]
    ) -> dict[str, ObservedState | StateUnavailableError]:
        """Return the current state of each service in ``bindings``.

        Raises:
            StateUnavailableError: The cluster does not respond.
        """
        one = next(iter(bindings.values()))
        self.own_kinds = _without_groups(JOB_KINDS)
        printed = await self._cached() or await _query_jobs(one)
        listed_versions(one).note("jobs", printed)
        states = parse_job_states(printed, bindings)
        unhealthy = {
            name: bindings[name]
            for name, it in states.items()
            if not it.alive and it.phase is not OrchestratorPhase.ENDED
        }
        # A Job stays failed until the next one runs, perhaps for a day, so do not diagnose it on
        # every poll.
        now_s, seen = asyncio.get_running_loop().time(), (hash(printed), *unhealthy)
        if (
            seen != self._findings_cache_key
            or now_s - self._findings_cached_s >= CONTEXT_INTERVAL_S
        ):
            findings_by_service = (
                await self._read_findings(one, printed, unhealthy, ail=True) if unhealthy else {}
            )
            # Findings about an earlier Job do not apply to a new one that is only starting.
            self._cached_findings = {
                name: tuple(
                    it
                    for it in findings
                    if states[name].phase is not OrchestratorPhase.STARTING
                    or it.since_ms >= states[name].started_ms
                )
                for name, findings in findings_by_service.items()
            }
            self._findings_cache_key, self._findings_cached_s = seen, now_s
        return {
            name: msgspec.structs.replace(
                states[name], findings=self._cached_findings.get(name, ())
            )
            if name in states
            else self._absent(binding, {})
            for name, binding in bindings.items()
        }


def _now_ms() -> int:
    return round(datetime.now(UTC).timestamp() * 1_000)


def _diagnose_output(
    printed: Sequence[str],
    services: Mapping[str, str],
    now_ms: int,
    *,
    listed: frozenset[str],
    unheeded: Mapping[str, int],
    history: FindingHistory,
) -> tuple[dict[str, tuple[OrchestratorFinding, ...]], int]:
    """Diagnose a namespace from the given ``kubectl`` outputs.

    Return the findings for each service, and the number of Kubernetes objects that were skipped.
    """
    things = msgspec.structs.replace(
        parse_objects(filter(None, printed)),
        is_whole="ConfigMap" in listed,
        listed=listed,
        unheeded=unheeded,
    )
    try:
        return diagnose_namespace(things, services, now_ms, history), things.dropped
    except AttributeError, KeyError, TypeError, ValueError:
        # An object has an unexpected structure. The state of the pods is still known.
        return {}, things.dropped + 1


def _kinds_to_query(bindings: Iterable[Kubernetes]) -> str:
    """Return the resource types to pass to ``kubectl get`` for the workloads in ``bindings``.

    Their pods and revisions are included.
    """
    resources = "deployments,replicasets,pods"
    kinds = {it.kind for it in bindings}
    if not kinds.isdisjoint(("StatefulSet", "DaemonSet")):
        resources += ",statefulsets,daemonsets,controllerrevisions"
    if "Rollout" in kinds:
        resources += ",rollouts.argoproj.io"
    return f"{resources},replicationcontrollers" if "ReplicationController" in kinds else resources


def _without_groups(resources: str) -> frozenset[str]:
    """Return the kinds without their API groups, such as ``jobs`` for ``jobs.batch``."""
    return frozenset(it.partition(".")[0] for it in resources.split(","))


async def _query_workloads(one: Kubernetes, *bindings: Kubernetes) -> str:
    """Return the ``kubectl get`` JSON for the monitored workload types, with pods and revisions."""
    argv = (*one.kubectl, "get", _kinds_to_query(bindings or (one,)))
    try:
        completed = await tools.run((*argv, "--output=json"), REQUEST_TIMEOUT_S)
        if completed.code and is_list_expired(completed.errors):
            completed = await tools.run(
                (*argv, "--chunk-size=0", "--output=json"), REQUEST_TIMEOUT_S
            )
    except StateUnavailableError as error:
        raise StateUnavailableError(explain_failure(str(error)), error.fix) from None
    if completed.code:
        raise StateUnavailableError(explain_failure(completed.why), " ".join(argv))
    return completed.output


async def _query_jobs(one: Kubernetes) -> str:
    argv = (*one.kubectl, "get", JOB_KINDS)
    completed = await tools.run((*argv, "--output=json"), REQUEST_TIMEOUT_S)
    if completed.code:
        raise StateUnavailableError(explain_failure(completed.why), " ".join(argv))
    return completed.output


def _workloads_in(printed: str) -> dict[tuple[str, str], Rollout]:
    try:
        return workloads_in(printed)
    except msgspec.DecodeError as error:
        raise StateUnavailableError(f"cannot parse the output of kubectl: {error}") from None


async def rollout_of(binding: Kubernetes) -> Rollout:
    """Return the current state of a workload with its pods and revisions.

    Raises:
        ActionRefusedError: There is no such workload.
        StateUnavailableError: The cluster does not respond.
    """
    found = _workloads_in(await _query_workloads(binding))
    if (binding.kind, binding.deployment) not in found:
        raise ActionRefusedError(str(_missing(binding, found)))
    return found[binding.kind, binding.deployment]


def _missing(
    binding: Kubernetes, found: Mapping[tuple[str, str], Rollout]
) -> StateUnavailableError:
    kind, name = binding.kind, binding.deployment
    names = ", ".join(sorted(it for of, it in found if of == kind)[:20]) or "none"
    why = f"namespace {binding.namespace} has no {kind} {name!r}; it has {names}"
    return StateUnavailableError(why, " ".join((*binding.kubectl, "get", f"{kind.lower()}s")))
