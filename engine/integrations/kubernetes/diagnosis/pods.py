"""Diagnosis of one failing pod, from its container states and its events. No I/O."""

from collections.abc import Iterator, Sequence

from engine.integrations.kubernetes.diagnosis.cluster import (
    NOT_READY,
    POD_STARTUP_MS,
    NamespaceSnapshot,
    is_ready,
)
from engine.integrations.kubernetes.diagnosis.dependencies import (
    referenced_objects,
    volume_source,
)
from engine.integrations.kubernetes.diagnosis.messages import (
    MessagePattern,
    ObjectFault,
    message_matches,
    parse_object_fault,
    volume_key_in,
    volumes_in,
)
from engine.integrations.kubernetes.diagnosis.objects import KubernetesEvent
from engine.integrations.kubernetes.diagnosis.quotes import (
    denied_request,
    joined,
    probe_reason,
    pull_reason,
    start_reason,
    valid_name,
)
from engine.integrations.kubernetes.diagnosis.scheduling import SchedulingDiagnoser
from engine.integrations.kubernetes.diagnosis.state import (
    ContainerStatus,
    Pod,
    Terminated,
    unix_ms,
)
from engine.observe.fleet.findings import FINDING_EXPLANATIONS, OrchestratorFindingKind

INIT_CONTAINER_RUNNING = "an init container is still running"
_CREATING_REASONS = ("", "ContainerCreating", "PodInitializing")
_NO_PROGRAM = (126, 127, 128)
_KILLED = (137, 143)
_NODE_REJECTION_PREFIXES = (
    "OutOf",
    "Unexpected",
    "Preempting",
    "NodeShutdown",
    "Shutdown",
    "Terminated",
)
"""Prefixes of the reasons with which a node rejects or terminates a pod."""
_PROBE_FAILURE_PREFIXES = ("Liveness probe failed", "Startup probe failed")
_SANDBOX = ("FailedCreatePodSandBox", "FailedCreatePodContainer", "NetworkNotReady")
_MOUNTS = ("FailedMount", "FailedAttachVolume", "FailedMapVolume", "Failed")
_TIMES_OUT = ("context deadline exceeded", "Client.Timeout", "i/o timeout", "timed out", "timeout:")


class PodDiagnoser:
    """Diagnoses the pods in a snapshot of a namespace."""

    def __init__(self, cluster: NamespaceSnapshot) -> None:
        self._cluster = cluster
        self._scheduling = SchedulingDiagnoser(cluster)
        self._known: dict[int, ObjectFault | None] = {}

    def why(self, pod: Pod) -> ObjectFault | None:
        """Return why a pod is failing or failed recently, or None if it is healthy."""
        if id(pod) not in self._known:
            self._known[id(pod)] = self._why(pod)
        return self._known[id(pod)]

    def _why(self, pod: Pod) -> ObjectFault | None:
        reason, message = pod.status.reason, pod.status.message
        is_lost, is_leaving = self._cluster.is_lost(pod), bool(pod.metadata.deletion_timestamp)
        if pod.status.phase == "Succeeded" or (is_leaving and not is_lost):
            return None
        if is_lost:
            return _node_finding(pod, NOT_READY)
        if reason == "Evicted":
            if message_matches(message, MessagePattern.TOOK_MUCH) or (
                message and "The node " not in message
            ):
                return ObjectFault(OrchestratorFindingKind.OUT_OF_STORAGE)
            return _node_finding(pod, self._cluster.ails(pod.spec.node_name) or "out of resources")
        if not pod.spec.node_name:
            return self._scheduling.why(pod)
        if reason.startswith(_NODE_REJECTION_PREFIXES):
            return _node_finding(pod, "rejects new pods")
        if pod.status.phase == "Failed" and not pod.status.container_statuses:
            is_over = reason == "DeadlineExceeded"
            return ObjectFault(
                OrchestratorFindingKind.ENDS if is_over else OrchestratorFindingKind.NO_NODE_FITS
            )
        is_late = pod.condition("Ready") and not is_ready(pod) and self._is_due(pod)
        unsaid = ObjectFault(OrchestratorFindingKind.NOT_STARTED) if is_late else None
        return min(self._of_containers(pod), key=_is_weak, default=unsaid)

    def _is_due(self, pod: Pod) -> bool:
        return self._cluster.now_ms - self._cluster.since_ms(pod) >= POD_STARTUP_MS

    def _about(self, pod: Pod) -> Sequence[KubernetesEvent]:
        return self._cluster.warning_events(f"Pod {pod.metadata.name}")

    def _of_containers(self, pod: Pod) -> Iterator[ObjectFault]:
        first, others = pod.status.init_container_statuses, pod.status.container_statuses
        is_of_job = any(it.kind == "Job" for it in pod.metadata.owner_references)
        is_due = self._is_due(pod)
        is_late = not is_ready(pod) and (is_due or self._cluster.was_ready(pod))
        begun = [it for it in (*first, *others) if _has_begun(it)]
        for it in (*first, *others):
            waiting = it.state.waiting.reason if it.state.waiting else None
            if waiting in _CREATING_REASONS and it not in begun:
                continue
            if waiting and "Image" in waiting:
                yield self._of_waiting(pod, it, waiting)
            elif end := self._end(it, may_end=it in first or is_of_job):
                yield self._of_end(pod, it, end)
            elif waiting:
                yield self._of_waiting(pod, it, waiting)
            elif it.state.running and not it.ready and is_late:
                why = INIT_CONTAINER_RUNNING if it in first else self._hangs(pod)
                yield ObjectFault(OrchestratorFindingKind.FAILS_PROBE, "", why)
        if is_late and pod.is_ready and pod.condition("Ready"):
            yield ObjectFault(OrchestratorFindingKind.FAILS_PROBE, "", "a readiness gate")
        ends = [it.state.terminated for it in others if it.state.terminated]
        over_ms = max((unix_ms(it.finished_at or "") for it in ends), default=1 << 62)
        is_left = is_of_job and any(it.state.running for it in others)
        if is_left and self._cluster.now_ms - over_ms >= POD_STARTUP_MS:
            yield ObjectFault(
                OrchestratorFindingKind.FAILS_PROBE, "", "a container is still running"
            )
        if self._cluster.wavers(pod):
            yield ObjectFault(
                OrchestratorFindingKind.AILS_BESIDE, "", "its probe fails intermittently"
            )
        if not begun:
            yield from self._of_making(pod)

    def _hangs(self, pod: Pod) -> str:
        """Return which probe of a pod fails and how, or "" if no event reports that."""
        probe_messages = [it.text for it in self._about(pod) if it.reason == "Unhealthy"]
        is_silent = probe_messages and all(
            any(one in it for one in _TIMES_OUT) for it in probe_messages
        )
        return joined(probe_reason(probe_messages), "the probe times out" if is_silent else "")

    def _end(self, status: ContainerStatus, *, may_end: bool) -> Terminated | None:
        """Return a description of a container's unexpected exit, or None if there was no such exit.

        An old exit is ignored if the container is running again. If the container is allowed to
        finish (``may_end``), exit code 0 is expected.
        """
        end = status.state.terminated or status.last_state.terminated
        if end is None or (may_end and status.state.terminated and not end.exit_code):
            return None
        is_over = status.state.running and not self._cluster.is_late(unix_ms(end.finished_at or ""))
        return None if is_over else end

    def _of_end(self, pod: Pod, status: ContainerStatus, end: Terminated) -> ObjectFault:
        own = next((it for it in pod.spec.containers if it.get("name") == status.name), {})
        ails = self._cluster.ails(pod.spec.node_name)
        if end.exit_code in _KILLED and ails in ("SystemOOM", "MemoryPressure"):
            return _node_finding(pod, ails)
        if end.reason == "OOMKilled":
            limit = ((own.get("resources") or {}).get("limits") or {}).get("memory")
            detail = f"OOMKilled; resources.limits.memory {valid_name(limit)}" if limit else ""
            return ObjectFault(OrchestratorFindingKind.OUT_OF_MEMORY, "", detail)
        code = f"code {end.exit_code}"
        if end.reason in ("ContainerCannotRun", "StartError") or end.exit_code in _NO_PROGRAM:
            return ObjectFault(
                OrchestratorFindingKind.CANNOT_START, "", joined(code, start_reason(end.message))
            )
        account = pod.spec.service_account_name or "default"
        if not is_ready(pod) and (denied := denied_request(end.message, account)):
            return ObjectFault(
                OrchestratorFindingKind.NO_RIGHT, f"ServiceAccount {account}", denied
            )
        if is_ready(pod) and status.state.running and status.restart_count < 2:
            return ObjectFault(OrchestratorFindingKind.AILS_BESIDE, "", "exited once")
        # The kubelet emits only a few events about killing a container for a failed probe.
        is_probe_restart = end.exit_code in (0, 143) and (
            "livenessProbe" in own or "startupProbe" in own
        )
        ended_ms = unix_ms(end.finished_at or "")
        event_offsets_ms = [
            it.last_ms - ended_ms
            for it in self._about(pod)
            if it.text.startswith(_PROBE_FAILURE_PREFIXES)
        ]
        if is_probe_restart or any(
            abs(it) <= POD_STARTUP_MS or end.exit_code in _KILLED for it in event_offsets_ms
        ):
            return ObjectFault(OrchestratorFindingKind.FAILS_PROBE, "", self._hangs(pod))
        return ObjectFault(OrchestratorFindingKind.ENDS, "", code)

    def _named(self, texts: Sequence[str], reported_ms: int = 0) -> ObjectFault | None:
        """Return the Kubernetes object that the given messages report as missing, if it is still missing."""
        found = (it for it in map(parse_object_fault, texts) if it)
        return next((it for it in found if not self._cluster.is_there(it, reported_ms)), None)

    def _of_waiting(self, pod: Pod, status: ContainerStatus, reason: str) -> ObjectFault:
        """Return why a container's image cannot be pulled or the container cannot be created."""
        waiting = [status.state.waiting.message] if status.state.waiting else []
        failed = [it.text for it in self._about(pod) if it.reason == "Failed"]
        error_text = "\n".join(waiting + failed)
        if message_matches(error_text, MessagePattern.MACHINE):
            return _node_finding(pod, "cannot create containers")
        if "Image" not in reason and reason != "RegistryUnavailable":
            return self._named([error_text]) or ObjectFault(
                OrchestratorFindingKind.CANNOT_START,
                "",
                joined(valid_name(reason), start_reason(error_text)),
            )
        secret_messages = [
            it.text for it in self._about(pod) if "ImagePullSecret" in (it.reason or "")
        ]
        missing = self._named(secret_messages)
        if missing and not message_matches(error_text, MessagePattern.FOR_NOBODY):
            return missing
        images = (it.get("image") for it in pod.spec.containers if it.get("name") == status.name)
        image = next((f"image {it}" for it in images if it), "")
        return ObjectFault(
            OrchestratorFindingKind.NO_IMAGE, "", joined(image, pull_reason(error_text))
        )

    def _of_making(self, pod: Pod) -> Iterator[ObjectFault]:
        """Yield why a pod's containers are not created yet. A missing object takes precedence."""
        events = [it for it in self._about(pod) if it.reason in (*_MOUNTS, *_SANDBOX)]
        events.sort(
            key=lambda it: message_matches(it.text, MessagePattern.BY_NODE)
        )  # Sort timeouts last, because they do not give a cause.
        # Timestamps have a resolution of one second.
        missing = filter(None, (self._named([it.text], it.last_ms - 1) for it in events))
        found = next(missing, None) or next((self._of_event(pod, it) for it in events), None)
        ails = self._cluster.ails(pod.spec.node_name)
        if found or ails:
            yield found or _node_finding(pod, ails)

    def _holding(self, pod: Pod, claim: str) -> ObjectFault | None:
        """Return why the volume of a PersistentVolumeClaim is still attached to another node, or None.

        The cause is either a terminating pod or a pod of the previous release.
        """
        others = [
            it
            for it in self._cluster.things.pods
            if it is not pod and claim in referenced_objects(it)
        ]
        for it in others:
            if it.metadata.deletion_timestamp:
                return _node_finding(it, "does not release a volume")
        own = self._cluster.pods[self._cluster.maker(pod.metadata, "Pod")]
        is_set = any(it.kind == "StatefulSet" for it in pod.metadata.owner_references)
        away = [it for it in own if it.spec.node_name != pod.spec.node_name]
        is_held = any(map(self._cluster.works, away)) and all(it in own for it in others)
        return ObjectFault(OrchestratorFindingKind.HOLDS) if is_held and not is_set else None

    def _of_event(self, pod: Pod, event: KubernetesEvent) -> ObjectFault:
        text = event.text
        maker = self._cluster.maker(pod.metadata, "Pod")
        absent = self._cluster.lacking_on(pod.spec.node_name, text, maker)
        if absent and (event.reason in _SANDBOX or message_matches(text, MessagePattern.NO_DRIVER)):
            return ObjectFault(OrchestratorFindingKind.LEAVES_OUT, absent)
        if event.reason in _SANDBOX:
            if message_matches(text, MessagePattern.MACHINE, MessagePattern.NO_SANDBOX):
                return _node_finding(pod, "cannot create containers")
            return ObjectFault(OrchestratorFindingKind.NO_NETWORK, f"Node {pod.spec.node_name}")
        thing = self._scheduling.source(pod, volumes_in(text))
        if key := volume_key_in(text):
            return ObjectFault(OrchestratorFindingKind.MISSING, thing, key)
        if message_matches(text, MessagePattern.NO_DRIVER):
            return _node_finding(pod, "cannot mount this type of volume")
        if message_matches(text, MessagePattern.MACHINE) and not thing.startswith(
            "PersistentVolume"
        ):
            return _node_finding(pod, "cannot write to a volume")
        if not thing:
            return ObjectFault(
                OrchestratorFindingKind.CANNOT_START, "", "a volume cannot be mounted"
            )
        held = self._holding(pod, thing) if thing.startswith("PersistentVolumeClaim") else None
        if (
            not held
            and message_matches(text, MessagePattern.BY_NODE)
            and self._scheduling.is_bound(thing)
        ):
            if [volume_source(pod, it) for it in pod.spec.volumes].count(thing) > 1:
                return ObjectFault(
                    OrchestratorFindingKind.CANNOT_START, "", "it mounts a claim twice"
                )
            return _node_finding(pod, "fails to mount a volume")
        return held or self._scheduling.of_claim(thing)


def _is_weak(it: ObjectFault) -> bool:
    return (
        FINDING_EXPLANATIONS[it.kind].is_symptom
        or not FINDING_EXPLANATIONS[it.kind].keeps_from_work
    )


def _node_finding(pod: Pod, detail: str) -> ObjectFault:
    return ObjectFault(OrchestratorFindingKind.NODE, f"Node {pod.spec.node_name}", detail)


def _has_begun(status: ContainerStatus) -> bool:
    return bool(status.state.running or status.state.terminated or status.last_state.terminated)
