"""Why one pod does not work: how its last run ended, or the object that Kubernetes names (pure)."""

from collections.abc import Iterator, Sequence, Set

from engine._compat.kept.former_judge.around import KILLED, Around
from engine._compat.kept.former_judge.containers import (
    CANNOT_RUN,
    NO_IMAGE,
    NO_PROGRAM,
    NOT_MADE,
    UNWATCHED,
    WAITS,
    has_begun,
    is_back,
    left_since_ms,
)
from engine._compat.kept.former_judge.events import Event
from engine._compat.kept.former_judge.machine_words import (
    is_not_asked,
    is_of_machine,
    is_of_runtime,
    is_starved,
    lacks_sandbox,
)
from engine._compat.kept.former_judge.messages import (
    NO_PORT,
    is_not_of_login,
    is_of_network,
    lacks_port,
    missing_in,
    not_made_in,
    pull_secret_in,
)
from engine._compat.kept.former_judge.mounts import LATE, MOUNTS, Found, Mounts
from engine._compat.kept.former_judge.noise import lasting
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.scheduling import Unplaced
from engine._compat.kept.former_judge.volume_words import volumes_in
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import ContainerStatus, Pod, unix_ms

STARTS_MS = 60_000
"""So long a pod may take from its start until it is ready."""
ONCE = "ended once"
NO_MATTER_WHO = "whoever asks for it"
_NOT_RUN = ("CreateContainerError", "RunContainerError")
_SETTINGS = "CreateContainerConfigError"
_ENDS_AGAIN = "CrashLoopBackOff"
_BY_PROBE = ("Liveness probe failed", "Startup probe failed")
_NO_MEMORY = ("SystemOOM", "MemoryPressure")
"""What a node says that has run out of it as a whole, not one of its programs."""
_NO_SANDBOX = ("FailedCreatePodSandBox", "FailedCreatePodContainer", "NetworkNotReady")
_UNHEALTHY = "Unhealthy"
_NO_LOGIN = "FailedToRetrieveImagePullSecret"
_EXACT = (OrchestratorFindingKind.MISSING, OrchestratorFindingKind.NO_RIGHT)
_BY_NODE = (
    *("OutOf", "UnexpectedAdmissionError", "Preempting", "InvalidNodeInfo"),
    *("NodeShutdown", "Shutdown", "Terminated"),
)
"""How reasons begin for which a node refuses a pod, or ends it."""


class Pods:
    """Reads pods of one look at a namespace."""

    def __init__(self, around: Around, now_ms: int) -> None:
        """Begin with what is around them."""
        self._around = around
        self._supplies = around.supplies
        self._mounts = Mounts(around)
        self._unplaced = Unplaced(around, self._mounts)
        self._now_ms = now_ms

    @once_a_look
    def is_well(self, pod: Pod) -> bool:
        """Whether it serves, and shall go on."""
        leaving = pod.metadata.deletion_timestamp
        return pod.is_ready and not leaving and not self._around.is_lost(pod)

    @once_a_look
    def ill_on(self, pods: Sequence[Pod]) -> Set[str]:
        """The nodes of those that do not work."""
        return {it.spec.node_name for it in pods if not self.is_well(it)} - {""}

    def is_history(self, pod: Pod) -> bool:
        """Whether it ended long ago for good: Kubernetes keeps evicted pods until somebody deletes them."""
        said = [it.last_ms for it in self._about(pod)]
        said += [unix_ms(it.last_transition_time or "") for it in pod.status.conditions]
        last_ms = max((*said, unix_ms(pod.metadata.creation_timestamp)))
        return pod.status.phase == "Failed" and not self._around.is_late(last_ms)

    @once_a_look
    def complaints(self, pod: Pod) -> Sequence[Found]:
        """What keeps it from working, or did of late."""
        return tuple(self._complaints(pod))

    def _complaints(self, pod: Pod) -> Iterator[Found]:
        node = f"Node {pod.spec.node_name}"
        reason = pod.status.reason
        if self._around.is_lost(pod):
            yield OrchestratorFindingKind.NODE, node, "not ready"
        elif reason == "Evicted":
            if "The node " in pod.status.message or not pod.status.message:
                ails = self._around.ails(pod.spec.node_name)
                yield OrchestratorFindingKind.NODE, node, ails or "ran out of something"
            else:
                yield OrchestratorFindingKind.OUT_OF_STORAGE, "", ""
        elif pod.metadata.deletion_timestamp:
            if any(it.reason == "FailedKillPod" for it in self._about(pod)):
                yield OrchestratorFindingKind.NODE, node, "cannot end its pods"
            # Else somebody wants it gone.
        elif not pod.spec.node_name:
            yield from self._unplaced.why(pod, is_late=self._now_ms - since_ms(pod) >= STARTS_MS)
        elif reason.startswith(_BY_NODE):
            yield OrchestratorFindingKind.NODE, node, "takes no more pods"
        elif pod.status.phase == "Failed" and not pod.status.container_statuses:
            taken = NO_PORT if lacks_port(pod.status.message) else ""
            took_long = reason == "DeadlineExceeded"
            yield (
                OrchestratorFindingKind.ENDS if took_long else OrchestratorFindingKind.NO_NODE_FITS,
                "",
                taken,
            )
        else:
            found = list(self._of_containers(pod))
            waits = any(it.state.waiting for it in pod.status.container_statuses)
            if not found and waits and self._now_ms - since_ms(pod) >= STARTS_MS:
                found.append(
                    (OrchestratorFindingKind.NOT_STARTED, "", "")
                )  # One of several, for instance.
            yield from found

    def wavers(self, pod: Pod) -> bool:
        """Whether a pod that works has failed its probes again and again since it became ready."""
        return any(
            it.reason == _UNHEALTHY and it.last_ms > since_ms(pod) and self._around.goes_on(it)
            for it in self._about(pod)
        )

    def _about(self, pod: Pod) -> list[Event]:
        return self._around.about("Pod", pod.metadata.name)

    # --- before its containers run --------------------------------------------------------------

    def _of_making(self, pod: Pod) -> Iterator[Found]:
        """Why containers are not made yet; what is missing explains the rest."""
        node = f"Node {pod.spec.node_name}"
        found: list[Found] = []
        if any(is_starved(it.text) for it in self._about(pod)):
            yield OrchestratorFindingKind.OUT_OF_MEMORY, "", ""
            return
        told = (it for it in self._about(pod) if it.reason in (*MOUNTS, *_NO_SANDBOX))
        for event in lasting(list(told)):
            kind, named = not_made_in(event.text)
            if named:
                found.append((kind, named, ""))
            elif lacks_port(event.text):
                found.append((OrchestratorFindingKind.NO_NODE_FITS, "", NO_PORT))
            elif event.reason in _NO_SANDBOX and lacks_sandbox(event.text):
                found.append((OrchestratorFindingKind.NODE, node, "cannot make containers"))
            elif event.reason in _NO_SANDBOX or is_of_network(event.text):
                found.append((OrchestratorFindingKind.NO_NETWORK, node, ""))
            elif event.reason == "FailedSync" and is_of_runtime(event.text):
                found.append((OrchestratorFindingKind.NODE, node, "cannot make containers"))
            elif event.reason != "FailedSync" or volumes_in(event.text):
                found.append(self._mounts.of_volumes(pod, event.text))
        if not found and self._around.is_broken(pod.spec.node_name):
            found.append(
                (OrchestratorFindingKind.NODE, node, self._around.ails(pod.spec.node_name))
            )
        if not found and self._now_ms - since_ms(pod) >= STARTS_MS:
            lacked = self._supplies.lacked_volumes(pod)
            found += [(OrchestratorFindingKind.MISSING, it, "") for it in lacked]
            found = found or [(OrchestratorFindingKind.NOT_STARTED, "", "")]
        exact = [it for it in found if it[0] in _EXACT]
        yield from exact or [it for it in found if it[2] != LATE] or found

    def _of_image(self, pod: Pod, status: ContainerStatus) -> Found:
        if any(map(is_of_machine, self._why(pod, status))):
            return (
                OrchestratorFindingKind.NODE,
                f"Node {pod.spec.node_name}",
                "cannot keep its image",
            )
        told = (it.text for it in self._about(pod) if it.reason == _NO_LOGIN)
        secret = next(filter(None, map(pull_secret_in, told)), "")
        if any(map(is_not_of_login, self._why(pod, status))):
            return OrchestratorFindingKind.NO_IMAGE, "", NO_MATTER_WHO
        return (
            (OrchestratorFindingKind.MISSING if secret else OrchestratorFindingKind.NO_IMAGE),
            secret,
            "",
        )

    def _of_settings(self, pod: Pod, status: ContainerStatus) -> Found:
        why = self._why(pod, status)
        missing = next(filter(None, map(missing_in, why)), "")
        if missing:
            return OrchestratorFindingKind.MISSING, missing, ""
        if any(map(is_of_machine, why)):
            return (
                OrchestratorFindingKind.NODE,
                f"Node {pod.spec.node_name}",
                "cannot make containers",
            )
        thing = self._supplies.source(pod, named) if (named := volumes_in(" ".join(why))) else ""
        return (
            (OrchestratorFindingKind.NO_VOLUME if thing else OrchestratorFindingKind.CANNOT_START),
            thing,
            "",
        )

    def _why(self, pod: Pod, status: ContainerStatus) -> list[str]:
        """What the node says of a container that it cannot make; never what a probe was answered."""
        waiting = [status.state.waiting.message] if status.state.waiting else []
        return waiting + [it.text for it in self._about(pod) if it.reason == "Failed"]

    # --- its containers -------------------------------------------------------------------------

    def _of_containers(self, pod: Pod) -> Iterator[Found]:
        if any(is_not_asked(it.text) for it in self._about(pod) if it.reason == _UNHEALTHY):
            yield OrchestratorFindingKind.NODE, f"Node {pod.spec.node_name}", "cannot ask its pods"
            return
        statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
        not_made = not statuses
        is_of_job = any(it.kind == "Job" for it in pod.metadata.owner_references)
        for it in statuses:
            first = it in pod.status.init_container_statuses
            waiting = it.state.waiting.reason if it.state.waiting else ""
            message = it.state.waiting.message if it.state.waiting else ""
            if waiting in NO_IMAGE:
                yield self._of_image(pod, it)
            elif waiting == _SETTINGS:
                yield self._of_settings(pod, it)
            elif waiting in NOT_MADE:
                not_made = True
            elif waiting in _NOT_RUN and (is_of_machine(message) or is_of_runtime(message)):
                yield (
                    OrchestratorFindingKind.NODE,
                    f"Node {pod.spec.node_name}",
                    "cannot make containers",
                )
            elif self._ended(it, may_end=first or is_of_job):
                found = self._of_end(pod, it)
                once = found[0] is OrchestratorFindingKind.ENDS and is_back(it)
                yield (OrchestratorFindingKind.AILS_BESIDE, "", ONCE) if once else found
            elif waiting:
                ends = waiting == _ENDS_AGAIN  # Though nobody says how.
                yield (
                    (
                        OrchestratorFindingKind.ENDS
                        if ends
                        else OrchestratorFindingKind.CANNOT_START
                    ),
                    "",
                    "",
                )
            elif self._is_late(pod, it):
                yield OrchestratorFindingKind.FAILS_PROBE, "", WAITS if first else ""
        if not_made and not any(map(has_begun, statuses)):
            yield from self._of_making(pod)
        left_ms = left_since_ms(pod) if is_of_job and pod.status.phase == "Running" else 0
        if left_ms and self._now_ms - left_ms >= STARTS_MS:
            yield OrchestratorFindingKind.FAILS_PROBE, "", "a container goes on"

    def _is_late(self, pod: Pod, status: ContainerStatus) -> bool:
        """Whether a container runs and should have become ready by now."""
        unready = status.state.running is not None and not status.ready
        return unready and self._now_ms - since_ms(pod) >= STARTS_MS

    def _ended(self, status: ContainerStatus, *, may_end: bool) -> bool:
        """Whether a container has ended that should run; of one that runs again, whether it did of late."""
        end = status.state.terminated or status.last_state.terminated
        if end is None or (may_end and status.state.terminated and not end.exit_code):
            return False
        return not status.state.running or self._around.is_late(unix_ms(end.finished_at or ""))

    def _of_end(self, pod: Pod, status: ContainerStatus) -> Found:
        end = status.state.terminated or status.last_state.terminated
        assert end is not None, "it was asked whether it ended"
        node = pod.spec.node_name
        if end.reason == "OOMKilled":
            ails = self._around.ails(node)
            if ails in _NO_MEMORY:
                return OrchestratorFindingKind.NODE, f"Node {node}", ails
            return OrchestratorFindingKind.OUT_OF_MEMORY, "", ""
        if end.reason in UNWATCHED:
            return OrchestratorFindingKind.NODE, f"Node {node}", "lost its containers"
        if end.reason in CANNOT_RUN and any(map(is_of_machine, self._why(pod, status))):
            return OrchestratorFindingKind.NODE, f"Node {node}", "cannot make containers"
        if end.reason in CANNOT_RUN or end.exit_code in NO_PROGRAM:
            return OrchestratorFindingKind.CANNOT_START, "", f"code {end.exit_code}"
        killed = end.exit_code in KILLED
        if killed and any(it.text.startswith(_BY_PROBE) for it in self._about(pod)):
            return OrchestratorFindingKind.FAILS_PROBE, "", ""
        if (killed and self._around.kills(node)) or self._around.ended_with_others(pod):
            return OrchestratorFindingKind.NODE, f"Node {node}", "killed containers"
        return OrchestratorFindingKind.ENDS, "", f"code {end.exit_code}"


def since_ms(pod: Pod) -> int:
    """Since when a pod has not been ready; else since when there has been one."""
    ready = pod.condition("Ready")
    changed = ready.last_transition_time if ready else ""
    return unix_ms(changed or "") or unix_ms(pod.metadata.creation_timestamp)
