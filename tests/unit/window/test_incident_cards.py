"""The headline, severity, findings, changes and actions on the 3D window's cards."""

from msgspec.structs import replace

from controlroom.window.cards import card_text, incident_card
from controlroom.window.detail_cards import _incident, _service
from engine.stream.briefs import FixStep, IncidentBrief
from engine.stream.state import ChangeRow, ScreenState, WarningRow
from tests import incident_states

BRIEF = IncidentBrief(
    "Payments is down",
    severity=2,
    evidence=("The process has exited",),
    fix=(FixStep("Restart the payments unit", "systemctl restart payments", "web-1"),),
    warnings=("Unsaved data is lost",),
)


def planned() -> ScreenState:
    state = next(it for it in incident_states.all_states() if it.incident and it.incident.plan)
    row = replace(state.incident, brief=BRIEF, blamed_changes=("a",), what_changed=("pool 20 → 2",))
    return replace(state, incident=row)


def test_the_incident_cards_show_the_brief() -> None:
    summary, details = card_text(incident_card(planned())), card_text(_incident(planned()))

    for shown in ("SEV2 INCIDENT", "Payments is down", "pool 20 → 2", "Restart the payments unit"):
        assert shown in summary
        assert shown in details
    for shown in ("web-1$ systemctl restart payments", "Unsaved data", "process has exited"):
        assert shown in details


def test_a_service_card_shows_only_its_own_findings_and_changes() -> None:
    state = replace(
        incident_states.calm(),
        warnings={"w": WarningRow("w", "disk", "", "", "Its disk fills up.", "", "cart", "", 0)},
        changes={"c": ChangeRow("c", "cart", "config", 0, "cart: edited", "", "healthy", 0)},
    )

    assert "Its disk fills up" in card_text(_service("cart", state))
    assert "cart: edited (healthy)" in card_text(_service("cart", state))
    assert "FINDINGS" not in card_text(_service("orders", state))
    assert "CHANGES" not in card_text(_service("orders", state))
