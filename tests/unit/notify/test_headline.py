"""A notification names its incidents and their state, and webhooks keep their released keys."""

import json

import pytest
from msgspec.structs import replace

from engine.outputs.notify.channel import Notification
from engine.outputs.notify.channels.telegram import render_telegram_message
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import FieldLabel, NotificationField, NotificationStage
from engine.outputs.notify.json_payload import body_of
from engine.outputs.notify.message import NotificationMessage

PAGE = NotificationMessage(
    "name", "shop", NotificationStage.PEOPLE, "Payments crashed", do="Restart it", numbers=(12,)
)


@pytest.mark.parametrize(
    ("message", "headline"),
    [
        (PAGE, "[shop #12] Escalated. Payments crashed. Restart it."),
        (
            replace(PAGE, stage=NotificationStage.FIXING),
            "[shop #12] Triggered. Payments crashed. Incident Commander is working on it.",
        ),
        (
            replace(PAGE, acknowledged="ana"),
            "[shop #12] Acknowledged by ana. Payments crashed. Restart it.",
        ),
        (
            replace(PAGE, healthy_since_ms=1),
            "[shop #12] Escalated. Payments crashed. If not done yet: restart it.",
        ),
        (
            replace(PAGE, stage=NotificationStage.OVER, do=""),
            "[shop #12] Resolved. Payments crashed.",
        ),
        (
            replace(PAGE, numbers=(1, 2, 3, 4, 5)),
            "[shop #1 #2 #3 +2] Escalated. Payments crashed. Restart it.",
        ),
    ],
)
def test_the_headline_has_the_number_the_state_the_cause_and_the_first_step(
    message: NotificationMessage, headline: str
) -> None:
    assert message.headline() == headline


def test_the_number_does_not_turn_a_telegram_headline_into_code() -> None:
    entities = render_telegram_message(PAGE, None)["entities"]

    assert "bold" in str(entities)
    assert "code" not in str(entities)


def test_webhooks_get_the_released_keys() -> None:
    message = replace(PAGE, facts=tuple(NotificationField(it, "text") for it in FieldLabel))

    body = json.loads(body_of(Notification(DeliveryAction.OPEN, message, "id"), 1))

    assert body["data"]["facts"].keys() >= {
        *("Broken", "For", "Also in trouble", "Changed before", "Why", "Suspected"),
        *("Its orchestrator says", "Its log says", "Its log said earlier", "The swarm"),
        *("Reaches", "Digest", "You can", "What", "Now", "Again", "Late", "Over", "How"),
        *("Its story", "Seen", "Its answer"),
    }


@pytest.mark.parametrize("label", ["Its log says", "Its log said earlier", "Log", "Earlier log"])
def test_a_log_line_is_recognized_under_its_old_and_new_label(label: str) -> None:
    assert NotificationField(label, "@everyone").is_log_text


@pytest.mark.parametrize(
    ("title", "start", "end"),
    [
        (f"A label (/{'a' * 300}.yaml:3) is wrong", "A label is wrong", "is wrong"),
        (f"A key {'really ' * 20}differs, so {'it fails ' * 18}", "A key", "differs"),
        (f"db logs “{'prefix ' * 50}access denied”", "db logs “…prefix", "access denied”"),
        ("word " * 80, "word word", " word…"),
    ],
    ids=["file", "consequence", "quotation", "words"],
)
def test_a_long_cause_loses_details_and_keeps_its_status(title: str, start: str, end: str) -> None:
    text = replace(PAGE, title=f"{title} (suspected)").headline()

    assert text.startswith(f"[shop #12] Escalated. {start}")
    assert text.endswith(f"{end} (suspected). Restart it.")
