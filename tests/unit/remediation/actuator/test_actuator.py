"""The actuator executes and reports each certified action once, despite crashes at any point."""

from collections.abc import Callable

import msgspec
import pytest

from engine.consensus.cluster.certificate import (
    approval_digest,
    certificate_digest,
    plan_digest,
    sign_body,
)
from engine.consensus.cluster.policy import Automation, Limits, Rules
from engine.core.codec import NO_DIGEST, encode
from engine.core.interfaces import ActionKey
from engine.core.types import (
    AttemptApproved,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    Certificate,
    CertificateBody,
    CommandId,
    DeviceEnrolled,
    FleetReplaced,
    IncidentStep,
    IncidentWorsened,
    OutcomeKind,
    Policy,
    RemediationPlan,
    RestartService,
    Signed,
    StepFailureExplained,
    UndoRequested,
)
from engine.remediation.actuator.authorization import ActionRequest
from engine.remediation.actuator.journal import StepProgress
from tests.cluster_harness import (
    ACTUATOR,
    AGENTS,
    CATALOG,
    CHECKOUT,
    DETECTION,
    MANIFEST,
    NOT_AFTER_MS,
    OPERATOR,
    OTHER_OPERATOR,
    PAYMENTS,
    ClusterHarness,
    plan_of,
    restart,
    roll_back,
    signer_of,
)
from tests.unit.remediation.actuator.fake_orchestrator import (
    FIRST,
    Killed,
    Machine,
    certify,
    undo_order,
)

DONE_ONCE = [("StepExecuted", 0, OutcomeKind.DONE)]


def good_roll_back() -> RemediationPlan:
    """Return a plan that rolls back the shop's current process instance."""
    plan = roll_back()
    (action,) = plan.actions
    return plan_of(
        msgspec.structs.replace(action, process_instance=FIRST, to_release="0.9.0"),
        service=PAYMENTS,
    )


async def test_certified_action_is_done_and_reported(machine: Machine) -> None:
    request = ActionRequest(certify(machine.harness, restart()))

    await machine.execute(request)

    assert machine.log.outcomes == DONE_ONCE
    assert machine.shop.running[PAYMENTS].pid == FIRST.pid + 1


async def test_a_resent_request_does_nothing(machine: Machine) -> None:
    request = ActionRequest(certify(machine.harness, restart()))

    for _ in range(3):
        await machine.execute(request)
        await machine.restart()

    assert machine.log.outcomes == DONE_ONCE
    assert len(machine.shop.effects) == 1


# --- crashes --------------------------------------------------------------------------------------


async def test_crash_between_intent_and_effect(machine: Machine) -> None:
    machine.shop.kill_before = True

    await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert machine.log.outcomes == DONE_ONCE
    assert len(machine.shop.effects) == 1


async def test_crash_between_effect_and_outcome(machine: Machine) -> None:
    machine.shop.kill_after = True

    await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert machine.log.outcomes == DONE_ONCE
    assert len(machine.shop.effects) == 1


async def test_crash_between_outcome_and_report(machine: Machine) -> None:
    machine.log.kill_before = True

    await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert machine.log.outcomes == DONE_ONCE
    assert len(machine.shop.effects) == 1


async def test_a_crash_after_the_report_causes_a_duplicate_report_but_no_second_action(
    machine: Machine,
) -> None:
    machine.log.kill_after = True

    await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert machine.log.outcomes == DONE_ONCE * 2
    assert len(machine.shop.effects) == 1
    assert machine.harness.act()[0].kind == "acted"
    assert machine.harness.act()[0].note == "this step was already reported"


async def test_an_intended_step_is_not_executed_after_it_expires(machine: Machine) -> None:
    machine.shop.kill_before = True
    request = ActionRequest(certify(machine.harness, restart()))
    with pytest.raises(Killed):
        await machine.actuator.execute(encode(request))

    machine.clock.now_ms = NOT_AFTER_MS
    await machine.restart()

    assert machine.log.outcomes == [("StepExecuted", 0, OutcomeKind.NOT_DONE)]
    assert not machine.shop.effects


async def test_intended_step_is_not_done_when_frozen_meanwhile(machine: Machine) -> None:
    machine.shop.kill_before = True
    request = ActionRequest(certify(machine.harness, restart()))
    with pytest.raises(Killed):
        await machine.actuator.execute(encode(request))

    machine.actuator.freeze_or_unfreeze(
        machine.harness.sign(OPERATOR, AutomationFrozen(CommandId("f")))[1]
    )
    await machine.restart()

    assert machine.log.outcomes == [("StepExecuted", 0, OutcomeKind.NOT_DONE)]
    assert not machine.shop.effects


# --- an executor that cannot be reached -----------------------------------------------------------


async def test_lost_answer_is_observed_and_not_repeated(machine: Machine) -> None:
    machine.shop.loses_answer = True

    await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert machine.log.outcomes == DONE_ONCE
    assert len(machine.shop.effects) == 1


async def test_unreachable_for_a_while_is_not_done(machine: Machine) -> None:
    machine.shop.unreachable = 5

    await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert machine.log.outcomes == [("StepExecuted", 0, OutcomeKind.NOT_DONE)]


async def test_a_permanently_unreachable_executor_gives_a_final_unknown_outcome(
    machine: Machine,
) -> None:
    machine.shop.unreachable = 1_000
    request = ActionRequest(certify(machine.harness, restart()))

    await machine.execute(request)
    machine.shop.unreachable = 0
    await machine.execute(request)

    assert machine.log.outcomes == [("StepExecuted", 0, OutcomeKind.UNKNOWN)]
    assert not machine.shop.effects


async def test_precondition_that_no_longer_holds_is_not_done(machine: Machine) -> None:
    await machine.execute(ActionRequest(certify(machine.harness, restart(pid=1))))

    assert machine.log.outcomes == [("StepExecuted", 0, OutcomeKind.NOT_DONE)]
    assert not machine.shop.effects


async def test_step_after_one_that_was_not_done_is_not_begun(machine: Machine) -> None:
    stale = RestartService(PAYMENTS, msgspec.structs.replace(FIRST, pid=1))
    live = RestartService(PAYMENTS, FIRST)

    await machine.execute(
        ActionRequest(certify(machine.harness, plan_of(stale, live, service=PAYMENTS)))
    )

    assert machine.log.outcomes == [("StepExecuted", 0, OutcomeKind.NOT_DONE)]
    assert not machine.shop.effects


# --- reasons to refuse ----------------------------------------------------------------------------


async def test_nothing_is_executed_after_the_certificate_expires(machine: Machine) -> None:
    machine.clock.now_ms = NOT_AFTER_MS

    await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert not machine.shop.effects
    assert [it.why for it in machine.log.operations] == ["the plan has expired"]


async def test_certificate_of_another_cluster_does_nothing(machine: Machine) -> None:
    await machine.execute(ActionRequest(certify(ClusterHarness(name="other"), restart())))

    assert not machine.shop.effects


async def test_rate_is_limited_over_all_incidents(machine: Machine) -> None:
    machine.rules = Rules(
        limits=Limits(actions_per_ten_minutes=1), automation=machine.rules.automation
    )
    machine.harness = ClusterHarness(machine.rules)
    machine.start()
    first = certify(machine.harness, restart())
    await machine.execute(ActionRequest(first))
    machine.harness.act(OutcomeKind.DONE)
    machine.harness.worsen()
    second = certify(machine.harness, restart("catalog"))

    for _ in range(3):
        await machine.execute(ActionRequest(second))
    assert len(machine.shop.effects) == 1
    (held,) = (it for it in machine.log.operations if isinstance(it, StepFailureExplained))
    assert held.why == "too many actions in ten minutes: the policy allows 1"
    machine.harness.submit(ACTUATOR, held)
    assert machine.harness.attempt.why_not == held.why
    # The limit clears after ten minutes. The certificate would have expired by then, so check only
    # the journal.
    later = machine.journal.conditions(ActionRequest(second), machine.clock.now_ms + 600_001)

    assert later.recent_actions == 0


async def test_an_action_that_was_not_done_does_not_count_towards_the_rate_limit(
    machine: Machine,
) -> None:
    await machine.execute(ActionRequest(certify(machine.harness, restart(pid=1))))

    assert machine.log.outcomes == [("StepExecuted", 0, OutcomeKind.NOT_DONE)]
    assert machine.journal.intended_since(0) == 0


async def test_expiry_does_not_hide_the_reason_that_blocked_an_action(machine: Machine) -> None:
    request = ActionRequest(certify(machine.harness, restart()))
    machine.actuator.freeze_or_unfreeze(
        machine.harness.sign(OPERATOR, AutomationFrozen(CommandId("f")))[1]
    )
    await machine.execute(request)

    machine.actuator.freeze_or_unfreeze(
        machine.harness.sign(OPERATOR, AutomationUnfrozen(CommandId("t")))[1]
    )
    machine.clock.now_ms = NOT_AFTER_MS
    await machine.execute(request)

    assert [it.why for it in machine.log.operations] == ["automation is frozen"]


async def test_a_new_policy_binds_the_actuator_as_soon_as_its_epoch_config_is_proven(
    machine: Machine,
) -> None:
    harness, asks = machine.harness, Rules(automation=Automation(low=Policy.ASK))
    by_old_rules = certify(harness, restart())
    harness.submit(OPERATOR, harness.configured(asks))
    epoch_config = harness.state_machine.changes.build_next_config(bytes(32))
    harness.state_machine.begin(epoch_config)
    harness.genesis = epoch_config

    machine.actuator.begin(epoch_config)
    await machine.execute(ActionRequest(by_old_rules))
    by_old_policy = msgspec.structs.replace(by_old_rules.body, epoch=1, policy=machine.rules.digest)
    await machine.execute(ActionRequest(signed_by_all(by_old_policy, restart())))
    unapproved = msgspec.structs.replace(by_old_policy, policy=asks.digest)
    await machine.execute(ActionRequest(signed_by_all(unapproved, restart())))
    assert not machine.shop.effects

    approval = AttemptApproved(harness.command(), CHECKOUT, 1, unapproved.plan, approved=True)
    approved = msgspec.structs.replace(unapproved, approval=approval_digest(approval))
    _, proof = harness.sign(OPERATOR, approval)
    await machine.execute(ActionRequest(signed_by_all(approved, restart()), approval=proof))
    assert len(machine.shop.effects) == 1


async def test_a_service_is_changed_only_through_the_executor_that_operators_configured(
    machine: Machine,
) -> None:
    harness = machine.harness
    services = tuple(
        msgspec.structs.replace(spec, bound="ordered") if spec.name == PAYMENTS else spec
        for spec in MANIFEST.service
    )
    fleet = msgspec.structs.replace(MANIFEST, service=services)
    harness.submit(OPERATOR, FleetReplaced(CommandId("fleet"), encode(fleet)))
    machine.actuator.begin(harness.begin_epoch())
    request = ActionRequest(certify(harness, restart()))

    machine.actuator.bound = {PAYMENTS: "edited since"}
    await machine.execute(request)
    assert not machine.shop.effects

    machine.actuator.bound = {PAYMENTS: "ordered"}
    await machine.execute(request)
    assert len(machine.shop.effects) == 1
    assert machine.actuator.another_fleet.is_set()


async def test_a_plan_spanning_two_nodes_does_not_run_without_a_clearance(
    machine: Machine,
) -> None:
    harness = machine.harness
    services = tuple(
        msgspec.structs.replace(spec, node="db1") if spec.name == CATALOG else spec
        for spec in MANIFEST.service
    )
    harness.submit(
        OPERATOR,
        FleetReplaced(
            CommandId("fleet"), encode(msgspec.structs.replace(MANIFEST, service=services))
        ),
    )
    machine.actuator.begin(harness.begin_epoch())
    both = (RestartService(PAYMENTS, FIRST), RestartService(CATALOG, FIRST))

    await machine.execute(ActionRequest(certify(harness, plan_of(*both, service=PAYMENTS))))

    assert not machine.shop.effects
    assert not machine.log.operations


async def test_a_plan_approved_for_lack_of_a_track_record_gets_the_approval_plan_lifetime(
    machine: Machine,
) -> None:
    harness = machine.harness
    fleet = msgspec.structs.replace(MANIFEST, earns_trust=True)
    harness.submit(OPERATOR, FleetReplaced(CommandId("fleet"), encode(fleet)))
    machine.actuator.begin(harness.begin_epoch())
    assert not machine.actuator.another_fleet.is_set(), "trust alone binds nothing to other hands"
    machine.clock.now_ms = NOT_AFTER_MS - machine.rules.plan_ttl.ask_ms
    harness.open()
    harness.decide(restart())
    harness.approve()
    harness.certify()
    certificate = harness.attempt.certificate
    unapproved = msgspec.structs.replace(certificate.body, approval=NO_DIGEST)

    await machine.execute(ActionRequest(signed_by_all(unapproved, restart())))
    await machine.execute(ActionRequest(certificate))
    assert not machine.shop.effects
    proof = harness.state_machine.signed_approvals[certificate.body.approval]
    await machine.execute(ActionRequest(certificate, approval=proof))

    assert len(machine.shop.effects) == 1


def signed_by_all(body: CertificateBody, plan: RemediationPlan) -> Certificate:
    """Return a certificate for ``body`` signed by all agents."""
    return Certificate(body, plan, {it: sign_body(body, signer_of(it)) for it in AGENTS})


async def test_older_attempt_cannot_act_after_a_newer_one(machine: Machine) -> None:
    harness = machine.harness
    withheld = certify(harness, restart())
    harness.act(OutcomeKind.NOT_DONE)
    newer = certify(harness, restart("catalog"))
    await machine.execute(ActionRequest(newer))

    await machine.execute(ActionRequest(withheld))

    assert [key.certificate for key in machine.shop.effects] == [certificate_digest(newer.body)]


async def test_a_malformed_request_does_nothing(machine: Machine) -> None:
    for raw in (b"", b"\x00", b"\xff" * 100, encode(Signed(b"", b""))):
        await machine.actuator.execute(raw)

    assert not machine.shop.effects


# --- undo -----------------------------------------------------------------------------------------


async def acted_roll_back(machine: Machine) -> ActionRequest:
    request = ActionRequest(certify(machine.harness, good_roll_back()))
    await machine.execute(request)
    machine.harness.act()
    return request


async def test_two_agents_statements_trigger_one_undo(machine: Machine) -> None:
    request = await acted_roll_back(machine)
    machine.harness.worsen()
    undo = undo_order(machine.harness, request.certificate)

    for _ in range(2):
        await machine.execute(undo)

    assert machine.log.outcomes == [*DONE_ONCE, ("UndoStepExecuted", 0, OutcomeKind.DONE)]
    assert machine.shop.running[PAYMENTS].release == FIRST.release
    assert len(machine.shop.effects) == 2


async def test_an_operators_statement_triggers_the_undo(machine: Machine) -> None:
    request = await acted_roll_back(machine)
    harness = machine.harness
    plan = plan_digest(request.certificate.plan)
    harness.submit(
        OPERATOR, UndoRequested(harness.command(), CHECKOUT, harness.incident.version, plan)
    )

    await machine.execute(undo_order(harness, request.certificate))

    assert len(machine.shop.effects) == 2


@pytest.mark.parametrize("forgery", ["one agent", "twice the same", "of another key", "garbage"])
async def test_forged_undo_requests_undo_nothing(machine: Machine, forgery: str) -> None:
    request = await acted_roll_back(machine)
    harness, other = machine.harness, ClusterHarness(name="other")
    word = IncidentWorsened(CHECKOUT, 1)
    forged = {
        "one agent": (harness.sign(DETECTION, word)[1],),
        "twice the same": (harness.sign(DETECTION, word)[1], harness.sign(DETECTION, word)[1]),
        "of another key": tuple(other.sign(agent, word)[1] for agent in AGENTS),
        "garbage": (b"", b"\x00"),
    }[forgery]

    await machine.execute(ActionRequest(request.certificate, forged))

    assert len(machine.shop.effects) == 1


async def test_statements_about_another_attempt_undo_nothing(machine: Machine) -> None:
    request = await acted_roll_back(machine)
    words = tuple(machine.harness.sign(agent, IncidentWorsened(CHECKOUT, 2))[1] for agent in AGENTS)

    await machine.execute(ActionRequest(request.certificate, words))

    assert len(machine.shop.effects) == 1


async def test_what_was_not_done_is_not_undone(machine: Machine) -> None:
    certificate = certify(machine.harness, good_roll_back())
    words = tuple(machine.harness.sign(agent, IncidentWorsened(CHECKOUT, 1))[1] for agent in AGENTS)

    await machine.execute(ActionRequest(certificate, words))

    assert not machine.shop.effects


def worsened(machine: Machine, certificate: Certificate) -> ActionRequest:
    report = IncidentWorsened(CHECKOUT, certificate.body.attempt)
    return ActionRequest(certificate, tuple(machine.harness.sign(it, report)[1] for it in AGENTS))


@pytest.mark.parametrize("crashes", [False, True])
async def test_a_refused_step_is_not_undone(machine: Machine, crashes: bool) -> None:
    certificate = certify(machine.harness, good_roll_back())
    machine.shop.running[PAYMENTS] = msgspec.structs.replace(FIRST, pid=1)
    await machine.execute(ActionRequest(certificate))
    undo = worsened(machine, certificate)
    if crashes:
        key = ActionKey(certificate_digest(certificate.body), 0, undo=True)
        machine.journal.intend(key, undo, machine.clock.now_ms, 0)
        await machine.restart()

    await machine.execute(undo)

    assert not machine.shop.effects
    assert machine.log.outcomes[1:] == [("UndoStepExecuted", 0, OutcomeKind.NOT_DONE)]


@pytest.mark.parametrize("refused", [1, 2])
async def test_only_the_steps_that_ran_are_undone(machine: Machine, refused: int) -> None:
    (action,) = good_roll_back().actions
    other = msgspec.structs.replace(action, service=CATALOG)
    stale = msgspec.structs.replace(other, process_instance=msgspec.structs.replace(FIRST, pid=1))
    # A restart has no undo. If the restart is refused, the rollback after it never starts.
    between = [RestartService(CATALOG, stale.process_instance)] if refused == 2 else []
    plan = plan_of(action, *between, stale, service=PAYMENTS)
    certificate = certify(machine.harness, plan)
    await machine.execute(ActionRequest(certificate))

    await machine.execute(worsened(machine, certificate))

    assert [(it.undo, it.step) for it in machine.shop.effects] == [(False, 0), (True, 1)]
    assert machine.shop.running[CATALOG] == FIRST
    assert machine.shop.running[PAYMENTS].release == FIRST.release


async def test_a_refused_later_action_does_not_block_an_undo(machine: Machine) -> None:
    request = await acted_roll_back(machine)
    machine.harness.elapse(IncidentStep.RECOVER)
    await machine.execute(ActionRequest(certify(machine.harness, restart())))
    assert machine.log.outcomes[-1] == ("StepExecuted", 0, OutcomeKind.NOT_DONE)

    await machine.execute(worsened(machine, request.certificate))

    assert machine.shop.running[PAYMENTS].release == FIRST.release


async def test_what_is_being_undone_is_not_done_again(machine: Machine) -> None:
    request = await acted_roll_back(machine)
    machine.harness.worsen()
    await machine.execute(undo_order(machine.harness, request.certificate))
    key = ActionKey(certificate_digest(request.certificate.body), 0)
    conditions = machine.journal.conditions(request, machine.clock.now_ms)

    await machine.execute(request)

    assert conditions.undo_begun
    assert machine.shop.effects.count(key) == 1


async def test_agents_cannot_fire_an_undo_long_after_the_action(machine: Machine) -> None:
    request = await acted_roll_back(machine)
    machine.harness.worsen()
    machine.clock.now_ms += machine.rules.plan_ttl.undo_ms + 1

    await machine.execute(undo_order(machine.harness, request.certificate))

    assert len(machine.shop.effects) == 1


async def test_undo_does_not_overwrite_a_newer_change_of_the_same_service(machine: Machine) -> None:
    request = await acted_roll_back(machine)
    harness = machine.harness
    words = tuple(harness.sign(agent, IncidentWorsened(CHECKOUT, 1))[1] for agent in AGENTS)
    harness.elapse(IncidentStep.RECOVER)
    (action,) = restart().actions
    now = machine.shop.running[PAYMENTS]
    newer = plan_of(msgspec.structs.replace(action, process_instance=now), service=PAYMENTS)
    await machine.execute(ActionRequest(certify(harness, newer)))

    await machine.execute(ActionRequest(request.certificate, words))

    assert machine.shop.running[PAYMENTS].release == "0.9.0"
    assert len(machine.shop.effects) == 2


# --- freeze ---------------------------------------------------------------------------------------


async def test_a_frozen_actuator_defers_the_action_until_unfrozen(machine: Machine) -> None:
    request = ActionRequest(certify(machine.harness, restart()))
    frozen = machine.actuator.freeze_or_unfreeze(
        machine.harness.sign(OPERATOR, AutomationFrozen(CommandId("f")))[1]
    )
    await machine.execute(request)
    assert (frozen, machine.shop.effects) == ("frozen", [])

    result = machine.actuator.freeze_or_unfreeze(
        machine.harness.sign(OPERATOR, AutomationUnfrozen(CommandId("t")))[1]
    )
    await machine.execute(request)

    assert result == "thawed"
    assert machine.log.outcomes == DONE_ONCE


async def test_freeze_survives_a_crash(machine: Machine) -> None:
    machine.actuator.freeze_or_unfreeze(
        machine.harness.sign(OPERATOR, AutomationFrozen(CommandId("f")))[1]
    )

    await machine.restart()

    assert machine.journal.frozen


async def test_freeze_between_two_steps_stops_the_second(machine: Machine) -> None:
    first = RestartService(PAYMENTS, FIRST)
    second = RestartService(PAYMENTS, msgspec.structs.replace(FIRST, pid=4712, started_ms=1_001))
    request = ActionRequest(certify(machine.harness, plan_of(first, second, service=PAYMENTS)))
    machine.log.kill_after = True
    with pytest.raises(Killed):
        await machine.actuator.execute(encode(request))
    machine.start()

    machine.actuator.freeze_or_unfreeze(
        machine.harness.sign(OPERATOR, AutomationFrozen(CommandId("f")))[1]
    )
    await machine.actuator.settle()
    await machine.execute(request)

    assert len(machine.shop.effects) == 1


def test_a_replayed_old_unfreeze_is_rejected(machine: Machine) -> None:
    submit = machine.actuator.freeze_or_unfreeze
    submit(machine.harness.sign(OPERATOR, AutomationFrozen(CommandId("f1")))[1])
    old = machine.harness.sign(OPERATOR, AutomationUnfrozen(CommandId("t1")))[1]
    submit(old)
    submit(machine.harness.sign(OPERATOR, AutomationFrozen(CommandId("f2")))[1])

    assert submit(old) == "refused: the command is older than the latest freeze or unfreeze"
    assert machine.journal.frozen


def test_a_replayed_old_freeze_is_rejected_after_an_unfreeze(machine: Machine) -> None:
    submit = machine.actuator.freeze_or_unfreeze
    old = machine.harness.sign(OPERATOR, AutomationFrozen(CommandId("f")))[1]
    submit(old)
    assert submit(old) == "frozen"
    submit(machine.harness.sign(OPERATOR, AutomationUnfrozen(CommandId("t")))[1])

    assert (
        submit(old) == "refused: this freeze was already applied and then lifted; send a new freeze"
    )
    assert not machine.journal.frozen


def test_a_freeze_applies_even_if_another_operator_has_a_higher_counter(machine: Machine) -> None:
    submit, harness = machine.actuator.freeze_or_unfreeze, machine.harness
    early = harness.sign(OTHER_OPERATOR, AutomationFrozen(CommandId("f")))[1]
    submit(harness.sign(OPERATOR, AutomationUnfrozen(CommandId("t")))[1])

    assert submit(early) == "frozen"
    assert machine.journal.frozen


def test_future_counters_can_neither_freeze_forever_nor_unfreeze_in_advance(
    machine: Machine,
) -> None:
    submit, harness = machine.actuator.freeze_or_unfreeze, machine.harness
    harness._counter = 1 << 62
    assert submit(harness.sign(OTHER_OPERATOR, AutomationFrozen(CommandId("f")))[1]) == "frozen"
    assert "clock is ahead" in submit(
        harness.sign(OTHER_OPERATOR, AutomationUnfrozen(CommandId("t1")))[1]
    )

    machine.clock.now_ms += 700_000
    harness._counter = machine.clock.now_ms
    assert submit(harness.sign(OPERATOR, AutomationUnfrozen(CommandId("t2")))[1]) == "thawed"


@pytest.mark.parametrize(
    "raw",
    [
        lambda harness: harness.sign(DETECTION, AutomationFrozen(CommandId("f")))[1],
        lambda harness: ClusterHarness(name="other").sign(
            OPERATOR, AutomationFrozen(CommandId("f"))
        )[1],
        lambda harness: harness.sign(OPERATOR, IncidentWorsened(CHECKOUT, 1))[1],
        lambda harness: harness.sign(OPERATOR)[1],
        lambda harness: b"freeze!",
    ],
    ids=["an agent", "another cluster", "no freeze", "nothing", "garbage"],
)
def test_only_operators_freeze(machine: Machine, raw: Callable[[ClusterHarness], bytes]) -> None:
    assert machine.actuator.freeze_or_unfreeze(raw(machine.harness)).startswith("refused: ")
    assert not machine.journal.frozen


def test_a_device_freezes_but_cannot_unfreeze(machine: Machine) -> None:
    harness, phone = machine.harness, AuthorId("phone")
    harness.submit(OPERATOR, DeviceEnrolled(harness.command(), phone, *harness.key_of(phone)))
    machine.actuator.begin(harness.begin_epoch())

    freeze, unfreeze = (
        machine.actuator.freeze_or_unfreeze(harness.sign(phone, kind(harness.command()))[1])
        for kind in (AutomationFrozen, AutomationUnfrozen)
    )

    assert (freeze, unfreeze) == ("frozen", "refused: not signed by an operator of this cluster")


def test_journal_keeps_progress(machine: Machine) -> None:
    certificate = certify(machine.harness, restart())
    request = ActionRequest(certificate)
    key = ActionKey(certificate_digest(certificate.body), 0)

    assert machine.journal.entry(key) is None
    machine.journal.intend(key, request, 1, 1)
    machine.start()
    (entry,) = machine.journal.unsettled()

    assert (entry.progress, entry.request, entry.report) == (StepProgress.INTENDED, request, None)
