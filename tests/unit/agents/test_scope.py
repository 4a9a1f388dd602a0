"""Which services can be the cause of an incident, according to the call graph."""

from engine.agents.diagnosis.scope import suspects
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStatus
from engine.consensus.state_machine.state import Attempt
from engine.core.types import (
    AgentId,
    Anomaly,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    IncidentKey,
    ServiceName,
    SignalId,
    SignalKind,
)
from tests.cluster_harness import MANIFEST

PAYMENTS, ORDERS, CART = map(ServiceName, ("payments", "orders", "cart"))


def test_the_suspects_for_a_down_service_are_itself_and_its_dependencies() -> None:
    # All of these services were down at the first check, so each incident started with all their
    # anomalies.
    down = tuple(
        Anomaly(SignalId(it, SignalKind.LIVENESS), 1_000, 0, 2, 970)
        for it in (PAYMENTS, ORDERS, CART)
    )

    def incident(subject: ServiceName) -> IncidentLifecycleState:
        key = IncidentKey(f"shop/{subject}#1")
        return IncidentLifecycleState(
            key, subject, IncidentStatus.OPEN, 1, anomalies=down, attempts=[]
        )

    assert PAYMENTS in suspects(incident(PAYMENTS), [], MANIFEST)
    assert not suspects(incident(PAYMENTS), [], MANIFEST) & {ORDERS, CART, "gateway"}
    assert {ORDERS, PAYMENTS, "postgres"} <= suspects(incident(ORDERS), [], MANIFEST)
    assert CART not in suspects(incident(ORDERS), [], MANIFEST)

    # Another incident also suspects the service. It is still down, so no other suspect replaces it.
    other = incident(ORDERS)
    blamed = IncidentDiagnosed(other.key, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 900, ()),))
    other.attempts.append(Attempt(1, {AgentId("diagnosis-1"): blamed}))
    mine = incident(PAYMENTS)
    assert PAYMENTS in suspects(mine, [other, mine], MANIFEST)
