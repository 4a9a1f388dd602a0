"""The engine's part in replacing an agent: it starts the successor and stops the old process.

The engine makes no decisions. The operator's signed command goes into the log, the old quorum
commits it, and the next epoch's configuration says which key is valid. After a crash, the engine
recovers its state from the ledger and the successors' directories.
"""

import asyncio
import json
import os
import sys
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

import msgspec
import structlog

from engine.config.settings_digest import stored_settings_digest
from engine.consensus.clients import submission_in
from engine.consensus.cluster.agent_generations import (
    MAX_KEY_VERSIONS,
    active_key_version,
    claimed_key_versions,
    key_versions,
)
from engine.consensus.cluster.epoch_history import share_with_previous
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.operator_requests import (
    ChangeStatusRequest,
    ClusterStatusRequest,
    DescribeChangeRequest,
    DeviceLinkRequest,
    IncidentStatusRequest,
    OperatorRequest,
    PolicyStatus,
    PolicyStatusRequest,
    ReadOnlyCommandRequest,
    ReplacementStatus,
    ReplacementStatusRequest,
    StartSuccessorRequest,
    SubmitChangeRequest,
    SwitchReleaseRequest,
    read_operator_request,
)
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.effects import EpochStartProof
from engine.consensus.epoch_proof import next_committee
from engine.consensus.ledger.epoch_file import (
    add_epoch_proof,
    read_unverified_epoch_proofs,
    read_verified_epoch_proofs,
    write_epoch_proofs,
)
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine import StateEvent
from engine.core.clock import Clock
from engine.core.codec import Malformed, decode
from engine.core.paths import DataPaths
from engine.core.process.disk_space import RetriedWrites
from engine.core.process.release import release_on_disk, release_running, request_restart
from engine.core.process.supervisor import Child, Supervisor
from engine.core.signing import Verifier
from engine.core.types import (
    AgentId,
    AgentKeyReplaced,
    AuthorId,
    CommandId,
    OperatorRole,
    PolicyChanged,
    Submission,
)
from engine.outputs.web.address import web_address
from engine.remediation.actuator.socket_reply import format_refusal
from engine.server.format_upgrade import backup_path
from engine.server.operators.command_outcomes import CommandOutcomeTracker
from engine.server.operators.device_links import DeviceLinks

MAIN = Path(__file__).resolve().parents[3] / "main.py"

RESTART_DELAY_S = 0.2
"""Delay before the engine restarts on request, so that its reply is sent first."""

log = structlog.get_logger()

Relay = Callable[[Submission, bytes], str]
"""A function that submits a signed submission to the log. It returns "" or the reason for refusal."""


def agent_child(paths: DataPaths, agent: AgentId, key_version: int, name: str) -> Child:
    """Return the definition of the child process that runs ``agent``, supervised under ``name``.

    ``key_version`` is 0 for the original agent and N for its Nth replacement.
    """
    argv = [
        sys.executable,
        str(MAIN),
        "serve",
        "agent",
        "--data-dir",
        str(paths.root),
        "--id",
        agent,
    ]
    if key_version:
        argv += ["--generation", str(key_version)]
    return Child(
        name, argv, paths.agent_log(name), isolated_name=paths.successor(agent, key_version).name
    )


def agent_children(
    paths: DataPaths,
    agents: Sequence[AgentId],
    epoch_config: Genesis | None,
    elsewhere: Collection[AuthorId],
) -> list[Child]:
    """Return the child processes to start: each active agent, and its newest pending replacement.

    Agents that are started externally are left out, but their replacements are started here.
    """
    children = []
    for agent in agents:
        office = active_key_version(paths, agent, epoch_config) if epoch_config is not None else 0
        here = key_versions(paths, agent)
        if office in here or agent not in elsewhere:
            children.append(agent_child(paths, agent, office, agent))
        waiting = [it for it in here if it > office]
        if waiting:
            children.append(agent_child(paths, agent, waiting[-1], _waiting_name(agent)))
    return children


def _waiting_name(agent: AgentId) -> str:
    return f"{agent}.next"


class AgentReplacementManager:
    """The engine's manager for replacing agents: it starts the new processes and stops the old ones.

    It also stores new cluster configurations and answers operator requests.
    """

    def __init__(
        self,
        paths: DataPaths,
        replay: Replay,
        verifier: Verifier,
        supervisor: Supervisor,
        clock: Clock,
        relay: Relay,
    ) -> None:
        """Set up for the data directory ``paths``. ``replay`` holds the state rebuilt from its ledger."""
        self._paths = paths
        self._replay = replay
        self._verifier = verifier
        self._supervisor = supervisor
        self._clock = clock
        self._relay = relay
        self._keys = replay.state_machine.genesis.agent_keys()
        """The public keys of the processes that currently run under the agents' names."""
        self._objections: dict[AgentId, str] = {}
        self._configuring = PolicyChangeTracker(replay)
        self._fates = CommandOutcomeTracker(replay)
        self.device_links = DeviceLinks(
            lambda: replay.state_machine.genesis,
            verifier,
            clock.unix_ms,
            self._fates.outcome_of,
            lambda: web_address(paths),
        )
        self._began: list[EpochStartProof] = []
        self._committee = Committee(replay.state_machine.epoch_configs[0], verifier)
        try:
            self._began += read_verified_epoch_proofs(
                paths.epoch_configs, self._committee.genesis, verifier
            )
        except Malformed:
            for began in read_unverified_epoch_proofs(paths.epoch_configs):  # Keep the valid ones.
                self._note_beginning(began)
        if self._began:
            self._committee = Committee(self._began[-1].epoch_config, verifier)
        self._tasks: set[asyncio.Task[None]] = set()
        self.ready: Callable[[AgentId], bool] = lambda _: False
        """Returns whether an agent reports itself as healthy."""
        self.older: Callable[[], Sequence[AgentId]] = lambda: ()
        """Returns the agents whose release does not support the newest ledger format."""
        self.fault_budget: Callable[[], int] = lambda: 0
        self.writes = RetriedWrites()
        self.answer_change: Callable[[ChangeStatusRequest | DescribeChangeRequest, int], str] = (
            lambda _request, _now_ms: format_refusal("this engine has no change log")
        )
        self.answer_incident: Callable[[IncidentStatusRequest, int], object] = lambda *_: None
        """Returns the ``ControlStatus`` for a request at the given Unix time in milliseconds."""
        self.answer_client: Callable[[bytes], str | None] = lambda _: None
        """Returns the reply to an API client's request, or None for any other request."""
        self.outcome_of = self._fates.outcome_of

    # --- Log events -------------------------------------------------------------------------------

    def followed(self, events: Sequence[StateEvent]) -> None:
        """Update command outcomes and agent replacements from the events of the newest ledger entry."""
        self._configuring.followed(events)
        self._fates.followed(events)
        for event in events:
            if isinstance(event.operation, AgentKeyReplaced):
                ignored = event.kind == "ignored"
                self._objections[event.operation.agent] = event.note if ignored else ""
        self._hand_over_where_due()

    def _hand_over_where_due(self) -> None:
        """Switch replaced agents to their new processes once the epoch with the new keys has begun.

        The old processes must run until then, because their votes are needed to end the previous epoch.
        """
        epoch_config = self._replay.state_machine.genesis
        begun = self._replay.epochs.head[0] > epoch_config.base[0]
        if self._committee.epoch < epoch_config.epoch and not begun:
            return
        now = epoch_config.agent_keys()
        changed = [agent for agent, key in now.items() if key != self._keys[agent]]
        self._keys = now
        for agent in changed:
            task = asyncio.create_task(self._hand_over(agent))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _hand_over(self, agent: AgentId) -> None:
        """Stop the agent's old process, and supervise its replacement process under the agent's name."""
        log.warning("agent_replaced", agent=agent, epoch=self._replay.state_machine.genesis.epoch)
        await self._supervisor.retire(agent)
        self._supervisor.rename(_waiting_name(agent), agent)

    def on_message(self, _subject: str, payload: bytes) -> None:
        """Handle a bus message from an agent: if the message proves that a new epoch has begun, save that proof."""
        if b"began" not in payload[:16]:
            return
        try:
            began = decode(payload, EpochStartProof)
        except Malformed:
            return
        if self._note_beginning(began):
            self.writes.write(
                "charters", lambda: write_epoch_proofs(self._paths.epoch_configs, self._began)
            )
            self._hand_over_where_due()

    def _note_beginning(self, began: EpochStartProof) -> bool:
        previous = self._began[-1].epoch_config if self._began else self._committee.genesis
        try:
            self._committee = next_committee(began, self._committee)
        except FrameRejected:
            return False
        epoch_config = share_with_previous(began.epoch_config, previous)
        add_epoch_proof(self._began, EpochStartProof(epoch_config, began.proof))
        return True

    # --- Operator requests ------------------------------------------------------------------------

    def answer(self, raw: bytes) -> str:
        """Handle one signed operator request. Return one line: JSON on success, or a refusal."""
        if (reply := self.answer_client(raw)) is not None:
            return reply
        state_machine = self._replay.state_machine
        try:
            request = read_operator_request(
                raw, state_machine.genesis, self._verifier, self._clock.unix_ms()
            )
            return self._granted(request)
        except Malformed as error:
            return format_refusal(str(error))

    def _granted(self, request: OperatorRequest) -> str:  # noqa: C901 -- one case for each request
        match request:
            case StartSuccessorRequest() | SwitchReleaseRequest() if not self._governs(
                request.operator
            ):
                return format_refusal("this operator's role does not allow the operation")
            case SubmitChangeRequest():
                submission = submission_in(request.submission)
                if submission.author != request.operator:
                    return format_refusal("the submission was signed by another operator")
                why = self._relay(submission, request.submission)
                return format_refusal(why) if why else "{}"
            case ClusterStatusRequest():
                digest = stored_settings_digest(self._paths)
                backup = backup_path(
                    self._paths, self._replay.state_machine.effective_policy.catalogue
                )
                return self._fates.policy_status(
                    request.command,
                    self.older(),
                    digest,
                    has_upgrade_backup=os.access(backup, os.F_OK),
                )
            case ChangeStatusRequest() | DescribeChangeRequest():
                return self.answer_change(request, self._clock.unix_ms())
            case IncidentStatusRequest():
                status = self.answer_incident(request, self._clock.unix_ms())
                return msgspec.json.encode(status).decode()
            case DeviceLinkRequest():
                return self.device_links.answer_operator(request)
            case SwitchReleaseRequest():
                return self._run_release(request.release)
            case ReadOnlyCommandRequest():
                return format_refusal(
                    "this socket accepts only changes: run the read-only command directly on "
                    "this host"
                )
            case PolicyStatusRequest():
                return msgspec.json.encode(self._configuring.policy_status()).decode()
            case StartSuccessorRequest() | ReplacementStatusRequest() if (
                request.agent not in self._keys
            ):
                known = ", ".join(self._keys)
                return format_refusal(f"unknown agent {request.agent!r}; the agents are: {known}")
            case StartSuccessorRequest():
                return self._start_successor(request.agent)
            case ReplacementStatusRequest():
                status_json = msgspec.json.encode(self._replacement_status(request.agent))
                return json.dumps(json.loads(status_json), separators=(",", ":"))

    def _governs(self, operator: AuthorId) -> bool:
        return self._replay.state_machine.effective_policy.lets(operator, OperatorRole.GOVERN)

    @staticmethod
    def _run_release(wanted: str) -> str:
        """Restart the engine unless it already runs the requested software release.

        If no release is given, the engine always restarts. Return the reply for the operator's client.
        """
        if release_running() == wanted:
            return '{"anew":false}'
        if wanted and release_on_disk() != wanted:
            return format_refusal(
                "the engine's host has a different release than this command; install "
                "the same release there"
            )
        log.warning("restarting", release=wanted)
        asyncio.get_running_loop().call_later(RESTART_DELAY_S, request_restart)
        return '{"anew":true}'

    def _start_successor(self, agent: AgentId) -> str:
        state_machine = self._replay.state_machine
        if state_machine.excess:
            return format_refusal(
                f"more than {state_machine.genesis.f} agents are proven Byzantine, so consensus "
                "has halted and no change can be applied; bootstrap a new swarm"
            )
        if self._paths.apart is not None:
            return format_refusal(
                f"{agent} runs on its own machine, where replacing an agent is not supported yet"
            )
        waiting = self._waiting(agent)
        if waiting == 0:
            office = active_key_version(self._paths, agent, state_machine.genesis)
            waiting = max([office, *claimed_key_versions(self._paths, agent)]) + 1
            if waiting > MAX_KEY_VERSIONS:
                return format_refusal(
                    f"{agent} has reached the limit of {MAX_KEY_VERSIONS} replacements"
                )
            child = agent_child(self._paths, agent, waiting, _waiting_name(agent))
            if not self._paths.is_isolated:  # Otherwise the launcher creates it, a moment later.
                self._paths.successor(agent, waiting).mkdir(mode=0o700)
            if all(it.name != child.name for it in self._supervisor.states):
                self._supervisor.add(child)
        self._objections.pop(agent, None)
        return f'{{"generation":{waiting}}}'

    def _waiting(self, agent: AgentId) -> int:
        """Return the generation number of the newest pending replacement for ``agent``, or 0 if none."""
        office = active_key_version(self._paths, agent, self._replay.state_machine.genesis)
        later = [it for it in key_versions(self._paths, agent) if it > office]
        return later[-1] if later else 0

    def _replacement_status(self, agent: AgentId) -> ReplacementStatus:
        state_machine, epochs = self._replay.state_machine, self._replay.epochs
        ordered = state_machine.changes.pending.get(agent)
        return ReplacementStatus(
            epoch=state_machine.genesis.epoch,
            executed=epochs.head[0],
            public_key=state_machine.genesis.agent_keys()[agent],
            boundary=epochs.boundary or 0,
            pending_key=ordered.public_key if ordered is not None else b"",
            key_version=self._waiting(agent),
            ready=self.ready(agent) and self._keys == state_machine.genesis.agent_keys(),
            quarantined=tuple(sorted(state_machine.quarantined)),
            fault_budget=self.fault_budget(),
            objection=self._objections.get(agent, ""),
        )


class PolicyChangeTracker:
    """Tracks the effective policy and the outcome of the most recent policy change."""

    def __init__(self, replay: Replay) -> None:
        """Track the policy in ``replay``, the state that is rebuilt from the ledger."""
        self._replay = replay
        self._answered, self._objection = CommandId(""), ""

    def followed(self, events: Sequence[StateEvent]) -> None:
        """Record whether a policy change in the newest ledger entry was accepted or rejected."""
        for event in events:
            if isinstance(event.operation, PolicyChanged):
                self._answered = event.operation.command
                self._objection = event.note if event.kind == "ignored" else ""

    def policy_status(self) -> PolicyStatus:
        """Return the current policy status."""
        state_machine, epochs = self._replay.state_machine, self._replay.epochs
        since = state_machine.genesis
        for epoch_config in reversed(state_machine.epoch_configs):
            if epoch_config.policy != state_machine.genesis.policy:
                break
            since = epoch_config
        return PolicyStatus(
            epoch=state_machine.genesis.epoch,
            executed=epochs.head[0],
            policy=state_machine.genesis.policy,
            rules=state_machine.rules.ordered,
            since_epoch=since.epoch,
            since_entry=since.base[0] + 1,
            pending=state_machine.changes.rules,
            boundary=epochs.boundary or 0,
            answered=self._answered,
            objection=self._objection,
        )
