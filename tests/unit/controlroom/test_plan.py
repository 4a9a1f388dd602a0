"""How the console shows a pending plan."""

from msgspec.structs import replace

from controlroom.console.draw.incident import plan_lines
from engine.stream.state import ScreenState
from tests.incident_states import calm, corroborated, diagnosed, failing, opened, proposed


def said(state: ScreenState) -> str:
    return "\n".join("".join(span.text for span in it.spans) for it in plan_lines(state, 100))


def test_an_expired_plan_is_not_shown_as_valid_or_offered_for_approval() -> None:
    state = proposed(diagnosed(corroborated(opened(failing(calm())))), ask=True)
    assert state.incident is not None
    assert "expires" in said(state)
    assert "APPROVAL REQUIRED" in said(state)

    later = said(replace(state, at_ms=state.incident.not_after_ms + 120_000))

    assert "▲ expired" in later
    assert "expires" not in later
    assert "APPROVAL REQUIRED" not in later
