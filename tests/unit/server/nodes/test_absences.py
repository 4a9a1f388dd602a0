"""The notices shown when a node is reachable again."""

from engine.core.types import ActedWhilePartitioned, AuthorId, OutcomeKind, ServiceName
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.self_monitoring import SelfMonitor
from engine.server.nodes.absences import NodeAbsenceTracker
from engine.server.nodes.join_protocol import FRESH_MS
from tests.unit.server.nodes.test_reports import FLEET

DB1 = AuthorId("db1")


def notices(action_ms: int) -> list[str]:
    """Return the notices after db1 was unreachable from 200 s to 300 s and reports one action."""
    absences = NodeAbsenceTracker()
    absences.record_contact(DB1, 200_000)
    absences.record_contact(DB1, 300_000)
    action = ActedWhilePartitioned(
        ServiceName("stock"), "restart-service", action_ms, OutcomeKind.DONE
    )
    absences.acted(DB1, action)
    absences.acted(DB1, action)  # A node repeats its report after each restart.
    return [*absences.notices(301_000)]


def test_the_action_of_a_node_is_reported_although_its_clock_is_a_minute_behind() -> None:
    (notice,) = notices(220_000 - FRESH_MS)

    assert notice.endswith("while disconnected, it used a permit: restart-service stock (done)")


def test_an_action_from_long_before_is_not_reported() -> None:
    (notice,) = notices(100_000)

    assert notice == "db1 is reachable again after 1 min 40 s"


def test_services_on_a_silent_node_are_reported_as_unmonitored() -> None:
    absences, at = NodeAbsenceTracker(), {DB1: "db1", AuthorId("engine"): ""}
    assert [*absences.silent(FLEET, at, 0)] == []
    absences.record_contact(DB1, 1_000)
    assert [*absences.silent(FLEET, at, 61_000)] == []

    (away,) = absences.silent(FLEET, at, 62_000)

    situation = EngineStatusReport(62_000, "shop", "c", 0, away=(away,))
    (alarm,) = SelfMonitor().step(situation, 0, 0)
    assert alarm.why == "node db1 is unreachable, so nothing monitors stock there"
    absences.record_contact(DB1, 63_000)
    assert [*absences.silent(FLEET, at, 64_000)] == []
