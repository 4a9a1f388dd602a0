"""A fast simulation of a site, its swarm and an external monitor, with network failures."""

from collections.abc import Callable

from engine.core.types import SloProbeReported
from engine.observe.telemetry.adapters.health_probe import CheckResponse
from engine.observe.telemetry.probe_schedule import (
    CancelCheckRequest,
    CheckCompletion,
    CheckScheduler,
    SendCheckRequest,
)
from engine.observe.telemetry.samples import HealthCheckResult
from engine.server.external_monitor.outage import MonitorState, Outage
from engine.server.external_monitor.outage_detector import OutageDetector
from engine.server.external_monitor.process import PROBE_SLOT, to_probe_result

URL = "https://shop.example.com/"
UNIX_MS = 1_790_000_000_000
HEARTBEAT_MS = 5_000
TICK_MS = 250
At = Callable[[int], bool]
"""A function that returns whether a condition holds at a given second."""


def always(_second: int) -> bool:
    return True


def never(_second: int) -> bool:
    return False


def but(first: int, last: int) -> At:
    """Return a condition that always holds except from second ``first`` to ``last``."""
    return lambda second: not first <= second < last


class World:
    """A second-by-second simulation of what the monitor observes."""

    def __init__(self, *, knows_site: bool = True) -> None:
        self.now_ms = 1_000_000
        self.memory = MonitorState()
        self.operations = list[SloProbeReported]()
        self.outages: list[tuple[int, Outage]] = []
        """Each change of the reported outage, with its second."""
        self.site_probes = self.connectivity_checks = 0
        self.restart(knows_site=knows_site)

    @property
    def second(self) -> int:
        return (self.now_ms - 1_000_000) // 1_000

    @property
    def outage_reports(self) -> list[tuple[bool, bool]]:
        """Whether the site and the swarm were reported down, at each change."""
        return [(it.site, it.swarm) for _, it in self.outages]

    def restart(self, *, knows_site: bool = True) -> None:
        """Start a new process with the old one's saved state."""
        self.judge = OutageDetector("checkout", self.memory, self.now_ms, knows_site=knows_site)
        self.visits = CheckScheduler("shop.example.com:443", [URL], PROBE_SLOT, of_users=True)
        self.requests: dict[int, int] = {}
        self.last_seen_ms: int | None = None

    def play(
        self,
        seconds: int,
        site: At = always,
        swarm: At = always,
        network: At = always,
        notifying: Callable[[int], bool | None] = never,
        status: int = 0,
    ) -> None:
        """Run the simulation. A down site returns ``status`` or nothing, and nothing while cut off."""
        for _ in range(seconds * 1_000 // TICK_MS):
            self.now_ms += TICK_MS
            self._ask_site(site(self.second), network(self.second), status)
            if self.now_ms % HEARTBEAT_MS == 0 and swarm(self.second) and network(self.second):
                self.last_seen_ms = self.now_ms
            if self.now_ms % 1_000 == 0:
                if self.judge.is_in_doubt(self.now_ms, self.last_seen_ms):
                    self.connectivity_checks += 1
                    self.judge.record_connectivity(self.now_ms, has_answer=network(self.second))
                self._judge(notifying(self.second))

    def _ask_site(self, is_up: bool, is_connected: bool, status: int) -> None:
        effects = self.visits.step(UNIX_MS + self.now_ms, self.now_ms)
        for number in list(self.requests):
            if is_connected and (is_up or status):
                del self.requests[number]
                answer = HealthCheckResult.HEALTHY if is_up else HealthCheckResult.UNWELL
                effects += self.visits.answered(number, answer, self.now_ms)
        for effect in effects:
            match effect:
                case SendCheckRequest(number):
                    self.site_probes += 1
                    self.requests[number] = self.now_ms
                case CancelCheckRequest(number):
                    self.requests.pop(number, None)
                case CheckCompletion(_, outcomes):
                    answer = outcomes[-1].answer
                    is_unwell = answer is HealthCheckResult.UNWELL
                    response = CheckResponse(answer, f"{URL}: no", status if is_unwell else 0)
                    self.judge.answered(to_probe_result(outcomes, response, URL, self.now_ms))

    def _judge(self, is_notifying: bool | None) -> None:
        before = self.memory.outage
        announcement = self.judge.step(
            self.now_ms, UNIX_MS + self.now_ms, self.last_seen_ms, is_notifying=is_notifying
        )
        if announcement is not None:
            self.operations.append(announcement)
        now = self.memory.outage
        if now is not None and now != before:
            self.outages.append((self.second, now))
