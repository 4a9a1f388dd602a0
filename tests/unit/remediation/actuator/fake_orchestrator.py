"""A small in-memory orchestrator, with fault injection for it, the disk and the actuator."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from engine.consensus.cluster.policy import DRILL_RULES, Rules
from engine.core.codec import encode
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import (
    Action,
    Certificate,
    InstanceId,
    Operation,
    OutcomeKind,
    RedeployRelease,
    RemediationPlan,
    RestartService,
    ServiceName,
    StepExecuted,
    UndoStepExecuted,
)
from engine.remediation.actuator.actuator import Actuator
from engine.remediation.actuator.authorization import ActionRequest
from engine.remediation.actuator.journal import ActionJournal
from tests.cluster_harness import MANIFEST, NOT_AFTER_MS, VERIFIER, ClusterHarness

NOW_MS = NOT_AFTER_MS - 30_000
SERVICES = tuple(service.name for service in MANIFEST.service)
FIRST = InstanceId(4711, 1_000, "1.0.0")


class Killed(BaseException):
    """Simulates SIGKILL of the actuator at this point: nothing is caught or cleaned up."""


@dataclass
class ManualClock:
    """A clock that advances only when the test moves it."""

    now_ms: int = NOW_MS

    def unix_ms(self) -> int:
        return self.now_ms

    def monotonic_ns(self) -> int:
        return self.now_ms * 1_000_000


@dataclass
class Shop:
    """A fake executor that changes a service's process instance only if the precondition holds."""

    running: dict[ServiceName, InstanceId]
    performed: dict[ActionKey, ExecutorReport] = field(default_factory=dict)
    effects: list[ActionKey] = field(default_factory=list)
    """One key for each change that really took place."""
    unreachable: int = 0
    """Number of upcoming queries and requests that get no response."""
    loses_answer: bool = False
    """Whether the next request is executed but its response is lost."""
    kill_before: bool = False
    kill_after: bool = False

    async def perform(self, key: ActionKey, action: Action) -> ExecutorReport:
        if self.kill_before:
            self.kill_before = False
            raise Killed
        self._answer()
        if key not in self.performed:
            self.performed[key] = self._change(key, action)
        if self.kill_after:
            self.kill_after = False
            raise Killed
        if self.loses_answer:
            self.loses_answer = False
            raise ConnectionResetError("the answer is lost")
        return self.performed[key]

    async def observe(self, key: ActionKey, action: Action) -> ExecutorReport:
        self._answer()
        return self.performed.get(
            key, ExecutorReport(OutcomeKind.NOT_DONE, self.running[action.service])
        )

    def _answer(self) -> None:
        if self.unreachable:
            self.unreachable -= 1
            raise ConnectionRefusedError("nobody listens")

    def _change(self, key: ActionKey, action: Action) -> ExecutorReport:
        now = self.running[action.service]
        if not isinstance(action, RedeployRelease) and action.process_instance != now:
            return ExecutorReport(
                OutcomeKind.NOT_DONE,
                now,
                "the process instance has changed since the plan was made",
            )
        release = now.release if isinstance(action, RestartService) else action.to_release
        self.effects.append(key)
        after = InstanceId(now.pid + 1, now.started_ms + 1, release)
        self.running[action.service] = after
        return ExecutorReport(OutcomeKind.DONE, after)


@dataclass
class FakeLog:
    """A fake log that receives the actuator's reports and can be unreachable."""

    operations: list[Operation] = field(default_factory=list)
    kill_before: bool = False
    kill_after: bool = False

    async def submit(self, operations: Sequence[Operation]) -> int:
        if self.kill_before:
            self.kill_before = False
            raise Killed
        self.operations += operations
        if self.kill_after:
            self.kill_after = False
            raise Killed
        return len(self.operations)

    @property
    def outcomes(self) -> list[tuple[str, int, OutcomeKind]]:
        """A short form of the reports received."""
        return [
            (type(operation).__name__, operation.step, operation.outcome)
            for operation in self.operations
            if isinstance(operation, StepExecuted | UndoStepExecuted)
        ]


def certify(harness: ClusterHarness, plan: RemediationPlan) -> Certificate:
    """Make ``harness`` decide ``plan`` and return its certificate."""
    if not harness.state_machine.open_incidents:
        harness.open()
    harness.decide(plan)
    harness.certify()
    certificate = harness.attempt.certificate
    assert certificate is not None
    return certificate


def undo_order(harness: ClusterHarness, certificate: Certificate) -> ActionRequest:
    """Return the undo request that agents send once an undo is triggered."""
    return ActionRequest(certificate, tuple(harness.attempt.undo_orders.values()))


@dataclass
class Machine:
    """An actuator that can be killed and started again on the same journal."""

    path: Path
    harness: ClusterHarness = field(default_factory=ClusterHarness)
    rules: Rules = DRILL_RULES
    clock: ManualClock = field(default_factory=ManualClock)
    log: FakeLog = field(default_factory=FakeLog)
    shop: Shop = field(default_factory=lambda: Shop(dict.fromkeys(SERVICES, FIRST)))

    def __post_init__(self) -> None:
        self.start()

    def start(self) -> None:
        """Start a new actuator from the state on disk."""
        self.journal = ActionJournal(self.path)
        self.actuator = Actuator(
            self.harness.genesis,
            self.rules,
            MANIFEST,
            VERIFIER,
            self.journal,
            self.shop,
            self.log,
            self.clock,
            retry_s=0,
        )

    async def execute(self, request: ActionRequest) -> None:
        """Send a request. If that kills the actuator, restart it and let it finish pending work."""
        try:
            await self.actuator.execute(encode(request))
        except Killed:
            await self.restart()

    async def restart(self) -> None:
        """Kill the actuator, restart it and let it finish pending work."""
        # The file is deliberately not closed, so that uncommitted writes are lost.
        self.start()
        await self.actuator.settle()
