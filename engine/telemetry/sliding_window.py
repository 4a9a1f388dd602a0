"""One agent's window: what it has seen of the fleet over the last two minutes (pure).

Everything is matched against the manifest at this entrance: a link or service that the manifest
does not name is dropped and counted, so no label and no log line can ever name what an action
acts on. A window never grows beyond its rings. Its own freshness is part of it, source by source:
stale is who used to speak and does not, and who was never heard is not missed unless it is awaited.
A brain abstains on what it cannot see now.
"""

from collections import defaultdict, deque
from collections.abc import Collection
from typing import TYPE_CHECKING, TypeVar, assert_never

import msgspec

from engine.cluster.fleet_manifest import Manifest, ServiceStatus
from engine.life import (
    NOT_YET,
    ON_DEMAND,
    STARTS,
    Hold,
    Life,
    State,
    View,
    Who,
    answered,
    failed_request,
    heard,
)
from engine.senses.outlook import Outlook
from engine.telemetry.firing_alerts import LATE_MS, FiringAlerts
from engine.telemetry.history import History
from engine.telemetry.kept_waiting import KeptWaiting
from engine.telemetry.loudness import is_frame, names_thrown
from engine.telemetry.observations_to_records import MOST_LINES, level_of, levels_of, line_of
from engine.telemetry.own_time import OwnTime
from engine.telemetry.probe_failures import PROBE, CheckFailures, status_reason
from engine.telemetry.provenance import Provenance
from engine.telemetry.records import LogRecord, Point, Span
from engine.telemetry.samples import USERS as USERS
from engine.telemetry.samples import (
    AlertSeen,
    HealthAnswer,
    HealthSeen,
    LevelSeen,
    LinkSeen,
    LogSeen,
    Missed,
    Observation,
    Relayed,
    ServiceSeen,
    StatusSeen,
)
from engine.telemetry.samples import unanswered as unanswered
from engine.telemetry.samples import unkept as unkept
from engine.telemetry.series import LinkSeries
from engine.telemetry.stacks import leads_on
from engine.telemetry.standing_signs import SignDetector
from engine.vocabulary import ServiceName

if TYPE_CHECKING:
    from collections.abc import Sized

STALE_MS = 4_000
"""A source not heard for this long says nothing about now (four scrapes)."""
SAME_RUN_MS = 500
"""By how much the start of one run may differ between two looks at it."""
UNKNOWN_CALLER = ""
"""Who calls, where only the service that is called tells of it."""
OF_NO_MANIFEST = frozenset({UNKNOWN_CALLER, USERS})
"""Callers that need not stand in the manifest."""
STANDS_MS = 900_000
"""An answer to a question of one's own stands until the next one, which comes sooner than this."""
MAX_ANSWERS = 128
MAX_LOG_ROWS = 512
"""Per service: rows of (second, level, template)."""
MAX_MISSES = 512
MAX_COUNTED = 16
"""Per service: readings of its own counters."""
MAX_NEWCOMERS = 64
MAX_SAMPLES = 3_000_000
"""Of all metrics together: some 100 MB in each process, while a fleet tells 20,000 of them."""
_OWN_ERRORS = frozenset(map(status_reason, (500, 501)))
"""Responses of a running application. A proxy, or a service that is warming up, sends 502, 503 or 504."""
ERROR_LINES_MS = 5_000
"""An error that is logged twice within this period belongs to the requests that fail now."""
_DOWN = frozenset({State.DEAD, State.QUIT})
Link = tuple[str, ServiceName]
Seen = TypeVar("Seen", HealthSeen, LogSeen)


class LogCount(msgspec.Struct, frozen=True):
    """How often a template stood in a service's log over some time."""

    level: str
    template: str
    count: int
    cause: str = ""
    """What such a line tells that only people can mend."""
    relayed: bool = False
    """Whether all of these lines came through the relay."""


class Newcomer(msgspec.Struct):
    """A service that its orchestrator names and the manifest does not."""

    status: ServiceStatus
    since_ms: int


class SlidingWindow:
    """What one agent has seen; see the module's docstring."""

    def __init__(
        self, manifest: Manifest, *, awaits_all: bool = True, watch: SignDetector | None = None
    ) -> None:
        """Begin with nothing seen.

        A rehearsal's fleet always tells of its status and its calls, so both are awaited from the
        beginning; on a fleet of one's own nothing is (``awaits_all`` is false) that never came.
        """
        self.watch = watch
        """Judges metrics, spans and log lines together; None where nobody asks what it finds."""
        self.manifest = manifest
        self.unknown_dropped = 0
        """Observations that named something that is not in the manifest."""
        self.late_dropped = 0
        """Observations that were not newer than what was there."""
        names = [spec.name for spec in manifest.service]
        self._links: dict[Link, LinkSeries] = {
            (call.caller, call.callee): LinkSeries() for call in manifest.call
        }
        self._health: dict[ServiceName, deque[HealthSeen]] = {
            name: deque(maxlen=MAX_ANSWERS) for name in names
        }
        self._alive: dict[ServiceName, deque[tuple[int, bool]]] = {
            name: deque(maxlen=MAX_ANSWERS) for name in names
        }
        self._said: dict[ServiceName, ServiceSeen] = {}
        self._counted: defaultdict[ServiceName, deque[ServiceSeen]] = defaultdict(
            lambda: deque(maxlen=MAX_COUNTED)
        )
        self._logs: dict[ServiceName, deque[LogSeen]] = {
            name: deque(maxlen=MAX_LOG_ROWS) for name in names
        }
        self._statuses: dict[ServiceName, ServiceStatus] = {}
        self._status_ms: dict[ServiceName, int] = {}
        """By service, when its orchestrator was heard last."""
        self._halted_ms: dict[ServiceName, int] = {}
        """Since when a signal has kept each service's process from doing anything."""
        self._lives: dict[ServiceName, View] = {}
        self._waiting: defaultdict[ServiceName, KeptWaiting] = defaultdict(KeptWaiting)
        self._newcomers: dict[ServiceName, Newcomer] = {}
        self._first_ms: int | None = None
        self.awaits_all = awaits_all
        """Whether status and links are missed before they have ever come."""
        self._misses: deque[Missed] = deque(maxlen=MAX_MISSES)
        self._doubted: dict[str, int] = {}
        """By source, when it brought nothing last."""
        self.outlook = Outlook()
        """What is on its way to a limit."""
        calls = [(call.caller, call.callee) for call in manifest.call]
        self.history = History(names, calls, most_in_all=MAX_SAMPLES)
        """Metrics, levels, spans and log lines, as far back as diagnosis looks."""
        self._alerts = FiringAlerts(names)
        self._listens_ms = 0
        """Since when somebody follows what is seen here."""
        self.check_failures = CheckFailures()
        """Why the probe and the health checks fail now."""
        self.own_time = OwnTime()
        """Whether this agent was in time itself."""
        self.provenance = self.hearsay = Provenance()
        """What came through the relay lately, and not to this agent itself; the second is its former name."""

    def follow(self, manifest: Manifest) -> None:
        """Look at another fleet from now on; what was seen of those that stay is kept."""
        self.manifest = manifest
        names = [spec.name for spec in manifest.service]
        calls = [(call.caller, call.callee) for call in manifest.call]
        others = {it for it in self._links if it[0] in OF_NO_MANIFEST and it[1] in names}
        self._links = {it: self._links.get(it) or LinkSeries() for it in (*calls, *sorted(others))}
        self._health = {it: self._health.get(it) or deque(maxlen=MAX_ANSWERS) for it in names}
        self._alive = {it: self._alive.get(it) or deque(maxlen=MAX_ANSWERS) for it in names}
        self._logs = {it: self._logs.get(it) or deque(maxlen=MAX_LOG_ROWS) for it in names}
        self._alerts.follow(names)
        told = (
            *(self._said, self._counted, self._statuses, self._status_ms, self._lives),
            self._halted_ms,
        )
        for kept in (*told, self._waiting):
            for name in kept.keys() - set(names):
                del kept[name]
        self._newcomers = {k: v for k, v in self._newcomers.items() if k not in self._health}
        if (self.history.services, self.history.known_calls) != (tuple(names), tuple(calls)):
            self.history.services, self.history.known_calls = tuple(names), tuple(calls)
            if self.watch is not None:
                self.watch.follow(names, calls)

    def begin_anew(self, fresh: "SlidingWindow") -> None:
        """Forget all that was seen, and be what ``fresh`` is, for whoever holds this window."""
        vars(self).update(vars(fresh))

    # --- in -----------------------------------------------------------------------------------

    def add(self, seen: Observation) -> None:
        """Take one observation in, or drop and count it."""
        self.provenance.note(seen)
        match seen:
            case LinkSeen():
                self._add_link(seen)
            case HealthSeen():
                if self._add_to(self._health, seen):
                    self.check_failures.note(seen)
                    self._add_answer(seen)
            case LogSeen():
                self._add_lines(seen)
            case ServiceSeen():
                self._add_service(seen)
            case StatusSeen():
                self._add_status(seen)
            case AlertSeen():
                self._add_alert(seen)
            case LevelSeen():
                self._add_level(seen)
            case Missed():
                self._misses.append(seen)
                self._doubted[seen.source] = seen.at_ms
            case Relayed():
                pass  # It says how the others came.
            case _:
                assert_never(seen)

    def _add_service(self, seen: ServiceSeen) -> None:
        name = ServiceName(seen.service)
        if name in self._health:
            self._said[name] = seen
            self._counted[name].append(seen)
        else:
            self.unknown_dropped += 1

    def _add_lines(self, seen: LogSeen) -> None:
        if not self._add_to(self._logs, seen):
            return
        if self.history.logs_from_s is None and not self.awaits_all:
            # Logs were followed all the time, and had nothing to say.
            self.history.logs_from_s = (self._first_ms or seen.at_ms) / 1_000
        self._keep(seen, min(seen.count, MOST_LINES))

    def _add_link(self, seen: LinkSeen) -> None:
        link = (seen.caller, ServiceName(seen.callee))
        series = self._links.get(link)
        if series is None and seen.caller in OF_NO_MANIFEST and seen.callee in self._health:
            series = self._links[link] = LinkSeries()
        if series is None:
            self.unknown_dropped += 1
        elif not series.add(seen):
            self.late_dropped += 1
        else:
            series.excuses_lateness = self.own_time.is_short(seen.at_ms)
            self.check_failures.note(seen)
            self._add_page(link, series)
            self._note_error(link[1], seen.reason, seen.at_ms, seen.at_ms)
            if self._first_ms is None:
                self._first_ms = seen.at_ms

    def _add_to(self, rings: dict[ServiceName, deque[Seen]], seen: Seen) -> bool:
        ring = rings.get(ServiceName(seen.service))
        if ring is None:
            self.unknown_dropped += 1
            return False
        if ring and seen.at_ms < ring[-1].at_ms:
            self.late_dropped += 1
            return False
        ring.append(seen)
        if self._first_ms is None and not self.awaits_all:
            self._first_ms = seen.at_ms  # A fleet may tell nothing else.
        return True

    def _keep(self, told: Point | LogSeen | LogRecord | Span, times: int = 1) -> None:
        self.history.add(told, times)
        if self.watch is not None and self.history.reader is None:
            # Ours reads along. Another program's was promised records.
            self.watch.take(line_of(told) if isinstance(told, LogSeen) else told, times)

    def remember(self, record: Point | LogRecord | Span) -> None:
        """Take in what no observation says: metrics and spans as they came."""
        if record.service in self._health:
            self._keep(record)
            if self._first_ms is None and not self.awaits_all:
                self._first_ms = round(record.t * 1_000)
        else:
            self.unknown_dropped += 1

    def _add_alert(self, seen: AlertSeen) -> None:
        if not self._alerts.has_place_for(seen):
            self.unknown_dropped += 1
        elif not self._alerts.add(seen):
            self.late_dropped += 1

    def forget_alerts(self, now_ms: int) -> None:
        """End those that have not been said again for as long as that takes: nobody may have told of their end."""
        self._listens_ms = self._listens_ms or now_ms
        self._alerts.forget(now_ms)

    def _add_level(self, seen: LevelSeen) -> None:
        if seen.service not in self._health:
            self.unknown_dropped += 1
            return
        if self.outlook.add(seen.at_ms / 1_000, seen.service, seen.kind, seen.share):
            self._keep(level_of(seen))
            if self._first_ms is None and not self.awaits_all:
                self._first_ms = seen.at_ms

    def _add_status(self, seen: StatusSeen) -> None:
        if self._first_ms is None and not (self._links and self.awaits_all):
            self._first_ms = seen.at_ms
        for status in seen.status.services:
            ring = self._alive.get(status.name)
            if ring is None:
                self.unknown_dropped += 1
                self._meet(status, seen.at_ms)
            elif seen.at_ms <= self._status_ms.get(status.name, -1):
                self.late_dropped += 1
            else:
                if ring and ring[-1][1] and _has_crashed(self._statuses[status.name], status):
                    # Its end and the next one's begin were between two looks: as sure as two that found nobody.
                    ring += [(seen.at_ms - 2, False), (seen.at_ms - 1, False)]
                self._status_ms[status.name] = seen.at_ms
                self._statuses[status.name] = status
                if not status.halted:
                    self._halted_ms.pop(status.name, None)
                else:
                    self._halted_ms.setdefault(status.name, seen.at_ms)
                self._waiting[status.name].tell(seen.at_ms, status.unanswered)
                ring.append((seen.at_ms, self._is_there(status, seen.at_ms)))
                self._note_proxied_error(status.name, seen.at_ms)
                for level in levels_of(seen.at_ms, status):
                    self._add_level(level)

    def _is_there(self, status: ServiceStatus, at_ms: int) -> bool:
        """Whether a service lives, or nobody misses it: it has done its work, or somebody is at work on it."""
        life = status.life if status.life is not None else self._untold_life(status)
        if life is None:
            self._lives.pop(status.name, None)
            return status.alive
        is_asked = self.is_asked(status.name)
        is_server = is_asked or self.manifest.is_server(status.name)
        if life.state is State.ENDED and is_server and status.exit not in (NOT_YET, ON_DEMAND):
            life = msgspec.structs.replace(life, state=State.QUIT)
        if self._is_stopped_by_upgrade(status, life):
            life = msgspec.structs.replace(life, state=State.STOPPED, by=Who.DEPLOYMENT)
        # Whether what we did has helped is judged by itself: nobody else answers for it.
        is_heard = is_asked or (life.by is not Who.SWARM and self._is_asked_through(status.name))
        known = self._lives.get(status.name)
        view = heard(known, life, at_ms, is_asked=is_heard)
        newest = self._health[status.name][-1] if is_asked else None
        if newest is not None and newest.answer is HealthAnswer.WELL:
            # It may have answered before anybody told of its run, and is not asked again for long.
            asked_ms = newest.at_ms - newest.took_ms
            view = answered(view, asked_ms, newest.at_ms, is_timed=False)
        self._lives[status.name] = view
        # A container that waits for its start has not crashed, however long it waits.
        is_waiting = life.hold is Hold.DEPLOYMENT and life.state in STARTS and not life.again
        return status.alive or is_waiting or view.is_excused(at_ms)

    def _is_stopped_by_upgrade(self, status: ServiceStatus, life: Life) -> bool:
        """Check whether a service went down during a package upgrade, whose scripts may bypass the orchestrator."""
        if life.hold is not Hold.UPGRADE or life.state not in _DOWN or life.again:
            return False
        known, spec = self._lives.get(status.name), self.manifest.spec(status.name)
        was_down = known is not None and known.life.state in _DOWN
        return not was_down and not (spec is not None and spec.job)

    def _untold_life(self, status: ServiceStatus) -> Life | None:
        """What is known of the life of a service that nobody follows: when its run began."""
        run = status.generation
        if self.awaits_all or not status.alive or run is None or not run.started_ms:
            return None
        again = bool(status.last_exit)
        return Life(State.STARTING, run.started_ms, again=again, up_ms=run.started_ms)

    def _is_asked_through(self, service: ServiceName) -> bool:
        """Whether somebody answers us, or users, who needs ``service`` for that."""
        callers = self.manifest.callers_of(service)
        pages = ((USERS, it) for it in (service, *callers))
        return any(map(self.is_asked, callers)) or any(
            it in self._links and self.is_own_page(it) for it in pages
        )

    def _add_answer(self, seen: HealthSeen) -> None:
        service = ServiceName(seen.service)
        if seen.answer is HealthAnswer.WELL:
            ring = self._health[service]
            before_ms = ring[-2].at_ms if len(ring) > 1 else None
            self._serves(service, seen.at_ms - seen.took_ms, seen.at_ms, before_ms)
        self._note_error(service, seen.reason, seen.at_ms - seen.took_ms, seen.at_ms)

    def _note_error(self, service: ServiceName, reason: str, asked_ms: int, at_ms: int) -> None:
        view = self._lives.get(service)
        if view is not None and reason in _OWN_ERRORS:
            self._lives[service] = failed_request(view, asked_ms, at_ms)

    def _note_proxied_error(self, service: ServiceName, now_ms: int) -> None:
        """Record that a starting service has started, if a proxy passes its errors on to the probe.

        The service logs these errors and its callers do not: a caller that cannot reach it logs that.
        """
        view, spec = self._lives.get(service), self.manifest.spec(service)
        if view is None or view.erring_ms or not view.is_coming(now_ms):
            return
        callers = self.manifest.callers_of(service)
        failed_ms = [
            it.at_ms
            for it in self.check_failures.current(now_ms)
            if it.check == PROBE and it.reason in _OWN_ERRORS and it.service in callers
        ]
        if not failed_ms or spec is None or spec.kind != "http" or spec.job:
            return
        since_ms = max(view.life.since_ms + 1, now_ms - ERROR_LINES_MS)

        def error_counts(name: str) -> list[int]:
            lines = self.logs(name, since_ms, now_ms)
            return [it.count for it in lines if it.level in ("error", "critical")]

        awaits_dependency = any(
            name != service and it.is_worked_on(now_ms)
            for name, it in self._lives.items()
            if service in self.manifest.callers_of(name)
        )
        is_repeated = max(error_counts(service), default=0) > 1
        if is_repeated and not awaits_dependency and not any(map(error_counts, callers)):
            self._lives[service] = failed_request(view, max(failed_ms), now_ms)

    def _add_page(self, link: Link, series: LinkSeries) -> None:
        """Take in what the page has answered that users ask, if this agent asks it itself."""
        newest = series.newest if self.is_own_page(link) else None
        if newest is not None and newest.counts.requests and not newest.counts.errors:
            asked_ms = newest.end_ms - newest.counts.busy_ms
            self._serves(link[1], asked_ms, newest.end_ms, newest.begin_ms)

    def _serves(
        self, service: ServiceName, asked_ms: int, at_ms: int, before_ms: int | None
    ) -> None:
        """``service`` has answered well, and so have those that it needs and that are asked nothing themselves.

        ``before_ms`` is when the answer before that one came.
        """
        for name, view in self._lives.items():
            if name != service and (
                self.is_asked(name) or service not in self.manifest.callers_of(name)
            ):
                continue
            # Whoever asks once a minute knows how long a start took only where he had asked in vain before.
            is_timed = self.awaits_all or (before_ms or 0) > view.life.since_ms
            self._lives[name] = answered(view, asked_ms, at_ms, is_timed=is_timed)

    def _meet(self, status: ServiceStatus, at_ms: int) -> None:
        known = self._newcomers.get(status.name)
        if known is not None:
            known.status = status
        elif status.alive and len(self._newcomers) < MAX_NEWCOMERS:
            self._newcomers[status.name] = Newcomer(status, at_ms)
        if known is not None and not status.alive:
            del self._newcomers[status.name]

    @property
    def newcomers(self) -> list[Newcomer]:
        """Services that their orchestrator names and the manifest does not, oldest first."""
        return list(self._newcomers.values())

    # --- out: freshness -----------------------------------------------------------------------

    def links_age_ms(self, now_ms: int) -> int | None:
        """How old the newest link reading is; None before the first."""
        newest = max((series.last_ms or 0 for series in self._links.values()), default=0)
        return max(0, now_ms - newest) if newest else None

    def status_age_ms(self, now_ms: int, service: str | None = None) -> int | None:
        """How old the orchestrator's newest word is, on ``service`` or any; None before the first."""
        if service is None:
            heard_ms = max(self._status_ms.values(), default=None)
        else:
            heard_ms = self._status_ms.get(ServiceName(service))
        return None if heard_ms is None else max(0, now_ms - heard_ms)

    def is_told_after(self, service: str, at_ms: int) -> bool:
        """Whether the orchestrator's newest word on ``service`` came after ``at_ms``."""
        return self._status_ms.get(ServiceName(service), 0) > at_ms

    def knows_status(self, service: str, now_ms: int) -> bool:
        """Whether the orchestrator's word on ``service`` is of now."""
        age_ms = self.status_age_ms(now_ms, service)
        return age_ms is not None and age_ms <= STALE_MS

    def is_own_page(self, link: Link) -> bool:
        """Whether ``link`` is the page that this agent asks as users do, now and then.

        A query, which tells of many users at once, is no such page.
        """
        if link[0] != USERS:
            return False
        newest = self._links[link].newest
        return newest is None or newest.counts.requests <= 1

    def hears_link(self, link: Link, now_ms: int) -> bool:
        """Whether somebody tells of the calls on ``link`` now."""
        heard_ms = self._links[link].last_ms
        reach_ms = STANDS_MS if self.is_own_page(link) else STALE_MS
        return heard_ms is not None and now_ms - heard_ms <= reach_ms

    def lag_ms(self, services: Collection[ServiceName]) -> int:
        """How late calls to ``services`` are told of, at most."""
        return max(
            (s.lag_ms for (_, callee), s in self._links.items() if callee in services), default=0
        )

    def is_stale(self, now_ms: int) -> bool:
        """Whether this window cannot say how its fleet is now.

        Of a rehearsal's fleet both status and links must be fresh (its status alone, where the
        manifest names no calls). Of a fleet of one's own only a status that used to come is missed,
        and only while no link is heard either: calls may rest at night, and an alert may be all
        that anybody configured.
        """
        status_ms, links_ms = self.status_age_ms(now_ms), self.links_age_ms(now_ms)
        if self.awaits_all:
            ages = [status_ms, links_ms] if self._links else [status_ms]
            return any(age is None or age > STALE_MS for age in ages)
        lost = status_ms is not None and status_ms > STALE_MS
        if not lost or (links_ms is not None and links_ms <= STALE_MS):
            return False
        # Whoever asks as users do is not blind.
        if any(self.is_own_page(it) and self.hears_link(it, now_ms) for it in self._links):
            return False
        return not any(it and now_ms - it[-1].at_ms <= STANDS_MS for it in self._health.values())

    def watched_ms(self, now_ms: int) -> int:
        """For how long links have been watched; the status, where there are none."""
        return 0 if self._first_ms is None else max(0, now_ms - self._first_ms)

    def misses(self, from_ms: int, to_ms: int) -> int:
        """Scrapes that brought nothing in ``from_ms..to_ms``."""
        return sum(from_ms <= missed.at_ms <= to_ms for missed in self._misses)

    # --- out: what was seen -------------------------------------------------------------------

    @property
    def links(self) -> dict[Link, LinkSeries]:
        """Every link of the manifest, in its order."""
        return self._links

    def status(self, service: str) -> ServiceStatus | None:
        """The orchestrator's newest word on ``service``."""
        return self._statuses.get(ServiceName(service))

    def life(self, service: str) -> View | None:
        """What ``service`` is going through; None where nobody follows that."""
        return self._lives.get(ServiceName(service))

    def keeps_waiting(self, service: str, now_ms: int) -> bool:
        """Whether more connections to ``service`` wait for its answer than usual."""
        known = self._waiting.get(ServiceName(service))
        return known is not None and known.is_unusual and self.knows_status(service, now_ms)

    def waits_for(self, service: str) -> tuple[ServiceName, ...]:
        """Services of the fleet for whose answers ``service`` waits now."""
        status = self.status(service)
        told = status.waits_for if status is not None else ()
        return tuple(it for it in told if it in self._health)

    def is_halted(self, service: str, now_ms: int) -> bool:
        """Whether a signal has stopped the process of ``service``: it lives, and does nothing."""
        status = self.status(service)
        return status is not None and status.halted and self.knows_status(service, now_ms)

    def halted_for_ms(self, service: str, now_ms: int) -> int:
        """For how long a signal has kept the process of ``service`` from doing anything; 0 where none does."""
        since_ms = self._halted_ms.get(ServiceName(service), now_ms)
        return now_ms - since_ms if self.is_halted(service, now_ms) else 0

    def changed_ms(self, service: str, since_ms: int) -> int | None:
        """When the newest release went live, if that replaced another after ``since_ms``."""
        status = self.status(service)
        if status is None or len(status.changes) < 2:
            return None
        live_ms = status.changes[-1].live_since_ms
        return live_ms if live_ms > since_ms else None

    def said(self, service: str) -> ServiceSeen | None:
        """What ``service`` last said of itself."""
        return self._said.get(ServiceName(service))

    def served(self, service: str, since_ms: int) -> tuple[int, int] | None:
        """Requests that ``service`` itself counts since then, and how many of them it failed.

        None where it does not tell, or has been started anew.
        """
        said = [it for it in self._counted.get(ServiceName(service), ()) if it.at_ms >= since_ms]
        if len(said) < 2 or said[0].started_ms != said[-1].started_ms:
            return None
        return said[-1].requests - said[0].requests, said[-1].errors - said[0].errors

    def busy_ms(self, service: str, since_ms: int) -> float | None:
        """How long ``service`` itself says that a request has taken it since then, on average.

        None where it does not tell, has served nothing, or has been started anew.
        """
        served = self.served(service, since_ms)
        said = [it for it in self._counted.get(ServiceName(service), ()) if it.at_ms >= since_ms]
        if served is None or served[0] <= 0 or not said[-1].busy_ms:
            return None
        return (said[-1].busy_ms - said[0].busy_ms) / served[0]

    def dead_for(self, service: str, now_ms: int, back_ms: int = 0) -> tuple[int, int]:
        """How many times in a row the status said gone, and since how many milliseconds.

        Nothing while the status is not heard: what was said long ago is not so now. Who has been back
        for less than ``back_ms`` counts as well.
        """
        count, since_ms = 0, now_ms
        if not self.knows_status(service, now_ms):
            return 0, 0
        for at_ms, alive in reversed(self._alive.get(ServiceName(service), ())):
            if alive and (count or now_ms - at_ms >= back_ms):
                break
            if not alive:
                count, since_ms = count + 1, at_ms
        return count, max(0, now_ms - since_ms)

    @property
    def alerts_last_ms(self) -> int:
        """After how long an alert that is not said again has ended."""
        return self._alerts.last_ms

    @alerts_last_ms.setter
    def alerts_last_ms(self, last_ms: int) -> None:
        self._alerts.last_ms = last_ms

    def alerts(self, service: str) -> list[AlertSeen]:
        """What fires about ``service`` now, each as it began, oldest first."""
        return self._alerts.about(service)

    def ended_alerts(self, service: str) -> list[str]:
        """Fingerprints of alerts about ``service`` that are known to have ended, the newest last."""
        return self._alerts.ended(service)

    def has_heard_out(self, now_ms: int) -> bool:
        """Whether this window has listened for as long as it takes until an alert that fires is said again."""
        return 0 < self._listens_ms <= now_ms - self.alerts_last_ms - LATE_MS

    def is_unasked(self, question: str, now_ms: int) -> bool:
        """Whether nobody asks ``question`` any more: it was not even asked in vain for a long time."""
        listens = 0 < self._listens_ms <= now_ms - STANDS_MS
        return listens and now_ms - self._doubted.get(question, 0) > STANDS_MS

    def is_asked(self, service: str) -> bool:
        """Whether ``service`` has a health question, which it has answered."""
        return bool(self._health.get(ServiceName(service), ()))

    def answers(self, service: str, from_ms: int, to_ms: int) -> list[HealthAnswer]:
        """Health answers of ``service`` in ``from_ms..to_ms``, oldest first.

        On a fleet of one's own the swarm asks in turn, so the newest answer stands until the next one.
        """
        ring = self._health.get(ServiceName(service), ())
        found = [seen.answer for seen in ring if from_ms <= seen.at_ms <= to_ms]
        if found or self.awaits_all or not ring or not to_ms - STANDS_MS <= ring[-1].at_ms <= to_ms:
            return found
        return [ring[-1].answer]

    def bad_answers(self, service: str, since_ms: int, now_ms: int) -> list[HealthAnswer]:
        """What ``service`` has answered since its last good answer, and after ``since_ms``, newest first."""
        found: list[HealthAnswer] = []
        since_ms = max(since_ms, now_ms - STANDS_MS)
        for seen in reversed(self._health.get(ServiceName(service), ())):
            if seen.answer is HealthAnswer.WELL or seen.at_ms <= since_ms:
                break
            found.append(seen.answer)
        return found

    def is_answered_well(self, service: str, since_ms: int) -> bool:
        """Whether the newest health answer of ``service`` is good, and from after ``since_ms``.

        So it is where nobody asks it. Who has asked in vain from the first time on does not know.
        """
        ring = self._health.get(ServiceName(service), ())
        if not ring:
            return unanswered(service) not in self._doubted
        return ring[-1].answer is HealthAnswer.WELL and ring[-1].at_ms > since_ms

    def waited_ms(self, service: str, from_ms: int, to_ms: int) -> list[int]:
        """How long each good answer of ``service`` in ``from_ms..to_ms`` was awaited."""
        ring = self._health.get(ServiceName(service), ())
        well = (seen for seen in ring if seen.answer is HealthAnswer.WELL)
        return [seen.took_ms for seen in well if from_ms <= seen.at_ms <= to_ms]

    def alive_since(self, service: str, from_ms: int, to_ms: int) -> list[bool]:
        """What the status said of ``service`` in ``from_ms..to_ms``, oldest first."""
        ring = self._alive.get(ServiceName(service), ())
        return [alive for at_ms, alive in ring if from_ms <= at_ms <= to_ms]

    def health_ms(self, service: str) -> tuple[list[int], list[int]]:
        """When ``service`` was gone or did not answer well, and when it did, as far as that is remembered."""
        name = ServiceName(service)
        ill = [at_ms for at_ms, alive in self._alive.get(name, ()) if not alive]
        well = list[int]()
        for seen in self._health.get(name, ()):
            (well if seen.answer is HealthAnswer.WELL else ill).append(seen.at_ms)
        return ill, well

    def logged_ms(self, service: str) -> int:
        """When ``service`` logged last, as far as was seen; 0 for never."""
        ring = self._logs.get(ServiceName(service), ())
        return ring[-1].at_ms if ring else 0

    def logs(self, service: str, from_ms: int, to_ms: int) -> list[LogCount]:
        """Templates in the log of ``service`` in ``from_ms..to_ms``, in the order in which they are quoted.

        The most frequent come first, and what was thrown before what was only said of it; what merely
        leads to another line comes last. The frames of stacks are left out: they say where, and never what.
        """
        found: dict[tuple[str, str, str], int] = {}
        seen_here: set[tuple[str, str, str]] = set()
        for row in reversed(self._logs.get(ServiceName(service), ())):
            if row.at_ms < from_ms:
                break
            if row.at_ms <= to_ms:
                key = (row.level, row.template, row.cause)
                found[key] = found.get(key, 0) + row.count
                if not row.relayed:
                    seen_here.add(key)
        order = sorted(
            (item for item in found.items() if not is_frame(item[0][1])),
            key=lambda item: (
                leads_on(item[0][1]),
                -item[1],
                not names_thrown(item[0][1]),
                item[0],
            ),
        )
        return [
            LogCount(level, text, count, cause, (level, text, cause) not in seen_here)
            for (level, text, cause), count in order
        ]

    @property
    def size(self) -> int:
        """How many readings are kept; bounded by the rings."""
        rings: list[Sized] = [*self._links.values(), *self._health.values()]
        rings += [*self._alive.values(), *self._logs.values(), self._misses]
        return sum(len(ring) for ring in rings)


def _has_crashed(before: ServiceStatus, now: ServiceStatus) -> bool:
    """Whether a service that lived before lives in another run now, and nobody is known to have wanted that.

    Clocks of runs are not exact.
    """
    if now.life is not None and not now.life.again:
        return False
    was, run = before.generation, now.generation
    if was is None or run is None or not now.alive or not was.started_ms:
        return False
    return run.started_ms - was.started_ms > SAME_RUN_MS


__all__ = ["STALE_MS", "Link", "LogCount", "SlidingWindow"]


Window = SlidingWindow
"""Its former name."""
