"""An indexed snapshot of a namespace's objects and its relevant events. No I/O."""

import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import cached_property
from itertools import pairwise

from engine.integrations.kubernetes.diagnosis.messages import ObjectFault
from engine.integrations.kubernetes.diagnosis.objects import (
    KubernetesEvent,
    KubernetesObject,
    NamespaceObjects,
)
from engine.integrations.kubernetes.diagnosis.quotes import labels_text
from engine.integrations.kubernetes.diagnosis.state import Metadata, Pod, unix_ms
from engine.integrations.kubernetes.diagnosis.value_parsing import parse_quantity
from engine.observe.fleet.findings import OrchestratorFindingKind

RECENT_MS = 600_000
"""Older events of working pods are ignored."""
EVENT_REPEAT_MS = 120_000
"""Within this time a controller retries and repeats the event if the problem persists."""
POD_STARTUP_MS = 60_000
"""Time that a pod may take from its start until it is ready."""
NOT_READY = "not ready"
MAX_OWNERS = 4
"""Maximum length of the owner chain from a pod to its top-level workload."""
_IGNORED_EVENTS = re.compile(
    r"FailedToUpdateEndpoint|PolicyViolation|DNSConfigForming|MissingClusterDNS|CheckLimits|InvalidDisk"
    r'|.*(?:object "\S{1,320}" not registered$|failed to sync \w{1,20} cache)'
)
"""Events that also occur for healthy objects, or that the kubelet retries immediately."""
_UNHEALTHY_CONDITIONS = ("Pressure", "Unavailable", "OutOfDisk", "Deadlock", "ReadonlyFilesystem")
"""Suffixes of the conditions that a healthy node does not have."""
_UNHEALTHY_NODE_EVENT = re.compile(
    r"OOM|Evict|NotReady|(?<!No)(?:Disk|Memory|PID)Pressure|Shutdown"
)
_CONTROL_PLANE_LABELS = {"node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"}


class NamespaceSnapshot:
    """The objects, pods and events of a namespace at one moment."""

    def __init__(self, things: NamespaceObjects, now_ms: int) -> None:
        """Index the objects and events."""
        self.things = things
        self.now_ms = now_ms
        self.named = {it.title: it for it in things.others}
        self.kinds: defaultdict[str, list[KubernetesObject]] = defaultdict(list)
        for it in things.others:
            self.kinds[it.kind].append(it)
        self.nodes = {it.metadata.name: it for it in self.kinds["Node"]}
        self._by_uid = {it.metadata.uid: it for it in things.workloads}
        self.parts: defaultdict[str, list[KubernetesObject]] = defaultdict(list)
        """The ReplicaSets and Jobs of each top-level workload, by its title."""
        for it in things.workloads:
            self.parts[self.maker(it.metadata, it.title)].append(it)
        self.pods: defaultdict[str, list[Pod]] = defaultdict(list)
        """The pods of each top-level workload, by its title."""
        self._labelled: defaultdict[tuple[str, str], list[Pod]] = defaultdict(list)
        for pod in things.pods:
            for label in pod.metadata.labels.items():
                self._labelled[label].append(pod)
            self.pods[self.maker(pod.metadata, f"Pod {pod.metadata.name}")].append(pod)
        self._events: defaultdict[str, list[KubernetesEvent]] = defaultdict(list)
        for event in things.events:
            if event.type != "Normal" and not _IGNORED_EVENTS.match(f"{event.reason} {event.text}"):
                self._events[event.about].append(event)

    def maker(self, metadata: Metadata, title: str) -> str:
        """Return an object's top-level owner, such as ``Deployment orders``, or the object itself if it has none."""
        for _ in range(MAX_OWNERS):
            owner = next(iter(metadata.owner_references), None)
            if owner is None or (owner.uid not in self._by_uid and not title.startswith("Pod")):
                return title
            made = self._by_uid.get(owner.uid)
            title = made.title if made else f"{owner.kind} {owner.name}"
            metadata = made.metadata if made else Metadata()
        return title

    def warning_events(self, title: str) -> Sequence[KubernetesEvent]:
        """Return an object's latest warning events, newest first."""
        events = self._events.get(title, ())
        newest_ms = max((it.last_ms for it in events), default=0)
        lasting = [it for it in events if newest_ms - it.until_ms <= EVENT_REPEAT_MS]
        return sorted(lasting, key=lambda it: (-it.last_ms, -(it.count or 1)))

    def recent_warning_events(self, title: str) -> Sequence[KubernetesEvent]:
        """Return an object's latest warning events that are recent enough to still matter."""
        return [it for it in self.warning_events(title) if self.is_late(it.until_ms)]

    def is_late(self, at_ms: int) -> bool:
        """Check whether the time ``at_ms`` is at most ten minutes before this snapshot."""
        return self.now_ms - at_ms <= RECENT_MS

    def lacks(self, title: str) -> bool:
        """Check whether the named Kubernetes object, such as ``Secret db``, is known not to exist.

        That is known only if objects of its kind could be listed.
        """
        return self.is_listed(title.partition(" ")[0]) and title not in self.named

    def is_listed(self, kind: str) -> bool:
        """Check whether the snapshot has all objects of ``kind``."""
        if self.things.listed is not None:
            return kind in self.things.listed
        return bool(self.kinds.get(kind)) or (kind == "ConfigMap" and self.things.is_whole)

    def is_there(self, found: ObjectFault, reported_ms: int = 0) -> bool:
        """Check whether an object that was reported as missing exists by now.

        The object must have been created after the time of the report.
        """
        it = self.named.get(found.thing)
        is_absent = found.kind is OrchestratorFindingKind.MISSING and not found.detail
        return is_absent and it is not None and it.made_ms > reported_ms

    def releases(self, maker: KubernetesObject) -> list[KubernetesObject]:
        """Return a workload's ReplicaSets, newest first, or the workload itself if it has none."""
        sets = [it for it in self.parts[maker.title] if it.kind == "ReplicaSet"]
        return sorted(sets, key=lambda it: -it.metadata.revision) or [maker]

    def introduced_ms(self, maker: KubernetesObject, has_flaw: Callable[[Pod], bool]) -> int:
        """Return when a release brought a flaw into the pod template, or 0 if all releases had it."""
        for newer, older in pairwise(self.releases(maker)):
            if not has_flaw(older.pattern):
                return newer.made_ms
        return 0

    def exhausted_quota(self, *resources: str) -> ObjectFault | None:
        """Return the ResourceQuota that has none of one of ``resources`` left, or None."""
        for it in self.kinds["ResourceQuota"]:
            hard, used = it.status.get("hard") or {}, it.status.get("used") or {}
            for name in (name for name in resources if name in hard and name in used):
                if parse_quantity(str(used[name])) >= parse_quantity(str(hard[name])):
                    detail = f"spec.hard {labels_text([(name, str(hard[name]))])}"
                    return ObjectFault(
                        OrchestratorFindingKind.QUOTA, it.title, detail, it.edited_ms
                    )
        return None

    def found_by(self, selecting: KubernetesObject) -> Sequence[Pod]:
        """Return the pods that a Service, network policy or disruption budget selects."""
        wanted = selecting.selector.items()
        if not wanted and selecting.kind == "Service":
            return ()
        few = min((self._labelled[it] for it in wanted), key=len, default=self.things.pods)
        return [it for it in few if selecting.selects(it.metadata.labels)]

    def works(self, pod: Pod) -> bool:
        """Check whether a pod is ready, is not being deleted, and is on a reachable node."""
        return is_ready(pod) and not pod.metadata.deletion_timestamp and not self.is_lost(pod)

    def wavers(self, pod: Pod) -> bool:
        """Check whether a ready pod has failed its probes repeatedly since it became ready."""
        events = self.recent_warning_events(f"Pod {pod.metadata.name}") if is_ready(pod) else ()
        again = (it for it in events if it.reason == "Unhealthy" and (it.count or 1) > 1)
        return any(it.last_ms > self.since_ms(pod) for it in again)

    def since_ms(self, pod: Pod) -> int:
        """Return when a pod's readiness last changed, or else when the pod was created."""
        ready = pod.condition("Ready")
        changed = ready.last_transition_time if ready else ""
        return unix_ms(changed or pod.metadata.creation_timestamp)

    def was_ready(self, pod: Pod) -> bool:
        """Check whether a running, unready pod was ready before, and so is not still starting."""
        starts = [it.state.running for it in pod.status.container_statuses]
        begun = [unix_ms(it.started_at) for it in starts if it is not None]
        return len(begun) == len(starts) > 0 and self.since_ms(pod) > max(begun)

    def is_lost(self, pod: Pod) -> bool:
        """Check whether a pod's node is unreachable, so the pod's own status is not informative."""
        ready = pod.condition("Ready")
        given_up = ready and ready.status != "True" and not ready.reason and pod.is_ready
        is_gone = pod.status.reason == "NodeLost" or pod.status.phase == "Unknown"
        return bool(is_gone or given_up) or self.ails(pod.spec.node_name) == NOT_READY

    @cached_property
    def unhealthy_nodes(self) -> dict[str, str]:
        """The unhealthy or unreachable nodes, each with its problem."""
        return {name: found for name, it in self.nodes.items() if (found := _node_problem(it))}

    def ails(self, node: str) -> str:
        """Return a node's problem from its conditions or events, or an empty string."""
        reasons = (it.reason or "" for it in self.recent_warning_events(f"Node {node}"))
        return self.unhealthy_nodes.get(node) or next(
            filter(_UNHEALTHY_NODE_EVENT.search, reasons), ""
        )

    def lacking_on(self, node: str, text: str, maker: str) -> str:
        """Return a DaemonSet that has pods on other nodes but none on ``node``, or an empty string.

        A DaemonSet that the given event message mentions is preferred. The workload being diagnosed
        is excluded.
        """
        absent = []
        for it in self.kinds["DaemonSet"] if node in self.nodes else ():
            pods = self.pods[it.title] if it.title != maker else ()
            if pods and not any(one.spec.node_name == node for one in pods):
                absent.append(it)
        return min(absent, key=lambda it: it.metadata.name not in text).title if absent else ""

    @cached_property
    def idle_since_ms(self) -> int:
        """Since when the controllers have not been reconciling changes, or 0 if they are.

        A working controller records each new generation at once. If it cannot apply a change, it
        emits an event, and other controllers keep creating pods.
        """
        waiting = [
            since_ms
            for title, since_ms in self.things.unheeded.items()
            if self.now_ms - since_ms >= POD_STARTUP_MS and not self._events[title]
        ]
        since_ms = min(waiting, default=0)
        made = (it.metadata for it in self.things.pods if it.metadata.owner_references)
        newest_ms = max((unix_ms(it.creation_timestamp) for it in made), default=0)
        return 0 if newest_ms > since_ms else since_ms

    @cached_property
    def workers(self) -> Sequence[KubernetesObject]:
        """The worker nodes, or all nodes if none is known to be a worker."""
        there = [*self.nodes.values()]
        return [it for it in there if _CONTROL_PLANE_LABELS.isdisjoint(it.metadata.labels)] or there


def is_ready(pod: Pod) -> bool:
    """Check a pod's Ready condition, which counts sidecars the way the cluster does."""
    ready = pod.condition("Ready")
    return ready is not None and ready.status == "True"


def _node_problem(node: KubernetesObject) -> str:
    if any(it.type == "Ready" and it.status != "True" for it in node.conditions):
        return NOT_READY
    true_conditions = (it.type for it in node.conditions if it.status == "True")
    return next((it for it in true_conditions if it.endswith(_UNHEALTHY_CONDITIONS)), "")
