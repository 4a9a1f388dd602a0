"""Tells whether a plan restarts a store that holds unsaved data, or a worker that holds a job. No I/O."""

from engine.agents.symptoms.call_graph import callees_of
from engine.consensus.cluster.action_guards import stops_process
from engine.core.types import (
    FaultKind,
    RemediationPlan,
    RestartReplica,
    RestartService,
    RevertChange,
    RollBack,
    ServiceName,
)
from engine.observe.checks.datastores.held_jobs import (
    JOB_CONSUMER,
    LASTING_MS,
    job_at_risk,
    queues_of,
)
from engine.observe.telemetry.samples import USERS
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.health import WorkKind
from engine.observe.work.brokers import MESSAGE_BROKER_PORTS

_BROKER_PORTS = MESSAGE_BROKER_PORTS | {5671, 5672}


def unsaved_data(plan: RemediationPlan, window: SlidingWindow) -> list[str]:
    """Return a sentence for each running store that ``plan`` may restart and that has unsaved data."""
    restarted = dict.fromkeys(
        it.service
        for it in plan.actions
        if isinstance(it, RestartService | RestartReplica | RollBack | RevertChange)
    )
    # A process that has died has nothing left to lose.
    running = (it for it in restarted if (status := window.status(it)) is None or status.alive)
    return [window.checks.unsaved[it] for it in running if it in window.checks.unsaved]


def loses_unsaved_data(plan: RemediationPlan, window: SlidingWindow) -> bool:
    """Check whether ``plan`` may restart a running store that has unsaved data."""
    return bool(unsaved_data(plan, window))


def interrupted_jobs(plan: RemediationPlan, window: SlidingWindow) -> list[str]:
    """Return a clause for each running service that ``plan`` may stop and that may hold a job."""
    found: dict[str, str] = {}
    for action in filter(stops_process, plan.actions):
        service, status = action.service, window.status(action.service)
        if status is not None and not status.alive:
            continue
        if why := job_at_risk(service, window.checks.last_work, LASTING_MS):
            found[service] = why
        elif _may_take_unseen_jobs(service, plan.hypothesis.kind, window):
            found[service] = f"no check shows whether {service} is working on a job"
    return list(found.values())


def _may_take_unseen_jobs(service: ServiceName, fault: FaultKind, window: SlidingWindow) -> bool:
    """Check whether a service may take jobs from a source that is not read. A port proves nothing."""
    manifest, work = window.manifest, window.checks.last_work
    spec = manifest.spec(service)
    report = window.checks.last_report(spec.node) if spec else None
    if spec is None or spec.stateful or report is None or report.system_map is None:
        return False
    if queues_of(service, work) or any(service in queue.schedulers for queue in work):
        return False
    if any((each.check, each.service) == (JOB_CONSUMER.id, service) for each in report.findings):
        return True
    read = {queue.service for queue in work if queue.kind is WorkKind.QUEUE}
    if callees_of(service, window, _BROKER_PORTS) - read:
        return True
    sites = window.checks.sites.values()
    may_be_job, has_source = (
        fault in (FaultKind.LEAK, FaultKind.USED_UP),
        bool(callees_of(service, window)),
    )
    has_site = any(service in (site.proxy, *site.callees) for site in sites)
    if has_site or manifest.is_server(service) or (USERS, service) in window.links:
        # A worker can have a health check or a route too.
        return may_be_job and has_source and not _has_counted_requests(service, window)
    # Nothing is known to send it requests, so what it holds or waits for may belong to a job.
    return may_be_job or has_source


def _has_counted_requests(service: ServiceName, window: SlidingWindow) -> bool:
    """Check whether an access log or the service's own metrics have counted requests to it."""
    requests, _ = window.served(service, 0) or (0, 0)
    proxies = {site.proxy for site in window.checks.sites.values() if service in site.callees}
    for node in {spec.node for spec in window.manifest.service}:
        report = window.checks.last_report(node)
        for totals in report.traffic if report else ():
            is_routed = totals.service in proxies and not totals.upstream
            if is_routed or service in (totals.service, totals.upstream):
                requests += totals.requests
    return requests > 0
