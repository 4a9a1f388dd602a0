"""How severities, notes and declared incidents reach the notification channels."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.unit.notify.notifier_harness import NotifierHarness, notifier_harness, open_problem

PAGERDUTY = 'page = "pagerduty"'


def triggered(it: NotifierHarness) -> list[tuple[str, str]]:
    events = (one for one in it.office.pagerduty.events if one["event_action"] == "trigger")
    return [(one["dedup_key"], one["payload"]["severity"]) for one in events]


@pytest.mark.parametrize(
    ("severity", "sent"),
    [(0, "critical"), (1, "critical"), (2, "error"), (3, "warning"), (4, "info")],
)
async def test_pagerduty_gets_the_severity(tmp_path: Path, severity: int, sent: str) -> None:
    async with notifier_harness(tmp_path, PAGERDUTY) as it:
        await it.play(2, replace(open_problem(), severity=severity))

        assert [name for _, name in triggered(it)] == [sent]


async def test_a_rise_updates_the_alert_and_pages_again_only_if_it_was_minor(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, PAGERDUTY) as it:
        for severity in (3, 2, 1, 4):
            await it.play(3, replace(open_problem(), severity=severity))

        keys, names = zip(*triggered(it), strict=True)

    assert names == ("warning", "error", "critical")
    assert keys[0] != keys[1] == keys[2]


async def test_a_note_is_sent_at_once_and_only_once(tmp_path: Path) -> None:
    lines = ('slack = "#incidents"', 'page = ["mail", "pagerduty"]', 'mail = "ana@example.com"')
    noted = replace(
        open_problem(), acknowledged="ana", note="ben: restoring the backup", note_entry=9
    )
    async with notifier_harness(tmp_path, *lines) as it:
        await it.play(3, open_problem())
        await it.play(3, replace(open_problem(), acknowledged="ana"))
        events = len(it.office.pagerduty.events)

        for seconds in (1, 30):
            await it.play(seconds, noted)
            replies = [
                one["text"] for one in it.office.slack.messages.values() if one.get("thread_ts")
            ]
            mails = [one.as_string() for one in it.office.mail.mails]
            assert sum("Note from ben: restoring the backup" in one for one in replies) == 1
            assert sum("restoring the backup" in one for one in mails) == 1
        assert len(it.office.pagerduty.events) == events


async def test_a_minor_declared_incident_never_pages(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, PAGERDUTY) as it:
        await it.play(310, replace(open_problem(), severity=4, never_pages=True))

        assert not triggered(it)
