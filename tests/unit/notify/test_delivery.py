"""Each channel keeps its delivery guarantee whenever the notifier or the receiver crashes."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.receivers.faults import LOST
from tests.receivers.slack import CHANNEL
from tests.unit.notify.notifier_harness import notifier_harness, open_problem

MOMENTS = ["before its intent", "before it is sent", "before its receipt", "after its receipt"]


@pytest.mark.parametrize("moment", MOMENTS)
async def test_slack_has_exactly_one_message(tmp_path: Path, moment: str) -> None:
    async with notifier_harness(tmp_path, 'slack = "#incidents"') as it:
        it.dies_at = moment
        await it.play(5, open_problem())
        it.dies_at = moment
        await it.play(120)

        (message,) = it.office.slack.roots
        assert "Resolved" in message["text"]
        assert (
            len(it.office.slack.replies) == 2
        )  # One reply asks for a person, and one reports the end.


@pytest.mark.parametrize("moment", MOMENTS)
async def test_pagerduty_pages_exactly_once(tmp_path: Path, moment: str) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"') as it:
        it.dies_at = moment
        await it.play(5, open_problem())
        assert [alert["status"] for alert in it.office.pagerduty.alerts] == ["triggered"]
        it.dies_at = moment
        await it.play(120)

        assert [alert["status"] for alert in it.office.pagerduty.alerts] == ["resolved"]


async def test_an_alert_without_a_receipt_still_gets_the_acknowledgement(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"') as it:
        it.dies_at = "before its receipt"
        await it.play(1, open_problem())
        await it.play(3, replace(open_problem(), acknowledged="ana"))

        assert [alert["status"] for alert in it.office.pagerduty.alerts] == ["acknowledged"]


@pytest.mark.parametrize("moment", MOMENTS)
async def test_mail_and_webhooks_come_at_least_once_and_repeats_have_the_same_id(
    tmp_path: Path, moment: str
) -> None:
    async with notifier_harness(tmp_path, "webhook = true", 'mail = "ana@example.com"') as it:
        it.dies_at = moment
        await it.play(5, open_problem())
        it.dies_at = moment
        await it.play(120)

        events = [event["type"] for event in it.office.webhook.events.values()]
        assert events == ["incident.opened", "incident.closed"]
        mails = it.office.mail.mails
        assert len({mail["Message-ID"] for mail in mails}) == 2
        assert len(mails) <= 3
        for mail in mails:
            again = [other for other in mails if other["Message-ID"] == mail["Message-ID"]][1:]
            assert all("may have come before" in other.get_content() for other in again)


async def test_a_receiver_that_is_away_gets_the_newest_state_and_no_backlog(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'slack = "#incidents"', "webhook = true") as it:
        for receiver in (it.office.slack, it.office.webhook):
            receiver.faults.is_down = True
        await it.play(40, open_problem())
        assert any("via slack have FAILED" in notice for notice in it.replies[-1].notices)
        await it.play(20)
        for receiver in (it.office.slack, it.office.webhook):
            receiver.faults.is_down = False
        await it.play(120)

        (message,) = it.office.slack.roots
        assert "Resolved" in message["text"]
        # A 503 may come from a proxy after delivery, so the resolution is always sent.
        (event,) = it.office.webhook.events.values()
        assert event["type"] == "incident.closed"
        # The timestamp is the time of the event and not of its delivery.
        assert event["timestamp"] == event["data"]["ended"]
        assert it.replies[-1].notices == ()


async def test_an_answer_that_gets_lost_leaves_one_message_and_one_alert(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'slack = "#incidents"', 'page = "pagerduty"') as it:
        it.office.slack.faults.waiting.append(LOST)
        it.office.pagerduty.faults.waiting.append(LOST)
        await it.play(10, open_problem())

        assert len(it.office.slack.roots) == 1
        assert len(it.office.pagerduty.alerts) == 1


async def test_no_late_trigger_overtakes_the_end(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"') as it:
        await it.play(5, open_problem())
        it.office.pagerduty.faults.is_down = True
        await it.play(60)
        it.office.pagerduty.faults.is_down = False
        await it.play(120)

        assert [event["event_action"] for event in it.office.pagerduty.events] == [
            "trigger",
            "resolve",
        ]


async def test_a_newly_configured_channel_gets_the_notification(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'slack = "#former"') as it:
        slack = it.office.slack
        slack.channels["former"] = "C0000001"
        await it.play(5, open_problem())
        orders = vars(it)["_orders"]
        vars(it)["_orders"] = replace(orders, notify=replace(orders.notify, slack="#incidents"))
        it.dies_at = "before its intent"
        await it.play(5, open_problem(), open_problem(2, "orders"))
        await it.play(60)

        assert [message["channel"] for message in slack.roots] == ["C0000001", CHANNEL]
        assert all("Resolved" in message["text"] for message in slack.roots)
