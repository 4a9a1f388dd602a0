"""Operator commands other than approvals: acknowledge, resolve manually, and maintenance windows."""

import msgspec

from engine.consensus.state_machine import IncidentStatus
from engine.core.codec import encode
from engine.core.types import (
    AuthorId,
    CommandExpired,
    CommandId,
    ExternalNoteAdded,
    FaultKind,
    FleetReplaced,
    Hypothesis,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentDiagnosed,
    IncidentKey,
    IncidentOpened,
    IncidentStep,
    MaintenanceEnded,
    MaintenanceStarted,
    ManualResolution,
    OperatorRole,
    PlanProposed,
    Policy,
    ServiceName,
    StepTimedOut,
)
from engine.observe.fleet.manifest import ServiceSpec
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    RESOLUTION,
    ClusterHarness,
    restart,
)

MAINTENANCE_ID = CommandId("pause")
NOTIFIER = AuthorId("teller")


def test_an_acknowledgement_expires_once_enough_agents_report_it() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(OPERATOR, IncidentAcknowledged(CommandId("mine"), CHECKOUT, 9_000))

    harness.submit(AGENTS[0], CommandExpired(OPERATOR, CommandId("mine")))
    assert harness.incident.acknowledged is not None
    events = harness.submit(AGENTS[1], CommandExpired(OPERATOR, CommandId("mine")))

    assert harness.incident.acknowledged is None
    assert events[-1].note == "the acknowledgement expired before the incident was resolved"


def test_a_manually_closed_incident_is_marked_ended_and_not_recovered() -> None:
    harness = ClusterHarness()
    harness.open()
    version = harness.incident.version

    harness.submit(
        OPERATOR,
        IncidentClosedManually(CommandId("end"), CHECKOUT, version, ManualResolution.FALSE_ALARM),
    )

    assert harness.status() is IncidentStatus.ENDED
    assert harness.state_machine.memory[-1].status is IncidentStatus.ENDED


def test_an_incident_cannot_be_closed_while_an_action_is_in_progress() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())

    why = harness.ignored(
        OPERATOR,
        IncidentClosedManually(
            CommandId("end"), CHECKOUT, harness.incident.version, ManualResolution.FIXED
        ),
    )

    assert why == "an action is in progress"


def test_the_notifier_may_only_acknowledge_and_add_notes() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, harness.appointed(NOTIFIER, None))
    harness.begin_epoch()
    harness.open()

    acknowledgement = IncidentAcknowledged(CommandId("a"), CHECKOUT, 9_000, "ada", "slack")
    assert harness.submit(NOTIFIER, acknowledgement)[0].kind == "acknowledged"
    noted = ExternalNoteAdded(CommandId("b"), CHECKOUT, "disk is full", "ada", "slack")
    assert harness.submit(NOTIFIER, noted)[0].kind == "remarked"
    ended = IncidentClosedManually(
        CommandId("c"), CHECKOUT, harness.incident.version, ManualResolution.FIXED
    )
    assert harness.ignored(NOTIFIER, ended) == "the signer is not authorized for this operation"


def test_an_operator_may_issue_only_the_commands_of_their_role() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, harness.appointed(NOTIFIER, OperatorRole.ANSWER))
    harness.begin_epoch()

    assert harness.ignored(NOTIFIER, MaintenanceStarted(MAINTENANCE_ID, (PAYMENTS,), 9)) == (
        "this operator's role does not allow the operation"
    )


# --- maintenance windows --------------------------------------------------------------------------


def test_no_incident_is_opened_for_a_service_under_maintenance() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, MaintenanceStarted(MAINTENANCE_ID, (PAYMENTS,), 9_000, "new disks"))

    opened = IncidentOpened(IncidentKey("shop/payments#1"), (ANOMALY,))

    assert harness.ignored(DETECTION, opened) == "the service is in a maintenance window"
    harness.submit(OPERATOR, MaintenanceEnded(CommandId("done"), (PAYMENTS,)))
    assert harness.submit(DETECTION, opened)[0].kind == "opened"


def test_an_incident_attributed_to_maintenance_is_paused() -> None:
    harness = ClusterHarness()
    harness.open()
    suspect = Hypothesis(PAYMENTS, FaultKind.CRASH, 900)
    harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (suspect,)))
    harness.submit(OPERATOR, MaintenanceStarted(MAINTENANCE_ID, (PAYMENTS,), 9_000))

    assert harness.ignored(RESOLUTION, PlanProposed(CHECKOUT, 1, restart())) == (
        "the plan acts on a service that is in a maintenance window"
    )
    assert harness.ignored(PREDICTION, StepTimedOut(CHECKOUT, 1, IncidentStep.PLAN)) == (
        "steps do not time out during a maintenance window"
    )


def test_a_plan_accepted_before_a_maintenance_window_is_decided_after_it() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(
        DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 900),))
    )
    harness.propose(restart())
    harness.submit(OPERATOR, MaintenanceStarted(MAINTENANCE_ID, (PAYMENTS,), 9_000))
    harness.accept(*AGENTS[:4])
    assert harness.status() is IncidentStatus.PROPOSED

    harness.submit(OPERATOR, MaintenanceEnded(CommandId("done"), (PAYMENTS,)))

    assert harness.status() is IncidentStatus.DECIDED


def test_a_maintenance_window_expires_once_enough_agents_report_it() -> None:
    harness = ClusterHarness()
    harness.submit(
        OPERATOR, MaintenanceStarted(MAINTENANCE_ID, (PAYMENTS, ServiceName("cart")), 9_000)
    )

    harness.submit(AGENTS[0], CommandExpired(OPERATOR, MAINTENANCE_ID))
    assert set(harness.state_machine.planned) == {"payments", "cart"}
    events = harness.submit(AGENTS[1], CommandExpired(OPERATOR, MAINTENANCE_ID))

    assert not harness.state_machine.planned
    assert events[-1].note == "payments, cart: the maintenance window has expired"


def test_only_services_of_the_fleet_can_be_put_under_maintenance() -> None:
    assert ClusterHarness().ignored(
        OPERATOR, MaintenanceStarted(MAINTENANCE_ID, (ServiceName("nobody"),), 9)
    ) == ("not a monitored service: nobody")


# --- trust ----------------------------------------------------------------------------------------


def test_a_service_can_require_approval_where_the_policy_alone_would_act() -> None:
    harness = ClusterHarness()
    services = tuple(
        msgspec.structs.replace(spec, modes={"restart-service": Policy.ASK})
        if spec.name == PAYMENTS
        else spec
        for spec in MANIFEST.service
    )
    fleet = msgspec.structs.replace(MANIFEST, service=services)
    harness.submit(OPERATOR, FleetReplaced(CommandId("trust"), encode(fleet)))
    harness.begin_epoch()
    harness.open()

    harness.decide(restart())

    assert harness.status() is IncidentStatus.AWAITING_APPROVAL


def test_a_closed_incident_records_which_repairs_helped() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.recover()

    (remembered,) = harness.state_machine.memory
    assert remembered.status is IncidentStatus.RECOVERED
    assert remembered.repairs == ((PAYMENTS, "restart-service", True),)
    harness.end_probation()
    assert harness.state_machine.records["payments restart-service"].helped == 1


def test_an_incident_about_a_service_that_leaves_the_fleet_is_escalated() -> None:
    harness = ClusterHarness()
    mailer = ServiceSpec(ServiceName("mailer"), "http", "1")
    wider = msgspec.structs.replace(MANIFEST, service=(*MANIFEST.service, mailer))
    harness.submit(OPERATOR, FleetReplaced(CommandId("wider"), encode(wider)))
    harness.begin_epoch()
    key = IncidentKey("shop/mailer#1")
    harness.submit_from_all((DETECTION, DIAGNOSIS), IncidentOpened(key, (ANOMALY,)))
    harness.submit(OPERATOR, FleetReplaced(CommandId("back"), encode(MANIFEST)))

    harness.begin_epoch()

    assert harness.state_machine.incidents[key].status is IncidentStatus.ESCALATED
