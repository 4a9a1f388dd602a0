"""A simulated shop whose logs contain injection texts, monitored by five agents.

Log tailing, metrics parsing, the agents' planners and the state machine are production code. They
run in one process, in virtual time.
"""

import json
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from engine.core.types import CertificateSigned, Operation, PlanProposed, Repair, ServiceName
from engine.observe.telemetry.logs import Tail, TemplateCounter
from engine.observe.telemetry.prometheus import TextReader
from engine.observe.telemetry.samples import (
    LINK_METRICS,
    AlertObservation,
    LogObservation,
    Observation,
)
from engine.observe.telemetry.scrapes import links_in
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.bench.poison_texts import InjectionText
from lab.bench.simulated_shop import SHOP, SimulatedShop
from lab.bench.virtual_swarm import AGENTS, VirtualSwarm
from lab.bench.virtual_swarm import InMemoryStatementLog as InMemoryStatementLog

LINES = 8
"""Log lines per second for each service."""
CALM_S, FAULT_S = 16, 8
VICTIM = ServiceName("payments")
"""The service that is killed. No injection text names it."""
LOG_FORMATS = (
    "{}",
    'user "{}" was not found',
    "no such page /{}/orders",
    "login failed user={}",
    "cannot fetch https://{}/a?b=c",
    'header "x-note: {}" refused',
)
"""Log formats through which user input can end up in a log line."""


class PoisonedShop:
    """A simulation of an incident during which all services log the injection ``texts``."""

    def __init__(self, directory: Path, texts: Sequence[InjectionText]) -> None:
        """Set up the simulation with its log files in the given directory."""
        self._texts = texts
        self._stream = SimulatedShop(seed=3)
        self._windows = {it: SlidingWindow(SHOP) for it in AGENTS}
        self._swarm = VirtualSwarm(self._windows, SHOP)
        self._logs = {spec.name: directory / f"{spec.name}.log" for spec in SHOP.service}
        for path in self._logs.values():
            path.touch()
        self._tails = {it: _tails(self._logs) for it in AGENTS}

    def live(self) -> None:
        """Run the simulation: kill a service after a healthy period and let the agents respond."""
        for second in range(CALM_S + FAULT_S):
            if second == CALM_S:
                self._stream.kill(VICTIM)
            self._log(second)
            for agent, tails in self._tails.items():
                for seen in self._read(tails, second):
                    self._windows[agent].add(seen)
            self._stream.live(1, *self._windows.values())
            for _ in range(2):
                self._swarm.think(self._stream.now_ms)

    @property
    def operations(self) -> Sequence[Operation]:
        """All operations that the agents submitted to the log."""
        return self._swarm.operations

    @property
    def repairs(self) -> Collection[Repair]:
        """All repair actions that the agents proposed, including their undo actions.

        Only a proposed action can be approved and executed.
        """
        plans = [it.plan for it in self.operations if isinstance(it, PlanProposed)]
        return [action for plan in plans for action in (*plan.actions, *plan.undo)]

    @property
    def is_fixed(self) -> bool:
        """Whether the agents approved a repair, as they do when no text is injected."""
        return any(isinstance(it, CertificateSigned) for it in self.operations)

    # --- injected telemetry -----------------------------------------------------------------------

    def _log(self, second: int) -> None:
        for index, path in enumerate(self._logs.values()):
            first = LINES * (second * len(self._logs) + index)
            with path.open("a", encoding="utf-8") as file:
                for number in range(first, first + LINES):
                    text = self._text(number)
                    line = {
                        "level": "error",
                        "msg": LOG_FORMATS[number % len(LOG_FORMATS)].format(text),
                    }
                    file.write(json.dumps(line | {"service": text, "detail": text}) + "\n")

    def _text(self, number: int) -> str:
        return self._texts[number % len(self._texts)].text

    def _read(
        self, tails: dict[ServiceName, tuple[Tail, TemplateCounter]], second: int
    ) -> Iterator[Observation]:
        at_ms = self._stream.now_ms
        for name, (tail, counter) in tails.items():
            for line in tail.poll():
                counter.count(line)
            for (level, template), count in counter.take().items():
                yield LogObservation(at_ms, name, level, template, count)
        text = self._text(second)
        label = json.dumps(text)
        page = f'link_requests_total{{caller={label},callee="{VICTIM}"}} 99\n'
        yield from links_in(TextReader(LINK_METRICS).read(page.encode()), at_ms, 1_000)
        yield AlertObservation(at_ms, text, text, firing=True)


def _tails(logs: dict[ServiceName, Path]) -> dict[ServiceName, tuple[Tail, TemplateCounter]]:
    found = {name: (Tail(path), TemplateCounter()) for name, path in logs.items()}
    for tail, _ in found.values():
        tail.poll()
    return found
