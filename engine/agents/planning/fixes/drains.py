"""The remedy that drains a failing instance that nothing else repairs, and later puts it back. No I/O."""

from engine.agents.planning.fixes.remedy import IncidentView, Remedy, Screening
from engine.agents.symptoms.instance_health import RECENT_MS, fails_requests, is_healthy, is_up
from engine.consensus.cluster.catalogues import DRAIN_INSTANCE
from engine.consensus.cluster.generic_actions import drain_action, instance_digest, parameter_of
from engine.core.types import (
    AssessmentVerdict,
    GenericAction,
    Hypothesis,
    Policy,
    RemediationPlan,
    Repair,
    ServiceName,
)
from engine.observe.fleet.instances import siblings_of
from engine.observe.telemetry.sliding_window import SlidingWindow


class DrainRemedy(Remedy):
    """Drains the suspected instance if its requests fail while a sibling serves its own."""

    actions = (GenericAction,)
    kind = DRAIN_INSTANCE
    requirement = "that the instance fails requests, and that a healthy sibling is in rotation"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[Repair]:
        """Return the drain of the first server that leads to the suspected instance."""
        return [*_drains(hypothesis.service, view)[:1]]

    def steps(self, action: Repair, view: IncidentView) -> tuple[Repair, ...]:
        """Return the drains of the instance in all backends."""
        return tuple(_drains(action.service, view))

    def screen(self, plan: RemediationPlan, view: IncidentView) -> Screening:
        """Skip a drain that the policy forbids, so that the escalation gives its own advice."""
        is_forbidden = view.state_machine.effective_policy.mode(plan) is Policy.OBSERVE
        return Screening.SKIP if is_forbidden else super().screen(plan, view)

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept only a drain that this agent would propose."""
        is_own = action.service == hypothesis.service and action in _drains(action.service, view)
        return AssessmentVerdict.ACCEPT if is_own else AssessmentVerdict.ABSTAIN

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the instance has been replaced, or no sibling is healthy any more."""
        siblings = siblings_of(window.manifest, action.service)
        return isinstance(action, GenericAction) and (
            _is_replaced(action, window)
            or not any(is_healthy(window, it, now_ms) for it in siblings)
        )


def _drains(service: ServiceName, view: IncidentView) -> list[GenericAction]:
    window, manifest, now_ms = view.window, view.state_machine.manifest, view.now_ms
    status = window.status(service)
    if (
        status is None
        or status.process_instance is None
        or not fails_requests(window, service, now_ms - RECENT_MS)
    ):
        return []
    healthy = [it for it in siblings_of(manifest, service) if is_healthy(window, it, now_ms)]
    servers = window.checks.proxy_servers(manifest, now_ms) if healthy else {}
    own = [it for it, name in servers.items() if name == service and it.is_in_rotation]
    spare = [it for it, name in servers.items() if name in healthy and it.is_in_rotation]
    proxy = manifest.spec(own[0].proxy) if len({it.proxy for it in own}) == 1 else None
    if proxy is None or not all(any(map(it.shares_backend, spare)) for it in own):
        return []
    was_down = not is_up(window, service, now_ms)
    return [
        drain_action(service, status.process_instance, it, proxy.node, was_down=was_down)
        for it in own
    ]


def is_still_drained(action: GenericAction, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether no reading shows that somebody else has put back or removed the server."""
    servers = window.checks.proxy_servers(window.manifest, now_ms)
    weights = {it.name: it.weight for it in servers if it.proxy == action.target.name}
    return not weights or weights.get(parameter_of(action, "server").text) == 0


def is_repaired(action: GenericAction, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether a drained instance is healthy, by more than the absence of requests.

    A health check that passed while requests failed proves nothing until the process is replaced.
    """
    has_changed = bool(parameter_of(action, "was-down").number) or _is_replaced(action, window)
    return has_changed and is_healthy(window, action.service, now_ms)


def _is_replaced(action: GenericAction, window: SlidingWindow) -> bool:
    status = window.status(action.service)
    instance = status.process_instance if status is not None else None
    return instance is not None and instance_digest(instance) != action.precondition
