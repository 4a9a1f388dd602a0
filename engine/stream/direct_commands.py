"""Verification of the operator commands that bypass the consensus log (deployments and drills).

A command must be signed by an operator for this cluster, and is valid for one minute. To prevent
replays, its counter must be higher than that of its author's previous command.
"""

from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import Malformed, decode
from engine.core.rejections import Rejection
from engine.core.signing import Domain, Verifier
from engine.core.types import AuthorId, Signed
from engine.stream.deploy_commands import DeployCommand, DeployVerb
from engine.stream.drill_commands import DrillCommand

COMMAND_TTL_MS = 60_000
"""Lifetime of a command. An older one is assumed to have been delayed on purpose."""


class DirectCommandVerifier:
    """Verifier that accepts each command only once, and only from an operator of this cluster."""

    def __init__(self, genesis: Genesis, verifier: Verifier) -> None:
        self._genesis = genesis
        self._verifier = verifier
        self._last: dict[AuthorId, int] = {}

    def follow(self, epoch_config: Genesis) -> None:
        """From now on, accept only the operator keys in the given cluster configuration."""
        self._genesis = epoch_config

    def take(self, payload: bytes, seen: str, now_ms: int) -> DeployCommand:
        """Verify and return the deployment command in ``payload``.

        Args:
            payload: An encoded ``Signed``.
            seen: The digest of the plan that the client reports as displayed.
            now_ms: The current time in Unix milliseconds.

        Raises:
            Malformed: The command is invalid, not signed by an operator, for another cluster,
                expired, replayed, or for a plan other than the displayed one.
        """
        deploy_command = self._checked(payload, DeployCommand, Domain.DEPLOYMENT, now_ms)
        if deploy_command.verb is DeployVerb.APPROVE and (
            not deploy_command.plan or deploy_command.plan != seen
        ):
            raise Malformed("the command is for a different plan than the one shown")
        self._last[deploy_command.author] = deploy_command.counter
        return deploy_command

    def take_drill(self, payload: bytes, now_ms: int) -> DrillCommand:
        """Verify the signed, encoded drill command in ``payload``, and return the decoded command.

        Raises:
            Malformed: The command is invalid, not signed by an operator, for another cluster,
                expired at the Unix time ``now_ms``, or replayed.
        """
        drill_command = self._checked(payload, DrillCommand, Domain.DRILL, now_ms)
        self._last[drill_command.author] = drill_command.counter
        return drill_command

    def _checked[DirectCommandT: (DeployCommand, DrillCommand)](
        self, payload: bytes, kind: type[DirectCommandT], domain: Domain, now_ms: int
    ) -> DirectCommandT:
        signed = decode(payload, Signed)
        command = decode(signed.payload, kind)
        key = self._genesis.operators.get(command.author)
        if key is None or not self._verifier.verify(key, domain, signed.payload, signed.signature):
            raise Malformed(Rejection.UNSIGNED.value)
        if command.cluster != self._genesis.cluster:
            raise Malformed("signed for another cluster")
        if not now_ms <= command.not_after_ms <= now_ms + 2 * COMMAND_TTL_MS:
            raise Malformed(
                "the command has expired, or the client's and the engine's clocks differ by "
                "a minute"
            )
        if command.counter <= self._last.get(command.author, 0):
            raise Malformed("the command was already received")
        return command
