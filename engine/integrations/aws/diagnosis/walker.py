"""Follows each failing site and resource to the problem that explains it.

A problem is confirmed if AWS's own state shows it and something ties it to the failure: the route
of the failing requests, or an error of that kind in the caller's log.
"""

import re
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from engine.core.quantities import format_duration
from engine.integrations.aws import checks
from engine.integrations.aws.account import Account, Route, callee_of
from engine.integrations.aws.diagnosis.balancer_errors import visitors_failure
from engine.integrations.aws.diagnosis.limits import reached_limits
from engine.integrations.aws.diagnosis.network import (
    TIMEOUT_SIGN,
    blocked_connection,
    closed_port,
    dead_route,
)
from engine.integrations.aws.diagnosis.own_causes import log_evidence, own_cause
from engine.integrations.aws.diagnosis.ties import is_new, is_tied
from engine.integrations.aws.diagnosis.traffic import (
    DELAY_MS,
    MIN_FAILED,
    STALE_MS,
    failed_in_a_row,
    failure_in,
    is_measured,
    periods_of,
    silence_ms,
    traffic_of,
)
from engine.integrations.aws.diagnosis.trail import Origin, Outcome, Trail
from engine.integrations.aws.diagnosis.weak_signs import (
    FAILED_RUNS,
    OLD_MESSAGE_S,
    backlog_s,
    quiet_state,
    weak_sign,
)
from engine.integrations.aws.model import COMPUTE, Impact, Key, Kind, Problem, Resource
from engine.integrations.aws.operations import Call
from engine.integrations.aws.reader import Reader
from engine.integrations.aws.resources.balancers import group_name
from engine.integrations.aws.resources.cloudwatch import PERIOD_MS, read_series
from engine.integrations.aws.resources.error_logs import LoggedErrors, read_errors
from engine.integrations.aws.wording import quoted
from engine.observe.checks.delayed_traffic import RequestPeriod
from engine.observe.checks.model import CheckedObject
from engine.observe.topology.health import Availability
from engine.observe.walk.model import Step, StepResult, not_checked

BACKLOG_S = 120
NEWS_MS = 30_000
"""An error that is logged this long after a known problem was last seen is another problem."""
AWAITED = "AWS has no metrics yet from after the last failure"
_CALL_SIGN = rf"{TIMEOUT_SIGN}|connect|\b50[0234]\b|unavailable|bad gateway|upstream"
_PASSED, _FAILED = StepResult.PASSED, StepResult.FAILED


class AccountWalker:
    """Walks one reading of an account. It reads logs and further metrics only where something fails."""

    def __init__(self, api: Reader, account: Account, earlier: Mapping[Key, Origin]) -> None:
        """Take the ``earlier`` problems, which still explain the failures in late metrics."""
        self._api, self._account, self._earlier = api, account, earlier
        self._resources, self._now_ms = account.resources, api.now_ms
        self._errors: dict[Key, LoggedErrors] = {}
        self._trails: dict[tuple[Key, str], Trail] = {}
        self._active: list[Key] = []
        self.visited: set[Key] = set()
        """The resources that a walk has examined."""

    def outcomes(self) -> list[Outcome]:
        """Return the state of each site, and of each resource that is on no failing trail."""
        found = [self._site(name, routes) for name, routes in self._account.sites.items()]
        covered = {key for it in found for key in it.trail.keys}
        # A caller's trail covers its dependencies, so the callers come first.
        called = {callee for _, callee in self._account.calls}
        for resource in sorted(self._resources.values(), key=lambda it: it.key in called):
            if resource.key not in covered:
                found.append(self._alone(resource))
                covered.update(found[-1].trail.keys)
        return found

    # --- Symptoms ---------------------------------------------------------------------------------

    def _traffic(self, resource: Resource) -> list[RequestPeriod]:
        return traffic_of(self._account.series, resource, self._now_ms)

    def _symptom(self, resource: Resource) -> str:
        """Return how a resource fails by its own state or metrics, or an empty string."""
        if any(it.impact is Impact.OUTAGE for it in resource.problems):
            return resource.state
        if resource.key.kind is Kind.BALANCER:
            failure = visitors_failure(self._account.series, resource, self._now_ms)
        else:
            failure = failure_in(self._traffic(resource), self._now_ms)
        if failure:
            return failure.text
        alarms = [it for it in self._account.alarms.get(resource.key, ()) if not it.is_about_load]
        # An alarm is later and less exact than the metrics of requests.
        if resource.key.kind in COMPUTE and not is_measured(self._account.series, resource):
            loops = (
                it for it in resource.problems if it.may_be_effect and it.impact is Impact.LATENT
            )
            if any(loops):
                return "its tasks keep being replaced"
        elif failed_in_a_row(self._traffic(resource)) < FAILED_RUNS:
            return ""
        return "".join(f"the alarm {quoted(it.name)} fires" for it in alarms[:1])

    def _pending(self, resource: Resource) -> Trail | None:
        """Return the trail of an earlier problem after which no request has been measured."""
        known = self._earlier.get(resource.key)
        if known is None or known.caller is not None:
            return None
        lasting = (
            it
            for it in resource.problems
            if it.check is known.problem.check and it.impact is not Impact.RISK
        )
        problem = next(lasting, known.problem)
        return Trail(
            (), (resource.key,), Origin(resource.key, problem, is_past=problem is known.problem)
        )

    def _stalled(self, consumer: Resource) -> Outcome | None:
        """Return the outage of a consumer whose messages wait because it cannot work."""
        for queue in self._account.queues_of(consumer):
            if (age_s := backlog_s(self._account.series, queue, self._now_ms)) < BACKLOG_S:
                continue
            self.visited.update((consumer.key, queue.key))
            if trail := self._behind_queue(consumer, queue, is_old=age_s >= OLD_MESSAGE_S):
                state = queue.state if trail.origin else f"{queue.state}, and no invocation"
                step = Step(f"{queue.title} → {consumer.label}", _FAILED, state)
                detail = (
                    f"messages in {queue.label} have waited for {format_duration(1_000 * age_s)}"
                )
                return Outcome(
                    consumer.key, Availability.DOWN, detail, trail.behind(consumer.key, step)
                )
        return None

    def _behind_queue(self, consumer: Resource, queue: Resource, *, is_old: bool) -> Trail | None:
        """Return what explains a backlog, or None if the consumer may only be busy or scaling up."""
        key, stop = consumer.key, self._decisive(consumer, queue.arn)
        if queue.arn in consumer.consumed:
            if stop:
                return Trail(origin=Origin(key, stop))
            return Trail() if is_old and self._are_idle(queue) else None
        if self._symptom(consumer):
            return None  # Its own state says more.
        if stop:  # It may only send to this queue.
            return Trail(origin=Origin(key, replace(stop, is_confirmed=False))) if is_old else None
        trail = self._explain(consumer)
        is_shown = trail.origin and not trail.origin.is_background and self._logged(consumer).lines
        return (
            trail
            if is_shown and trail.origin and trail.origin.problem.check is not checks.LOGGED_ERROR
            else None
        )

    def _are_idle(self, queue: Resource) -> bool:
        """Check whether no consumer has been invoked. A long invocation is counted only at its end."""
        return all(
            is_measured(self._account.series, it)
            and not it.is_paced
            and all(self._now_ms - each.to_ms > STALE_MS for each in self._traffic(it))
            for it in self._resources.values()
            if queue.arn in it.consumed
        )

    def _alone(self, resource: Resource) -> Outcome:
        key, series = resource.key, self._account.series
        if stalled := self._stalled(resource):
            return stalled
        if symptom := self._symptom(resource):
            trail = self._explain(resource)
            result = _PASSED if trail.keys[1:] else _FAILED
            trail = trail.behind(key, Step(resource.title, result, resource.state))
            return Outcome(key, Availability.DOWN, symptom, trail)
        if pending := self._pending(resource):
            return Outcome(key, Availability.DOWN, AWAITED, pending)
        if not resource.running:
            return Outcome(key, Availability.UNKNOWN, resource.state)
        if resource.key.kind in COMPUTE or resource.entries:
            return Outcome(
                key, *quiet_state(series, resource, self._traffic(resource), self._now_ms)
            )
        if sign := weak_sign(series, resource, (), self._now_ms):
            return Outcome(key, Availability.UNKNOWN, sign)
        return Outcome(
            key, Availability.UNKNOWN if resource.problems else Availability.UP, resource.state
        )

    # --- Routes -----------------------------------------------------------------------------------

    def _site(self, name: str, routes: Sequence[Route]) -> Outcome:
        front = self._resources[routes[0].front]
        if failing := list(filter(None, map(self._route, routes))):
            detail, trail = max(failing, key=lambda it: it[1].rank)
            return Outcome(name, Availability.DOWN, detail, trail)
        periods = route_traffic(self._account, routes, self._now_ms)
        if failure := failure_in(periods, self._now_ms):
            step = Step(front.title, _FAILED, "no monitored backend explains the errors")
            return Outcome(name, Availability.DOWN, failure.text, Trail((step,), (front.key,)))
        if silence_ms(periods, self._now_ms) and (closed := self._closed(front, routes)):
            trail = Trail((Step(front.title, _FAILED),), (front.key,), Origin(front.key, closed))
            return Outcome(name, Availability.DOWN, "no request arrives", trail)
        state, detail = quiet_state(self._account.series, front, periods, self._now_ms)
        doubted = [it.entry.backend for it in routes if _is_doubtful(it)]
        if doubted:
            state, detail = Availability.UNKNOWN, f"the {doubted[0].name} has {doubted[0].state}"
        steps = (
            self._hop(it, StepResult.UNKNOWN if _is_doubtful(it) else _PASSED) for it in routes
        )
        return Outcome(name, state, detail, Trail(tuple(steps)))

    def _closed(self, front: Resource, routes: Sequence[Route]) -> Problem | None:
        found = [closed_port(self._account, front, it.entry.port) for it in routes]
        return found[0] if all(found) else None

    def _hop(self, route: Route, result: StepResult) -> Step:
        server = self._resources[route.server] if route.server else None
        target = server.label if server else route.entry.backend.name
        state = server.state if server else route.entry.backend.state
        return Step(f"{self._resources[route.front].title} → {target}", result, state)

    def _route(self, route: Route) -> tuple[str, Trail] | None:
        """Return the symptom and the trail of a route, or None if it is not known to fail."""
        front, server = self._resources[route.front], route.server and self._resources[route.server]
        failure = failure_in(route_traffic(self._account, [route], self._now_ms), self._now_ms)
        is_api = front.key.kind is not Kind.BALANCER
        symptom = "" if is_api or failure is None else failure.text
        if server and any(it.impact is Impact.OUTAGE for it in server.problems):
            symptom = server.state
        if not front.metrics and route.entry.backend.problem:
            symptom = symptom or "no target is healthy"
        if not front.metrics and self._has_no_targets(front, route):
            symptom = symptom or f"port {route.entry.port} has no targets"
        # These errors may belong to any route, so they count only where something explains them.
        shared = (failure.text if failure else "") if is_api else self._own_errors(front, route)
        trail = self._behind(route) if symptom or shared else None
        if trail and not (
            symptom
            or self._is_specific(trail)
            or (server and (self._symptom(server) or not server.running))
        ):
            trail = None
        known = self._pending(front)
        if (
            trail is None
            and known
            and known.origin
            and route.entry.setting in known.origin.problem.settings
        ):
            trail = known
        trail = trail or (self._pending(server) if server else None)
        if trail is None:
            return None
        hop = self._hop(route, _PASSED if trail.keys[1:] else _FAILED)
        return symptom or shared or AWAITED, trail.behind(front.key, hop)

    def _has_no_targets(self, front: Resource, route: Route) -> bool:
        """Check whether a listener is unserved, and is neither a spare one nor about to get targets."""
        if route.server and self._resources[route.server].desired:
            return False
        # Without a service, a listener may be the idle one of a blue/green deployment.
        entries = [own for own in front.entries if own.port == route.entry.port or not route.server]
        return all(entry.backend.is_empty for entry in entries)

    def _is_specific(self, trail: Trail) -> bool:
        if trail.origin is None or trail.origin.problem.check is not checks.LOGGED_ERROR:
            return trail.origin is not None
        return self._errors.get(trail.origin.key, LoggedErrors()).are_new

    def _own_errors(self, balancer: Resource, route: Route) -> str:
        """Describe the load balancer's own errors, if ``route`` can have caused that kind."""
        periods, is_empty = self._traffic(balancer), route.entry.backend.is_empty
        if (
            not periods
            or self._now_ms - periods[-1].to_ms > DELAY_MS
            or periods[-1].failed < MIN_FAILED
        ):
            return ""
        was_used = bool(route_traffic(self._account, [route], self._now_ms))
        if not (self._symptom(balancer) or (is_empty and was_used)):
            return ""
        self.visited.add(balancer.key)
        series = read_series(self._api, balancer.detail_metrics)
        counts = {it[0]: values.get(periods[-1].from_ms, 0) for it, values in series.items()}
        status = max(counts, key=counts.__getitem__, default="")
        if not counts.get(status):
            return ""
        server = self._resources[route.server] if route.server else None
        # A load balancer answers 503 for a group without targets, as a crash loop has at times.
        if (status == "503") != is_empty and not (server and server.desired and server.problems):
            return ""
        if not was_used and any(self._is_lost(it) for it in self._routes_of(balancer)):
            return ""
        return f"HTTP {status} for {counts[status]:,.0f} requests in a minute"

    def _routes_of(self, front: Resource) -> Iterator[Route]:
        return (it for each in self._account.sites.values() for it in each if it.front == front.key)

    def _is_lost(self, route: Route) -> bool:
        """Check whether a route has lost its targets, unlike one that nobody has used lately."""
        is_empty = route.entry.backend.is_empty or route.server in self._earlier
        return is_empty and bool(route_traffic(self._account, [route], self._now_ms))

    def _behind(self, route: Route) -> Trail:
        front, backend = self._resources[route.front], route.entry.backend
        self.visited.add(front.key)
        if route.server is None:
            problem = self._no_targets(front, route) if backend.is_empty else backend.problem
            return Trail((), (front.key,), Origin(front.key, problem) if problem else None)
        server = self._resources[route.server]
        blocked = blocked_connection(self._api, self._account, front, server, backend.port)
        # Healthy targets show that connections get through.
        if blocked and (backend.problem is not None or server.problems):
            return Trail((), (server.key,), Origin(server.key, blocked))
        return self._explain(server, backend.problem)

    def _no_targets(self, front: Resource, route: Route) -> Problem:
        backend, setting = route.entry.backend, front.setting(route.entry.setting)
        empty = {it.entry.backend.arn for it in self._routes_of(front) if it.entry.backend.is_empty}
        return Problem(
            check=checks.NO_TARGETS,
            object=CheckedObject("target-group", group_name(backend.arn)),
            statement=f"The {front.title} forwards to the {backend.name}, which has no targets.",
            # The group may belong to a service that could not be read.
            is_confirmed=(len(empty) == 1 or self._is_lost(route))
            and not any(
                it.operation.startswith(("ecs:", "autoscaling:")) for it in self._api.failures
            ),
            next_call=Call("elbv2:DescribeListeners", {"LoadBalancerArn": front.arn}),
            settings=(route.entry.setting,),
            trail=setting.trail if setting else None,
        )

    # --- Resources --------------------------------------------------------------------------------

    def _problems(self, resource: Resource, queue: str = "") -> list[Problem]:
        found = (*resource.problems, *reached_limits(self._api, self._account.series, resource))
        return [it for it in found if it.impact is not Impact.RISK and it.queue in ("", queue)]

    def _decisive(self, resource: Resource, queue: str = "") -> Problem | None:
        """Return a problem that stops the resource whatever its dependencies do."""
        found = self._problems(resource, queue)
        return next(
            (it for it in found if it.impact is not Impact.POSSIBLE and not it.may_be_effect), None
        )

    def _explain(self, resource: Resource, unhealthy: Problem | None = None) -> Trail:
        """Return the trail from a failing resource. Its targets' health is the weakest explanation."""
        key = resource.key
        identity = (key, unhealthy.object.name if unhealthy else "")
        if identity not in self._trails:
            self.visited.add(key)
            self._active.append(key)
            trail = self._examine(resource, unhealthy).behind(key)
            self._active.pop()
            self._trails[identity] = self._unless_known(resource, trail)
        return self._trails[identity]

    def _unless_known(self, resource: Resource, trail: Trail) -> Trail:
        """Keep an earlier explanation as long as there is only the evidence that it has left behind."""
        origins = (it for it in self._earlier.values() if (it.caller or it.key) == resource.key)
        known, new = next(origins, None), trail.origin and trail.origin.problem
        if known is None or (new and not 0 < new.seen_ms <= known.problem.seen_ms + NEWS_MS):
            return trail
        if new and (new.is_confirmed or known.problem.check in (new.check, checks.LOGGED_ERROR)):
            return trail
        return Trail((), (known.key,), known._replace(is_past=True)).behind(resource.key)

    def _examine(self, resource: Resource, unhealthy: Problem | None) -> Trail:
        key = resource.key
        if problem := self._decisive(resource):
            is_timeout = re.search(TIMEOUT_SIGN, problem.statement, re.IGNORECASE)
            if is_timeout and (route := dead_route(self._api, resource)):
                problem = replace(route, evidence=(problem.statement,), is_confirmed=True)
            return Trail(origin=Origin(key, problem))
        errors = self._logged(resource)
        logged = self._account.mentioned({it.template: it.text for it in errors.lines}.values())
        needed = list(self._account.dependencies[key])
        needed += [it for it in logged if it not in needed]
        deeper = [it for each in needed if (it := self._dependency(resource, each, errors))]
        best = max(
            deeper,
            key=lambda it: (it.rank, not (it.origin and it.origin.is_background)),
            default=None,
        )
        own = self._own_problem(resource, errors, unhealthy)
        if own and best and best.origin and best.origin.is_background:
            best = None
        if best and (best.rank[0] or not (own and own.is_confirmed and not own.may_be_effect)):
            return best
        steps = () if errors.is_read or key.kind not in COMPUTE else (_unread_log(resource),)
        return Trail(steps, (), Origin(key, own) if own else None)

    def _own_problem(
        self, resource: Resource, errors: LoggedErrors, unhealthy: Problem | None
    ) -> Problem | None:
        logged = own_cause(self._api, self._account, resource, errors)
        if logged and logged.is_confirmed:
            return logged
        if _matching(errors, TIMEOUT_SIGN).lines and (route := dead_route(self._api, resource)):
            return replace(route, evidence=log_evidence(resource, errors))
        states = [it for it in self._problems(resource) if it.may_be_effect]
        if unhealthy and not (states and states[0].check is checks.TASKS_EXIT):
            states = [unhealthy]
        if not states or (logged and logged.check is checks.BAD_RELEASE and states[0] is unhealthy):
            return logged
        state, names = states[0], (it.name for it in resource.settings if it.is_restorable)
        return replace(
            state,
            evidence=(*state.evidence, *log_evidence(resource, errors)),
            settings=tuple(names) if state.check is checks.UNHEALTHY_TARGETS else state.settings,
        )

    def _logged(self, resource: Resource) -> LoggedErrors:
        if resource.key not in self._errors:
            near = map(self._resources.__getitem__, self._account.with_callers(resource.key))
            failures = filter(None, (failure_in(self._traffic(it), self._now_ms) for it in near))
            guess_ms = (self._now_ms // DELAY_MS - 2) * DELAY_MS
            # The first errors may fall into a minute that still counts as good.
            onset_ms = next((it.onset_ms - PERIOD_MS for it in failures), guess_ms)
            self._errors[resource.key] = read_errors(
                self._api.about(resource.key), resource, onset_ms
            )
        return self._errors[resource.key]

    def _dependency(
        self, caller: Resource, needed: Key | Route, errors: LoggedErrors
    ) -> Trail | None:
        """Return the trail through one dependency, if that can explain the failure of ``caller``."""
        if callee_of(needed) in self._active:
            return None
        if isinstance(needed, Route):
            trail = found[1] if (found := self._route(needed)) else None
            # The call passes the load balancer, but the trail names only who serves it.
            trail = trail and trail._replace(
                steps=trail.steps[1:], keys=trail.keys[1:] or trail.keys
            )
        else:
            callee = self._resources[needed]
            if trail := self._obstacle(caller, callee, errors):
                return trail
            is_failing = needed.kind in COMPUTE and self._symptom(callee)
            trail = self._explain(callee) if is_failing else self._pending(callee)
        if trail is None:
            return None
        callee = self._resources[trail.keys[0]]
        if (
            errors.are_new
            and not _matching(errors, rf"{_CALL_SIGN}|\b{re.escape(callee.label)}\b").lines
        ):
            return None
        result = _PASSED if trail.keys[1:] else _FAILED
        return trail.behind(
            callee.key, Step(f"{caller.label} → {callee.label}", result, callee.state)
        )

    def _obstacle(self, caller: Resource, callee: Resource, errors: LoggedErrors) -> Trail | None:
        """Return what keeps the calls from ``callee``, unless the caller logs quite other errors."""
        self.visited.add(callee.key)
        blocked = blocked_connection(self._api, self._account, caller, callee, callee.port)
        for problem in filter(None, (*self._problems(callee), blocked)):
            shown = _matching(errors, problem.sign or _CALL_SIGN)
            named = set(map(callee_of, self._account.mentioned(it.text for it in shown.lines[:1])))
            if named - {caller.key} and callee.key not in named:
                shown = LoggedErrors()  # The error is about another dependency.
            is_excluded = errors.are_new or problem.impact is Impact.POSSIBLE
            if problem.may_be_effect or (is_excluded and not shown.lines):
                continue
            is_shown = bool(shown.lines) and (
                callee.key in named or is_tied(self._api, callee, problem, shown)
            )
            found = replace(
                problem,
                is_confirmed=problem.is_confirmed and (is_shown or problem.impact is Impact.OUTAGE),
                evidence=(*log_evidence(caller, shown), *problem.evidence),
                seen_ms=shown.lines[-1].at_ms if problem.impact is Impact.POSSIBLE else 0,
            )
            address = f"{callee.title}:{callee.port}" if callee.port else callee.title
            step = Step(f"{caller.label} → {address}", _FAILED)
            is_background = problem is blocked and not (
                shown.lines or any(is_new(self._api, it, problem) for it in (callee, caller))
            )
            return Trail(
                (step,),
                (callee.key,),
                Origin(callee.key, found, caller.key, is_background=is_background),
            )
        return None


def route_traffic(account: Account, routes: Sequence[Route], now_ms: int) -> list[RequestPeriod]:
    """Return the requests of some routes. All routes of an API are measured together."""
    subjects = {it.entry.backend.arn or account.resources[it.front].arn for it in routes}
    return periods_of(account.series, subjects, now_ms)


def _is_doubtful(route: Route) -> bool:
    return route.entry.backend.is_empty or route.entry.backend.problem is not None


def _matching(errors: LoggedErrors, sign: str) -> LoggedErrors:
    return errors._replace(
        lines=tuple(it for it in errors.lines if re.search(sign, it.text, re.IGNORECASE))
    )


def _unread_log(resource: Resource) -> Step:
    reason = "it cannot be read" if resource.logs else "no log group of it is known"
    return not_checked(f"log of {resource.label}", reason)
