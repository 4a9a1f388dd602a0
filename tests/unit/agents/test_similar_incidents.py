"""Similar past incidents adjust a hypothesis slightly and equally on all agents, but never decide it."""

from math import exp

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.agents.diagnosis.similar_incidents import MAX_WEIGHT, weigh_by_history
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStatus
from engine.consensus.state_machine.incident_history import incident_in
from engine.consensus.state_machine.state import IncidentSignature
from engine.core.types import (
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentKey,
    IncidentOpened,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.reports.incidents.postmortem.wording import describe_reason
from tests.cluster_harness import ANOMALY, CATALOG, CHECKOUT, DETECTION, PAYMENTS, ClusterHarness
from tests.shop_stream import ServiceImpairment
from tests.unit.agents.test_several_incidents import ActingSwarm
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash

SEEN = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.ERRORS, "orders"), 4_000)
CRASH = Hypothesis(PAYMENTS, FaultKind.CRASH, 450, (SEEN,))
ERRORS = Hypothesis(PAYMENTS, FaultKind.ERRORS, 450, (SEEN,))
ORDERS = ServiceName("orders")


def opened(harness: ClusterHarness) -> IncidentLifecycleState:
    """Open another incident with the same symptoms."""
    key = harness.state_machine.next_key("checkout")
    harness.submit(DETECTION, IncidentOpened(key, (ANOMALY,)))
    return harness.state_machine.incidents[key]


def past(
    number: int = 1,
    service: ServiceName = PAYMENTS,
    fault: FaultKind = FaultKind.CRASH,
    *,
    helped: bool = True,
    kind: SignalKind = SignalKind.ERRORS,
) -> IncidentSignature:
    return IncidentSignature(
        IncidentKey(f"shop/checkout#{number}"),
        number,
        IncidentStatus.RECOVERED,
        ((service, kind),),
        service,
        fault,
        ((service, "restart-service", helped),),
    )


def test_a_second_similar_incident_is_diagnosed_with_more_confidence_and_gives_the_reason() -> None:
    harness = fixed_crash(probe=False)
    first, second = weigh_by_history((ERRORS, CRASH), opened(harness), harness.state_machine)

    assert (first.kind, second.kind) == (FaultKind.CRASH, FaultKind.ERRORS)
    assert first.probability_permille > 500 > 450 > second.probability_permille
    seen, remembered = first.evidence
    assert seen == SEEN
    assert incident_in(remembered) == CHECKOUT
    assert describe_reason(remembered) == f"similar to {CHECKOUT}, which had this cause"
    assert 0 < remembered.weight_permille < 1_000


def test_agents_that_applied_the_same_log_have_the_same_history() -> None:
    harness = fixed_crash(probe=False)
    incident = opened(harness)
    other = harness.new_state_machine()
    for ordered in harness.log:
        other.apply(*ordered)

    here = weigh_by_history((ERRORS, CRASH), incident, harness.state_machine)

    assert here == weigh_by_history((ERRORS, CRASH), other.incidents[incident.key], other)
    assert here != (ERRORS, CRASH)


@pytest.mark.parametrize(
    "unlike",
    [
        past(helped=False),
        past(kind=SignalKind.DISK),
        past(fault=FaultKind.LEAK),
        past(service=ServiceName("postgres")),
        past(service=ServiceName("long-gone")),
    ],
)
def test_dissimilar_or_unconfirmed_past_incidents_have_no_effect(unlike: IncidentSignature) -> None:
    harness = ClusterHarness()
    harness.state_machine.memory.append(unlike)

    assert weigh_by_history((CRASH,), opened(harness), harness.state_machine) == (CRASH,)


def test_history_of_another_service_in_the_same_position_weighs_less() -> None:
    sure = []
    for service in (PAYMENTS, CATALOG):
        harness = ClusterHarness()
        harness.state_machine.memory.append(past(service=service))
        sure.append(
            weigh_by_history((CRASH,), opened(harness), harness.state_machine)[
                0
            ].probability_permille
        )

    assert sure[0] > sure[1] > CRASH.probability_permille


REMEMBERED = st.builds(
    past,
    st.integers(1, 9),
    st.sampled_from([PAYMENTS, CATALOG, ORDERS]),
    st.sampled_from(list(FaultKind)),
    helped=st.booleans(),
)


@given(
    st.lists(REMEMBERED, max_size=40),
    st.integers(0, 500),
    st.integers(0, 500),
)
def test_even_false_history_at_most_doubles_the_observed_odds(
    memory: list[IncidentSignature], one: int, other: int
) -> None:
    harness = ClusterHarness()
    harness.state_machine.memory += memory
    given_ = (
        Hypothesis(PAYMENTS, FaultKind.CRASH, one, (SEEN,)),
        Hypothesis(ORDERS, FaultKind.ERRORS, other, (SEEN,)),
    )

    found = {
        it.service: it for it in weigh_by_history(given_, opened(harness), harness.state_machine)
    }

    assert set(found) == {PAYMENTS, ORDERS}, "a memory made up a suspect"
    now = (found[PAYMENTS].probability_permille, found[ORDERS].probability_permille)
    limit = exp(MAX_WEIGHT)
    assert now[0] * other <= limit * one * (now[1] + 1) + 1_000
    assert now[1] * one <= limit * other * (now[0] + 1) + 1_000
    assert sum(now) <= 1_000


def test_a_thousand_false_past_incidents_do_not_outweigh_current_evidence() -> None:
    harness = ClusterHarness()
    harness.state_machine.memory += [past(n, ORDERS, FaultKind.ERRORS) for n in range(1_000)]
    seen = Hypothesis(PAYMENTS, FaultKind.CRASH, 700, (SEEN,))
    remembered = Hypothesis(ORDERS, FaultKind.ERRORS, 300, (SEEN,))

    first, second = weigh_by_history((seen, remembered), opened(harness), harness.state_machine)

    assert (first.service, second.service) == (PAYMENTS, ORDERS)


def test_a_swarm_with_history_is_more_confident_than_one_without() -> None:
    def second_diagnosis(*, remembers: bool) -> Hypothesis:
        swarm = ActingSwarm()
        swarm.live(60)
        for again in (False, True):
            if again and not remembers:
                swarm.harness.state_machine.memory.clear()
            swarm.stream.harm["catalog"] = ServiceImpairment(hung=True)
            swarm.until_acted(25)
            swarm.until_all_closed(60)
            swarm.live(20)
        # An incident that resolves by itself soon after a repair has no diagnosis.
        diagnoses = [it.last_diagnosis for it in swarm.incidents if it.last_diagnosis is not None]
        assert len(diagnoses) == 2
        return diagnoses[-1].hypotheses[0]

    remembered, forgot = second_diagnosis(remembers=True), second_diagnosis(remembers=False)

    assert remembered.service == forgot.service == CATALOG
    assert remembered.probability_permille > forgot.probability_permille
    assert any(map(incident_in, remembered.evidence))
    assert not any(map(incident_in, forgot.evidence))
