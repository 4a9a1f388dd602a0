"""The incident state machine, which applies ordered operations. Deterministic, with no clock or I/O.

Every agent, the engine and the offline verifier apply the same log with this code. An operation is
either applied or ignored. Its consequences are emitted as further events, such as an opened
incident, a decided plan, a complete certificate or a finished attempt.
"""

from collections.abc import Sequence

from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.epoch_changes import Charter
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.consensus.state_machine import action_results as acting
from engine.consensus.state_machine import agent_quarantine as convicting
from engine.consensus.state_machine import (
    authority,
    closing,
    epochs,
    observations,
    operation_sizes,
    planning,
    sources,
    vote_and_approval,
)
from engine.consensus.state_machine import incident_commands as people
from engine.consensus.state_machine import incident_opening as seeing
from engine.consensus.state_machine import maintenance_windows as planned_work
from engine.consensus.state_machine import operator_commands as commanding
from engine.consensus.state_machine import service_lifecycle as lives
from engine.consensus.state_machine import state_digests as summing
from engine.consensus.state_machine import step_timeouts as elapsing
from engine.consensus.state_machine.machine_state import Contradicted, Convict, Docket, Ignored
from engine.consensus.state_machine.state import Happening
from engine.core.signing import Verifier
from engine.core.types import (
    Accepted,
    Acknowledged,
    Acted,
    ActedAlone,
    AgentId,
    Altered,
    Appointed,
    Approved,
    Arranged,
    Assessed,
    Certified,
    Cited,
    Cleared,
    Configured,
    Convicted,
    Corroborated,
    Diagnosed,
    Dismissed,
    Eased,
    Edited,
    Elapsed,
    Ended,
    Enrolled,
    EntryTimes,
    Expired,
    Explained,
    Frozen,
    Invited,
    JoinTokenCreated,
    Lapsed,
    Moved,
    NodeJoined,
    Noted,
    Opened,
    Operation,
    Outdated,
    Paused,
    Probed,
    ProbeSummary,
    Proposed,
    Recovered,
    Refused,
    Remarked,
    Replaced,
    Resumed,
    Sighted,
    Submission,
    Summed,
    TakenOver,
    Thawed,
    Told,
    Undone,
    UndoRequested,
    Upgraded,
    Warned,
    Worse,
)

Command = (
    Approved
    | Refused
    | Frozen
    | Thawed
    | TakenOver
    | Noted
    | UndoRequested
    | Acknowledged
    | Remarked
    | Ended
    | Paused
    | Resumed
)
"""The operator commands that take effect immediately rather than in the next epoch."""


def _convict_nobody(_: Convicted, _constitutions: Sequence[Genesis]) -> bool:
    return False


class Council(Docket):
    """The replicated state machine: validates each ordered operation and applies it to the state."""

    def __init__(
        self,
        genesis: Genesis,
        rules: Rules,
        manifest: Manifest,
        verifier: Verifier,
        convict: Convict = _convict_nobody,
        period: int | None = None,
    ) -> None:
        """Start at the genesis, with the policy rules and the manifest that it pins.

        ``period`` overrides the default checkpoint period.
        """
        super().__init__(genesis, rules, manifest, verifier, convict, period)

    def apply(self, sequence_number: int, submission: Submission, signed: bytes) -> list[Happening]:
        """Apply one ordered submission, already verified by consensus, and return the resulting events.

        ``signed`` is its encoded ``Signed`` form, which is kept if the actuator needs it as proof.
        Invalid operations are ignored and never raise, because the log may contain anything.
        """
        self.sequence_number = sequence_number
        self.author, self.signed = submission.author, signed
        happenings: list[Happening] = []
        for operation in submission.operations:
            happenings += self._apply_one(operation, submission)
        return happenings

    def begin(self, charter: Charter) -> list[Happening]:
        """Start the epoch of ``charter``. The previous epoch's last entry must already be applied."""
        epochs.begin(self, charter)
        return self.told()

    def _apply_one(self, operation: Operation, submission: Submission) -> list[Happening]:
        key = getattr(operation, "incident", None)
        try:
            self._require_standing(operation, submission)
            self._count(operation, submission)
        except Ignored as ignored:
            self.tell("ignored", key, operation, str(ignored))
            if isinstance(ignored, Contradicted):
                convicting.convict(self, AgentId(submission.author), str(ignored))
            return self.told()
        consequences = self.told()
        self.tell(str(operation.__struct_config__.tag), key, operation)
        return [*self.told(), *consequences]

    def _require_standing(self, operation: Operation, submission: Submission) -> None:
        """Raise ``Ignored`` for an operation that is for another cluster or epoch, unauthorized or too large."""
        genesis = self.genesis
        if (submission.cluster, submission.epoch) != (self.cluster, genesis.epoch):
            raise Ignored("of another cluster or epoch")
        if not authority.may_sign(operation, submission.author, genesis):
            raise Ignored("its author has no authority for it")
        if self.law.fold < NEWEST.fold and operation_sizes.is_later(operation, self.law.fold):
            raise Ignored("of a later format than this cluster's")
        duty = authority.duty_of(operation)
        if duty is not None and not self.law.lets(submission.author, duty):
            raise Ignored("it takes another duty than this operator has")
        if submission.author in self.convicted:
            raise Ignored("its author is convicted")
        objection = operation_sizes.objection_to(operation)
        if objection:
            raise Ignored(objection)

    def _count(self, operation: Operation, submission: Submission) -> None:  # noqa: C901 -- the authority table, row by row
        match operation:
            case Opened():
                seeing.opened(self, operation)
            case Corroborated():
                seeing.corroborated(self, operation)
            case Warned():
                seeing.warned(self, operation)
            case Diagnosed():
                planning.diagnosed(self, operation)
            case Proposed():
                planning.proposed(self, operation)
            case Assessed():
                vote_and_approval.assessed(self, operation)
            case Certified():
                vote_and_approval.certified(self, operation)
            case Acted():
                acting.acted(self, operation)
            case Undone():
                acting.undone(self, operation)
            case Explained():
                acting.explained(self, operation)
            case Worse():
                acting.worse(self, operation)
            case Recovered():
                closing.recovered(self, operation)
            case Probed():
                closing.probed(self, operation)
            case Elapsed():
                elapsing.elapsed(self, operation)
            case Convicted():
                convicting.convicted(self, operation)
            case Replaced() | Configured() | Arranged() | Appointed() | Dismissed() | Upgraded():
                epochs.changed(self, operation, submission.epoch)
            case Edited() | Enrolled() | Moved() | Invited() | Accepted() | Expired():
                epochs.changed(self, operation, submission.epoch)
            case JoinTokenCreated() | NodeJoined():
                epochs.changed(self, operation, submission.epoch)
            case Sighted():
                if self.manifest.spec(operation.service) is not None:
                    raise Ignored("it is in the fleet")
                epochs.changed(self, operation, submission.epoch)
            case Lapsed():
                planned_work.lapsed(self, operation)
            case Summed():
                summing.summed(self, operation)
            case Cited():
                sources.cited(self, operation)
            case Cleared():
                closing.try_to_close(self, sources.cleared(self, operation))
            case Eased():
                sources.eased(self, operation)
            case Outdated():
                planning.outdated(self, operation)
            case Altered():
                lives.altered(self, operation)
            case ActedAlone():
                lives.acted_alone(self, operation)
            case EntryTimes():
                observations.check_entry_times(self, operation)
            case ProbeSummary():
                observations.check_probe_summary(self, operation)
            case Told():
                pass  # It is recorded in the log but changes no state.
            case _:
                commanding.once(self, operation.command)
                self._obey(operation)

    def _obey(self, command: Command) -> None:  # noqa: C901 -- the same for people's commands
        match command:
            case Approved():
                vote_and_approval.approved(self, command)
            case Refused():
                vote_and_approval.refused(self, command)
            case UndoRequested():
                acting.undo_requested(self, command)
            case Frozen():
                commanding.frozen(self, command)
            case Thawed():
                commanding.thawed(self, command)
            case TakenOver():
                commanding.taken_over(self, command)
            case Noted():
                commanding.noted(self, command)
            case Acknowledged():
                people.acknowledged(self, command)
            case Remarked():
                people.remarked(self, command)
            case Ended():
                people.ended(self, command)
            case Paused():
                planned_work.paused(self, command)
            case Resumed():
                planned_work.resumed(self, command)
