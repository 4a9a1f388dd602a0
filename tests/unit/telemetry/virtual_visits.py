"""A swarm that probes one address in virtual time, with counts of its requests and detections."""

from bisect import bisect_left
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from random import Random

from engine.observe.telemetry.probe_schedule import (
    CancelCheckRequest,
    CheckCompletion,
    CheckScheduler,
    RotationSlot,
    SendCheckRequest,
)
from engine.observe.telemetry.samples import HealthCheckResult

POLL_MS = 250
TICK_MS = 50
LOG_MS = 400
"""Delay until all agents have received an operation."""
START_MS = 1_800_000_000_000
PAGE = "http://127.0.0.1:8080/"

Site = Callable[[int, int], tuple[HealthCheckResult, int]]
"""Maps a process index and a time to the site's response and its latency in milliseconds."""


def healthy_site(_at_ms: int, _index: int) -> tuple[HealthCheckResult, int]:
    return HealthCheckResult.HEALTHY, 60


@dataclass
class Process:
    """One agent, or the engine, which only observes."""

    agent_index: int
    visits: CheckScheduler
    clock_ms: int
    """How far this process's wall clock is ahead."""
    poll_offset_ms: int
    is_down: bool = False
    sleeps_to_ms: int = 0
    bad: int = 0
    """Current number of failed probes in a row."""
    last_healthy_ms: int = -1
    waiting: dict[int, tuple[int, HealthCheckResult]] = field(default_factory=dict)


class Swarm:
    """Five agents and an engine.

    An agent claims an incident after two failed probes and confirms one after a single failure. Two
    agents open an incident.
    """

    def __init__(
        self, seed: int, site: Site = healthy_site, questions: Sequence[str] = (PAGE,)
    ) -> None:
        self.rng, self.site, self.questions, self.now_ms = Random(seed), site, questions, 0
        self.processes = [self.process(it) for it in range(6)]
        self.probes: list[tuple[int, int, str]] = []
        self.max_open = 0
        self.claimed_ms: int | None = None
        self.witnesses: set[int] = set()
        self.incidents: list[int] = []
        self.over: list[int] = []
        self.claims = 0
        self.has_queue: Callable[[int], bool] = lambda _at_ms: False
        """Returns whether the kernel shows waiting connections at a time."""

    def process(self, index: int) -> Process:
        visits = CheckScheduler(
            "127.0.0.1:8080", self.questions, RotationSlot(index, 5), of_users=True
        )
        return Process(
            index, visits, self.rng.randint(-200, 200), self.rng.randrange(0, POLL_MS, TICK_MS)
        )

    def run(self, seconds: float) -> Swarm:
        end_ms = self.now_ms + round(1_000 * seconds)
        while self.now_ms < end_ms:
            self.now_ms += TICK_MS
            for process in self.processes:
                if process.is_down or self.now_ms < process.sleeps_to_ms:
                    continue
                if self.now_ms % POLL_MS == process.poll_offset_ms:
                    self.poll(process)
            self.max_open = max(
                self.max_open, sum(len(it.waiting) for it in self.processes if not it.is_down)
            )
            self.judge()
        return self

    def poll(self, process: Process) -> None:
        is_claim_received = self.claimed_ms is not None and self.now_ms >= self.claimed_ms + LOG_MS
        effects = []
        for number, (at_ms, answer) in list(process.waiting.items()):
            if at_ms <= self.now_ms:
                process.waiting.pop(number, None)
                effects += process.visits.answered(number, answer, self.now_ms)
        wall_ms = START_MS + self.now_ms + process.clock_ms
        is_suspected = self.has_queue(self.now_ms) or (
            is_claim_received and len(self.witnesses) < 2
        )
        effects += process.visits.step(
            wall_ms, self.now_ms, [PAGE] * is_claim_received, [PAGE] * is_suspected
        )
        for effect in effects:
            match effect:
                case SendCheckRequest(number, question):
                    answer, after_ms = self.site(self.now_ms, process.agent_index)
                    process.waiting[number] = (self.now_ms + after_ms, answer)
                    self.probes.append((self.now_ms, process.agent_index, question))
                case CancelCheckRequest(number):
                    process.waiting.pop(number, None)
                case CheckCompletion(_, outcomes):
                    for it in outcomes:
                        is_healthy = it.answer is HealthCheckResult.HEALTHY
                        process.bad = 0 if is_healthy else process.bad + 1
                        process.last_healthy_ms = (
                            self.now_ms if is_healthy else process.last_healthy_ms
                        )

    def judge(self) -> None:
        agents = [it for it in self.processes if it.agent_index < 5 and not it.is_down]
        if self.claimed_ms is None:
            claimants = {it.agent_index for it in agents if it.bad >= 2}
            if claimants:
                self.claimed_ms, self.witnesses, self.claims = (
                    self.now_ms,
                    claimants,
                    self.claims + 1,
                )
            return
        before = len(self.witnesses)
        if self.now_ms >= self.claimed_ms + LOG_MS:
            self.witnesses |= {it.agent_index for it in agents if it.bad}
        if before < 2 <= len(self.witnesses):
            self.incidents.append(self.now_ms)
        good = [it for it in agents if not it.bad and it.last_healthy_ms > self.claimed_ms]
        if len(self.witnesses) < 2 and self.now_ms > self.claimed_ms + 15_000:
            self.claimed_ms = None  # No other agent confirmed the claim.
        elif len(good) >= 3 and len(self.witnesses) >= 2:
            self.claimed_ms = None
            self.over.append(self.now_ms)
        if self.claimed_ms is None:
            for it in agents:
                it.bad = 0

    def max_per_minute(self, since_ms: int = 0) -> int:
        times = [it for it, _, _ in self.probes if it >= since_ms]
        return max((bisect_left(times, at + 60_000) - n for n, at in enumerate(times)), default=0)
