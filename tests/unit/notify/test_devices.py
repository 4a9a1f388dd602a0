"""The web server's checks of a device's login and commands, and the buttons."""

import re
import secrets

import pytest
from msgspec.structs import replace

from engine.core.codec import NO_DIGEST, Malformed, encode
from engine.core.signing import Domain, Ed25519Signer, Ed25519Verifier
from engine.core.types import AuthorId, AutomationFrozen, CommandId, OperatorRole
from engine.outputs.web.controls import fleet_controls, incident_controls
from engine.outputs.web.device_commands import read_device_command, role_objection
from engine.outputs.web.device_logins import CHALLENGE_TTL_MS, DeviceLogin, LoginChallenges
from engine.outputs.web.exchange import Session
from engine.stream.briefs import FixStep, IncidentBrief
from engine.stream.commands import Operator
from engine.stream.state import IncidentRow, ScreenState
from tests.unit.consensus.state_machine.test_devices import PHONE, with_phone

KEY, OTHER_KEY = (Ed25519Signer.from_seed(bytes([it]) * 32) for it in (1, 2))
SESSION = Session("ana", PHONE, KEY.public_key.hex())
VERIFIER = Ed25519Verifier()


def waiting_row(command: str = "systemctl restart orders", digest: str = "ab" * 32) -> IncidentRow:
    brief = IncidentBrief(
        "Orders crashed",
        "Waiting for approval",
        fix=(FixStep("Restart orders", command, "web-1"),),
        risk="Low risk.",
    )
    return IncidentRow(
        *("shop/orders#7", "orders", "proposed", 3, 1, 1_000, 0, (), "restart orders", digest),
        *("low", (), 9_000, True, 5, 0, 4, ""),
        approves_attempt=True,
        brief=brief,
    )


def test_a_challenge_is_valid_once_for_one_origin_and_one_minute() -> None:
    challenges = LoginChallenges(secrets.token_bytes, VERIFIER)
    login = DeviceLogin(NO_DIGEST, PHONE, "https://a.example", challenges.issue(0))

    def redeem(shown: DeviceLogin, signed: DeviceLogin | None = None, at_ms: int = 5) -> bool:
        signature = KEY.sign(Domain.WEB_LOGIN, encode(signed or shown))
        return challenges.redeem(shown, KEY.public_key, signature, at_ms)

    assert not redeem(login, at_ms=CHALLENGE_TTL_MS)
    assert not redeem(login, replace(login, origin="https://b.example"))
    assert not redeem(replace(login, challenge=bytes(32)))
    assert redeem(login)
    assert not redeem(login)


def test_only_the_commands_of_the_sessions_own_device_are_relayed() -> None:
    phone = Operator(PHONE, KEY, NO_DIGEST, 1)
    assert isinstance(
        read_device_command(phone.freeze(1).payload, SESSION, VERIFIER)[1], AutomationFrozen
    )

    for command, why in (
        (phone.unfreeze(1), "can only approve"),
        (phone.sign_command(lambda _: AutomationFrozen(CommandId("bo-9")), 1), "command's id"),
        (Operator(PHONE, OTHER_KEY, NO_DIGEST, 1).freeze(1), "did not sign"),
        (Operator(AuthorId("ana"), KEY, NO_DIGEST, 1).freeze(1), "did not sign"),
    ):
        with pytest.raises(Malformed, match=why):
            read_device_command(command.payload, SESSION, VERIFIER)


@pytest.mark.parametrize("role", OperatorRole)
def test_an_observers_device_can_only_acknowledge(role: OperatorRole) -> None:
    config, phone = with_phone(role).state_machine.genesis, Operator(PHONE, KEY, NO_DIGEST, 1)
    objections = []

    for signed in (phone.acknowledge(waiting_row().key, 1), phone.freeze(1)):
        submission, command = read_device_command(signed.payload, SESSION, VERIFIER)
        objections.append(bool(role_objection(command, submission, config)))

    assert objections == [False, role is OperatorRole.ANSWER]


@pytest.mark.parametrize("session", [None, Session("ana")])
def test_a_browser_without_a_device_gets_instructions_and_no_button(session: Session) -> None:
    html = incident_controls(session, waiting_row(), ScreenState())

    assert "access add-device" in html
    assert "<button" not in html + fleet_controls(session, ScreenState())


def test_only_a_waiting_plan_can_be_approved() -> None:
    def actions(row: IncidentRow) -> list[str]:
        return re.findall(r'data-sign="(\w+)"', incident_controls(SESSION, row, ScreenState()))

    assert actions(waiting_row()) == ["approve", "reject", "acknowledge", "freeze"]
    assert actions(replace(waiting_row(), needs_approval=False)) == ["acknowledge", "freeze"]
    assert actions(replace(waiting_row(), closed_ms=2_000)) == []


def test_monitored_text_cannot_become_markup() -> None:
    row = replace(waiting_row("</div><script>x</script>"), key='a" data-plan="<b>#7')

    html = incident_controls(SESSION, row, ScreenState())

    assert "<script>" not in html
    assert "<b>" not in html
    assert html.count('data-plan="') == 2
