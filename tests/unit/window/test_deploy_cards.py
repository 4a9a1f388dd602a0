"""The deploy drawer's text, which has a symbol and a word next to every colour."""

from controlroom.window.cards import card_text
from controlroom.window.deploy_cards import deploy_card, environment_label
from engine.stream.state import Health
from tests.console.test_deploy_mode import PLAN, row


def test_an_environment_card_shows_its_deployment_checks_and_hazards() -> None:
    words = card_text(deploy_card(row("prod", plan=PLAN, phase="approval")))

    assert "run 3, build 4f3efd4" in words.lower()
    assert f"! plan {PLAN[:12]} needs approval (type the name)" in words
    assert "✓ http: 200" in words
    assert "✖ deletion S.Table" in words
    assert "✓ Ic-local-Api 3/3" in words


def test_a_failed_run_reports_why() -> None:
    words = card_text(deploy_card(row(phase="failed", reason="the stack was rolled back")))

    assert "✖ failed" in words
    assert "the stack was rolled back" in words


def test_what_there_is_no_room_for_is_counted() -> None:
    checks = tuple(f"ok check {number}" for number in range(11))

    assert "and 3 more" in card_text(deploy_card(row(checks=checks)))


def test_a_button_shows_symbol_environment_and_phase() -> None:
    words = environment_label(row("dev", health=Health.BROKEN, busy=True, phase="apply"))

    assert words.startswith("✖ dev")
    assert "▸ apply" in words
    assert "Deployments are unavailable" in card_text(deploy_card(None))
