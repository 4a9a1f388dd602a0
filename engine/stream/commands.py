"""Operator commands, signed on the client with the operator's key. The engine only relays them."""

from collections.abc import Callable
from pathlib import Path

import msgspec

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.genesis import read as read_genesis
from engine.consensus.ledger.epoch_file import EPOCHS_FILE_NAME, read_epoch_configs
from engine.core.codec import decode, digest_of, encode
from engine.core.ledger_texts import redact_operation
from engine.core.signing import Domain, Ed25519Signer, Ed25519Verifier, KeyFileError, Signer
from engine.core.types import (
    MAX_TEXT,
    SEVERITIES,
    AgentId,
    AgentKeyReplaced,
    AttemptApproved,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    CommandId,
    Digest,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentDeclared,
    IncidentKey,
    IncidentTakenOver,
    ManualResolution,
    NoteAdded,
    Operation,
    PlanApproved,
    PlanRejected,
    PlanRequested,
    PolicyChanged,
    RemediationPlan,
    SeveritySet,
    Signed,
    Submission,
    UndoRequested,
)
from engine.stream import deploy_commands, drill_commands
from engine.stream.deploy_commands import DeployCommand, DeployVerb
from engine.stream.direct_commands import COMMAND_TTL_MS
from engine.stream.drill_commands import DrillCommand
from engine.stream.state import IncidentRow
from engine.stream.wire import SignedCommand


class DisplayedPlan(msgspec.Struct, frozen=True):
    """The incident version and the plan that were displayed when an operator made a decision."""

    incident: IncidentKey
    version: int
    plan: str
    """The plan's digest in hexadecimal, or an empty string if there was no plan."""
    not_after_ms: int
    attempt: int = 0
    """The attempt to which an approval is bound. 0 if the ledger binds approvals to ``version``."""

    @classmethod
    def of(cls, row: IncidentRow) -> DisplayedPlan:
        """Capture the incident version and the plan that ``row`` shows."""
        attempt = row.attempt if row.approves_attempt else 0
        return cls(IncidentKey(row.key), row.version, row.plan_digest, row.not_after_ms, attempt)

    @property
    def plan_digest(self) -> Digest:
        """The hash of the displayed plan, as bytes."""
        return Digest(bytes.fromhex(self.plan))


ACKNOWLEDGEMENT_TTL_MS = 3_600_000
"""How long an acknowledgement of an incident stays valid."""


class Operator:
    """Signer of one operator's commands. Each command gets a unique, increasing number."""

    def __init__(
        self, name: AuthorId, signer: Signer, cluster: Digest, epoch: int | Callable[[], int]
    ) -> None:
        """Create the signer for the operator ``name``.

        ``epoch`` is the version number of the cluster configuration for which commands are signed,
        or a function that returns it.
        """
        self.name = name
        self._signer = signer
        self._cluster = cluster
        self._epoch = epoch
        self._counter = 0

    @classmethod
    def load(cls, key: Path, genesis: Path) -> Operator:
        """Load the operator whose private key is in the file ``key``.

        Raises:
            KeyFileError: The key is unusable or is not listed in the cluster's genesis.
            Malformed: The genesis cannot be read.
        """
        signer = Ed25519Signer.load(key)
        epoch_config = read_genesis(genesis)
        name = _name_of(signer, epoch_config, key)
        epoch_configs_path = genesis.with_name(EPOCHS_FILE_NAME)

        def newest() -> int:
            return read_epoch_configs(epoch_configs_path, epoch_config, Ed25519Verifier())[-1].epoch

        return cls(name, signer, epoch_config.cluster, newest)

    @property
    def epoch(self) -> int:
        """The version number of the cluster configuration for which commands are currently signed.

        Raises:
            Malformed: The file with the epoch configurations is corrupt.
        """
        return self._epoch if isinstance(self._epoch, int) else self._epoch()

    @property
    def signer(self) -> Signer:
        """The operator's signing key."""
        return self._signer

    @property
    def cluster(self) -> Digest:
        """The ID of the operator's cluster."""
        return self._cluster

    def approve(self, shown: DisplayedPlan, now_ms: int) -> SignedCommand:
        """Sign an approval of exactly the displayed plan, valid until that plan expires."""
        if shown.attempt:
            return self._answer(shown, now_ms, approved=True)
        command = self._next(now_ms)
        until_ms = shown.not_after_ms
        return self._signed(
            command,
            PlanApproved(command, shown.incident, shown.version, shown.plan_digest, until_ms),
            shown.plan,
        )

    def refuse(self, shown: DisplayedPlan, now_ms: int) -> SignedCommand:
        """Sign a rejection of exactly the displayed plan."""
        if shown.attempt:
            return self._answer(shown, now_ms, approved=False)
        command = self._next(now_ms)
        return self._signed(
            command,
            PlanRejected(command, shown.incident, shown.version, shown.plan_digest),
            shown.plan,
        )

    def undo(self, shown: DisplayedPlan, now_ms: int) -> SignedCommand:
        """Sign a request to undo the displayed plan after it was executed."""
        command = self._next(now_ms)
        return self._signed(
            command,
            UndoRequested(command, shown.incident, shown.version, shown.plan_digest),
            shown.plan,
        )

    def take_over(self, shown: DisplayedPlan, now_ms: int) -> SignedCommand:
        """Sign a command that takes manual control of the incident from the swarm."""
        command = self._next(now_ms)
        return self._signed(command, IncidentTakenOver(command, shown.incident, shown.version))

    def acknowledge(self, incident: IncidentKey, now_ms: int) -> SignedCommand:
        """Sign an acknowledgement of the incident, which suppresses further pages for an hour."""
        command = self._next(now_ms)
        return self._signed(
            command, IncidentAcknowledged(command, incident, now_ms + ACKNOWLEDGEMENT_TTL_MS)
        )

    def note(self, incident: IncidentKey, text: str, now_ms: int) -> SignedCommand:
        """Sign a note for the incident's record.

        Raises:
            ValueError: The text is empty or longer than ``MAX_TEXT``.
        """
        if not 0 < len(text) <= MAX_TEXT:
            raise ValueError(
                f"a note must have 1 to {MAX_TEXT} characters, but this one has {len(text)}"
            )
        command = self._next(now_ms)
        return self._signed(command, NoteAdded(command, incident, text))

    def declare(self, subject: str, severity: int, title: str, now_ms: int) -> SignedCommand:
        """Sign a command that opens an incident about the service, SLO or machine ``subject``.

        Raises:
            ValueError: The severity is not 1 to 4, or the title is empty or too long.
        """
        _require_severity(severity)
        title = " ".join(title.split())
        if not 0 < len(title) <= MAX_TEXT:
            raise ValueError(
                f"a title must have 1 to {MAX_TEXT} characters, but this one has {len(title)}"
            )
        return self.sign_command(lambda it: IncidentDeclared(it, subject, severity, title), now_ms)

    def set_severity(self, incident: IncidentKey, severity: int, now_ms: int) -> SignedCommand:
        """Sign a command that overrides the incident's severity.

        Raises:
            ValueError: The severity is not 1 to 4.
        """
        _require_severity(severity)
        return self.sign_command(lambda it: SeveritySet(it, incident, severity), now_ms)

    def close(
        self, shown: DisplayedPlan, how: ManualResolution, now_ms: int, text: str = ""
    ) -> SignedCommand:
        """Sign a command that closes the displayed incident as resolved, a false alarm or a duplicate."""
        return self.sign_command(
            lambda it: IncidentClosedManually(it, shown.incident, shown.version, how, text), now_ms
        )

    def request(self, plan: bytes, now_ms: int, incident: str = "") -> SignedCommand:
        """Sign a request to run the encoded ``plan``. The request is also the operator's approval.

        Without ``incident``, the plan goes to the open incident of its service, or to a new one.

        Raises:
            Malformed: ``plan`` is not an encoded ``RemediationPlan``.
        """
        decoded = decode(plan, RemediationPlan)
        return self.sign_command(
            lambda it: PlanRequested(it, IncidentKey(incident), decoded), now_ms
        )

    def freeze(self, now_ms: int) -> SignedCommand:
        """Sign a command that freezes all automation."""
        command = self._next(now_ms)
        return self._signed(command, AutomationFrozen(command))

    def unfreeze(self, now_ms: int) -> SignedCommand:
        """Sign a command that unfreezes automation."""
        command = self._next(now_ms)
        return self._signed(command, AutomationUnfrozen(command))

    def deploy(
        self, verb: DeployVerb, environment: str, now_ms: int, *, plan: str = "", typed: str = ""
    ) -> SignedCommand:
        """Sign a deployment command for an environment.

        ``plan`` is the hash of the deployment plan that the operator saw. ``typed`` is the
        environment name that the operator typed as a confirmation, if any.
        """
        command = self._next(now_ms)
        command_bytes = encode(
            DeployCommand(
                self._cluster,
                self.name,
                self._counter,
                verb,
                environment,
                plan,
                typed,
                now_ms + COMMAND_TTL_MS,
            )
        )
        payload = encode(Signed(command_bytes, self._signer.sign(Domain.DEPLOYMENT, command_bytes)))
        return SignedCommand(command, payload, key=command, seen=plan, about=deploy_commands.ABOUT)

    def drill(self, experiment: str, seed: int, now_ms: int) -> SignedCommand:
        """Sign a command that runs a drill experiment on the fleet."""
        command = self._next(now_ms)
        until_ms = now_ms + COMMAND_TTL_MS
        command_bytes = encode(
            DrillCommand(self._cluster, self.name, self._counter, experiment, seed, until_ms)
        )
        payload = encode(Signed(command_bytes, self._signer.sign(Domain.DRILL, command_bytes)))
        return SignedCommand(command, payload, key=command, about=drill_commands.ABOUT)

    def replace(
        self, agent: AgentId, public_key: bytes, claim: bytes, now_ms: int
    ) -> SignedCommand:
        """Sign a command that replaces ``agent``'s key with ``public_key``.

        The command includes a signature by the new key (``claim``), which proves that the agent
        holds that key.
        """
        command = self._next(now_ms)
        return self._signed(command, AgentKeyReplaced(command, agent, public_key, claim))

    def configure(self, rules: bytes, now_ms: int) -> SignedCommand:
        """Sign a command that replaces the automation policy with the encoded ``rules``.

        The policy takes effect in the next epoch (version of the cluster configuration).
        """
        command = self._next(now_ms)
        return self._signed(command, PolicyChanged(command, rules))

    def sign_command(self, make: Callable[[CommandId], Operation], now_ms: int) -> SignedCommand:
        """Sign an arbitrary operator command, which the given function builds from a new command ID."""
        command = self._next(now_ms)
        return self._signed(command, make(command))

    def _answer(self, shown: DisplayedPlan, now_ms: int, *, approved: bool) -> SignedCommand:
        command = self._next(now_ms)
        answer = AttemptApproved(
            command, shown.incident, shown.attempt, shown.plan_digest, approved
        )
        return self._signed(command, answer, shown.plan)

    def _next(self, now_ms: int) -> CommandId:
        # Using the wall clock keeps the numbers increasing across client restarts without a state
        # file.
        self._counter = max(self._counter + 1, now_ms)
        return CommandId(f"{self.name}-{self._counter}")

    def _signed(self, command: CommandId, operation: Operation, seen: str = "") -> SignedCommand:
        operations = (redact_operation(operation),)
        submission = encode(
            Submission(self._cluster, self.epoch, self.name, self._counter, operations)
        )
        signature = self._signer.sign(Domain.SUBMISSION, submission)
        return SignedCommand(command, encode(Signed(submission, signature)), key=command, seen=seen)


def _require_severity(severity: int) -> None:
    if severity not in SEVERITIES:
        raise ValueError(f"the severity is {severity}, but must be from 1 (highest) to 4")


def fingerprint(public_key: bytes) -> str:
    """Return the first 12 hexadecimal digits of a public key's hash, for users to compare keys."""
    return digest_of("fingerprint", public_key).hex()[:12]


def _name_of(signer: Signer, genesis: Genesis, key: Path) -> AuthorId:
    for name, public_key in genesis.operators.items():
        if public_key == signer.public_key:
            return name
    raise KeyFileError(
        f"{key}: cluster {genesis.name} has no operator with this key "
        f"({fingerprint(signer.public_key)}); use the key of one of its operators"
    )
