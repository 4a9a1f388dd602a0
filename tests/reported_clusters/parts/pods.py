"""Pods in common failure states: crashing, not ready, waiting, or left on a lost node."""

from tests.reported_clusters.objects import LATER, Thing, container, make_event, pod

BACK_OFF = "Back-off restarting failed container"
FAILED = (1, "Error")
BACKED_OFF = make_event("BackOff", "Back-off restarting failed container", 12)
PLACED = {"type": "PodScheduled", "status": "True"}
TRY_AGAIN = make_event("BackOff", "Back-off restarting failed container", 5)


def crashes(
    restarts: int = 1,
    last: tuple[int, str] = FAILED,
    *,
    backs_off: int = 0,
    volumes: tuple[Thing, ...] = (),
    on: str = "node-a",
) -> Thing:
    """Return a crash-looping pod."""
    state = container("CrashLoopBackOff", "back-off", restarts=restarts, last=last)
    event = make_event("BackOff", BACK_OFF, backs_off or restarts)
    return pod(state, node=on, volumes=volumes, events=(event,))


def too_slow(restarts: int, *failed: str, volumes: tuple[Thing, ...] = ()) -> Thing:
    """Return a pod that is repeatedly restarted because these probes fail."""
    probes = (make_event("Unhealthy", it, 3 * restarts) for it in failed)
    killed = make_event(
        "Killing", "Container app failed liveness probe, will be restarted", restarts
    )
    state = container(restarts=restarts, last=(137, "Error"), ready=False)
    return pod(state, volumes=volumes, events=(*probes, killed))


def begins(first: str, restarts: int, exit_code: int = 1) -> Thing:
    """Return a pod whose init container ``first`` is crash-looping."""
    state = container("CrashLoopBackOff", "back-off", restarts=restarts, last=(exit_code, "Error"))
    return pod(
        container("PodInitializing"),
        first=state | {"name": first},
        events=(make_event("BackOff", BACK_OFF, restarts),),
    )


def on_lost_node(on: str) -> Thing:
    """Return the last reported state of a pod on an unreachable node."""
    conditions = [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": "False"}]
    return pod(container(), node=on, status={"conditions": conditions})


def stranded(on: str, *volumes: Thing) -> Thing:
    """Return a pod that is being evicted from an unreachable node."""
    held = on_lost_node(on)
    spec = held["spec"] | {"volumes": list(volumes)}
    return held | {"metadata": {"deletionTimestamp": LATER}, "spec": spec}


def long_looping(
    restarts: int, last: tuple[int, str], *events: dict[str, object]
) -> dict[str, object]:
    state = container("CrashLoopBackOff", "back-off 5m0s", restarts=restarts, last=last)
    return pod(state, events=(BACKED_OFF, *events))


def not_ready(message: str, count: int, on: str = "node-a") -> Thing:
    """Return a running pod that fails its readiness probe."""
    event = make_event("Unhealthy", f"Readiness probe failed: {message}", count)
    return pod(container(ready=False), node=on, events=(event,))


def unconfigured(why: str, count: int) -> Thing:
    """Return a pod whose container cannot be created, because a variable's source is missing."""
    return pod(
        container("CreateContainerConfigError", why),
        events=(make_event("Failed", f"Error: {why}", count),),
    )


def unready(count: int, *failed: str, restarts: int = 0) -> Thing:
    """Return a running pod that is not ready because these probes fail."""
    last = (137, "Error") if restarts else None
    return pod(
        container(ready=False, restarts=restarts, last=last),
        events=tuple(make_event("Unhealthy", it, count) for it in failed),
    )


def beside(name: str) -> Thing:
    """Return a running sidecar container."""
    return container() | {"name": name}


def left_behind(on: str, containers: int = 1) -> Thing:
    """Return a pod that is being evicted from an unreachable node."""
    conditions = [PLACED, {"type": "Ready", "status": "False"}]
    running = (container() for _ in range(containers))
    return pod(*running, node=on, leaving=True, status={"conditions": conditions})


def starting(first: Thing, *events: Thing, volumes: tuple[Thing, ...] = ()) -> Thing:
    """Return a pod that waits for its init container."""
    return pod(container("PodInitializing"), first=first, volumes=volumes, events=events)


def unplugged(*events: Thing, volume: Thing) -> Thing:
    """Return a pod that waits for its volume on a different node than the other pods."""
    return pod(container("ContainerCreating"), node="node-b", volumes=(volume,), events=events)
