"""``admin replace-agent ID``: replaces an agent with a new process that has a new key.

There are four steps, and each prints its progress. The new process (the successor) creates a key
and signs proof that it holds it. The operator's signed command goes into the ledger. The current
agents end the epoch (configuration period). The successor then runs in place of the old process.

It is safe to interrupt this command. A change that is in the ledger still takes effect. Otherwise
the successor waits, and repeating the command continues from there.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import NamedTuple

import msgspec

from engine.cli import CommandError
from engine.cli.common.operator_client import (
    POLL_INTERVAL_S,
    RESUBMIT_AFTER_S,
    OperatorClient,
    run_engine_request,
)
from engine.consensus.cluster.agent_generations import SuccessorClaim, read_claim
from engine.consensus.cluster.operator_requests import (
    ReplacementStatus,
    ReplacementStatusRequest,
    StartSuccessorRequest,
    SubmitChangeRequest,
)
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.core.types import AgentId
from engine.stream.commands import fingerprint

TIMEOUT_S = 90.0
"""Default timeout. Ending an epoch takes about 130 to 190 batches, which is seconds on an idle machine."""
MAX_WAIT_S = 1_800.0
"""Upper limit on the wait for one agent, however much progress it makes."""
CPU_STEP_S = 5
"""CPU seconds that count as progress. An idle agent uses less within ``TIMEOUT_S``."""


def replace_agent(paths: DataPaths, agent: AgentId, within_s: float) -> int:
    """Replace one agent of a running instance, printing each step. Return the exit code."""

    def tell(line: str) -> None:
        print(line, flush=True)

    run_engine_request(lambda: AgentReplacementRequest(paths, agent, tell).carry_out(within_s))
    return 0


class SuccessorMonitor(NamedTuple):
    """Callbacks for tracking a replacement agent's startup, which may take minutes of ledger replay."""

    cpu_s: Callable[[int], int]
    """Returns the CPU seconds that the successor of this generation has used."""
    advice: str
    """A hint for the timeout error: where the successor's log is, and how to continue."""
    on_key_change: Callable[[], Awaitable[None]]
    """Called when the successor's key takes effect, which may be long before it is healthy."""


class AgentReplacementRequest:
    """A request to replace one agent, which is tracked until the new agent process is healthy."""

    def __init__(
        self,
        paths: DataPaths,
        agent: AgentId,
        tell: Callable[[str], None],
        start: Callable[[], int] | None = None,
        watch: SuccessorMonitor | None = None,
    ) -> None:
        """Prepare to replace ``agent``, with a callback for progress messages.

        ``start``, if given, starts the new process on another node and returns its generation
        number. If a progress monitor is given, the timeout restarts whenever the replacement makes
        progress.

        Raises:
            Malformed: The cluster's initial configuration (genesis) cannot be read.
            KeyFileError: The operator key cannot be used.
        """
        self._paths = paths
        self._agent = agent
        self._tell = tell
        self._start = start
        self._asking = OperatorClient(paths)
        self._watch = watch
        self._started = self._progressed = time.monotonic()
        self._within_s = TIMEOUT_S
        self._generation = self._cpu_s = self._executed = 0

    async def carry_out(self, within_s: float) -> ReplacementStatus:
        """Replace the agent, and return the swarm's status afterwards.

        Raises:
            CommandError: The change was rejected or timed out. The message gives its state and the next step.
        """
        self._within_s = within_s
        generation = self._generation = await self._start_successor()
        claimed = await self._claim(generation)
        self._check_origin(claimed, generation)
        before = await self._standing()
        if before.public_key != claimed.public_key:
            self._tell(
                f"replacement {generation} has created its key {fingerprint(claimed.public_key)}"
            )
            await self._order(claimed)
        after = await self._until_in_office(claimed)
        self._tell(
            f"{self._agent} is running with a new key from epoch {after.epoch}; fault "
            f"budget {after.fault_budget}, quarantined: "
            f"{', '.join(after.convicted) or 'none'} "
            f"({time.monotonic() - self._started:.1f} s)"
        )
        return after

    # --- Steps ------------------------------------------------------------------------------------

    async def _start_successor(self) -> int:
        if self._start is not None:
            return self._start()
        answer = await self._asking.ask(StartSuccessorRequest(*self._asking.wished(), self._agent))
        return int(msgspec.json.decode(answer, type=dict[str, int])["generation"])

    def _check_origin(self, claimed: SuccessorClaim, generation: int) -> None:
        """Check that the engine, which passes on an isolated agent's claim, has not swapped the key."""
        if self._start is None and self._paths.is_isolated:
            key = self._paths.successor(self._agent, generation) / "key"
            if Ed25519Signer.load(key).public_key != claimed.public_key:
                raise CommandError(
                    f"the engine presents another key than the one in {key}. Nothing was "
                    "replaced. Check whether the engine is compromised"
                )

    async def _claim(self, generation: int) -> SuccessorClaim:
        """Wait for the replacement agent to publish its new public key, and return what it published.

        That includes a signature which proves that the agent holds the private key.
        """
        while True:
            standing = await self._standing()
            found = read_claim(self._paths.claim(self._agent, generation))
            if found is not None and found.epoch == standing.epoch:
                return found
            if found is not None and found.public_key == standing.public_key:
                return found
            self._check_time(standing, "the replacement has not created its key")
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _order(self, claimed: SuccessorClaim) -> None:
        """Submit the agent's new key, repeating until the ledger has it. Raise ``CommandError`` if rejected."""
        said = -RESUBMIT_AFTER_S
        while True:
            standing = await self._standing()
            if claimed.public_key in (standing.pending_key, standing.public_key):
                self._tell(
                    f"recorded by ledger entry {standing.executed}; the change takes "
                    f"effect when epoch {standing.epoch} ends at entry "
                    f"{standing.boundary or standing.executed}"
                )
                return
            if standing.objection:
                raise CommandError(f"the agents rejected the change: {standing.objection}")
            if time.monotonic() - said >= RESUBMIT_AFTER_S:
                said = time.monotonic()
                command = self._asking.operator.replace(
                    self._agent, claimed.public_key, claimed.signature, self._asking.now_ms
                )
                await self._asking.ask(SubmitChangeRequest(*self._asking.wished(), command.payload))
            self._check_time(
                standing,
                "the change is not in the ledger yet (check that the agents have a quorum)",
            )
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _until_in_office(self, claimed: SuccessorClaim) -> ReplacementStatus:
        told = False
        while True:
            standing = await self._standing()
            if standing.public_key == claimed.public_key:
                if not told:
                    self._tell(f"epoch {standing.epoch} has begun; the replacement is taking over")
                    told = True
                    if self._watch is not None:
                        await self._watch.on_key_change()
                        self._progressed = time.monotonic()
                if standing.ready:
                    return standing
            self._check_time(
                standing,
                ("the change is recorded and will still take effect (repeat this command to check)")
                if not told
                else "the new key is active, but the new process is not healthy yet",
            )
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _standing(self) -> ReplacementStatus:
        answer = await self._asking.ask(
            ReplacementStatusRequest(*self._asking.wished(), self._agent)
        )
        return msgspec.json.decode(answer, type=ReplacementStatus)

    def _check_time(self, standing: ReplacementStatus, state: str) -> None:
        now = time.monotonic()
        if self._has_progressed(standing) and now < self._started + MAX_WAIT_S:
            self._progressed = now
        if now >= self._progressed + self._within_s:
            advice = (
                self._watch.advice
                if self._watch is not None
                else "see the agent's log in agents/ in the data directory"
            )
            raise CommandError(f"timed out replacing the agent: {state}; {advice}")

    def _has_progressed(self, standing: ReplacementStatus) -> bool:
        """Check whether the agent's replacement has made progress since the last check.

        Progress means that the new process has used more CPU time, or that the ledger has advanced
        towards the pending key change.
        """
        if self._watch is None:
            return False
        # Only a new maximum counts: a process that keeps crashing starts from zero each time.
        if (cpu_s := self._watch.cpu_s(self._generation)) >= self._cpu_s + CPU_STEP_S:
            self._cpu_s = cpu_s
            self._tell(f"{self._agent} is still starting ({cpu_s} s of CPU time so far)")
            return True
        executed, self._executed = self._executed, standing.executed
        return bool(standing.pending_key) and standing.executed > executed
