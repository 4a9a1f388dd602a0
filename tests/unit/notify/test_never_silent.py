"""An open incident always leads to a notification, despite earlier responses or outages."""

import asyncio
from collections import Counter
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.paths import DataPaths
from engine.core.process.instance_lock import try_lock
from engine.outputs.notify.channels.response_listener import ChatResponseListener
from engine.outputs.notify.engine_status import NotificationStage
from engine.outputs.notify.escalation import MAX_FAST_ROUNDS
from engine.outputs.notify.responses import NotificationResponse
from engine.server.notifier import notifier_process as process
from tests.unit.notify.notifier_harness import (
    NotifierHarness,
    notifier_harness,
    open_problem,
    situation,
)
from tests.until import until

EVERYWHERE = (
    'slack = "#incidents"',
    "telegram = -1001234",
    "discord = 424242424242424242",
    "teams = true",
    "webhook = true",
    'mail = "ana@example.com"',
    'page = "pagerduty"',
    "acknowledged_s = 120",
)


def rung(it: NotifierHarness) -> dict[str, int]:
    """Return the number of audible notifications on each channel."""
    office, chats = it.office, ("slack", "telegram", "discord")
    return {
        **{chat: len(getattr(office, chat).replies) for chat in chats},
        "teams": len(office.teams.cards),
        "webhook": len(office.webhook.events),
        "mail": len(office.mail.mails),
        "pagerduty": len(office.pagerduty.alerts),
    }


def answer(it: NotifierHarness) -> None:
    """Acknowledge all open notifications."""
    for message in it.journal.open_notifications():
        name = f"e{it.clock.now_ms} {message}"
        it.notifier.take(NotificationResponse(name, message.partition("/")[0], "ana", "slack"))


def more(it: NotifierHarness, before: dict[str, int]) -> set[str]:
    return set(Counter(rung(it)) - Counter(before))


async def test_an_expired_acknowledgement_pages_again_on_every_channel(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, *EVERYWHERE) as it:
        for _ in range(MAX_FAST_ROUNDS + 2):
            await it.play(10, open_problem())
            answer(it)
            await it.play(5, open_problem())
            before = rung(it)
            await it.play(100, open_problem())
            assert more(it, before) == set()
            await it.play(20, open_problem())
            assert more(it, before) == set(before)
            *old, newest = it.office.pagerduty.alerts
            assert {alert["status"] for alert in old} == {"resolved"}
            assert newest["status"] == "triggered"
        await it.play(120)

        assert {alert["status"] for alert in it.office.pagerduty.alerts} == {"resolved"}
        keys = [alert["incident_key"] for alert in it.office.pagerduty.alerts]
        assert len(keys) == len(set(keys))


@pytest.mark.parametrize("moment", ["before it is sent", "before its receipt"])
async def test_a_notifier_that_crashes_while_paging_again_pages_once(
    tmp_path: Path, moment: str
) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"', "acknowledged_s = 60") as it:
        await it.play(5, open_problem())
        answer(it)
        await it.play(50, open_problem())
        it.dies_at = moment
        await it.play(30, open_problem())

        statuses = [alert["status"] for alert in it.office.pagerduty.alerts]
        assert statuses == ["resolved", "triggered"]


async def test_an_acknowledgement_of_the_repeated_alert_is_received(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"', "acknowledged_s = 60") as it:
        await it.play(5, open_problem())
        answer(it)
        await it.play(70, open_problem())
        newest = it.office.pagerduty.alerts[-1]["incident_key"]
        it.office.pagerduty.answer(newest, "Ben")
        listening = vars(it.notifier)["_ears"]["PagerDuty"]
        ((message, key),) = vars(listening)["_open_alert_keys"]().items()
        await listening.ask_about(message, key)
        await it.play(80, open_problem())

        # That acknowledgement has expired too.
        assert (key, len(it.office.pagerduty.alerts)) == (newest, 3)


async def test_a_new_incident_in_an_acknowledged_group_pages(tmp_path: Path) -> None:
    broken = [open_problem(number, f"service-{number}") for number in range(1, 8)]
    async with notifier_harness(tmp_path, *EVERYWHERE) as it:
        await it.play(10, *broken)
        answer(it)
        await it.play(10, *broken)
        before = rung(it)
        await it.play(20, *broken, open_problem(8, "service-8"))

        assert more(it, before) == set(before)


@pytest.mark.parametrize("acknowledged", ["by nobody", "here", "in the log"])
async def test_a_plan_that_awaits_approval_is_notified(tmp_path: Path, acknowledged: str) -> None:
    late = open_problem()
    async with notifier_harness(tmp_path, *EVERYWHERE[:-1]) as it:
        await it.play(10, late)
        if acknowledged == "here":
            answer(it)
        elif acknowledged == "in the log":
            until_ms = it.clock.now_ms + 3_600_000
            late = replace(late, acknowledged="ana", acknowledged_until_ms=until_ms)
        await it.play(10, late)
        before = rung(it)
        await it.play(10, replace(late, stage=NotificationStage.ASKS, do="Approval required"))

        # An unacknowledged PagerDuty alert keeps paging anyway.
        silent = {"pagerduty"} if acknowledged == "by nobody" else set()
        assert more(it, before) == set(before) - silent
        before = rung(it)
        # A different PID makes it a different plan, but the approval request is the same.
        await it.play(5, replace(late, stage=NotificationStage.FIXING))
        await it.play(10, replace(late, stage=NotificationStage.ASKS))
        assert more(it, before) == set()


async def test_approval_is_requested_after_a_short_freeze_that_advised_a_manual_fix(
    tmp_path: Path,
) -> None:
    asks = replace(open_problem(), stage=NotificationStage.ASKS, do="Approval required")
    async with notifier_harness(tmp_path, *EVERYWHERE[:-1]) as it:
        await it.play(10, asks)
        await it.play(20, replace(asks, stage=NotificationStage.PEOPLE, do="Fix it manually"))
        before = rung(it)
        await it.play(10, asks)

        assert more(it, before) == set(before) - {"pagerduty"}


async def test_the_approver_of_an_unsuccessful_plan_is_paged_for_the_next_one(
    tmp_path: Path,
) -> None:
    asks = replace(open_problem(), stage=NotificationStage.ASKS, do="Approval required")
    async with notifier_harness(tmp_path, *EVERYWHERE[:-1]) as it:
        await it.play(10, asks)
        before = rung(it)
        await it.play(10, replace(asks, stage=NotificationStage.FIXING, approved=1))
        assert more(it, before) == set()
        await it.play(10, replace(asks, approved=1))

        assert more(it, before) == set(before) - {"pagerduty"}


async def test_a_page_comes_within_ten_seconds_of_its_receiver_s_return(tmp_path: Path) -> None:
    channels = ("slack", "telegram", "discord", "teams", "webhook", "pagerduty")
    async with notifier_harness(tmp_path, *EVERYWHERE) as it:
        for channel in channels:
            getattr(it.office, channel).faults.is_down = True
        await it.play(900, open_problem())
        for channel in channels:
            getattr(it.office, channel).faults.is_down = False
        before = rung(it)
        await it.play(10, open_problem())

        assert more(it, before) == set(channels)


async def test_the_next_person_is_paged_if_pagerduty_is_down_for_a_repeat(
    tmp_path: Path,
) -> None:
    settings = ('page = ["pagerduty", "mail"]', 'mail = "ana@example.com"', "acknowledged_s = 60")
    async with notifier_harness(tmp_path, *settings) as it:
        await it.play(5, open_problem())
        answer(it)
        await it.play(30, open_problem())
        it.office.pagerduty.faults.is_down = True
        await it.play(80, open_problem())

        assert len(it.office.mail.mails) == 1


async def test_unanswered_pages_slow_down_to_once_an_hour(tmp_path: Path) -> None:
    page = 'page = [{ by = "mail", to = "ana@example.com", wait_s = 30 }]'
    async with notifier_harness(tmp_path, page) as it:
        await it.play(600, open_problem())
        assert len(it.office.mail.mails) == 1 + MAX_FAST_ROUNDS
        await it.play(3_600, open_problem())

        assert len(it.office.mail.mails) == 2 + MAX_FAST_ROUNDS


async def test_a_notifier_that_lost_its_engine_runs_until_the_next_one_starts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(process, "ENGINE_POLL_INTERVAL_S", 0.01)
    paths = DataPaths(tmp_path)
    paths.make_private(paths.notifier_dir)
    paths.make_private(paths.engine)
    waiting = asyncio.create_task(process.until_replaced(paths))
    await asyncio.sleep(0.1)
    assert not waiting.done()

    assert try_lock(paths.engine)

    await asyncio.wait_for(waiting, 5)
    # The notifier also exits if the data directory is gone.
    await asyncio.wait_for(process.until_replaced(DataPaths(tmp_path / "gone")), 5)


async def test_a_failure_in_a_side_task_does_not_stop_notifications(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An example is a captive portal's login page instead of the service's response."""
    lines = ("webhook = true", 'public_url = "https://incidents.example.com"')

    async def broken() -> None:
        raise LookupError("url")

    async with notifier_harness(tmp_path, *lines) as it:
        assert it.notifier.pages is not None
        monkeypatch.setattr(it.notifier.pages.server, "run", broken)
        task = asyncio.create_task(it.notifier.run())
        it.notifier.receive(situation(it.clock, open_problem()))
        await until(lambda: bool(it.office.webhook.events) or task.done())
        assert not task.done()
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def test_a_chat_with_an_unparsable_response_is_retried() -> None:
    class Odd(ChatResponseListener):
        name = "Discord"

        async def listen(self) -> None:
            raise KeyError("url")

    ear = Odd()
    task = asyncio.create_task(ear.run())
    await until(lambda: bool(ear.why) or task.done())
    assert not task.done()
    assert ear.why == "Discord sent an invalid response (KeyError)"
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
