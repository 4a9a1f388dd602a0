"""Outliers in the engine's state history."""

from msgspec.structs import replace

from engine.reports.assistant.ask.outliers import describe_services, find_outliers
from engine.stream.state import Health
from tests.incident_states import calm


def test_a_broken_service_is_an_outlier_whatever_its_instance_id() -> None:
    state = calm()
    assert not [*find_outliers([state])]
    # A Deployment's process instance has a number even if none of its pods was created.
    row = replace(
        state.services["payments"],
        health=Health.BROKEN,
        pid=4711,
        rate=0.0,
        errors=0.0,
        note="exited",
    )

    (found,) = find_outliers([replace(state, services={**state.services, "payments": row})])

    assert (found.text, found.note) == ("payments is broken", "exited")


def test_a_question_about_a_service_gets_the_reason_why_it_is_unhealthy() -> None:
    state = calm()
    row = replace(
        state.services["payments"], health=Health.WARN, rate=0.0, note="suspended by a signal"
    )

    (found,) = describe_services(replace(state, services={"payments": row}), ["payments"])

    assert found.in_words == "payments is degraded: suspended by a signal"
