"""Converts a survey to the walks, findings and map that all other platforms produce. No I/O."""

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.limitation import Limitation
from engine.core.quantities import pluralize
from engine.integrations.aws import checks
from engine.integrations.aws.diagnosis.own_causes import MAX_ROLLOUT_MS
from engine.integrations.aws.diagnosis.traffic import (
    DELAY_MS,
    is_measured,
    newest_with_targets,
    traffic_of,
)
from engine.integrations.aws.diagnosis.trail import Origin, Outcome, Trail
from engine.integrations.aws.diagnosis.walker import route_traffic
from engine.integrations.aws.diagnosis.weak_signs import weak_sign
from engine.integrations.aws.model import COMPUTE, STORES, Impact, Key, Resource
from engine.integrations.aws.reader import CallFailure
from engine.integrations.aws.survey import Survey
from engine.integrations.aws.wording import ago, quoted
from engine.observe.checks.collector import CollectorResult
from engine.observe.checks.delayed_traffic import MAX_PERIODS, DelayedTraffic
from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    CollectorStatus,
    FindingSeverity,
)
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.topology.health import Availability, SiteHealth
from engine.observe.topology.model import (
    Connection,
    Listener,
    Provenance,
    Route,
    Service,
    Site,
    SystemMap,
)
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.walk.findings import reproduced_findings, request_chain
from engine.observe.walk.model import Cause, Walk
from engine.observe.walk.printing import request_walk

CHECK_IDS = (SITE_DOWN.id, *(it.id for it in checks.CHECKS))

SITE_MINUTES = 5
TOTAL_SHARE = 0.9
_STATES = {
    Availability.UP: "is up",
    Availability.DOWN: "is down",
    Availability.UNKNOWN: "is not known to be up",
}


def service_kind(key: Key) -> str:
    """Return the ``kind`` of the service that stands for a resource."""
    return "datastore" if key.kind in STORES else "http"


def drift_warning(resource: Resource, settings: Sequence[str]) -> str:
    """Return what a person must know before these settings are changed directly, or an empty string."""
    stacks = (own.stack or resource.stack for own in resource.settings if own.name in settings)
    stack = next(stacks, resource.stack)
    return (
        stack
        and f"Correct the CloudFormation stack {stack} too, because a direct fix causes drift."
    )


class SurveyReport:
    """One survey, under the names that its resources have as services."""

    def __init__(self, survey: Survey, names: Mapping[Key, str]) -> None:
        self._survey, self._names, self._account = survey, names, survey.account
        self._down = [it for it in survey.outcomes if it.state is Availability.DOWN]

    def _name(self, key: Key) -> str:
        # A resource can leave the fleet between a survey and its report.
        return self._names.get(key) or self._account.resources[key].label

    def walks(self, target: str = "") -> list[Walk]:
        """Return the walk of a site or a service, or else those of all failures.

        Raises:
            Malformed: ``target`` is unknown.
        """
        if not target:
            return list(map(self._walk, self._down))
        host = target.lower().rpartition("://")[2].partition("/")[0]
        found = [it for it in map(self._walk, self._survey.outcomes) if it.target in (target, host)]
        found = found or [
            self._walk(it) for it in self._down if target in map(self._name, it.trail.keys)
        ]
        if not found:
            known = ", ".join(
                [*self._account.sites, *map(self._name, self._account.resources)][:20]
            )
            raise Malformed(
                f"{target} is no site and no readable resource. These are: {known or 'none'}"
            )
        return found

    def _walk(self, outcome: Outcome) -> Walk:
        target, trail = outcome.target, outcome.trail
        name = target if isinstance(target, str) else self._name(target)
        state = "is partly down" if self._is_partial(outcome) else _STATES[outcome.state]
        summary = f"{name} {state} ({outcome.detail})"
        return Walk(
            name, outcome.state, summary, trail.steps, self._cause(trail), isinstance(target, str)
        )

    def _is_partial(self, outcome: Outcome) -> bool:
        """Check whether some requests of a failing target have succeeded in a whole minute of the failure."""
        account, target, now_ms = self._account, outcome.target, self._survey.at_ms
        if isinstance(target, str):
            periods = route_traffic(account, account.sites[target], now_ms)
        else:
            periods = traffic_of(account.series, account.resources[target], now_ms)
        failing = [it for it in periods[-2:] if it.is_failing]
        return outcome.state is Availability.DOWN and any(
            it.failed < TOTAL_SHARE * it.requests for it in failing[1:]
        )

    def _cause(self, trail: Trail) -> Cause | None:
        if trail.origin is None:
            return None
        key, problem, survey = trail.origin.key, trail.origin.problem, self._survey
        event = survey.events.get(key) if problem.trail else None
        # A load balancer or an API only passes the failure on.
        callers = (it for it in reversed(trail.keys) if it != key and it.kind in COMPUTE)
        return Cause(
            is_confirmed=problem.is_confirmed,
            object=problem.object,
            summary=problem.statement,
            next_command=survey.region.command(problem.next_call) if problem.next_call else "",
            services=tuple(map(self._name, (key, *callers))),
            check=problem.check.id,
            is_repair=problem.is_repair,
            parts=problem.settings,
        ).with_evidence(
            f"The {event.author} called {event.name} {ago(event.at_ms, survey.at_ms)}."
            if event
            else "",
            *problem.evidence,
            drift_warning(self._account.resources[key], problem.settings)
            if problem.settings
            else "",
        )

    def result(self, *, is_live: bool = True) -> CollectorResult:
        """Return the findings, the health of the sites and what could not be checked."""
        walks, system_map = self.walks(), self.system_map()
        chains = [replace(request_chain(it, system_map), services=()) for it in walks]
        causes = [
            replace(
                it,
                next_command=cause.next_command,
                summary=cause.statement,
                details=tuple(filter(None, (cause.evidence,))),
            )
            for it in reproduced_findings(walks, chains)
            if it.walk and (cause := it.walk.cause)
        ]
        shared = {site: it.cause_sites for it in causes for site in it.cause_sites}
        symptoms = (
            replace(
                self._symptom(outcome, walk),
                chain=it.lines,
                walk=it.walk,
                cause_sites=shared.get(it.site, ()),
            )
            for outcome, walk, it in zip(self._down, walks, chains, strict=True)
        )
        return CollectorResult(
            findings=(
                *((*causes, *self._lost_metrics()) if is_live else ()),
                *symptoms,
                *self._warnings(),
            ),
            unavailable=tuple(self._gaps()),
            system_map=system_map,
            sites=tuple(self._sites()),
            delayed=tuple(self._traffic()),
        )

    def _symptom(self, outcome: Outcome, walk: Walk) -> CheckFinding:
        keys = outcome.trail.keys
        # All sites that fail for one reason name the same service, and so share an incident.
        failing = [self._name(it) for it in keys if it.kind in COMPUTE] or [self._name(keys[-1])]
        return CheckFinding(
            check=SITE_DOWN.id if walk.is_site else checks.FAILING.id,
            severity=FindingSeverity.CRITICAL,
            object=CheckedObject("site" if walk.is_site else "service", walk.target),
            summary=f"{walk.summary}.",
            past_summary=f"{walk.target} was down ({outcome.detail}).",
            service=failing[-1] if walk.is_site else walk.target,
            site=walk.target if walk.is_site else "",
        )

    def _warnings(self) -> Iterator[CheckFinding]:
        failing = {key for it in self._down for key in it.trail.keys}
        series, now_ms = self._account.series, self._survey.at_ms
        for key, it in self._account.resources.items():
            warning = CheckFinding(
                check=checks.AT_RISK.id,
                severity=FindingSeverity.WARNING,
                object=it.subject,
                summary="",
                service=self._name(key),
            )
            sign = weak_sign(series, it, traffic_of(series, it, now_ms), now_ms)
            if it.messages and it.arn in self._account.dead_letter_queues:
                count = pluralize(it.messages, "message")
                yield replace(warning, summary=f"The dead-letter queue {it.label} has {count}.")
            elif sign and key not in failing:
                yield replace(warning, summary=f"The {it.title} needs attention: {sign}.")
            if key not in failing:
                yield from self._risks(it, warning)
            for alarm in self._account.alarms.get(key, ()):
                yield replace(
                    warning,
                    severity=FindingSeverity.INFO,
                    object=CheckedObject("alarm", alarm.name),
                    summary=f"The alarm {quoted(alarm.name)} of the {it.title} fires.",
                )

    def _lost_metrics(self) -> Iterator[CheckFinding]:
        """Warn once, because nobody is notified of a check that cannot run."""
        region = self._survey.region
        for failure in [
            it for it in self._survey.failures if it.operation == "cloudwatch:GetMetricData"
        ][:1]:
            yield CheckFinding(
                check=checks.NO_METRICS.id,
                severity=FindingSeverity.WARNING,
                object=CheckedObject("region", region.name),
                summary=f"Failing requests in {region.label} would go unnoticed. {failure.limitation(region).text}",
            )

    def _risks(self, resource: Resource, warning: CheckFinding) -> Iterator[CheckFinding]:
        backends = filter(None, (it.backend.problem for it in resource.entries))
        for problem in {it.object: it for it in (*resource.problems, *backends)}.values():
            cause = self._cause(Trail(origin=Origin(resource.key, problem)))
            is_intended = problem.impact is not Impact.RISK and not problem.may_be_effect
            yield replace(
                warning,
                severity=FindingSeverity.INFO if is_intended else FindingSeverity.WARNING,
                object=problem.object,
                summary=problem.statement,
                next_command=cause.next_command if cause and not is_intended else "",
                walk=request_walk(
                    Walk(warning.service, Availability.UNKNOWN, resource.title, (), cause)
                ),
            )

    def _gaps(self) -> Iterator[CollectorStatus]:
        survey = self._survey
        failures = {it.limitation(survey.region): it for it in survey.failures}
        for it in failures.values():
            name = (
                f"AWS {it.operation.partition(':')[0]}"
                if not (it.is_login or it.is_unreachable)
                else "AWS"
            )
            yield replace(self._gap(name, it), is_omission=True)
        for key, failure in {**survey.doubtful, **survey.unread}.items():
            if service := self._names.get(key):
                yield replace(self._gap(service, failure), service=service)

    def _gap(self, name: str, failure: CallFailure | None) -> CollectorStatus:
        why = (
            failure.limitation(self._survey.region)
            if failure
            else Limitation("It does not exist.", "Restore it, if it is still needed.")
        )
        status = CollectorStatus(
            name=name, checks=CHECK_IDS, permission=failure.permission if failure else ""
        )
        return status.because(why)

    def _sites(self) -> Iterator[SiteHealth]:
        now_ms = self._survey.at_ms
        for name, state, detail, _ in self._survey.outcomes:
            if isinstance(name, str):
                periods = route_traffic(self._account, self._account.sites[name], now_ms)
                recent = [it for it in periods if now_ms - it.to_ms < DELAY_MS][-SITE_MINUTES:]
                yield SiteHealth(
                    *(name, state, detail),
                    has_worked=True,
                    probed_ms=now_ms,
                    requests=sum(it.requests for it in recent) if periods else None,
                    failed=sum(it.failed for it in recent),
                )

    def _traffic(self) -> Iterator[DelayedTraffic]:
        now_ms, series = self._survey.at_ms, self._account.series
        unknown = {
            it.target: it.detail for it in self._survey.outcomes if it.state is Availability.UNKNOWN
        }
        for key, name in self._names.items():
            if (it := self._account.resources.get(key)) is None:
                failure = self._survey.unread.get(key)
                error = failure.limitation(self._survey.region).problem if failure else ""
                gap = (
                    "it does not exist"
                    if key in self._survey.unread and not failure
                    else "it cannot be read"
                )
                yield DelayedTraffic(service=name, delay_ms=DELAY_MS, gap=gap, error=error)
                continue
            origins = [each.trail.origin for each in self._down if key in each.trail.keys]
            began_ms = it.rollout.began_ms
            ended_ms = now_ms if it.rollout.is_running else max(began_ms, it.rollout.ended_ms)
            counts_requests = is_measured(series, it)
            lacks_metrics = any((each.subject, each.measure) not in series for each in it.metrics)
            lacks_metrics |= key.kind in COMPUTE and not counts_requests
            yield DelayedTraffic(
                service=name,
                delay_ms=DELAY_MS if counts_requests or key.kind not in COMPUTE else 2 * DELAY_MS,
                rollout_ms=min(ended_ms - began_ms, MAX_ROLLOUT_MS),
                is_rolling_out=it.rollout.is_running,
                slack_ms=it.rollout.slack_ms,
                is_recovering=bool(origins) and all(each and each.is_past for each in origins),
                counts_requests=counts_requests,
                periods=tuple(traffic_of(series, it, now_ms)[-MAX_PERIODS:]),
                with_targets=newest_with_targets(series, it, now_ms),
                gap="its requests are not measured" if lacks_metrics else unknown.get(key, ""),
            )

    def system_map(self) -> SystemMap:
        """Return the sites, the resources and the calls between them."""
        sites = (
            Site(
                name=name,
                proxy=self._name(routes[0].front),
                host_names=(name,),
                address=Address(name, routes[0].entry.port),
                is_tls=routes[0].entry.is_tls,
                routes=tuple(
                    Route(
                        it.entry.path,
                        RouteKind.UPSTREAM,
                        (Address(it.entry.backend.name, it.entry.backend.port or it.entry.port),),
                        (self._name(it.server),) if it.server else (),
                    )
                    for it in routes
                ),
            )
            for name, routes in self._account.sites.items()
        )
        services = (
            Service(
                self._name(key),
                service_kind(key),
                listeners=tuple(
                    Listener(Address(host, it.port)) for host in it.hosts[:1] if it.port
                ),
                resource=it.title,
            )
            for key, it in self._account.resources.items()
        )
        calls = (
            Connection(self._name(caller), self._name(callee), (Provenance.CONFIGURED,))
            for caller, callee in self._account.calls
        )
        return SystemMap(sites=tuple(sites), services=tuple(services), connections=tuple(calls))
