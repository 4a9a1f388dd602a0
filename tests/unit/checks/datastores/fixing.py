"""Runs the database fixes with the real executor on a ``Monitor``'s collectors."""

import asyncio
import tempfile
from contextlib import closing
from pathlib import Path

from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.types import CloseIdleConnections, OutcomeKind, StopQuery
from engine.observe.fleet.finding_refs import ledger_finding
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.databases import (
    CloseIdleConnectionsHandler,
    Databases,
    StopQueryHandler,
)
from engine.remediation.actuator.guarded_executor import GuardedExecutor
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from tests.unit.checks.datastores.servers import until


class Fixer:
    def __init__(self, monitor):
        self.monitor = monitor
        databases = Databases(lambda: monitor.collectors, self)
        self._handlers = {
            StopQuery: StopQueryHandler(databases),
            CloseIdleConnections: CloseIdleConnectionsHandler(databases),
        }

    def unix_ms(self):
        return self.monitor.now_ms

    def critical(self, check, condition=lambda _: True):
        """Wait for a critical finding, and return it with the ledger's name of its object."""

        def read():
            found = (it for it in self.monitor.alerts(after_s=1) if it.check == check)
            return next((it for it in found if it.severity == 2 and condition(it)), None)

        finding = until(read)
        return finding, ledger_finding(finding).object

    def perform(self, action):
        """Execute an action, and raise ``ActionRefusedError`` if it is reported as not done."""
        report = asyncio.run(self._perform(action))
        if report.outcome is OutcomeKind.NOT_DONE:
            raise ActionRefusedError(report.reason)
        assert (report.outcome, report.reason) == (OutcomeKind.DONE, "")

    async def _perform(self, action):
        key = ActionKey(bytes(32), 0)
        with (
            tempfile.TemporaryDirectory() as name,
            closing(ExecutorStore(Path(name) / "store.sqlite")) as store,
        ):
            reader = ServiceStateReader({}, store, SystemClock())
            executor = GuardedExecutor(self._handlers, reader, store)
            report = await executor.perform(key, action)
            if report.outcome is OutcomeKind.DONE:
                assert await executor.perform(key, action) == report, "a resent request is a no-op"
            return report
