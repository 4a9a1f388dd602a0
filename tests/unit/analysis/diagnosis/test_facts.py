"""When a health check or orchestrator finding implicates a service, and when only its dependencies."""

from msgspec.structs import replace

from engine.agents.analysis.diagnosis.calls import DependencyGraph, symptoms_by_service
from engine.agents.analysis.diagnosis.evidence import EvidenceKind
from engine.agents.analysis.diagnosis.facts import (
    FINDING_WEIGHT,
    MIN_FINDING_WEIGHT,
    SYMPTOM,
    ServiceFacts,
    fact_reasons,
    follows_change,
)
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind

CALLED = DependencyGraph(
    {"front": frozenset({"front"}), "stock": frozenset({"stock", "front"})}, {}
)
ROUND = DependencyGraph(dict.fromkeys(["front", "stock"], frozenset({"stock", "front"})), {})


def blamed(*facts: ServiceFacts, graph: DependencyGraph = CALLED) -> set[str]:
    by_name = {fact.service: fact for fact in facts}
    found = fact_reasons(by_name, symptoms_by_service(list(by_name), {}, 0), graph)
    return {reason.service for reason in found if reason.evidence_kind is EvidenceKind.GONE}


def test_a_health_check_that_fails_together_with_a_dependency_blames_only_the_dependency() -> None:
    assert blamed(ServiceFacts("front", silent=3), ServiceFacts("stock", silent=2)) == {"stock"}
    assert blamed(ServiceFacts("front", unwell=3), ServiceFacts("stock", gone=1)) == {"stock"}


def test_a_health_check_that_fails_alone_blames_its_own_service() -> None:
    assert blamed(ServiceFacts("front", silent=3), ServiceFacts("stock")) == {"front"}


def test_orchestrator_status_counts_even_if_dependencies_are_failing() -> None:
    assert blamed(ServiceFacts("front", gone=2), ServiceFacts("stock", gone=2)) == {
        "front",
        "stock",
    }


def test_services_that_call_each_other_do_not_clear_each_other() -> None:
    facts = (ServiceFacts("front", silent=3), ServiceFacts("stock", silent=3))
    assert blamed(*facts, graph=ROUND) == {"front", "stock"}


def test_a_service_that_may_be_affected_by_another_ranks_below_it() -> None:
    ends = OrchestratorFinding(OrchestratorFindingKind.ENDS, "Deployment front")
    symptom = OrchestratorFinding(
        OrchestratorFindingKind.ENDS, "Deployment front", may_be_symptom=True
    )
    once = OrchestratorFinding(
        OrchestratorFindingKind.OUT_OF_MEMORY, "Deployment front", serves=True
    )
    stock = OrchestratorFinding(OrchestratorFindingKind.ENDS, "Deployment stock")
    assert weights(front=ends, stock=stock) == {"front": SYMPTOM, "stock": SYMPTOM}
    assert weights(front=symptom, stock=stock) == {"front": MIN_FINDING_WEIGHT, "stock": SYMPTOM}
    assert weights(front=once)["front"] == FINDING_WEIGHT
    assert weights(front=once, stock=stock)["front"] < SYMPTOM


def test_a_finding_that_explains_several_failures_outweighs_one_that_explains_one() -> None:
    node = OrchestratorFinding(OrchestratorFindingKind.NODE, "Node a")
    image = OrchestratorFinding(OrchestratorFindingKind.NO_IMAGE, "Deployment mail")
    found = weights(mail=image, front=node, stock=node)
    assert found["front"] == found["stock"] > found["mail"]


def weights(**findings: OrchestratorFinding) -> dict[str, float]:
    """Return the weight of each service's orchestrator finding when the call graph is unknown."""
    facts = {name: ServiceFacts(name, findings=(it,)) for name, it in findings.items()}
    alone = DependencyGraph({name: frozenset({name}) for name in facts}, {})
    found = fact_reasons(facts, symptoms_by_service(list(facts), {}, 0), alone)
    return {it.service: it.weight for it in found if it.evidence_kind is EvidenceKind.EVENTS}


def test_a_finding_beside_working_pods_neither_blames_nor_clears_a_service() -> None:
    ends = ServiceFacts(
        "front", findings=(OrchestratorFinding(OrchestratorFindingKind.ENDS, "Deployment front"),)
    )
    scaler = OrchestratorFinding(
        OrchestratorFindingKind.AILS_BESIDE, "HorizontalPodAutoscaler stock", serves=True
    )
    facts = {"front": ends, "stock": ServiceFacts("stock", findings=(scaler,))}
    found = fact_reasons(facts, symptoms_by_service(list(facts), {}, 0), CALLED)
    weights = {it.service: it.weight for it in found if it.evidence_kind is EvidenceKind.EVENTS}
    assert weights == {"front": SYMPTOM, "stock": MIN_FINDING_WEIGHT}


def test_a_release_stays_suspect_for_minutes_if_the_orchestrator_reports_all_replicas_failing() -> (
    None
):
    """The orchestrator retries many times before it reports the failure."""

    def is_blamed(after_ms: int, *findings: OrchestratorFinding) -> bool:
        fact = ServiceFacts("front", gone=2, gone_ms=after_ms, changed_ms=1, findings=findings)
        found = fact_reasons({"front": fact}, symptoms_by_service(["front"], {}, 0), CALLED)
        return any(it.evidence_kind is EvidenceKind.CHANGE for it in found)

    probe = OrchestratorFinding(OrchestratorFindingKind.FAILS_PROBE, "Deployment front")
    facts = ServiceFacts("front", changed_ms=20_000, findings=(replace(probe, since_ms=9_000),))
    assert follows_change(symptoms_by_service(["front"], {}, 0)["front"], facts)
    old = facts._replace(changed_ms=900_000)
    assert not follows_change(symptoms_by_service(["front"], {}, 0)["front"], old)
    assert is_blamed(30_000)
    assert not is_blamed(170_000)
    assert is_blamed(170_000, probe)
    assert not is_blamed(170_000, OrchestratorFinding(OrchestratorFindingKind.NO_ROOM, "Nodes"))
    assert not is_blamed(900_000, probe)
