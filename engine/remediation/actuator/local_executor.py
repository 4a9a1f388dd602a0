"""The executor that restarts and rolls back services through local tools or user commands.

It implements ``engine.core.interfaces.Executor``. It checks that the targeted process instance is
live, and writes a record to disk before the action and the outcome after it. The outcome is
verified by polling: a new process instance must be running and stay up briefly.
"""

from collections.abc import Mapping
from functools import partial

import msgspec
import structlog

from engine.core.clock import Clock
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import Action, OutcomeKind, RedeployRelease, RestartService
from engine.observe.fleet.manifest import ServiceStatus
from engine.observe.platforms import user_commands
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.status_parsing import is_release
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.resources.bindings import (
    LocalBinding,
    describe_action,
    knows_releases,
)
from engine.remediation.resources.executor_store import (
    ExecutorStore,
    StartedActionRecord,
    format_action_id,
)
from engine.remediation.resources.reader import ServiceStateReader
from engine.remediation.resources.settling import ExpectedState, SettlingPolicy
from engine.remediation.resources.sources import change

NOT_BOUND = "no resource is configured for the service on this machine"

DEFAULT_SETTLING = SettlingPolicy()

log = structlog.get_logger()


class LocalExecutor:
    """Executes actions on the local services in ``bindings``."""

    def __init__(
        self,
        bindings: Mapping[str, LocalBinding],
        reader: ServiceStateReader,
        memory: ExecutorStore,
        clock: Clock,
        settling: SettlingPolicy = DEFAULT_SETTLING,
    ) -> None:
        """Create the executor, given the reader of service state and the store that records started actions."""
        self._bindings = bindings
        self._reader = reader
        self._memory = memory
        self._clock = clock
        self._settling = settling
        self._unnamed: set[str] = set()

    async def perform(self, key: ActionKey, action: Action) -> ExecutorReport:
        """Execute ``action`` if its precondition still holds. Idempotent for each ``key``."""
        binding = self._bindings.get(action.service)
        if binding is None:
            return ExecutorReport(OutcomeKind.NOT_DONE, None, NOT_BOUND)
        known = await self.observe(key, action)
        mark = self._memory.mark(key)
        if known.outcome is not OutcomeKind.NOT_DONE or (mark and mark.report):
            return known
        status = await self._reader.poll(action.service)
        if status is None:
            return ExecutorReport(OutcomeKind.NOT_DONE, None, "the service's state cannot be read")
        objection = self._objection_to(action, binding, status)
        if objection:
            return ExecutorReport(OutcomeKind.NOT_DONE, status.process_instance, objection)
        if isinstance(action, RedeployRelease) and _is_live(action.to_release, status):
            return ExecutorReport(
                OutcomeKind.DONE, status.process_instance, "that release is already deployed"
            )
        mark = StartedActionRecord(status.process_instance, status.alive)
        log.warning("changing", service=action.service, by=describe_action(binding, action))
        with self._reader.acting_on(action.service):
            try:
                failure = await self._change(key, mark, binding, action)
            except ActionRefusedError as no:
                log.warning("refused", service=action.service, why=str(no))
                return ExecutorReport(OutcomeKind.NOT_DONE, status.process_instance, str(no))
            if self._memory.mark(key) is None:
                # The request never reached the orchestrator.
                return ExecutorReport(OutcomeKind.NOT_DONE, status.process_instance, failure)
            report = await self._settled(action, mark, failure)
        self._end(key, report)
        return report

    async def observe(self, key: ActionKey, action: Action) -> ExecutorReport:
        """Look up an action's outcome by its idempotency key: done, not done (safe to execute) or unknown."""
        binding = self._bindings.get(action.service)
        if binding is None:
            return ExecutorReport(OutcomeKind.NOT_DONE, None, NOT_BOUND)
        mark = self._memory.mark(key)
        if mark is None:
            return ExecutorReport(OutcomeKind.NOT_DONE)
        if mark.report is not None:
            return mark.report
        return await self._after_crash(key, action, binding, mark)

    async def _after_crash(
        self, key: ActionKey, action: Action, binding: LocalBinding, mark: StartedActionRecord
    ) -> ExecutorReport:
        """Determine from the service's state the outcome of an action that a crash interrupted."""
        timeout_s = binding.action_timeout_s(action)
        await user_commands.wait_for_orphaned_command(
            action.service, mark.pid, mark.start, timeout_s
        )
        report = await self._settled(action, mark, "the action was interrupted")
        if report.outcome is OutcomeKind.DONE:
            self._end(key, report)
        elif binding.is_retry_safe:
            # A retry cannot repeat the action, because it first checks the targeted process
            # instance.
            return ExecutorReport(
                OutcomeKind.NOT_DONE, report.process_instance, "the action was interrupted"
            )
        else:
            report = ExecutorReport(
                OutcomeKind.UNKNOWN, report.process_instance, "the action was interrupted"
            )
            self._end(key, report)
        return report

    def _objection_to(self, action: Action, binding: LocalBinding, status: ServiceStatus) -> str:
        if hold := self._reader.current_hold(action.service):
            return str(hold)
        if (
            not isinstance(action, RedeployRelease)
            and action.process_instance != status.process_instance
        ):
            return "the process instance has changed since the plan was made"
        if isinstance(action, RestartService):
            life = status.life
            is_retried = (
                life is not None and life.state is ProcessLifecycleState.DEAD and life.again
            )
            return "its orchestrator is already restarting it" if is_retried else ""
        if not knows_releases(binding):
            return "this service does not support the action"
        release = action.to_release
        if not is_release(release) or not self._reader.has_run(action.service, release):
            return "that release was never seen running on this service"
        return ""

    async def _change(
        self, key: ActionKey, mark: StartedActionRecord, binding: LocalBinding, action: Action
    ) -> str:
        """Run ``action`` through the orchestrator or the user's command.

        Return a short failure reason, or an empty string on success.
        """

        def begun(pid: int) -> None:
            start = user_commands.process_start_time(pid)[0]
            self._memory.keep(key, msgspec.structs.replace(mark, pid=pid, start=start))

        begin = partial(self._memory.keep, key, mark)
        runs = self._reader.runs_of(action.service)
        effect = ActionContext(format_action_id(key), self._memory.directory, begin, begun, runs)
        try:
            why = await change(binding, action, effect)
        except StateUnavailableError as error:
            why = str(error)
        if why:
            log.warning("change_failed", service=action.service, why=why)
        return why

    async def _settled(
        self, action: Action, mark: StartedActionRecord, failure: str
    ) -> ExecutorReport:
        release = "" if isinstance(action, RestartService) else action.to_release
        # If process instances cannot be told apart, rely on the command's exit code.
        alike = not failure and not self._reader.names_runs(action.service)
        wanted = ExpectedState(mark.before, mark.was_alive, release, alike)
        report = await self._settling.watch(
            lambda: self._reader.poll(action.service), wanted, self._clock, failure
        )
        if alike and report.process_instance == mark.before and action.service not in self._unnamed:
            self._unnamed.add(action.service)
            log.warning(
                "runs_look_alike",
                service=action.service,
                why=(
                    "the status command prints the same output for every process instance, "
                    "so only exit codes can confirm a restart"
                ),
                remedy="make the status command print the process ID, for example: pid 1234",
            )
        return report

    def _end(self, key: ActionKey, report: ExecutorReport) -> None:
        mark = self._memory.mark(key)
        assert mark is not None, "an action ends after it has begun"
        self._memory.keep(key, msgspec.structs.replace(mark, report=report))


def _is_live(release: str, status: ServiceStatus) -> bool:
    return (
        status.alive
        and status.process_instance is not None
        and status.process_instance.release == release
    )
