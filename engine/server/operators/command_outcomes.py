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

    def followed(self, happenings: Sequence[StateEvent]) -> None:
        """Record whether each operator command in the newest ledger entry was accepted or rejected."""
        for happening in happenings:
            command = getattr(happening.operation, "command", None)
            # Later events also name the command, but only the first says whether it was accepted.
            if command is not None and command not in self._fates:
                objection = happening.note if happening.kind == "ignored" else ""
                self._fates[command] = OperatorCommandOutcome(
                    self._replay.council.genesis.epoch, objection
                )
        while len(self._fates) > MAX_OUTCOMES:
            del self._fates[next(iter(self._fates))]

    def outcome_of(self, command: CommandId) -> OperatorCommandOutcome | None:
        """Return the outcome of ``command``, or None if it is not among the ledger's recent commands."""
        return self._fates.get(command)

    def standing(
        self,
        command: CommandId,
        older: Sequence[AgentId],
        settings_digest: str = "",
        *,
        has_upgrade_backup: bool = False,
    ) -> str:
        """Return the effective configuration and the outcome of ``command``, as JSON."""
        council, epochs = self._replay.council, self._replay.epochs
        fate = self._fates.get(command)
        amendments = amendments_of(council.genesis)
        ordered, duties = amendments.fleet, amendments.duties
        standing = ClusterConfigStatus(
            epoch=council.genesis.epoch,
            executed=epochs.head[0],
            boundary=epochs.boundary or 0,
            fold=council.law.fold,
            fleet=council.manifest,
            paused={name: timed.order.until_ms for name, timed in council.planned.items()},
            older=tuple(older),
            answered=fate is not None,
            objection=fate.objection if fate else "",
            ordered_in=fate.epoch if fate else None,
            policy=council.rules.in_words(),
            results=newest_results(
                (it for it in council.memory if it.incident not in council.probation),
                REQUIRED_SUCCESSES,
                council.law,
            ),
            catalogue=encode(council.law.catalogue),
            founding=b"" if ordered is not None else encode(council.founding.fleet),
            people={it: duties.get(it, OperatorRole.GOVERN) for it in council.genesis.operators},
            invited={name: it.until_ms for name, it in amendments.invitations.items()},
            agents={it: amendments.places.get(it, "") for it in council.genesis.agent_keys()},
            posts={name: amendments.places.get(name, "") for name in amendments.posts},
            issuers=amendments.issuers,
            join_tokens=amendments.join_tokens,
            devices={
                name: EnrolledDevice(amendments.operator_of(name), key)
                for name, key in amendments.devices.items()
            },
            clients=amendments.clients,
            settings_digest=settings_digest,
            has_upgrade_backup=has_upgrade_backup,
            has_upgrade_quorum=council.genesis.n - len(older) >= council.genesis.quorum,
            node_keys={
                name: it.public_key
                for name, it in amendments.posts.items()
                if it.post is EnrolledRole.HANDS
            },
        )
        return msgspec.json.encode(standing).decode()
