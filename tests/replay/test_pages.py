"""The notifications of recorded incidents fit a phone's screen."""

import pytest

from engine.observe.checks.registry import CHECKS
from engine.outputs.notify.engine_status import NotificationStage
from engine.outputs.notify.message import as_text
from engine.outputs.notify.pages import phone_lines
from lab.replay import notifications
from lab.replay.suite import RECORDINGS_DIR, replay_file

LIMITS = {
    NotificationStage.PEOPLE: (7, 85),
    NotificationStage.FIXING: (8, 85),
    NotificationStage.ASKS: (14, 100),
}
"""The lines and the words of a message. An approval also needs the plan, its risks and its diff."""


@pytest.mark.parametrize(
    "name", ["apps/two-faults", "forge/database-disk-full", "messy/database-password"]
)
def test_a_page_is_short_and_has_a_real_next_step(name, monkeypatch):
    sent, encode = [], notifications.body_of

    def capture(notification, now_ms):
        sent.append(notification.message)
        return encode(notification, now_ms)

    monkeypatch.setattr(notifications, "body_of", capture)
    assert replay_file(RECORDINGS_DIR / f"{name}.json.xz").regressions == ()
    pages = [it for it in sent if it.stage in LIMITS]
    assert any(it.stage.is_urgent for it in pages)
    for page in pages:
        text = "\n".join((page.headline(), *map(as_text, phone_lines(page, None))))
        max_lines, max_words = LIMITS[page.stage]
        assert len(text.splitlines()) <= max_lines, text
        assert len(text.split()) <= max_words, text
        assert CHECKS.keys().isdisjoint(text.split()), text
        assert not any(it in text.lower() for it in ("check the log", " inspect")), text
