"""How the console shows a pending plan."""

from msgspec.structs import replace

from controlroom.console.draw.brief import prompt_line
from controlroom.console.key_bindings import DEFAULT_KEYS
from controlroom.shared.incidents import brief_of
from engine.stream.state import ScreenState
from tests.incident_states import calm, corroborated, diagnosed, failing, opened, proposed


def rendered_text(state: ScreenState) -> str:
    assert state.incident is not None
    return prompt_line(state.incident, brief_of(state.incident), state.at_ms, DEFAULT_KEYS)[0]


def test_an_expired_plan_is_not_shown_as_valid_or_offered_for_approval() -> None:
    state = proposed(diagnosed(corroborated(opened(failing(calm())))), ask=True)
    assert state.incident is not None
    assert "Press a to approve" in rendered_text(state)

    later = rendered_text(replace(state, at_ms=state.incident.not_after_ms + 120_000))

    assert "has expired" in later
    assert "Press a to approve" not in later
