"""The incident state machine, which applies ordered operations. Deterministic, with no clock or I/O.

Every agent, the engine and the offline verifier apply the same log with this code. An operation is
either applied or ignored. Its consequences are emitted as further events, such as an opened
incident, a decided plan, a complete certificate or a finished attempt.
"""

from collections.abc import Sequence

from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.epoch_config import EpochConfig, amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.consensus.state_machine import (
    action_results,
    agent_quarantine,
    attributes,
    authority,
    check_findings,
    closing,
    epochs,
    incident_commands,
    incident_opening,
    maintenance_windows,
    mutes,
    node_commands,
    observations,
    operation_sizes,
    operator_commands,
    plan_requests,
    planning,
    service_changes,
    service_lifecycle,
    severity,
    sources,
    state_digests,
    step_timeouts,
    vote_and_approval,
)
from engine.consensus.state_machine.machine_state import (
    EvidenceChecker,
    MachineState,
    OperationContradicted,
    OperationIgnored,
)
from engine.consensus.state_machine.state import StateEvent
from engine.core.signing import Verifier
from engine.core.types import (
    ActedWhilePartitioned,
    AgentId,
    AgentKeyReplaced,
    AssessmentExplained,
    AttemptApproved,
    AttributeReported,
    AutomationFrozen,
    AutomationUnfrozen,
    CatalogueUpgraded,
    CauseIdentified,
    CertificateSigned,
    ChangeDeclared,
    ChangeJudged,
    ChangeObserved,
    ClientAuthorized,
    CommandExpired,
    DeviceEnrolled,
    EntryTimes,
    EquivocationProven,
    EvidenceSaved,
    ExternalNoteAdded,
    FactsRecorded,
    FindingsCleared,
    FindingsRaised,
    FleetEdited,
    FleetReplaced,
    ForecastWarning,
    ImpactMeasured,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentCorroborated,
    IncidentDeclared,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentRecovered,
    IncidentTakenOver,
    IncidentWorsened,
    InvitationAccepted,
    InvitationExpired,
    JoinTokenCreated,
    KeyRevoked,
    MaintenanceEnded,
    MaintenanceStarted,
    MemberEnrolled,
    MemberMoved,
    MuteEnded,
    MuteOutlived,
    MuteStarted,
    MuteSuggested,
    NodeJoined,
    NoteAdded,
    Operation,
    OperatorInvited,
    PlanApproved,
    PlanAssessed,
    PlanOutdated,
    PlanProposed,
    PlanRejected,
    PlanRequested,
    PolicyChanged,
    ProbeSummary,
    RecoveryPrecededAction,
    RevertRequested,
    RoleGranted,
    ServiceChangeObserved,
    ServiceDiscovered,
    SeverityAssessed,
    SeveritySet,
    SloProbeReported,
    StateDigestReported,
    StepCleared,
    StepExecuted,
    StepFailureExplained,
    StepStarted,
    StepTimedOut,
    Submission,
    SymptomSourcesCited,
    SymptomSourcesCleared,
    UndoRequested,
    UndoStepExecuted,
    WorkloadsChanged,
)
from engine.observe.fleet.manifest import Manifest

Command = (
    PlanApproved
    | PlanRejected
    | AttemptApproved
    | AutomationFrozen
    | AutomationUnfrozen
    | IncidentTakenOver
    | NoteAdded
    | UndoRequested
    | IncidentAcknowledged
    | ExternalNoteAdded
    | IncidentClosedManually
    | MaintenanceStarted
    | MaintenanceEnded
    | MuteStarted
    | MuteEnded
    | ChangeDeclared
    | RevertRequested
    | IncidentDeclared
    | SeveritySet
    | PlanRequested
)
"""The operator commands that take effect immediately rather than in the next epoch."""


def _reject_all_evidence(_: EquivocationProven, _epoch_configs: Sequence[Genesis]) -> bool:
    return False


class IncidentStateMachine(MachineState):
    """The replicated state machine: validates each ordered operation and applies it to the state."""

    def __init__(
        self,
        genesis: Genesis,
        rules: Rules,
        manifest: Manifest,
        verifier: Verifier,
        evidence_checker: EvidenceChecker = _reject_all_evidence,
        period: int | None = None,
    ) -> None:
        """Create the state for an empty ledger, with the cluster's initial policy rules and fleet manifest.

        ``period`` overrides the default number of ledger entries between checkpoints.
        """
        super().__init__(genesis, rules, manifest, verifier, evidence_checker, period)

    def apply(
        self, sequence_number: int, submission: Submission, signed: bytes
    ) -> list[StateEvent]:
        """Apply one ordered submission, already verified by consensus, and return the resulting events.

        Its signed encoding (``signed``) is kept if the actuator needs that as proof. Invalid
        operations are ignored and never raise, because the log may contain anything.
        """
        self.sequence_number = sequence_number
        self.author = amendments_of(self.genesis).operator_of(submission.author)
        self.signed = signed
        events: list[StateEvent] = []
        for operation in submission.operations:
            events += self._apply_one(operation, submission)
        return events

    def begin(self, epoch_config: EpochConfig) -> list[StateEvent]:
        """Switch the state machine to a new epoch's configuration, and return the resulting events.

        The previous epoch's last entry must already be applied.
        """
        epochs.begin(self, epoch_config)
        plan_requests.start_waiting_requests(self)
        return self.drain_events()

    def _apply_one(self, operation: Operation, submission: Submission) -> list[StateEvent]:
        key = getattr(operation, "incident", None)
        try:
            self._require_admissible(operation, submission)
            self._count(operation, submission)
        except OperationIgnored as ignored:
            self.emit("ignored", key, operation, str(ignored))
            if isinstance(ignored, OperationContradicted):
                agent_quarantine.quarantine_agent(self, AgentId(submission.author), str(ignored))
            return self.drain_events()
        plan_requests.start_waiting_requests(self)
        vote_and_approval.decide_waiting_plans(self)
        consequences = self.drain_events()
        if isinstance(operation, IncidentDeclared | PlanRequested | UndoRequested):
            key = consequences[0].incident  # The author cannot know the key of a new incident.
        self.emit(str(operation.__struct_config__.tag), key, operation)
        return [*self.drain_events(), *consequences]

    def _require_admissible(self, operation: Operation, submission: Submission) -> None:
        """Raise ``OperationIgnored`` for an operation that is for another cluster or epoch, unauthorized or too large."""
        genesis = self.genesis
        if (submission.cluster, submission.epoch) != (self.cluster, genesis.epoch):
            raise OperationIgnored(
                "the operation was signed for the configuration of another cluster or epoch"
            )
        may_sign = authority.may_sign(operation, submission.author, genesis)
        if not may_sign and not node_commands.is_node_command(self, operation):
            raise OperationIgnored("the signer is not authorized for this operation")
        version = self.effective_policy.catalogue.version
        if version < NEWEST.version and operation_sizes.version_of(operation) > version:
            raise OperationIgnored("the operation needs a newer format than this cluster uses")
        role = authority.required_operator_role(operation, self.effective_policy.format_version)
        is_allowed = role is None or self.effective_policy.lets(self.author, role)
        if not is_allowed and not self.changes.revokes_own_device(self.author, operation):
            raise OperationIgnored("this operator's role does not allow the operation")
        if submission.author in self.quarantined:
            raise OperationIgnored("the signer is quarantined")
        objection = operation_sizes.size_rejection_reason(operation)
        if objection:
            raise OperationIgnored(objection)

    def _count(self, operation: Operation, submission: Submission) -> None:  # noqa: C901 -- the authority table, row by row
        match operation:
            case IncidentOpened():
                incident_opening.apply_incident_report(self, operation)
            case IncidentCorroborated():
                incident_opening.apply_corroboration(self, operation)
            case ForecastWarning():
                incident_opening.apply_forecast(self, operation)
            case IncidentDiagnosed():
                planning.apply_diagnosis(self, operation)
            case PlanProposed():
                planning.apply_proposal(self, operation)
            case PlanAssessed():
                vote_and_approval.apply_assessment(self, operation)
            case CertificateSigned():
                vote_and_approval.apply_certificate_signature(self, operation)
            case StepCleared():
                action_results.apply_clearance(self, operation)
            case StepStarted():
                action_results.apply_step_start(self, operation)
            case StepExecuted():
                action_results.apply_action_result(self, operation)
            case UndoStepExecuted():
                action_results.apply_undo_result(self, operation)
            case StepFailureExplained():
                action_results.apply_explanation(self, operation)
            case IncidentWorsened():
                action_results.apply_worse_report(self, operation)
            case IncidentRecovered():
                closing.apply_recovery_report(self, operation)
            case SloProbeReported():
                closing.apply_probe_result(self, operation)
            case StepTimedOut():
                step_timeouts.apply_timeout_report(self, operation)
            case EquivocationProven():
                agent_quarantine.apply_evidence(self, operation)
            case (
                AgentKeyReplaced()
                | PolicyChanged()
                | FleetReplaced()
                | RoleGranted()
                | KeyRevoked()
                | CatalogueUpgraded()
            ):
                epochs.apply_config_change(self, operation, submission.epoch)
            case (
                FleetEdited()
                | MemberEnrolled()
                | MemberMoved()
                | OperatorInvited()
                | InvitationAccepted()
                | InvitationExpired()
            ):
                epochs.apply_config_change(self, operation, submission.epoch)
            case (
                JoinTokenCreated()
                | NodeJoined()
                | DeviceEnrolled()
                | ClientAuthorized()
                | WorkloadsChanged()
            ):
                epochs.apply_config_change(self, operation, submission.epoch)
            case ServiceDiscovered():
                if self.manifest.spec(operation.service) is not None:
                    raise OperationIgnored("the service is already monitored")
                epochs.apply_config_change(self, operation, submission.epoch)
            case CommandExpired():
                maintenance_windows.apply_expiry_report(self, operation)
            case StateDigestReported():
                state_digests.apply_state_digest(self, operation)
            case SymptomSourcesCited():
                sources.apply_failing_sources(self, operation)
            case SymptomSourcesCleared():
                closing.try_to_close(self, sources.apply_cleared_sources(self, operation))
            case RecoveryPrecededAction():
                sources.apply_early_recovery(self, operation)
            case PlanOutdated():
                planning.apply_outdated_report(self, operation)
            case ServiceChangeObserved():
                service_lifecycle.apply_lifecycle_report(self, operation)
            case ActedWhilePartitioned():
                service_lifecycle.apply_offline_action(self, operation)
            case EntryTimes():
                observations.check_entry_times(self, operation)
            case ProbeSummary():
                observations.check_probe_summary(self, operation)
            case FindingsRaised():
                check_findings.apply_raised_findings(self, operation)
            case FindingsCleared():
                check_findings.apply_cleared_findings(self, operation)
            case CauseIdentified():
                check_findings.apply_identified_cause(self, operation)
            case ImpactMeasured():
                observations.check_impact(self, operation)
            case EvidenceSaved():
                observations.check_saved_evidence(self, operation)
            case ChangeObserved():
                service_changes.apply_observed_change(self, operation)
            case ChangeJudged():
                service_changes.apply_change_verdict(self, operation)
            case SeverityAssessed():
                severity.apply_assessed_severity(self, operation)
            case AssessmentExplained():
                plan_requests.apply_vote_reason(self, operation)
            case AttributeReported():
                attributes.apply_attribute_report(self, operation)
            case MuteSuggested():
                mutes.apply_suggestion(self, operation)
            case MuteOutlived():
                mutes.apply_outlived_report(self, operation)
            case FactsRecorded():
                pass  # It is recorded in the log but changes no state.
            case _:
                operator_commands.deduplicate_command(self, operation.command)
                self._execute_command(operation)
                if isinstance(operation, PlanApproved | AttemptApproved | PlanRequested):
                    operator_commands.keep_signed_approval(self, operation)

    def _execute_command(self, command: Command) -> None:  # noqa: C901 -- the same for people's commands
        match command:
            case PlanApproved():
                vote_and_approval.apply_approval(self, command)
            case PlanRejected():
                vote_and_approval.apply_rejection(self, command)
            case AttemptApproved():
                vote_and_approval.apply_attempt_approval(self, command)
            case UndoRequested():
                action_results.apply_undo_request(self, command)
            case AutomationFrozen():
                operator_commands.apply_freeze(self, command)
            case AutomationUnfrozen():
                operator_commands.apply_unfreeze(self, command)
            case IncidentTakenOver():
                operator_commands.apply_takeover(self, command)
            case NoteAdded():
                operator_commands.apply_note(self, command)
            case IncidentAcknowledged():
                incident_commands.apply_acknowledgement(self, command)
            case ExternalNoteAdded():
                incident_commands.apply_remark(self, command)
            case IncidentClosedManually():
                incident_commands.apply_manual_close(self, command)
            case MaintenanceStarted():
                maintenance_windows.start_maintenance(self, command)
            case MaintenanceEnded():
                maintenance_windows.end_maintenance(self, command)
            case MuteStarted():
                mutes.start_mute(self, command)
            case MuteEnded():
                mutes.end_mute(self, command)
            case ChangeDeclared():
                service_changes.apply_declared_change(self, command)
            case RevertRequested():
                service_changes.apply_revert_request(self, command)
            case IncidentDeclared():
                incident_opening.apply_declaration(self, command)
            case SeveritySet():
                severity.apply_set_severity(self, command)
            case PlanRequested():
                plan_requests.apply_plan_request(self, command)
