"""One agent's proofs of misbehaviour by other agents, kept until the ledger has them. No I/O."""

from collections.abc import Sequence

from engine.consensus.ledger.replay import Replay
from engine.core.types import AgentId, EquivocationProven


class Accusations:
    """The pending proofs of misbehaviour, at most one for each other agent.

    Only proofs that the state machine would accept are kept. Any other would have no effect and
    would be resubmitted forever.
    """

    def __init__(self, replay: Replay) -> None:
        """Start with no proofs. New proofs are checked against the given ledger state (``replay``)."""
        self._replay = replay
        self._found: dict[AgentId, EquivocationProven] = {}
        self._in_flight: set[AgentId] = set()

    def bring(self, charge: EquivocationProven) -> None:
        """Add a proof of misbehaviour that this agent found, unless the signing key was replaced."""
        if self._counts(charge):
            self._found.setdefault(charge.culprit, charge)

    def begin_epoch(self) -> None:
        """At the start of an epoch, drop the proofs against agents whose keys have been replaced."""
        self._found = {it.culprit: it for it in self._found.values() if self._counts(it)}

    def due(self) -> Sequence[EquivocationProven]:
        """Return the proofs of misbehaviour that this agent should submit to the ledger now.

        They were found by this agent or in the ledger of an earlier epoch.
        """
        known = {**self._replay.proofs, **self._found}
        settled = self._replay.state_machine.proven | self._in_flight
        return [charge for culprit, charge in known.items() if culprit not in settled]

    def mark_submitted(self, charge: EquivocationProven) -> None:
        """Record that a proof of misbehaviour has been submitted, so that it is not submitted twice."""
        self._in_flight.add(charge.culprit)

    def ordered(self, charge: EquivocationProven) -> None:
        """Record that a proof of misbehaviour is in the ledger, where it takes effect for all agents."""
        self._in_flight.remove(charge.culprit)
        if self._found.get(charge.culprit) == charge:
            del self._found[charge.culprit]

    def _counts(self, charge: EquivocationProven) -> bool:
        state_machine = self._replay.state_machine
        return state_machine.evidence_checker(charge, state_machine.epoch_configs)
