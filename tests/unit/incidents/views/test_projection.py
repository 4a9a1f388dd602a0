"""The UI state built from a real state machine, a real telemetry window and the probe's log."""

import json

import msgspec
import pytest
from hypothesis import given, reject
from hypothesis import strategies as st

from engine.consensus.cluster.policy import Automation, Rules
from engine.consensus.state_machine import IncidentStatus, StateEvent
from engine.core.codec import encode
from engine.core.process.supervisor import ProcessState
from engine.core.types import (
    Anomaly,
    AssessmentVerdict,
    AuthorId,
    AutomationFrozen,
    ChangeDeclared,
    ChangeKind,
    CommandId,
    EquivocationProven,
    FaultKind,
    ForecastWarning,
    Hypothesis,
    HypothesisEvidence,
    IncidentCorroborated,
    IncidentDeclared,
    IncidentDiagnosed,
    IncidentKey,
    IncidentOpened,
    IncidentRecovered,
    IncidentStep,
    IncidentTakenOver,
    LedgerEntry,
    NoteAdded,
    Operation,
    PlanApproved,
    Policy,
    PolicyChanged,
    ServiceName,
    SignalId,
    SignalKind,
    Vitals,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views import Projection, describe
from engine.reports.incidents.views.incident import LINGER_MS, LINGER_WITH_OTHERS_MS
from engine.reports.incidents.views.situation import open_problems
from engine.stream.state import Health, IncidentRow, ScreenState
from engine.stream.state_delta import apply, diff
from engine.stream.wire import StateSnapshot, decode_from_server, encode_message
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    COMMUNICATION,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    NOT_AFTER_MS,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    ClusterHarness,
    restart,
)
from tests.ledgers import chain_after
from tests.shop_stream import SimulatedShop

NOW_MS = 1_800_000_000_000
EVIDENCE = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LIVENESS), 4200)
DIAGNOSIS_OPERATION = IncidentDiagnosed(
    CHECKOUT,
    1,
    (Hypothesis(PAYMENTS, FaultKind.CRASH, 970, (EVIDENCE,)),),
)
PLAN_TEXT = (
    "restart payments (pid 4711, release 1.0.0); low risk; undo: none; "
    "affects gateway, orders, payments"
)


class Watched(ClusterHarness):
    """A test cluster with a projection that follows it second by second."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.projection = Projection(self.state_machine, SlidingWindow(MANIFEST))
        self.now_ms = NOW_MS
        self.chain: bytes = self.genesis.cluster

    def submit(self, author: AuthorId, *operations: Operation) -> list[StateEvent]:
        events = super().submit(author, *operations)
        number, _, signed = self.log[-1]
        entry = LedgerEntry(number, 0, (signed,), ())
        self.chain = chain_after(self.chain, entry, self.genesis.cluster, self.genesis.epoch)
        self.now_ms += 1000
        self.projection.ordered(entry, events, self.now_ms)
        return events

    @property
    def state(self) -> ScreenState:
        return self.projection.state(self.now_ms)

    @property
    def row(self) -> IncidentRow:
        row = self.state.incident
        assert row is not None
        return row

    def receive_vitals(self, *silent: str, **changes: object) -> None:
        for agent in AGENTS:
            if agent not in silent:
                vitals = Vitals(agent, 2, 7, "idle", 100, 1, 2, ready=True)
                self.projection.record_vitals(
                    msgspec.structs.replace(vitals, **changes), self.now_ms
                )


def _timeline_entries(harness: Watched) -> list[tuple[str, str, str]]:
    return [(entry.kind, entry.who, entry.text) for entry in harness.state.timeline]


def test_the_status_of_a_process_does_not_carry_over_to_its_successor() -> None:
    harness = Watched()
    harness.receive_vitals()
    once = ProcessState(DETECTION, 4711, 0, harness.now_ms - 1000)
    again = ProcessState(DETECTION, 4712, 1, harness.now_ms + 200)

    before, after = (
        harness.projection.state(harness.now_ms + 300, processes=[it]).agents[DETECTION].health
        for it in (once, again)
    )
    harness.now_ms += 1000
    harness.receive_vitals()
    later = harness.projection.state(harness.now_ms, processes=[again]).agents[DETECTION].health

    assert (before, after, later) == (Health.OK, Health.UNKNOWN, Health.OK)


def test_a_policy_change_is_described_and_shown_from_its_epoch_on() -> None:
    harness = Watched()
    harness.open()
    asks = Rules(automation=Automation(low=Policy.ASK, medium=Policy.AUTO, high=Policy.AUTO))

    harness.submit(OPERATOR, harness.configured(asks))
    before = harness.state.swarm
    harness.state_machine.begin(harness.state_machine.changes.build_next_config(bytes(32)))
    after = harness.state.swarm

    ordered = "policy low ask, medium auto, high auto, from the next epoch on"
    assert _timeline_entries(harness)[-1] == ("configured", OPERATOR, ordered)
    assert before is not None
    assert after is not None
    assert (before.epoch, before.policy) == (0, "low auto, medium auto, high auto")
    assert (after.epoch, after.policy) == (1, "low ask, medium auto, high auto")


def test_an_invalid_policy_is_described_as_such() -> None:
    words = describe(PolicyChanged(CommandId("c"), b"no rules"))

    assert words.startswith("invalid policy (")
    assert words.endswith("), from the next epoch on")


# --- the incident --------------------------------------------------------------------------------


def test_the_timeline_covers_an_incident_from_its_claim_to_its_end() -> None:
    harness = Watched()
    harness.open()
    harness.submit(DIAGNOSIS, DIAGNOSIS_OPERATION)
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    harness.certify()
    harness.act()
    harness.recover()

    seen = "orders→payments errors 90% (usually 1%)"
    assert _timeline_entries(harness) == [
        ("opened", "detection-1", seen),
        ("corroborated", "prediction-1", seen),
        ("open", "council", "confirmed by 2 agents"),
        (
            "diagnosed",
            "diagnosis-1",
            "payments crash (evidence: status of payments)",
        ),
        (
            "proposed",
            "resolution-1",
            PLAN_TEXT,
        ),
        ("assessed", "detection-1", "accept 0.80"),
        ("assessed", "diagnosis-1", "accept 0.80"),
        ("assessed", "prediction-1", "accept 0.80"),
        ("decided", "council", "accepted by 3 of 5 (3 needed, then 4 signatures)"),
        ("certificate", "council", f"{harness.row.certificate[:12]} signed by 4 of 5"),
        ("acted", "actuator", "step 1 done"),
        ("recovered", "detection-1", "the telemetry is back to normal"),
        ("recovered", "diagnosis-1", "the telemetry is back to normal"),
        ("recovered", "prediction-1", "the telemetry is back to normal"),
        ("closed", "council", "recovered"),
    ]
    assert harness.state.timeline[-1].outcome == IncidentStatus.RECOVERED
    assert harness.row.status == IncidentStatus.RECOVERED
    assert harness.row.closed_ms == harness.now_ms
    assert harness.row.opened_ms == NOW_MS + 1000


def test_an_entry_has_structured_fields_next_to_its_text() -> None:
    harness = Watched()
    harness.open()
    harness.submit(DIAGNOSIS, DIAGNOSIS_OPERATION)
    harness.propose(restart())
    harness.assess(DIAGNOSIS, AssessmentVerdict.ABSTAIN)
    harness.accept(*AGENTS[:1])
    harness.submit(OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.row.version))

    meant = {entry.kind: (entry.outcome, entry.about) for entry in harness.state.timeline}

    assert meant["opened"] == ("", ("payments", "orders"))
    assert meant["diagnosed"] == ("", ("payments",))
    assert meant["proposed"] == ("", ("payments", "gateway", "orders"))
    assert [it.outcome for it in harness.state.timeline if it.kind == "assessed"] == [
        "abstain",
        "accept",
    ]
    assert {agent.quarantined for agent in harness.state.agents.values()} == {False}


@pytest.mark.parametrize("by_two_answers", [True, False])
def test_a_quarantined_agent_is_named_in_the_entry_and_its_row(by_two_answers: bool) -> None:
    harness = Watched(evidence_checker=lambda *_: True)
    harness.open()
    harness.propose(restart())

    if by_two_answers:
        harness.assess(COMMUNICATION, AssessmentVerdict.ACCEPT)
        harness.assess(COMMUNICATION, AssessmentVerdict.REJECT)
    else:
        harness.submit(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))

    state = harness.state
    subjects = [entry.about for entry in state.timeline if entry.kind == "convicted"]
    assert subjects == [(COMMUNICATION,)]
    assert [it.id for it in state.agents.values() if it.quarantined] == [COMMUNICATION]


def test_the_row_names_the_plan_that_an_operator_would_approve() -> None:
    harness = Watched(rules=Rules(automation=Automation(low=Policy.ASK)))
    harness.open()
    harness.submit(DIAGNOSIS, DIAGNOSIS_OPERATION)
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    row = harness.row
    assert row.status == IncidentStatus.AWAITING_APPROVAL
    assert row.needs_approval
    assert (row.accepts, row.rejects, row.threshold) == (3, 0, 3)
    assert row.title == "payments crashed"
    assert row.not_after_ms == NOT_AFTER_MS
    harness.submit(
        OPERATOR,
        PlanApproved(
            harness.command(),
            CHECKOUT,
            row.version,
            bytes.fromhex(row.plan_digest),  # type: ignore[arg-type]
            row.not_after_ms,
        ),
    )
    assert harness.row.status == IncidentStatus.DECIDED
    assert not harness.row.needs_approval


def test_votes_are_shown_next_to_their_agents() -> None:
    harness = Watched()
    harness.open()
    harness.propose(restart())
    harness.assess(DETECTION)
    harness.assess(DIAGNOSIS, AssessmentVerdict.ABSTAIN)

    votes = {agent.id: agent.vote for agent in harness.state.agents.values()}

    assert votes[DETECTION] == "accept"
    assert votes[DIAGNOSIS] == "abstain"
    assert votes["resolution-1"] == ""


def test_an_ignored_operator_command_is_shown_and_a_late_agent_is_not() -> None:
    harness = Watched()
    harness.open()
    harness.submit(OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, 77))
    harness.open()

    kinds = [(kind, text) for kind, _, text in _timeline_entries(harness)]
    assert kinds[-1] == (
        "taken-over",
        "had no effect: the incident has changed: it is at version 2, not 77",
    )


def test_freezes_and_notes_appear_in_the_timeline() -> None:
    harness = Watched()
    harness.open()
    harness.submit(OPERATOR, NoteAdded(harness.command(), CHECKOUT, "on it"))
    harness.submit(OPERATOR, AutomationFrozen(harness.command()))

    assert _timeline_entries(harness)[-2:] == [
        ("noted", "alice", "on it"),
        ("frozen", "alice", "all automation is frozen"),
    ]
    assert harness.state.swarm is not None
    assert harness.state.swarm.frozen


def test_a_closed_incident_leaves_the_screen_in_the_end() -> None:
    harness = Watched()
    harness.run_to_acted(restart())
    harness.recover()

    assert harness.projection.state(harness.now_ms + LINGER_MS).incident is not None
    assert harness.projection.state(harness.now_ms + LINGER_MS + 1).incident is None


def test_an_escalated_incident_hides_neither_the_next_incident_nor_its_outcome() -> None:
    harness = Watched()
    harness.open()
    harness.submit(OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.row.version))
    assert harness.row.key == CHECKOUT
    second = IncidentKey("shop/catalog#2")
    seen = (Anomaly(SignalId(ServiceName("catalog"), SignalKind.LIVENESS), 1_000, 0, 9, 9_000),)

    harness.submit(DETECTION, IncidentOpened(second, seen))
    harness.submit(PREDICTION, IncidentCorroborated(second, seen))
    assert harness.row.key == second
    harness.submit_from_all(AGENTS[:3], IncidentRecovered(second, 1))

    assert (harness.row.key, harness.row.status) == (second, IncidentStatus.SUBSIDED)
    later = harness.projection.state(harness.now_ms + LINGER_WITH_OTHERS_MS + 1).incident
    assert later is not None
    assert later.key == CHECKOUT


def test_the_ledger_tail_chains_as_the_ledger_does() -> None:
    harness = Watched()
    harness.open()

    tail = harness.state.ledger
    assert [row.operations for row in tail] == [
        ("detection-1: opened",),
        ("prediction-1: corroborated",),
    ]
    assert tail[-1].chain == harness.chain.hex()[:12]


# --- swarm, fleet and probe ----------------------------------------------------------------------


def test_the_swarm_is_ready_once_a_quorum_has_reported() -> None:
    harness = Watched()
    assert harness.state.swarm is not None
    assert not harness.state.swarm.ready
    harness.receive_vitals("communication-1")

    swarm = harness.state.swarm
    assert swarm is not None
    assert swarm.ready
    assert (swarm.view, swarm.primary, swarm.budget) == (2, "prediction-1", 0)
    assert swarm.trace_dropped == 4
    assert harness.state.agents["communication-1"].health is Health.UNKNOWN

    harness.now_ms += 10_000
    assert any("quorum lost" in notice for notice in harness.state.notices)
    assert harness.state.agents["detection-1"].health is Health.BROKEN
    assert harness.state.agents["detection-1"].age_s == 10


def test_one_byzantine_agent_cannot_change_the_displayed_view() -> None:
    harness = Watched()
    harness.receive_vitals()
    harness.projection.record_vitals(
        Vitals(AGENTS[0], 10**9, 7, "idle", 0, 0, 0, ready=True), harness.now_ms
    )
    unknown_vitals = msgspec.structs.replace(
        Vitals(AGENTS[0], 5, 7, "idle", 0, 0, 0, ready=True), agent="mallory"
    )
    harness.projection.record_vitals(unknown_vitals, harness.now_ms)

    assert harness.state.swarm is not None
    assert harness.state.swarm.view == 2
    assert "mallory" not in harness.state.agents


def test_the_fleet_is_shown_as_the_window_sees_it() -> None:
    shop = SimulatedShop()
    window = SlidingWindow(shop.manifest)
    shop.live(20, window)
    projection = Projection(ClusterHarness().state_machine, window)
    calm = projection.state(shop.now_ms)
    shop.kill("payments")
    shop.live(8, window)
    state = projection.state(shop.now_ms)

    assert {row.health for row in calm.services.values()} == {Health.OK}
    assert calm.services["gateway"].rate > 1
    assert calm.services["gateway"].mean_ms > 0
    payments = state.services["payments"]
    assert payments.health is Health.BROKEN
    assert payments.note == "exited: signal 9"
    assert state.links["orders>payments"].errors > 0.5
    assert state.services["orders"].health is not Health.OK
    stale = projection.state(shop.now_ms + 60_000)
    assert {row.health for row in stale.services.values()} == {Health.UNKNOWN}
    assert "the engine's telemetry is stale" in stale.notices


def test_the_probe_history_is_what_the_probe_wrote() -> None:
    projection = Projection(ClusterHarness(probe=True).state_machine, SlidingWindow(MANIFEST))
    assert projection.state(NOW_MS).slo is None
    for second in range(20):
        bad = second in (12, 13, 14)
        line = {
            "monotonic_ns": second,
            "unix_ms": NOW_MS + 1000 * second,
            "good": 2 if bad else 5,
            "bad": 3 if bad else 0,
            "green": not bad,
            "first_bad_ns": None,
        }
        projection.probed(json.dumps(line).encode())
    projection.probed(b"{}")
    projection.probed(b"\xff")

    slo = projection.state(NOW_MS + 20_000).slo
    assert slo is not None
    assert slo.green
    assert slo.held_ms == 5000
    assert slo.history == (1000,) * 12 + (400,) * 3 + (1000,) * 5
    assert slo.success == pytest.approx(41 / 50)
    assert "no data from the SLO probe" in projection.state(NOW_MS + 40_000).notices


def test_the_ui_state_survives_encoding_and_deltas() -> None:
    harness = Watched()
    empty = harness.state
    harness.run_to_acted(restart())
    harness.receive_vitals()
    full = harness.state

    assert apply(empty, diff(empty, full)) == full
    snapshot = StateSnapshot(1, 1, full)
    assert decode_from_server(encode_message(snapshot)) == snapshot


def test_a_screen_at_rest_costs_nothing_but_the_time() -> None:
    harness = Watched()
    harness.run_to_acted(restart())
    harness.receive_vitals()
    before = harness.state

    after = harness.projection.state(harness.now_ms + 900)

    assert diff(before, after).only_time


# --- descriptions ---------------------------------------------------------------------------------


@given(st.from_type(Operation))  # type: ignore[arg-type]
def test_every_operation_has_a_description(operation: Operation) -> None:
    try:
        encode(operation)
    except OverflowError:
        reject()  # No ledger can contain an integer of more than 64 bits.
    assert isinstance(describe(operation), str)


@pytest.mark.parametrize("at_ms", [-(2**63), 2**63, 2**64 - 1, 2**64, -(2**70)])
def test_a_change_with_an_impossible_time_has_a_description(at_ms: int) -> None:
    change = ChangeDeclared(CommandId("c"), ServiceName("web"), ChangeKind.OTHER, "flag", at_ms)
    assert "of web (other) at an invalid time" in describe(change)


def test_attempts_without_any_plan_are_not_counted() -> None:
    harness = Watched()
    harness.open()
    harness.elapse(IncidentStep.PLAN)
    assert harness.attempt.number == 2

    harness.recover()

    texts = [text for kind, _, text in _timeline_entries(harness) if kind == "recovered"]
    assert texts[0] == "the telemetry is back to normal"


def test_the_newest_note_is_in_the_report_for_the_notifier() -> None:
    harness = Watched()
    harness.submit(OPERATOR, IncidentDeclared(harness.command(), "checkout", 2, "Odd totals"))
    for text in ("looking", "restoring the backup"):
        harness.submit(OPERATOR, NoteAdded(harness.command(), CHECKOUT, text))
    timelines = harness.projection.timelines

    (problem,), _ = open_problems(
        harness.state_machine, None, timelines.opened_ms, timelines=timelines
    )

    assert (problem.note, problem.note_entry) == ("alice: restoring the backup", 3)
    assert problem.since_ms


def test_every_open_incident_has_a_row_with_its_start_time() -> None:
    watched = Watched()
    subjects = [MANIFEST.slo.subject, *(it.name for it in MANIFEST.service)]
    for subject in subjects:
        key = watched.state_machine.next_key(subject)
        watched.submit(DETECTION, IncidentOpened(key, (ANOMALY,)))
        watched.submit(PREDICTION, IncidentCorroborated(key, (ANOMALY,)))

    rows = [watched.row, *watched.state.beside.values()]

    assert len(rows) == len(subjects) > 8
    assert all(it.opened_ms for it in rows)


@pytest.mark.parametrize(("earlier_ms", "is_listed"), [(1_000, True), (600_000, False)])
def test_a_quarantine_just_before_an_incident_is_in_its_timeline(
    earlier_ms: int, is_listed: bool
) -> None:
    harness = Watched(evidence_checker=lambda *_: True)
    harness.submit(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))
    harness.now_ms += earlier_ms
    harness.open()

    assert [it.kind for it in harness.state.timeline].count("convicted") == is_listed


def test_a_forecast_is_a_notice_until_the_fix_is_applied() -> None:
    harness, notice = (
        Watched(),
        "forecast: the file descriptor usage of payments will reach its limit",
    )
    signal = SignalId(PAYMENTS, SignalKind.FILES)
    harness.open()
    harness.submit(PREDICTION, ForecastWarning(harness.key, signal, NOW_MS, NOW_MS, NOW_MS))
    harness.decide(restart())
    harness.certify()
    assert notice in harness.state.notices

    harness.act()

    assert notice not in harness.state.notices
