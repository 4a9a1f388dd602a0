"""The process that runs on a fleet's server: it learns the fleet, injects faults and inspects.

Usage: ``python -m lab.faults.player FLEET SEED COUNT [LABEL...]``, where each label is a fault that
was already tried. The process prints one JSON line for each result.
"""

import asyncio
import subprocess
import sys
import time
from collections.abc import Collection
from contextlib import ExitStack
from typing import Any

import msgspec

from lab.faults.planning import Fault, plan_faults
from lab.faults.scoring import Attempt, Baseline, Inspection
from lab.faults.server import NotApplicable, NotInFleet, Server
from lab.faults.usage import Connection, FileUse, Usage
from lab.scorecard.fleets import CHECKOUT, Fleet, load_fleet
from lab.scorecard.recording import SERVED
from lab.scorecard.visitors import Visitors

MAX_ATTEMPTS_PER_FAULT = 10
"""Most files are not needed for a visit, so most attempts do not count."""
START_TIMEOUT_S = 90.0
SETTLE_S = 6.0
"""Visits must fail for this long after a restart, so that a slow start is not taken for a fault."""
RECOVERY_S = 15.0
INSPECT_TIMEOUT_S = 180.0
TIMED_OUT = 124
POLL_S = 0.5


class FleetUnhealthy(Exception):
    """Visits fail although no fault is active."""


class Player:
    """Runs generated faults on the fleet in which this process runs."""

    def __init__(self, fleet: Fleet, server: Server) -> None:
        self._fleet = fleet
        self._server = server
        self._units: list[str] = []

    def play(self, seed: int, count: int, tried: Collection[str]) -> None:
        """Inject faults until ``count`` of them have failed visits, or the attempts are used up.

        Raises:
            FleetUnhealthy: the fleet did not start or did not recover.
        """
        self._require_healthy("after the start")
        _emit(Baseline(_inspect()))
        usage = self._learn()
        plan = [it for it in plan_faults(usage, seed) if it.label not in tried]
        _write(f"learned {len(plan)} possible faults in {', '.join(self._units)}")
        for fault in plan[: count * MAX_ATTEMPTS_PER_FAULT]:
            # The failed requests of one fault would make `inspect` report the next as critical.
            with self._server.discarding_logs():
                attempt = self._attempt(fault, usage)
                _emit(attempt)
                if self._failures(RECOVERY_S) or self._server.stopped(self._units):
                    self._server.restart(*(self._server.stopped(self._units) or self._units))
                    self._require_healthy(f"after undoing `{fault.label}`")
            count -= attempt.inspection is not None
            if not count:
                return

    def _learn(self) -> Usage:
        server = self._server
        self._units = sorted(set(server.listeners().values()))
        at_start, during_visits, connections = set[FileUse](), set[FileUse](), set[Connection]()
        for unit in self._units:
            with server.tracing(unit, [1], at_start, connections):
                server.restart(unit)
                self._require_healthy(f"after a restart of {unit}")
        with ExitStack() as stack:
            for unit in self._units:
                pids = server.processes(unit)
                stack.enter_context(server.tracing(unit, pids, during_visits, connections))
            for _ in range(3):
                self._require_healthy("under strace")
        return Usage(
            frozenset(at_start),
            frozenset(during_visits),
            frozenset(connections),
            server.listeners(),
        )

    def _attempt(self, fault: Fault, usage: Usage) -> Attempt:
        server = self._server
        with ExitStack() as afterwards, ExitStack() as undo:
            try:
                edited = server.inject(fault, usage, undo)
            except NotApplicable:
                return Attempt(fault)
            if fault.kind == "address":
                aliases = (*server.aliases(fault.target), *edited)
                fault = msgspec.structs.replace(fault, aliases=aliases)
            failed = {} if fault.needs_restart else self._failures(SETTLE_S if edited else 0)
            if not failed and fault.kind == "path":
                afterwards.callback(server.restart, fault.unit)
                server.restart(fault.unit)
                failed = self._failures(SETTLE_S)
            if not failed:
                return Attempt(fault)
            down = set(server.stopped(self._units))
            inspection = _inspect()
            down.update(server.stopped(self._units), [fault.unit] if fault.action == "hang" else [])
            if not self._failures(0):
                return Attempt(fault)
            return Attempt(fault, failed, tuple(sorted(down)), inspection)

    def _require_healthy(self, when: str) -> None:
        if failed := self._failures(START_TIMEOUT_S):
            raise FleetUnhealthy(f"Visits fail {when}: {failed}")

    def _failures(self, timeout_s: float) -> dict[str, str]:
        """Make every kind of visit until all succeed or the time is up, and return the failures."""
        deadline = time.monotonic() + timeout_s
        while (failed := asyncio.run(self._round())) and time.monotonic() < deadline:
            time.sleep(POLL_S)
        return failed

    async def _round(self) -> dict[str, str]:
        visitors = Visitors(self._fleet)
        visits = await asyncio.gather(*map(visitors.visit, self._fleet.visit))
        results = zip(self._fleet.visit, visits, strict=True)
        return {journey.name: it.result for journey, it in results if it.result != SERVED}


def _inspect() -> Inspection:
    command = (sys.executable, str(CHECKOUT / "main.py"), "inspect", "--json")
    started = time.monotonic()
    try:
        done = subprocess.run(
            command, capture_output=True, cwd="/root", timeout=INSPECT_TIMEOUT_S, check=False
        )
    except subprocess.TimeoutExpired:
        return Inspection(TIMED_OUT, INSPECT_TIMEOUT_S, {})
    duration_s = round(time.monotonic() - started, 2)
    try:
        output = msgspec.json.decode(done.stdout, type=dict[str, Any])
    except msgspec.DecodeError:
        output = {}
    return Inspection(done.returncode, duration_s, output, done.stderr.decode(errors="replace"))


def _emit(message: Baseline | Attempt) -> None:
    _write(msgspec.json.encode(message).decode())


def _write(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def main() -> None:
    """Run the faults that the command line selects."""
    try:
        server = Server()
        name, seed, count, *tried = sys.argv[1:]
        Player(load_fleet(name), server).play(int(seed), int(count), tried)
    except (NotInFleet, FleetUnhealthy) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
