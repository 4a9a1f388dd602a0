"""The player of ``lab faults``: on a fleet's server, it learns the fleet, injects faults and inspects.

Usage: ``python -m lab.faults.player FLEET MODE SEED COUNT [LABEL...]``. The mode is ``inspect``,
``record``, ``pairs`` or ``live``, and each label is a fault that was already tried. In the second
mode, each inspection has its recording.
"""

import asyncio
import subprocess
import sys
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Collection, Generator, Iterator
from contextlib import ExitStack, contextmanager
from itertools import islice
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import msgspec
from msgspec.structs import replace

from lab.faults.container_planning import ContainerChange, plan_changes
from lab.faults.docker_host import DockerHost
from lab.faults.live import monitor
from lab.faults.planning import DOCKER_FLEETS, Fault, in_pairs, plan_faults, touched_units
from lab.faults.scoring import Attempt, Baseline, Inspection, RepairRun, printed_repairs, together
from lab.faults.server import NotApplicable, Server
from lab.faults.usage import Connection, FileUse, Usage, routes_of
from lab.harness.fleets import CHECKOUT, Fleet, load_fleet
from lab.harness.player import HarnessError, player_process, report, send_result
from lab.scorecard.visitors import VISIT_TIMEOUT_S, failed_visits

MAX_ATTEMPTS_PER_FAULT = 10
"""Most files are not needed for a visit, so most attempts do not count."""
START_TIMEOUT_S = 90.0
SETTLE_S = 6.0
"""How long a restarted service gets to listen or to exit, so that a slow start is not taken for a fault."""
RECHECK_TIMEOUT_S = 3.0
"""The timeout of a visit that only repeats or predicts a visit with the full timeout."""
RECOVERY_S = 15.0
REPAIR_S = 70.0
"""Apache does not try a failed backend again for 60 s."""
INSPECT_TIMEOUT_S = 180.0
TIMED_OUT = 124
POLL_S = 0.25
DOCKER_POLL_S = 1.0
CONTAINER_START_S = 45.0
"""The longest wait for a container that neither exits, nor listens, nor gets a health status."""
RECOVERY_ROUNDS = 3


class _BasePlayer(ABC):
    """The visits and inspections, which are the same on every fleet."""

    def __init__(self, fleet: Fleet, *, records: bool) -> None:
        self._fleet = fleet
        self._records = records

    @abstractmethod
    def _crashed(self) -> set[str]:
        """Return the services that have failed."""

    def _inspected(self, attempt: Attempt) -> Attempt:
        """Add an inspection to an attempt, if one of its failed visits still fails afterwards."""
        if not attempt.failed_visits:
            return attempt
        down = {*attempt.down_units, *self._crashed()}
        inspection = inspect(records=self._records)
        attempt = replace(attempt, down_units=tuple(sorted(down | self._crashed())))
        # Only a visit that has already failed may fail by the short timeout.
        failed = self._visit(RECHECK_TIMEOUT_S)
        lasts = any(it in attempt.failed_visits or failed[it] != "timeout" for it in failed)
        return replace(attempt, inspection=inspection) if lasts else attempt

    def _require_healthy(self, when: str) -> None:
        if failed := self._failures(START_TIMEOUT_S):
            raise HarnessError(f"Visits fail {when}: {failed}")

    def _failures(self, wait_s: float, timeout_s: float = VISIT_TIMEOUT_S) -> dict[str, str]:
        """Make every kind of visit until all succeed or ``wait_s`` is up, and return the failures."""
        return failed_visits(self._fleet, timeout_s, wait_s)

    def _visit(self, timeout_s: float) -> dict[str, str]:
        """Make every kind of visit once, and return the failures."""
        return failed_visits(self._fleet, timeout_s)


class Player(_BasePlayer):
    """Runs generated faults on the systemd server on which this process runs."""

    def __init__(self, fleet: Fleet, server: Server, *, records: bool = False) -> None:
        super().__init__(fleet, records=records)
        self._server = server
        self._units: list[str] = []
        """The units that listen on a socket."""
        self._running: set[str] = set()
        self._failed: set[str] = set()
        self._old_repairs: list[str] = []
        """The repairs that are printed for the healthy fleet's known problems."""

    def play(self, seed: int, count: int, tried: Collection[str], mode: str) -> None:
        """Inject faults until ``count`` of them have failed visits, or the attempts are used up.

        Raises:
            HarnessError: the fleet did not start or did not recover.
        """
        self._require_healthy("after the start")
        self._server.pin(urlsplit(self._fleet.url).hostname or "")
        send_result(Baseline(healthy := inspect(records=self._records)))
        self._old_repairs = printed_repairs(healthy)
        self._running, self._failed = map(self._server.services, ("running", "failed"))
        usage = self._learn()
        plan = [it for it in plan_faults(usage, seed) if it.label not in tried]
        report(f"learned {len(plan)} possible faults in {', '.join(self._units)}")
        candidates = map(self._with_aliases, plan[: count * MAX_ATTEMPTS_PER_FAULT])
        if mode == "pairs":
            self._play_pairs(candidates, count, usage)
        else:
            self._play_singly(candidates, count, usage, is_live=mode == "live")
        send_result(Baseline(inspect(records=self._records)))

    def _with_aliases(self, fault: Fault) -> Fault:
        addresses = (fault.target, *fault.aliases) if fault.kind == "address" else ()
        spellings = [it for address in addresses for it in self._server.aliases(address)]
        return replace(fault, aliases=(*fault.aliases, *spellings))

    def _play_singly(
        self, candidates: Iterator[Fault], count: int, usage: Usage, *, is_live: bool
    ) -> None:
        faults = self._screened(candidates, usage) if is_live else candidates
        # Screening comes first, because the product leaves a service alone after a manual restart.
        while batch := list(islice(faults, count)):
            for fault in batch:
                with self._isolated(fault, usage):
                    attempt = self._attempt(fault, usage, is_live=is_live)
                    send_result(attempt)
                count -= attempt.counts

    def _play_pairs(self, candidates: Iterator[Fault], count: int, usage: Usage) -> None:
        """Inject two faults that each fail a visit alone, and score one inspection for both."""
        for pair in in_pairs(self._screened(candidates, usage), usage):
            with self._isolated(pair[1], usage), ExitStack() as undo:
                first, second = (self._inject(it, usage, undo, RECHECK_TIMEOUT_S) for it in pair)
                both = self._inspected(together(first, second))
                send_result(both)
                send_result(replace(both, fault=second.fault, beside=first.fault))
            if (count := count - 2 * both.counts) <= 0:
                return

    def _screened(self, faults: Iterator[Fault], usage: Usage) -> Iterator[Fault]:
        """Yield the faults that fail a visit, each when it is the only one."""
        for fault in faults:
            with self._isolated(fault, usage), ExitStack() as undo:
                attempt = self._inject(fault, usage, undo, RECHECK_TIMEOUT_S)
            if attempt.failed_visits:
                report(f"{fault.label}: selected")
                yield replace(fault, needs_restart=attempt.fault.needs_restart)
            else:
                send_result(attempt)

    @contextmanager
    def _isolated(self, fault: Fault, usage: Usage) -> Generator[None]:
        """Restore the fleet after a fault, so that its traces neither report nor explain the next."""
        server = self._server
        with server.discarding_logs(usage):
            yield
            if stopped := self._stopped():
                server.restart(*stopped)
            if self._failures(RECOVERY_S):
                server.restart(*self._units)
                self._require_healthy(f"after undoing `{fault.label}`")
            if stopped := self._stopped():
                raise HarnessError(f"{stopped[0]} does not run after undoing `{fault.label}`")
            server.reset_failures(self._running | (server.services("failed") - self._failed))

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
            routes_of(it.path for it in self._fleet.visit if not it.is_placeholder),
        )

    def _attempt(self, fault: Fault, usage: Usage, *, is_live: bool) -> Attempt:
        with ExitStack() as undo:

            def inject() -> Attempt:
                return self._inject(fault, usage, undo, VISIT_TIMEOUT_S)

            if not is_live:
                return self._repaired(self._inspected(inject()))
            started_at = self._server.started_at(fault.unit)
            return asyncio.run(monitor(self._fleet, started_at, inject, self._inspected))

    def _inject(self, fault: Fault, usage: Usage, undo: ExitStack, timeout_s: float) -> Attempt:
        """Inject a fault, push the steps that undo it on ``undo``, and make every kind of visit."""
        server = self._server
        afterwards = undo.enter_context(ExitStack())
        try:
            edited = server.inject(fault, usage, undo)
        except NotApplicable:
            return Attempt(fault)
        fault = replace(fault, aliases=(*fault.aliases, *edited))
        if edited:
            self._await_start(fault.unit)
        failed = {} if fault.needs_restart else self._visit(timeout_s)
        if not failed and fault.kind == "path":
            fault = replace(fault, needs_restart=True)
            afterwards.callback(server.restart, fault.unit)
            server.restart(fault.unit)
            self._await_start(fault.unit)
            # A process manager listens before its applications do.
            if (failed := self._visit(timeout_s)) and fault.unit not in self._stopped():
                failed = self._failures(SETTLE_S / 2, RECHECK_TIMEOUT_S)
        down = {*self._stopped(), *([fault.unit] if fault.action == "hang" else [])}
        touched = tuple(sorted(touched_units(fault, usage)))
        return Attempt(fault, failed, tuple(sorted(down)), touched_units=touched)

    def _repaired(self, attempt: Attempt) -> Attempt:
        """Run the printed repairs, and make every kind of visit before and after a restart."""
        printed = printed_repairs(attempt.inspection) if attempt.inspection else []
        if not (commands := tuple(it for it in printed if it not in self._old_repairs)):
            return attempt
        errors = tuple(filter(None, map(self._server.run_repair, commands)))
        run = RepairRun(commands, errors, self._failures(REPAIR_S))
        if not run.failure and attempt.touched_units:
            self._server.restart(*attempt.touched_units)
            run = replace(run, failed_after_restart=self._failures(REPAIR_S))
        return replace(attempt, repair=run)

    def _await_start(self, unit: str) -> None:
        deadline = time.monotonic() + SETTLE_S
        while time.monotonic() < deadline:
            if unit in self._stopped() or unit in self._server.listeners().values():
                return
            time.sleep(POLL_S)

    def _stopped(self) -> list[str]:
        return sorted(self._running - self._server.services("running"))

    def _crashed(self) -> set[str]:
        """Return the units that have failed, which excludes those that the product is restarting."""
        return self._running & self._server.services("failed", "auto-restart")


class ContainerPlayer(_BasePlayer):
    """Runs generated faults on the Docker host on which this process runs.

    Printed repairs are not run, because such a fleet shares the machine's root file system.
    """

    def __init__(self, fleet: Fleet, host: DockerHost, *, records: bool = False) -> None:
        super().__init__(fleet, records=records)
        self._host = host

    def play(self, seed: int, count: int, tried: Collection[str]) -> None:
        """Inject faults until ``count`` of them have failed visits, or the attempts are used up.

        Raises:
            HarnessError: the fleet did not start or did not recover, or a Docker command failed.
        """
        host = self._host
        self._require_healthy("after the start")
        self._await_health_checks()
        send_result(Baseline(inspect(records=self._records)))
        changes = plan_changes(list(host.services.values()), host.files(), seed)
        plan = [it for it in changes if it.fault.label not in tried]
        report(f"learned {len(plan)} possible faults in {', '.join(sorted(host.services))}")
        for change in plan[: count * MAX_ATTEMPTS_PER_FAULT]:
            with host.discarding_logs():
                with ExitStack() as undo:
                    send_result(attempt := self._attempt(change, undo))
                self._recover(change.fault)
            if not (count := count - attempt.counts):
                break
        send_result(Baseline(inspect(records=self._records)))

    def _attempt(self, change: ContainerChange, undo: ExitStack) -> Attempt:
        host, fault = self._host, change.fault
        former = host.aliases()  # A container that has exited has no address.
        try:
            changed = host.inject(change, undo)
        except NotApplicable as error:
            report(f"{fault.label}: {error}")
            return Attempt(fault)
        deadline = time.monotonic() + CONTAINER_START_S
        while host.is_starting(changed) and time.monotonic() < deadline:
            if not self._visit(RECHECK_TIMEOUT_S):
                return Attempt(fault)
            time.sleep(DOCKER_POLL_S)
        # A proxy needs some seconds to notice a new container.
        if not (failed := self._failures(SETTLE_S)):
            return Attempt(fault)
        unhealthy = host.unhealthy()
        attempt = self._inspected(Attempt(fault, failed, touched_units=tuple(sorted(changed))))
        unhealthy |= host.unhealthy()
        aliases = {key: tuple(sorted({*it, *former[key]})) for key, it in host.aliases().items()}
        return replace(attempt, unhealthy_units=tuple(sorted(unhealthy)), unit_aliases=aliases)

    def _recover(self, fault: Fault) -> None:
        host, when = self._host, f"after undoing `{fault.label}`"
        if self._failures(CONTAINER_START_S, RECHECK_TIMEOUT_S):
            host.recreate(host.services)
            self._require_healthy(when)
        # Only a new container has no restart count.
        host.recreate(host.crashed())
        self._await_health_checks()
        # Each broken connection in a pool fails one more request.
        for _ in range(RECOVERY_ROUNDS):
            self._require_healthy(when)

    def _await_health_checks(self) -> None:
        deadline = time.monotonic() + START_TIMEOUT_S
        while waiting := self._host.unhealthy():
            if time.monotonic() >= deadline:
                raise HarnessError(f"The health check of {min(waiting)} fails without a fault")
            time.sleep(DOCKER_POLL_S)

    def _crashed(self) -> set[str]:
        return self._host.crashed()


def inspect(*, records: bool) -> Inspection:
    """Run ``inspect --json`` on this server, with ``--record`` if ``records`` is set."""
    if not records:
        return _inspect()
    # The fleet's own directories must not show a changed file.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as directory:
        file = Path(directory, "recording")
        found = _inspect("--record", str(file))
        return replace(found, recording=file.read_bytes() if file.exists() else b"")


def _inspect(*options: str) -> Inspection:
    command = (sys.executable, str(CHECKOUT / "main.py"), "inspect", "--json", *options)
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


def main() -> None:
    """Run the faults that the command line selects."""
    with player_process():
        name, mode, seed, count, *tried = sys.argv[1:]
        fleet, records = load_fleet(name), mode == "record"
        if name in DOCKER_FLEETS:
            host = DockerHost(fleet.directory)
            ContainerPlayer(fleet, host, records=records).play(int(seed), int(count), tried)
        else:
            player = Player(fleet, Server(), records=records)
            player.play(int(seed), int(count), tried, mode)


if __name__ == "__main__":
    main()
