"""Tracks the outcomes of recent operator commands, and reports the effective configuration."""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.operator_requests import ClusterConfigStatus, EnrolledDevice
from engine.consensus.cluster.trust import REQUIRED_SUCCESSES
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine import StateEvent
from engine.consensus.state_machine.incident_history import newest_results
from engine.core.codec import encode
from engine.core.types import AgentId, CommandId, EnrolledRole, OperatorRole

MAX_OUTCOMES = 256


class OperatorCommandOutcome(NamedTuple):
    """The outcome of one operator command."""

    epoch: int
    """The epoch in which the command entered the log."""
    objection: str
    """Why the command was rejected. Empty if it was accepted."""


class CommandOutcomeTracker:
    """Records the outcome of each recent operator command."""

    def __init__(self, replay: Replay) -> None:
        """Track commands in ``replay``, the state that is rebuilt from the ledger."""
        self._replay = replay
        self._fates: dict[CommandId, OperatorCommandOutcome] = {}

    def followed(self, events: Sequence[StateEvent]) -> None:
        """Record whether each operator command in the newest ledger entry was accepted or rejected."""
        for event in events:
            command = getattr(event.operation, "command", None)
            # Later events also name the command, but only the first says whether it was accepted.
            if command is not None and command not in self._fates:
                objection = event.note if event.kind == "ignored" else ""
                self._fates[command] = OperatorCommandOutcome(
                    self._replay.state_machine.genesis.epoch, objection
                )
        while len(self._fates) > MAX_OUTCOMES:
            del self._fates[next(iter(self._fates))]

    def outcome_of(self, command: CommandId) -> OperatorCommandOutcome | None:
        """Return the outcome of ``command``, or None if it is not among the ledger's recent commands."""
        return self._fates.get(command)

    def policy_status(
        self,
        command: CommandId,
        older: Sequence[AgentId],
        settings_digest: str = "",
        *,
        has_upgrade_backup: bool = False,
    ) -> str:
        """Return the effective configuration and the outcome of ``command``, as JSON."""
        state_machine, epochs = self._replay.state_machine, self._replay.epochs
        fate = self._fates.get(command)
        amendments = amendments_of(state_machine.genesis)
        ordered, roles = amendments.fleet, amendments.roles
        status = ClusterConfigStatus(
            epoch=state_machine.genesis.epoch,
            executed=epochs.head[0],
            boundary=epochs.boundary or 0,
            format_version=state_machine.effective_policy.format_version,
            fleet=state_machine.manifest,
            maintenance_until_ms={
                name: timed.order.until_ms for name, timed in state_machine.planned.items()
            },
            older=tuple(older),
            answered=fate is not None,
            objection=fate.objection if fate else "",
            ordered_in=fate.epoch if fate else None,
            policy=state_machine.rules.in_words(),
            results=newest_results(
                (it for it in state_machine.memory if it.incident not in state_machine.probation),
                REQUIRED_SUCCESSES,
                state_machine.effective_policy,
            ),
            catalogue=encode(state_machine.effective_policy.catalogue),
            bootstrap_fleet=b""
            if ordered is not None
            else encode(state_machine.bootstrap_policy.fleet),
            people={
                it: roles.get(it, OperatorRole.GOVERN) for it in state_machine.genesis.operators
            },
            invited={name: it.until_ms for name, it in amendments.invitations.items()},
            agents={it: amendments.nodes.get(it, "") for it in state_machine.genesis.agent_keys()},
            posts={name: amendments.nodes.get(name, "") for name in amendments.posts},
            issuers=amendments.issuers,
            join_tokens=amendments.join_tokens,
            devices={
                name: EnrolledDevice(amendments.operator_of(name), key)
                for name, key in amendments.devices.items()
            },
            clients=amendments.clients,
            settings_digest=settings_digest,
            has_upgrade_backup=has_upgrade_backup,
            has_upgrade_quorum=state_machine.genesis.n - len(older) >= state_machine.genesis.quorum,
            node_keys={
                name: it.public_key
                for name, it in amendments.posts.items()
                if it.post is EnrolledRole.EXECUTOR
            },
        )
        return msgspec.json.encode(status).decode()
