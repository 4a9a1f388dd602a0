"""The actuator, which executes each action that the agents have signed, and reports the outcome.

An action runs only once. The intent is written to disk before an action runs, and the outcome is
observed afterwards. After a crash, an intended step is done, not done or unknown. A step that is
done is reported. A step that is not done may be executed while its certificate is valid. An unknown
outcome is reported to the state machine. No step is repeated without checking first.

Plans for different services run concurrently. Each service has at most one running plan. Of a plan
for several nodes, each actuator runs only its own step, once the agents have cleared that step.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Generator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Protocol, runtime_checkable

import msgspec
import structlog

from engine.consensus.client import Overloaded
from engine.consensus.cluster import plan_nodes
from engine.consensus.cluster.action_catalogue import plan_rejection_reason
from engine.consensus.cluster.action_guards import is_worker_restart
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.cluster.effective_policy import EffectivePolicy, initial_effective_policy
from engine.consensus.cluster.epoch_config import EpochConfig, amendments_of, effective_policy_of
from engine.consensus.cluster.epoch_history import (
    VERIFIED_WORKLOAD_EPOCHS,
    append_and_prune,
    differ_only_in_workloads,
    find_epoch,
    keys_and_policy_in,
    share_with_previous,
)
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.plan_nodes import (
    executing_service,
    is_rolling,
    node_of,
    spans_nodes,
    unrunnable_reason,
)
from engine.consensus.cluster.policy import SLOW_STEP_MS, Rules
from engine.core.clock import Clock
from engine.core.codec import NO_DIGEST, Malformed, decode, digest_of, encode
from engine.core.interfaces import ActionKey, Executor, ExecutorReport
from engine.core.signing import Domain, Verifier
from engine.core.truncate import truncate_middle
from engine.core.types import (
    MAX_TEXT,
    AutomationFrozen,
    AutomationUnfrozen,
    Digest,
    EnrolledRole,
    EvidenceSaved,
    Operation,
    OperatorRole,
    OutcomeKind,
    Policy,
    RemediationPlan,
    Repair,
    Signed,
    StepExecuted,
    StepFailureExplained,
    StepStarted,
    Submission,
    UndoStepExecuted,
)
from engine.observe.fleet.manifest import Manifest
from engine.remediation.actuator.authorization import (
    PLAN_EXPIRED,
    ActionRequest,
    ExecutionConditions,
    authorization_objection,
    cleared_step,
    execution_objection,
    is_operator_undo,
    steps_of,
    undone_steps,
)
from engine.remediation.actuator.journal import (
    ActionJournal,
    FreezeState,
    JournalEntry,
    StepProgress,
)

RETRY_S = 0.5
"""Delay between two requests to an unreachable executor."""
OBSERVATION_TRIES = 20
HOLD_REPORT_TIMEOUT_S = 2.0
"""Timeout for submitting the reason why a step is blocked."""
SLOW_AFTER_S = 2.0
"""A step that runs for longer than this is reported as started, so that the agents wait for it."""
EVIDENCE_TIMEOUT_S = 3.0
"""The longest time by which a snapshot of evidence delays an action."""
MAX_AHEAD_MS = 600_000
"""How far an operator's clock may be ahead. Freeze and unfreeze commands are ordered by its time."""
MAX_HELD = 64
"""Maximum number of blocked steps for which the reported reason is remembered."""
MAX_REFUSALS = 64
"""Refused freezes and unfreezes that are remembered as logged."""
NOTHING_TO_UNDO = "the action never ran, so there is nothing to undo"
SPANS_SEVERAL_NODES = plan_nodes.SPANS_SEVERAL_NODES
NOT_CLEARED = "the agents' clearance of this step has expired"

log = structlog.get_logger()


class Reporter(Protocol):
    """The interface through which the actuator submits its reports to the agents' consensus."""

    async def submit(self, operations: Sequence[Operation]) -> int:
        """Submit ``operations`` to consensus and return the sequence number that they were assigned."""
        ...


@runtime_checkable
class PlanGuard(Protocol):
    """An executor whose precondition for some actions depends on the reason that the plan gives."""

    async def prepare(self, incident: str, plan: RemediationPlan) -> str | None:
        """Save evidence, and return why ``plan`` must not run or "". Return None for an ordinary plan."""
        ...


@runtime_checkable
class UnattendedGuard(Protocol):
    """An executor with a last check for the actions that no person has approved."""

    async def unattended_objection(self, action: Repair) -> str:
        """Return why ``action`` must not run unattended now, or an empty string."""
        ...


@runtime_checkable
class ResumingExecutor(Protocol):
    """An executor that continues an interrupted action when it is asked for the outcome."""

    def set_freeze_check(self, is_frozen: Callable[[], bool]) -> None:
        """Resume no interrupted action while ``is_frozen`` returns true."""
        ...


class Actuator:
    """The only process that makes changes to the monitored services."""

    def __init__(
        self,
        genesis: Genesis,
        rules: Rules,
        manifest: Manifest,
        verifier: Verifier,
        journal: ActionJournal,
        executor: Executor,
        reporter: Reporter,
        clock: Clock,
        *,
        retry_s: float = RETRY_S,
        node: str = "",
    ) -> None:
        """Store the dependencies without opening anything.

        If ``node`` names a node, the actuator acts only on the services of that node.
        """
        self._node = node
        self._epoch_configs: list[Genesis] = [genesis]
        self._initial_policy = initial_effective_policy(genesis, rules, manifest)
        self._effective_policy = self._initial_policy
        """The automation rules, monitored services and action catalogue that apply now."""
        self._verifier = verifier
        self._journal = journal
        self._executor = executor
        if isinstance(executor, ResumingExecutor):
            executor.set_freeze_check(lambda: journal.frozen)
        self._reporter = reporter
        self._clock = clock
        self._handling: set[ActionKey] = set()
        """The first step of each request that is being handled."""
        self._busy_services: set[str] = set()
        self._idle = asyncio.Event()
        """Set while no request is being handled."""
        self._idle.set()
        self._is_retiring = False
        self._slow_plans: deque[bytes] = deque(maxlen=MAX_HELD)
        """The certificates of the plans for which the ledger has a ``StepStarted``."""
        self.slow_after_s = SLOW_AFTER_S
        self._retry_s = retry_s
        self._last_refusal = ""
        self._refused: deque[bytes] = deque(maxlen=MAX_REFUSALS)
        self._held: dict[ActionKey, str] = {}
        """For each blocked step, the reason that was reported to the state machine."""
        self.another_fleet = asyncio.Event()
        """Set when a new fleet takes effect, because its services may need other executors."""
        self.retired = asyncio.Event()
        """Set once no action is running and no further action will start."""
        self.bound: Mapping[str, str] = {}
        """The digest of each service's current resource binding in the settings."""
        self.before_action: Callable[[str, Repair], Awaitable[None]] | None = None
        """Saves evidence, given the incident and the action. It must end within ``EVIDENCE_TIMEOUT_S``."""

    @property
    def epoch_configs(self) -> Sequence[Genesis]:
        """The cluster configurations that this actuator has verified and not pruned, oldest first."""
        return self._epoch_configs

    @property
    def _genesis(self) -> Genesis:
        """The newest epoch configuration that this actuator has verified."""
        return self._epoch_configs[-1]

    def _policy_in(self, epoch: int) -> EffectivePolicy:
        """Return the effective policy of a verified epoch, or the current one for any other number."""
        config = keys_and_policy_in(self._epoch_configs, epoch)
        if config is None or config is self._genesis:
            return self._effective_policy
        if epoch == 0:
            return self._initial_policy
        return effective_policy_of(config, self._initial_policy)

    def is_busy(self) -> bool:
        """Check whether an action is running."""
        return bool(self._busy_services)

    @property
    def is_frozen(self) -> bool:
        """Whether an operator has stopped all automation."""
        return self._journal.frozen

    @property
    def freeze_state(self) -> FreezeState:
        """Whether automation is frozen, with the last command's counter and the signed freeze command."""
        return self._journal.freeze_state

    @property
    def fleet(self) -> Manifest:
        """The manifest of the services that are currently monitored."""
        return self._effective_policy.fleet

    @property
    def records_evidence(self) -> bool:
        """Whether the ledger's current format can record a snapshot of evidence.

        A node is upgraded before its engine, so its actuator may write to an older format.
        """
        return self._effective_policy.catalogue.allows(EvidenceSaved)

    def begin(self, epoch_config: Genesis) -> None:
        """Switch to a new epoch, whose cluster configuration is ``epoch_config``.

        A quorum of the previous epoch's agents has signed that configuration.
        """
        assert epoch_config.epoch > self._genesis.epoch, "epochs begin in order"
        log.warning("epoch_begins", epoch=epoch_config.epoch)
        if isinstance(epoch_config, EpochConfig):
            epoch_config = share_with_previous(epoch_config, self._genesis)
        before = self._effective_policy
        self.resume([epoch_config])
        if self._effective_policy.fleet.watched != before.fleet.watched:
            self.another_fleet.set()

    def resume(self, epoch_configs: Sequence[Genesis]) -> None:
        """Continue after the given epochs, which were verified before the executors were opened."""
        if epoch_configs:
            for it in epoch_configs:
                append_and_prune(self._epoch_configs, it)
            self._effective_policy = effective_policy_of(self._genesis, self._initial_policy)

    async def settle(self) -> None:
        """Finish the remediation steps that a crash interrupted. Call this once, before any request."""
        for entry in self._journal.unsettled():
            if self._is_retiring:
                return
            with self._handle(entry.key), self._reserve(_services_of(entry.request)):
                await self._resume(entry)

    async def retire(self) -> None:
        """Wait until the monitored services are reconfigured, then stop accepting actions.

        Actions that are already running are allowed to finish.
        """
        await self.another_fleet.wait()
        self._is_retiring = True
        await self._idle.wait()
        self.retired.set()

    async def execute(self, raw: bytes) -> None:
        """Execute an encoded ``ActionRequest`` if its certificate is valid and nothing blocks it.

        Calls may overlap. A request for a service that is being changed is not queued, because the
        agents resend it.
        """
        try:
            request = decode(raw, ActionRequest)
        except Malformed as error:
            log.warning("order_malformed", why=str(error))
            return
        steps = steps_of(request)
        if steps and steps[0][0] not in self._handling and not self._is_retiring:
            with self._handle(steps[0][0]):
                await self._execute_request(request)

    @contextmanager
    def _handle(self, key: ActionKey) -> Generator[None]:
        self._handling.add(key)
        self._idle.clear()
        try:
            yield
        finally:
            self._handling.discard(key)
            if not self._handling:
                self._idle.set()

    @contextmanager
    def _reserve(self, services: set[str]) -> Generator[None]:
        self._busy_services |= services
        try:
            yield
        finally:
            self._busy_services -= services

    def _is_rolling(self, request: ActionRequest) -> bool:
        return is_rolling(
            request.certificate.plan, self._effective_policy.fleet, self._effective_policy.catalogue
        )

    def _cleared_step(self, request: ActionRequest) -> int | None:
        return cleared_step(request, self._epoch_configs, self._verifier, self._clock.unix_ms())

    def _own_steps(self, request: ActionRequest) -> list[tuple[ActionKey, Repair]]:
        """Return the steps of a request for which this actuator is responsible now."""
        steps, fleet = steps_of(request), self._effective_policy.fleet
        if self._is_rolling(request):
            cleared = self._cleared_step(request)
            steps = [it for it in steps if it[0].step == cleared]
        elif spans_nodes(request.certificate.plan, fleet):
            return [] if self._node else steps  # The engine's actuator refuses it for all.
        return [it for it in steps if node_of(it[1], fleet) == self._node]

    async def _execute_request(self, request: ActionRequest) -> None:
        steps = self._own_steps(request)
        entries = [self._journal.entry(key) for key, _ in steps]
        if all(entry is not None and entry.progress is StepProgress.REPORTED for entry in entries):
            return
        objection = self._authorization_objection(request)
        if objection:
            self._refuse("order_refused", objection)
            return
        if reason := unrunnable_reason(
            request.certificate.plan, self._effective_policy.fleet, self._effective_policy.catalogue
        ):
            self._refuse("order_refused", reason)
            await self._hold(steps[0][0], reason)
            return
        services = _services_of(request)
        if busy := services & self._busy_services:
            await self._hold(steps[0][0], f"another fix is still running on {min(busy)}")
            return
        with self._reserve(services):
            for key, action in steps:
                entry = self._journal.entry(key)
                report = await (self._resume(entry) if entry else self._begin(key, action, request))
                if report is None or report.outcome is not OutcomeKind.DONE:
                    return

    def _authorization_objection(self, request: ActionRequest) -> str:
        """Return why a request is not authorized. The discovery of other services voids no plan."""
        effective_policy, epochs = self._effective_policy_for(request), self._epoch_configs
        plan, epoch = request.certificate.plan, request.certificate.body.epoch
        fleet, newest = effective_policy.fleet, self._genesis.epoch
        if request.undo_orders and self._may_have_pruned_fleet(epoch):
            return authorization_objection(
                request, epochs, None, self._verifier, effective_policy.catalogue
            )
        if (fleet.host_watch or any(it.node for it in fleet.service)) and 0 <= epoch <= newest:
            if not request.undo_orders and epoch in self._equivalent_epochs(newest, request):
                epochs = [it for it in epochs if it.epoch <= epoch]
            # The plan's blast radius follows the calls that were known when it was proposed.
            fleets = (self._policy_in(it).fleet for it in self._equivalent_epochs(epoch, request))
            fleet = next(
                (
                    it
                    for it in fleets
                    if not plan_rejection_reason(plan, it, effective_policy.catalogue)
                ),
                fleet,
            )
        return authorization_objection(
            request, epochs, fleet, self._verifier, effective_policy.catalogue
        )

    def _may_have_pruned_fleet(self, epoch: int) -> bool:
        """Check whether a plan that was certified in ``epoch`` may have been proposed in a pruned one."""
        earlier = range(max(0, epoch - VERIFIED_WORKLOAD_EPOCHS), epoch + 1)
        return epoch <= self._genesis.epoch and any(
            find_epoch(self._epoch_configs, it) is None for it in earlier
        )

    def _equivalent_epochs(self, newest: int, request: ActionRequest) -> Generator[int]:
        """Yield ``newest``, then earlier epochs that differ only in workloads other than the plan's."""

        def targets(epoch: int) -> dict[str, str]:
            specs, names = self._policy_in(epoch).fleet.service, _services_of(request)
            return {it.name: it.bound for it in specs if it.name in names}

        yield newest
        for epoch in reversed(range(max(0, newest - VERIFIED_WORKLOAD_EPOCHS), newest)):
            old, new = (find_epoch(self._epoch_configs, it) for it in (epoch, epoch + 1))
            if old is None or new is None or not differ_only_in_workloads(old, new):
                return
            if targets(epoch) != targets(newest):
                return
            yield epoch

    async def _begin(
        self, key: ActionKey, action: Repair, request: ActionRequest
    ) -> ExecutorReport | None:
        """Execute a plan step for the first time and return the executor's report.

        Return None if the step may not run now, for example because automation is frozen.
        """
        if (skipped := self._skipped_undo(key, request)) is not None:
            self._journal.intend(key, request, self._clock.unix_ms(), self._clock.monotonic_ns())
            return await self._finish(key, skipped)
        refusal = await self._prepare(action, request) or await self._unattended(action, request)
        # Checked after the snapshot, because a freeze may have arrived meanwhile.
        conditions = self._conditions(request)
        objection = self._objection_now(request, conditions) or self._unbound(action)
        if objection:
            self._refuse("order_not_now", objection)
            await self._hold(key, objection)
            return None
        self._journal.intend(key, request, conditions.now_ms, self._clock.monotonic_ns())
        with self._reported_if_slow(key, request):
            report = (
                ExecutorReport(OutcomeKind.NOT_DONE, None, refusal)
                if refusal
                else await self._perform(key, action)
            )
        return await self._finish(key, report)

    def _skipped_undo(self, key: ActionKey, request: ActionRequest) -> ExecutorReport | None:
        """Return the report for an undo step whose action never ran, or None for any other step.

        If other steps of the plan ran, the undo step counts as done, so that their undo follows.
        """
        if not key.undo:
            return None
        acted = [self._journal.may_have_acted(it) for it in undone_steps(request.certificate)]
        if acted[key.step] or self._conditions(request).begun_ms is None:
            return None  # The undo of a plan that has not begun is held back, since it may yet run.
        if any(acted):
            return ExecutorReport(OutcomeKind.DONE)
        return ExecutorReport(OutcomeKind.NOT_DONE, None, NOTHING_TO_UNDO)

    async def _unattended(self, action: Repair, request: ActionRequest) -> str:
        """Return why the executor refuses an action that no person has approved, or an empty string."""
        now = self._conditions(request)
        is_approved = request.certificate.body.approval != NO_DIGEST or now.by_operator
        if is_approved or self._objection_now(request, now):
            return ""
        guard = self._executor
        return (
            await guard.unattended_objection(action) if isinstance(guard, UnattendedGuard) else ""
        )

    async def _prepare(self, action: Repair, request: ActionRequest) -> str:
        """Save evidence before an action. Return why the executor refuses the plan, or an empty string."""
        may_run = not (
            self._objection_now(request, self._conditions(request)) or self._unbound(action)
        )
        if may_run and isinstance(self._executor, PlanGuard):
            certificate = request.certificate
            refusal = await self._executor.prepare(certificate.body.incident, certificate.plan)
            if refusal is not None:
                return refusal
        await self._save_evidence(action, request)
        return ""

    @contextmanager
    def _reported_if_slow(self, key: ActionKey, request: ActionRequest) -> Generator[None]:
        """Tell the ledger that the step has started if it takes long. The step never waits for that."""
        task = asyncio.create_task(self._report_start(key, request))
        try:
            yield
        finally:
            task.cancel()

    async def _report_start(self, key: ActionKey, request: ActionRequest) -> None:
        if not self._effective_policy.catalogue.allows(StepStarted):
            return  # A node is upgraded before its engine, which may not know this report.
        # The report should arrive before the plan expires, when the agents would give up.
        expiry_ms = request.certificate.body.not_after_ms
        left_s = (expiry_ms - self._clock.unix_ms()) / 1_000
        is_urgent = not key.undo and left_s < 2 * self.slow_after_s
        await asyncio.sleep(0 if is_urgent else self.slow_after_s)
        with suppress(Overloaded):
            await self._reporter.submit([StepStarted(Digest(key.certificate), key.step, key.undo)])
            if self._clock.unix_ms() < expiry_ms:
                self._slow_plans.append(key.certificate)

    async def _save_evidence(self, action: Repair, request: ActionRequest) -> None:
        """Save evidence if the action may run now, unless its plan could expire during the snapshot."""
        if self.before_action is None or self._unbound(action):
            return
        now = self._conditions(request)
        later = msgspec.structs.replace(now, now_ms=now.now_ms + round(2_000 * EVIDENCE_TIMEOUT_S))
        if not self._objection_now(request, now) and not self._objection_now(request, later):
            await self.before_action(request.certificate.body.incident, action)

    async def _resume(self, entry: JournalEntry) -> ExecutorReport:
        """Finish and report a plan step that the journal lists as started, and return its report."""
        if entry.report is not None:
            if entry.progress is StepProgress.FINISHED:
                await self._report(entry.key, entry.report)
            return entry.report
        if (skipped := self._skipped_undo(entry.key, entry.request)) is not None:
            return await self._finish(entry.key, skipped)
        action = dict(steps_of(entry.request))[entry.key]
        with self._reported_if_slow(entry.key, entry.request):
            report = await self._observe(entry.key, action)
            if report.outcome is OutcomeKind.NOT_DONE and self._may_still(entry):
                report = await self._perform(entry.key, action)
        return await self._finish(entry.key, report)

    def _may_still(self, entry: JournalEntry) -> bool:
        """Check whether an interrupted plan step, which is known to have had no effect, may run now."""
        if is_worker_restart(entry.request.certificate.plan):
            return False  # The worker may have recovered meanwhile.
        # The step already counted against the rate limit when its intent was recorded.
        conditions = msgspec.structs.replace(self._conditions(entry.request), recent_actions=0)
        return not self._objection_now(entry.request, conditions)

    def _effective_policy_for(self, request: ActionRequest) -> EffectivePolicy:
        """Return the policy of the epoch in which the action request ``request`` was signed.

        If that epoch is unknown, return the current policy.
        """
        epoch = request.certificate.body.epoch
        return self._policy_in(epoch)

    def _objection_now(self, request: ActionRequest, conditions: ExecutionConditions) -> str:
        if self._is_rolling(request) and self._cleared_step(request) is None:
            return NOT_CLEARED
        mode = self._effective_policy.mode(request.certificate.plan)
        if mode is Policy.AUTO and request.certificate.body.approval != NO_DIGEST:
            # The state machine required approval because this fix was new for the service. An
            # approved plan has a longer lifetime.
            mode = Policy.ASK
        return execution_objection(request, self._effective_policy.rules, conditions, mode)

    def _unbound(self, action: Repair) -> str:
        """Return an error if the settings point the action's service at an unapproved resource.

        The resource in the settings must be the one that operators applied to the fleet. Return an
        empty string if it is.
        """
        service = executing_service(action)
        spec = self._effective_policy.fleet.spec(service)
        pinned = spec.bound if spec is not None else ""
        if pinned and self.bound.get(service, "") != pinned:
            return (
                f"the resource of {service} in the settings differs from the one that "
                "was applied to the fleet"
            )
        return ""

    def _conditions(self, request: ActionRequest) -> ExecutionConditions:
        by_operator = bool(request.undo_orders) and is_operator_undo(
            request, self._epoch_configs, self._verifier
        )
        now = self._journal.conditions(request, self._clock.unix_ms(), by_operator=by_operator)
        is_slow = certificate_digest(request.certificate.body) in self._slow_plans
        cleared = self._cleared_step(request)
        is_continued = cleared is not None and bool(cleared or request.undo_orders)
        return msgspec.structs.replace(
            now, extension_ms=SLOW_STEP_MS if is_slow else 0, is_continued=is_continued
        )

    def _refuse(self, event: str, why: str) -> None:
        """Log why an action request was refused, unless the previous refusal had the same reason.

        Agents resend a request until its outcome is reported, which would flood the log.
        """
        if why != self._last_refusal:
            self._last_refusal = why
            log.warning(event, why=why)

    async def _hold(self, key: ActionKey, why: str) -> None:
        """Record in the ledger why a step is blocked.

        Each reason is recorded once, because agents resend requests. Expiry does not replace an
        earlier reason, which explains more.
        """
        previous_reason = self._held.get(key)
        if previous_reason == why or (previous_reason and why == PLAN_EXPIRED):
            return
        try:
            # Without a quorum the submission never completes, but actions that are already
            # certified must still be able to run.
            async with asyncio.timeout(HOLD_REPORT_TIMEOUT_S):
                await self._reporter.submit([_build_explanation(key, why)])
        except TimeoutError:
            return
        self._held[key] = why
        while len(self._held) > MAX_HELD:
            del self._held[next(iter(self._held))]

    async def _perform(self, key: ActionKey, action: Repair) -> ExecutorReport:
        log.info("acting", certificate=key.certificate.hex()[:12], step=key.step, undo=key.undo)
        try:
            return await self._executor.perform(key, action)
        except OSError as error:
            log.warning("executor_unreachable", why=str(error))
            return await self._observe(key, action)

    async def _observe(self, key: ActionKey, action: Repair) -> ExecutorReport:
        for _ in range(OBSERVATION_TRIES):
            try:
                return await self._executor.observe(key, action)
            except OSError as error:
                log.warning("executor_unreachable", why=str(error))
                await asyncio.sleep(self._retry_s)
        return ExecutorReport(OutcomeKind.UNKNOWN, reason="the executor cannot be reached")

    async def _finish(self, key: ActionKey, report: ExecutorReport) -> ExecutorReport:
        self._journal.finish(key, report, self._clock.monotonic_ns())
        log.info("acted", step=key.step, outcome=str(report.outcome), why=report.reason)
        await self._report(key, report)
        return report

    async def _report(self, key: ActionKey, report: ExecutorReport) -> None:
        certificate = Digest(key.certificate)
        operation: Operation
        if key.undo:
            operation = UndoStepExecuted(certificate, key.step, report.outcome)
        else:
            operation = StepExecuted(certificate, key.step, report.outcome, report.process_instance)
        operations: list[Operation] = [operation]
        if report.reason and report.outcome is not OutcomeKind.DONE:
            # The reason goes first, so that the events that the report causes include it.
            operations.insert(0, _build_explanation(key, report.reason))
        await self._reporter.submit(operations)
        self._journal.reported(key)

    # --- Freeze: needs one operator's signature and no quorum -------------------------------------

    def freeze_or_unfreeze(self, raw: bytes) -> str:
        """Apply an operator's signed ``AutomationFrozen`` or ``AutomationUnfrozen`` command.

        Returns:
            ``frozen`` or ``thawed``, or ``refused: ...`` with the reason.
        """
        return self._switch(raw, self._apply_command)

    def catch_up(self, raw: bytes) -> str:
        """Apply the ledger's newest freeze or unfreeze command, in case this actuator missed it.

        The command may be from an earlier epoch.

        Returns:
            ``frozen`` or ``thawed``, or ``refused: ...`` with the reason.
        """
        return self._switch(raw, self._apply_missed)

    def adopt_freeze(self, raw: bytes) -> str:
        """Apply a freeze command that another actuator forwarded, unless it is outdated.

        It must be newer than the last freeze or unfreeze that this actuator applied. An operator or
        a node may have signed it.

        Returns:
            ``frozen`` or ``thawed``, or ``refused: ...`` with the reason.
        """
        return self._switch(raw, self._apply_adopted)

    def _switch(self, raw: bytes, apply: Callable[[Signed, Submission], None]) -> str:
        """Decode the freeze or unfreeze command ``raw``, pass it to ``apply``, and log the result.

        ``apply`` raises ``Malformed`` to refuse the command. Return the reply for the sender.
        """
        before = self._journal.freeze_state
        try:
            signed = decode(raw, Signed)
            submission = decode(signed.payload, Submission)
            apply(signed, submission)
        except Malformed as error:
            # Peers and the engine repeat a command, so each refusal is logged once.
            if (refused := digest_of("refused", raw, str(error).encode())) not in self._refused:
                self._refused.append(refused)
                log.warning("freeze_command_refused", why=str(error), frozen=before.frozen)
            return f"refused: {error}"
        after = self._journal.freeze_state
        answer = "frozen" if after.frozen else "thawed"
        if after != before:
            log.warning(answer, by=submission.author)
        return answer

    def _apply_command(self, signed: Signed, submission: Submission) -> None:
        self._require_operator(signed, submission, self._genesis.epoch)
        match submission.operations:
            case (AutomationFrozen(),):
                self._freeze(signed, submission)
            case (AutomationUnfrozen(),):
                # The ledger keeps every unfreeze, so a replayed one must have no effect.
                if submission.epoch != self._genesis.epoch:
                    raise Malformed("the command was signed for another epoch")
                self._unfreeze(submission)
            case _:
                raise Malformed("the command is neither a freeze nor an unfreeze")

    def _apply_missed(self, signed: Signed, submission: Submission) -> None:
        match submission.operations:
            case (AutomationFrozen(),):
                # A freeze is fail-safe, so it holds even if its operator was revoked later.
                self._require_operator(signed, submission, self._known_epoch(submission))
                self._freeze(signed, submission)
            case (AutomationUnfrozen(),):
                # A revoked key could sign for an old epoch at any time, so it unfreezes nothing.
                self._require_operator(signed, submission, self._genesis.epoch)
                state = self._journal.freeze_state
                if state.frozen or submission.counter > state.counter:
                    self._unfreeze(submission)
            case _:
                raise Malformed("the command is neither a freeze nor an unfreeze")

    def _apply_adopted(self, signed: Signed, submission: Submission) -> None:
        if [type(it) for it in submission.operations] != [AutomationFrozen]:
            raise Malformed("a node can pass on a freeze, but not an unfreeze")
        node = amendments_of(self._genesis).posts.get(submission.author)
        if node is not None and node.post is EnrolledRole.EXECUTOR:
            self._require_signature(signed, submission, node.public_key)
        else:
            self._require_operator(signed, submission, self._genesis.epoch)
        # With a capped counter, a freeze from the far future would return after every unfreeze.
        if submission.counter > self._latest_counter():
            raise Malformed(f"the clock of {submission.author} is more than ten minutes ahead")
        if submission.counter > self._journal.freeze_state.counter:
            self._freeze(signed, submission)

    def _known_epoch(self, submission: Submission) -> int:
        return min(max(submission.epoch, 0), self._genesis.epoch)

    def _require_operator(self, signed: Signed, submission: Submission, epoch: int) -> None:
        epoch_config, operator = keys_and_policy_in(self._epoch_configs, epoch), submission.author
        assert epoch_config is not None, "callers pass a known epoch"
        key, amendments = epoch_config.operators.get(operator), amendments_of(epoch_config)
        is_freeze = [type(it) for it in submission.operations] == [AutomationFrozen]
        if is_freeze and operator in amendments.devices:  # A device can never unfreeze.
            key, operator = amendments.devices[operator], amendments.operator_of(operator)
        self._require_signature(signed, submission, key)
        if not self._policy_in(epoch).lets(operator, OperatorRole.RESPOND):
            raise Malformed("this operator's role does not allow the operation")

    def _require_signature(self, signed: Signed, submission: Submission, key: bytes | None) -> None:
        if key is None or submission.cluster != self._genesis.cluster:
            raise Malformed("not signed by an operator of this cluster")
        if not self._verifier.verify(key, Domain.SUBMISSION, signed.payload, signed.signature):
            raise Malformed("the signature is invalid")

    def _latest_counter(self) -> int:
        """Return the latest timestamp that a freeze or unfreeze command may carry as its counter.

        Without this limit, a freeze dated far in the future would override every later unfreeze.
        """
        return self._clock.unix_ms() + MAX_AHEAD_MS

    def _freeze(self, signed: Signed, submission: Submission) -> None:
        counter = min(submission.counter, self._latest_counter())
        if not self._journal.freeze(counter, digest_of("freeze", signed.payload), encode(signed)):
            raise Malformed("this freeze was already applied and then lifted; send a new freeze")

    def _unfreeze(self, submission: Submission) -> None:
        if submission.counter > self._latest_counter():
            raise Malformed("your clock is ahead of the actuator's; correct it and unfreeze again")
        if not self._journal.unfreeze(submission.counter):
            raise Malformed("the command is older than the latest freeze or unfreeze")


def _services_of(request: ActionRequest) -> set[str]:
    return {action.service for action in request.certificate.plan.actions}


def _build_explanation(key: ActionKey, why: str) -> StepFailureExplained:
    return StepFailureExplained(
        Digest(key.certificate), key.step, truncate_middle(why, MAX_TEXT), key.undo
    )
