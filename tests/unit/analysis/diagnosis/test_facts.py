"""What a health page or an orchestrator says of a service, and what only of those that it depends on."""

from msgspec.structs import replace

from engine.analysis.diagnosis.calls import Graph, troubles
from engine.analysis.diagnosis.evidence import Ground
from engine.analysis.diagnosis.facts import (
    COMPLAINT,
    LEAST_COMPLAINT,
    SYMPTOM,
    Fact,
    fact_reasons,
    follows_change,
)
from engine.consensus.cluster.findings import Complaint, ComplaintKind

CALLED = Graph({"front": frozenset({"front"}), "stock": frozenset({"stock", "front"})}, {})
ROUND = Graph(dict.fromkeys(["front", "stock"], frozenset({"stock", "front"})), {})


def blamed(*facts: Fact, graph: Graph = CALLED) -> set[str]:
    by_name = {fact.service: fact for fact in facts}
    found = fact_reasons(by_name, troubles(list(by_name), {}, 0), graph)
    return {reason.service for reason in found if reason.ground is Ground.GONE}


def test_a_page_that_fails_with_what_it_asks_blames_the_callee_alone() -> None:
    assert blamed(Fact("front", silent=3), Fact("stock", silent=2)) == {"stock"}
    assert blamed(Fact("front", unwell=3), Fact("stock", gone=1)) == {"stock"}


def test_a_page_that_fails_alone_blames_its_own_service() -> None:
    assert blamed(Fact("front", silent=3), Fact("stock")) == {"front"}


def test_the_orchestrators_word_counts_whatever_is_wrong_below() -> None:
    assert blamed(Fact("front", gone=2), Fact("stock", gone=2)) == {"front", "stock"}


def test_services_that_call_each_other_clear_nobody() -> None:
    facts = (Fact("front", silent=3), Fact("stock", silent=3))
    assert blamed(*facts, graph=ROUND) == {"front", "stock"}


def test_who_may_suffer_from_another_is_suspected_after_him() -> None:
    ends = Complaint(ComplaintKind.ENDS, "Deployment front")
    suffers = Complaint(ComplaintKind.ENDS, "Deployment front", suffers=True)
    once = Complaint(ComplaintKind.OUT_OF_MEMORY, "Deployment front", serves=True)
    stock = Complaint(ComplaintKind.ENDS, "Deployment stock")
    assert weights(front=ends, stock=stock) == {"front": SYMPTOM, "stock": SYMPTOM}
    assert weights(front=suffers, stock=stock) == {"front": LEAST_COMPLAINT, "stock": SYMPTOM}
    assert weights(front=once)["front"] == COMPLAINT
    assert weights(front=once, stock=stock)["front"] < SYMPTOM


def test_what_accounts_for_several_victims_says_more_than_what_has_one() -> None:
    node = Complaint(ComplaintKind.NODE, "Node a")
    image = Complaint(ComplaintKind.NO_IMAGE, "Deployment mail")
    found = weights(mail=image, front=node, stock=node)
    assert found["front"] == found["stock"] > found["mail"]


def weights(**complaints: Complaint) -> dict[str, float]:
    """How much each service's complaint says, where nobody knows who calls whom."""
    facts = {name: Fact(name, complaints=(it,)) for name, it in complaints.items()}
    alone = Graph({name: frozenset({name}) for name in facts}, {})
    found = fact_reasons(facts, troubles(list(facts), {}, 0), alone)
    return {it.service: it.weight for it in found if it.ground is Ground.EVENTS}


def test_what_complains_beside_pods_that_work_neither_blames_nor_clears() -> None:
    ends = Fact("front", complaints=(Complaint(ComplaintKind.ENDS, "Deployment front"),))
    scaler = Complaint(ComplaintKind.AILS_BESIDE, "HorizontalPodAutoscaler stock", serves=True)
    facts = {"front": ends, "stock": Fact("stock", complaints=(scaler,))}
    found = fact_reasons(facts, troubles(list(facts), {}, 0), CALLED)
    weights = {it.service: it.weight for it in found if it.ground is Ground.EVENTS}
    assert weights == {"front": SYMPTOM, "stock": LEAST_COMPLAINT}


def test_a_release_is_blamed_for_minutes_where_its_orchestrator_says_that_no_run_works() -> None:
    """It has tried again and again before it says so."""

    def is_blamed(after_ms: int, *complaints: Complaint) -> bool:
        fact = Fact("front", gone=2, gone_ms=after_ms, changed_ms=1, complaints=complaints)
        found = fact_reasons({"front": fact}, troubles(["front"], {}, 0), CALLED)
        return any(it.ground is Ground.CHANGE for it in found)

    probe = Complaint(ComplaintKind.FAILS_PROBE, "Deployment front")
    told = Fact("front", changed_ms=20_000, complaints=(replace(probe, since_ms=9_000),))
    assert follows_change(troubles(["front"], {}, 0)["front"], told)
    old = told._replace(changed_ms=900_000)
    assert not follows_change(troubles(["front"], {}, 0)["front"], old)
    assert is_blamed(30_000)
    assert not is_blamed(170_000)
    assert is_blamed(170_000, probe)
    assert not is_blamed(170_000, Complaint(ComplaintKind.NO_ROOM, "Nodes"))
    assert not is_blamed(900_000, probe)
