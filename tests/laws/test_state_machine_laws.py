"""Properties of the state machine that hold for any operations in any order."""

import os
import subprocess
import sys
from collections import Counter
from enum import Enum
from functools import cache
from pathlib import Path
from random import Random
from types import NoneType, UnionType
from typing import Any, NewType, get_args, get_origin, get_type_hints

from hypothesis import given, settings
from hypothesis import strategies as st

from engine.consensus.cluster.certificate import (
    certificate_digest,
    certificate_rejection_reason,
    plan_digest,
    sign_body,
)
from engine.consensus.cluster.genesis import ACTUATOR, PROBE
from engine.consensus.cluster.policy import Automation, Limits, Rules
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
    StateEvent,
)
from engine.consensus.state_machine.authority import AUTHOR_KIND_OF
from engine.consensus.state_machine.planning import action_digest
from engine.core.codec import NO_DIGEST
from engine.core.types import (
    AssessmentVerdict,
    AttemptApproved,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    CertificateSigned,
    FaultKind,
    Hypothesis,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentRecovered,
    IncidentStep,
    IncidentTakenOver,
    IncidentWorsened,
    Operation,
    OutcomeKind,
    PlanApproved,
    PlanAssessed,
    PlanProposed,
    PlanRejected,
    Policy,
    SloProbeReported,
    StepExecuted,
    StepStarted,
    StepTimedOut,
    UndoRequested,
    UndoStepExecuted,
)
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    COMMUNICATION,
    OPERATOR,
    PAYMENTS,
    UNKNOWN_AUTHOR,
    VERIFIER,
    ClusterHarness,
    plan_of,
    restart,
    roll_back,
    signer_of,
)
from tests.guarded_examples import REVERT

AUTHORS = (*AGENTS, OPERATOR, ACTUATOR, PROBE, UNKNOWN_AUTHOR)
PLANS = (restart(), restart(pid=4712), roll_back(), restart("postgres"))
MIXED = Rules(
    automation=Automation(low=Policy.AUTO, medium=Policy.ASK, high=Policy.AUTO),
    limits=Limits(attempts=3),
)
PROPERTY_SETTINGS = settings(max_examples=40, deadline=None)


# --- arbitrary operations: of any type, with any contents -----------------------------------------


@cache
def of_type(hint: Any) -> st.SearchStrategy[Any]:
    """Return a strategy for all values that a field of this type can have on the wire."""
    plain: dict[Any, st.SearchStrategy[Any]] = {
        bool: st.booleans(),
        int: st.integers(min_value=-(1 << 63), max_value=(1 << 63) - 1),
        str: st.sampled_from([CHECKOUT, "checkout", "payments", OPERATOR]) | st.text(max_size=8),
        bytes: st.binary(max_size=40),
        NoneType: st.none(),
    }
    if isinstance(hint, NewType):
        return of_type(hint.__supertype__)
    if hint in plain:
        return plain[hint]
    if get_origin(hint) is tuple:
        return st.lists(of_type(get_args(hint)[0]), max_size=2).map(tuple)
    # ``A | B`` of msgspec Structs is a ``types.UnionType``. Other unions are ``typing.Union``.
    if isinstance(hint, UnionType) or str(get_origin(hint)) == "typing.Union":
        return st.one_of(*(of_type(part) for part in get_args(hint)))
    if issubclass(hint, Enum):
        return st.sampled_from(list(hint))
    return st.builds(hint, **{name: of_type(part) for name, part in get_type_hints(hint).items()})


arbitrary = st.one_of(*(of_type(kind) for kind in AUTHOR_KIND_OF))


@PROPERTY_SETTINGS
@given(st.lists(st.tuples(st.sampled_from(AUTHORS), st.lists(arbitrary, max_size=3)), max_size=12))
def test_no_log_entry_can_make_the_state_machine_raise(
    script: list[tuple[AuthorId, list[Operation]]],
) -> None:
    harness = ClusterHarness(probe=True)
    harness.open()

    for author, operations in script:
        events = harness.submit(author, *operations)
        assert len(events) >= len(operations)

    harness.state_machine.digest()


# --- scenarios: operations that fit the current state, from honest and dishonest authors ----------


def plausible(rng: Random, harness: ClusterHarness, author: AuthorId) -> Operation:
    """Return an operation that fits the current state, either valid or slightly wrong."""
    incidents = harness.state_machine.open_incidents
    if rng.random() < 0.02:
        incidents = list(harness.state_machine.incidents.values())
    if not incidents or rng.random() < 0.01:
        subject = rng.choice(["checkout", "payments", "redis"])
        return IncidentOpened(harness.state_machine.next_key(subject), (ANOMALY,))
    incident = rng.choice(incidents)
    if author in AGENTS:
        return agents_line(rng, incident, author)
    if author == OPERATOR:
        return operators_line(rng, harness, incident)
    body = incident.attempt.body
    name = certificate_digest(body) if body else NO_DIGEST
    if author == PROBE:
        return SloProbeReported("checkout", len(harness.log), rng.random() < 0.5, 6_000)
    if rng.random() < 0.1:
        return StepStarted(name, 0, incident.status is IncidentStatus.UNDOING)
    outcome = rng.choice([OutcomeKind.DONE] * 4 + list(OutcomeKind))
    if (incident.status is IncidentStatus.UNDOING) != (rng.random() < 0.1):
        return UndoStepExecuted(name, rng.choice([0, 0, 0, 1]), outcome)
    return StepExecuted(name, rng.choice([0, 0, 0, 1]), outcome)


def agents_line(rng: Random, incident: IncidentLifecycleState, author: AuthorId) -> Operation:
    attempt, key = incident.attempt, incident.key
    number = attempt.number - (rng.random() < 0.1)
    digest = rng.choice(list(attempt.proposals) or [NO_DIGEST])
    body = attempt.body
    if body is not None and rng.random() < 0.5:
        signature = sign_body(body, signer_of(author))
        return CertificateSigned(key, attempt.chosen or digest, certificate_digest(body), signature)
    if attempt.proposals and rng.random() < 0.5:
        verdict = rng.choice(
            [AssessmentVerdict.ACCEPT] * 5 + [AssessmentVerdict.REJECT, AssessmentVerdict.ABSTAIN]
        )
        before = attempt.proposals[digest].assessments.get(author)
        fresh = PlanAssessed(key, digest, verdict, rng.randrange(1001))
        return before if before and rng.random() < 0.98 else fresh
    lines: list[Operation] = [
        IncidentCorroborated(key, (ANOMALY,)),
        IncidentDiagnosed(key, number, (Hypothesis(PAYMENTS, FaultKind.CRASH, 900),)),
        *[PlanProposed(key, number, plan) for plan in (*PLANS, plan_of(REVERT, service=PAYMENTS))],
        *[StepTimedOut(key, number, step) for step in IncidentStep if rng.random() < 0.2],
        IncidentWorsened(key, number),
    ]
    if incident.status is IncidentStatus.ACTED:
        lines += [IncidentWorsened(key, number)] * 10
    if rng.random() < 0.04:
        return IncidentRecovered(key, number)
    return rng.choice(lines)


def operators_line(
    rng: Random, harness: ClusterHarness, incident: IncidentLifecycleState
) -> Operation:
    key, command = incident.key, harness.command()
    version = incident.version - (rng.random() < 0.1)
    plan = rng.choice([p.plan for p in incident.attempt.proposals.values()] or list(PLANS))
    lines: list[Operation] = [
        PlanApproved(command, key, version, plan_digest(plan), plan.not_after_ms),
        AttemptApproved(
            command, key, incident.attempt.number, plan_digest(plan), rng.random() < 0.9
        ),
        PlanRejected(command, key, version, plan_digest(plan)),
        AutomationFrozen(command),
        AutomationUnfrozen(command),
        AutomationUnfrozen(command),
        UndoRequested(command, key, version, plan_digest(plan)),
        IncidentTakenOver(command, key, version)
        if rng.random() < 0.1
        else AutomationUnfrozen(command),
    ]
    return rng.choice(lines)


WEIGHTED = (*AGENTS * 4, OPERATOR, ACTUATOR, PROBE)


def play(seed: int, lines: int) -> ClusterHarness:
    """Return a harness after ``lines`` plausible operations, including wrong and repeated ones."""
    rng = Random(seed)
    harness = ClusterHarness(MIXED, probe=rng.random() < 0.5)
    harness.open()
    for _ in range(lines):
        author = rng.choice(WEIGHTED)
        harness.submit(author, plausible(rng, harness, author))
    return harness


plays = st.builds(play, st.integers(0, 1 << 32), st.integers(0, 200))


def test_random_scenarios_reach_every_final_state() -> None:
    """The certificate properties would be vacuous if no scenario reached a certificate."""
    event_counts = Counter(
        event.kind
        for seed in range(40)
        for events in replay(play(seed, 200))[1]
        for event in events
    )

    ends = ("certificate", "acted on", "undoing", "closed", "handed over", "convicted", "attempt")
    assert all(event_counts[end] > 0 for end in ends), event_counts


def replay(harness: ClusterHarness) -> tuple[IncidentStateMachine, list[list[StateEvent]]]:
    state_machine = harness.new_state_machine()
    return state_machine, [state_machine.apply(*line) for line in harness.log]


@PROPERTY_SETTINGS
@given(plays)
def test_same_log_gives_the_same_state(harness: ClusterHarness) -> None:
    state_machine, _ = replay(harness)

    assert state_machine.digest() == harness.state_machine.digest()


@PROPERTY_SETTINGS
@given(plays)
def test_at_most_one_certificate_an_attempt_and_only_with_its_votes(
    harness: ClusterHarness,
) -> None:
    state_machine, events = replay(harness)

    for incident in state_machine.incidents.values():
        complete = [
            event
            for batch in events
            for event in batch
            if event.kind == "certificate" and event.incident == incident.key
        ]
        certified = [attempt for attempt in incident.attempts if attempt.certificate]
        assert len(complete) == len(certified)
        for attempt in certified:
            certificate = attempt.certificate
            assert certificate is not None
            assert certificate_rejection_reason(certificate, harness.genesis, VERIFIER) == ""
            assert attempt.chosen is not None
            accepts = attempt.proposals[attempt.chosen].count(AssessmentVerdict.ACCEPT)
            assert accepts >= (4 if certificate.plan.risk == "high" else 3)
            approval = attempt.proposals[attempt.chosen].approval
            assert certificate.plan.risk != "medium" or approval is not None


@PROPERTY_SETTINGS
@given(plays)
def test_repeats_of_an_action_on_one_process_instance_stay_within_the_policy_limit(
    harness: ClusterHarness,
) -> None:
    for incident in harness.state_machine.incidents.values():
        certified = [
            action_digest(action)
            for attempt in incident.attempts
            if attempt.certificate is not None
            for action in attempt.certificate.plan.actions
        ]
        assert all(certified.count(digest) <= MIXED.limits.repeats for digest in certified)
        assert len(incident.attempts) <= MIXED.limits.attempts


@PROPERTY_SETTINGS
@given(plays)
def test_one_change_at_a_time(harness: ClusterHarness) -> None:
    state_machine = harness.new_state_machine()
    in_progress = {IncidentStatus.CERTIFIED, IncidentStatus.UNDOING}
    for line in harness.log:
        for event in state_machine.apply(*line):
            if event.kind != "certificate":
                continue
            incident = state_machine.incidents[event.incident or CHECKOUT]
            earlier = incident.attempts[:-1]
            assert all(
                attempt.certificate is not incident.attempt.certificate for attempt in earlier
            )
        for incident in state_machine.open_incidents:
            # Only the newest attempt can be in progress. All earlier ones have ended.
            if incident.status in in_progress:
                assert incident.attempt.certificate is not None
            assert incident.attempt.number >= len(incident.attempts) - 1


@PROPERTY_SETTINGS
@given(st.data())
def test_a_byzantine_agent_alone_gets_no_plan_certified(data: st.DataObject) -> None:
    """Whatever f agents submit, a plan that no honest agent accepts is never certified."""
    harness = ClusterHarness(probe=False)
    harness.open()
    byzantine_agent, honest = COMMUNICATION, AGENTS[:4]
    harness.elapse(IncidentStep.PROPOSE)
    evil = harness.propose(restart(pid=666), byzantine_agent)

    rng = Random(data.draw(st.integers(0, 1 << 32)))
    for _ in range(data.draw(st.integers(0, 60))):
        if rng.random() < 0.5:
            harness.submit(byzantine_agent, plausible(rng, harness, byzantine_agent))
        elif harness.status() is IncidentStatus.PROPOSED:
            agent = rng.choice(honest)
            harness.submit(agent, PlanAssessed(CHECKOUT, evil.digest, AssessmentVerdict.REJECT, 0))

    assert all(attempt.body is None for attempt in harness.incident.attempts)


# --- hash seeds -----------------------------------------------------------------------------------

APPLY_IN_A_PROCESS = """
import sys
from pathlib import Path
from engine.core.codec import decode
from engine.core.types import Signed, Submission
from tests.cluster_harness import ClusterHarness
from tests.laws.test_state_machine_laws import MIXED
harness = ClusterHarness(MIXED, probe=True)
for number, line in enumerate(Path(sys.argv[1]).read_text().split(), 1):
    signed = bytes.fromhex(line)
    harness.state_machine.apply(number, decode(decode(signed, Signed).payload, Submission), signed)
print(harness.state_machine.digest().hex())
"""


def test_digest_is_the_same_under_every_hash_seed(tmp_path: Path) -> None:
    harness = ClusterHarness(MIXED, probe=True)
    harness.run_to_acted(restart())
    harness.worsen()
    harness.elapse(IncidentStep.PROPOSE, *AGENTS)
    for agent, plan in zip(AGENTS, (*PLANS[1:], restart(pid=7), restart(pid=8)), strict=True):
        digest = harness.propose(plan, agent).digest
        harness.assess(agent, proposal=digest)
    harness.recover(*AGENTS[:2])
    harness.submit_probe_result(green=True, held_ms=1)
    log = tmp_path / "log"
    log.write_text("\n".join(signed.hex() for _, _, signed in harness.log))

    digests = {
        subprocess.run(
            [sys.executable, "-c", APPLY_IN_A_PROCESS, str(log)],
            env={**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": "."},
            capture_output=True,
            text=True,
            check=True,
        ).stdout.strip()
        for seed in ("0", "1", "4711")
    }

    assert digests == {harness.state_machine.digest().hex()}
