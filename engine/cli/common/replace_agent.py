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


def replace_agent(paths: DataPaths, agent: AgentId, timeout_s: float) -> int:
    """Replace one agent of a running instance, printing each step. Return the exit code."""

    def on_progress(line: str) -> None:
        print(line, flush=True)

    run_engine_request(
        lambda: AgentReplacementRequest(paths, agent, on_progress).carry_out(timeout_s)
    )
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
        on_progress: Callable[[str], None],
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
        self._on_progress = on_progress
        self._start = start
        self._client = OperatorClient(paths)
        self._watch = watch
        self._started = self._progressed = time.monotonic()
        self._timeout_s = TIMEOUT_S
        self._key_version = self._cpu_s = self._executed = 0

    async def carry_out(self, timeout_s: float) -> ReplacementStatus:
        """Replace the agent, and return the swarm's status afterwards.

        Raises:
            CommandError: The change was rejected or timed out. The message gives its state and the next step.
        """
        self._timeout_s = timeout_s
        key_version = self._key_version = await self._start_successor()
        claimed = await self._claim(key_version)
        self._check_origin(claimed, key_version)
        before = await self._fetch_status()
        if before.public_key != claimed.public_key:
            self._on_progress(
                f"replacement {key_version} has created its key {fingerprint(claimed.public_key)}"
            )
            await self._submit(claimed)
        after = await self._until_in_office(claimed)
        self._on_progress(
            f"{self._agent} is running with a new key from epoch {after.epoch}; fault "
            f"budget {after.fault_budget}, quarantined: "
            f"{', '.join(after.quarantined) or 'none'} "
            f"({time.monotonic() - self._started:.1f} s)"
        )
        return after

    # --- Steps ------------------------------------------------------------------------------------

    async def _start_successor(self) -> int:
        if self._start is not None:
            return self._start()
        answer = await self._client.ask(
            StartSuccessorRequest(*self._client.request_header(), self._agent)
        )
        return int(msgspec.json.decode(answer, type=dict[str, int])["generation"])

    def _check_origin(self, claimed: SuccessorClaim, key_version: int) -> None:
        """Check that the engine, which passes on an isolated agent's claim, has not swapped the key."""
        if self._start is None and self._paths.is_isolated:
            key = self._paths.successor(self._agent, key_version) / "key"
            if Ed25519Signer.load(key).public_key != claimed.public_key:
                raise CommandError(
                    f"the engine presents another key than the one in {key}. Nothing was "
                    "replaced. Check whether the engine is compromised"
                )

    async def _claim(self, key_version: int) -> SuccessorClaim:
        """Wait for the replacement agent to publish its new public key, and return what it published.

        That includes a signature which proves that the agent holds the private key.
        """
        while True:
            status = await self._fetch_status()
            found = read_claim(self._paths.claim(self._agent, key_version))
            if found is not None and found.epoch == status.epoch:
                return found
            if found is not None and found.public_key == status.public_key:
                return found
            self._check_time(status, "the replacement has not created its key")
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _submit(self, claimed: SuccessorClaim) -> None:
        """Submit the agent's new key, repeating until the ledger has it. Raise ``CommandError`` if rejected."""
        submitted_s = -RESUBMIT_AFTER_S
        while True:
            status = await self._fetch_status()
            if claimed.public_key in (status.pending_key, status.public_key):
                self._on_progress(
                    f"recorded by ledger entry {status.executed}; the change takes "
                    f"effect when epoch {status.epoch} ends at entry "
                    f"{status.boundary or status.executed}"
                )
                return
            if status.objection:
                raise CommandError(f"the agents rejected the change: {status.objection}")
            if time.monotonic() - submitted_s >= RESUBMIT_AFTER_S:
                submitted_s = time.monotonic()
                command = self._client.operator.replace(
                    self._agent, claimed.public_key, claimed.signature, self._client.now_ms
                )
                await self._client.ask(
                    SubmitChangeRequest(*self._client.request_header(), command.payload)
                )
            self._check_time(
                status,
                "the change is not in the ledger yet (check that the agents have a quorum)",
            )
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _until_in_office(self, claimed: SuccessorClaim) -> ReplacementStatus:
        has_reported = False
        while True:
            status = await self._fetch_status()
            if status.public_key == claimed.public_key:
                if not has_reported:
                    self._on_progress(
                        f"epoch {status.epoch} has begun; the replacement is taking over"
                    )
                    has_reported = True
                    if self._watch is not None:
                        await self._watch.on_key_change()
                        self._progressed = time.monotonic()
                if status.ready:
                    return status
            self._check_time(
                status,
                ("the change is recorded and will still take effect (repeat this command to check)")
                if not has_reported
                else "the new key is active, but the new process is not healthy yet",
            )
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _fetch_status(self) -> ReplacementStatus:
        answer = await self._client.ask(
            ReplacementStatusRequest(*self._client.request_header(), self._agent)
        )
        return msgspec.json.decode(answer, type=ReplacementStatus)

    def _check_time(self, status: ReplacementStatus, state: str) -> None:
        now = time.monotonic()
        if self._has_progressed(status) and now < self._started + MAX_WAIT_S:
            self._progressed = now
        if now >= self._progressed + self._timeout_s:
            advice = (
                self._watch.advice
                if self._watch is not None
                else "see the agent's log in agents/ in the data directory"
            )
            raise CommandError(f"timed out replacing the agent: {state}; {advice}")

    def _has_progressed(self, status: ReplacementStatus) -> bool:
        """Check whether the agent's replacement has made progress since the last check.

        Progress means that the new process has used more CPU time, or that the ledger has advanced
        towards the pending key change.
        """
        if self._watch is None:
            return False
        # Only a new maximum counts: a process that keeps crashing starts from zero each time.
        if (cpu_s := self._watch.cpu_s(self._key_version)) >= self._cpu_s + CPU_STEP_S:
            self._cpu_s = cpu_s
            self._on_progress(f"{self._agent} is still starting ({cpu_s} s of CPU time so far)")
            return True
        executed, self._executed = self._executed, status.executed
        return bool(status.pending_key) and status.executed > executed
