"""Clicks and notes from other tools are received across reconnects, without a public address."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import aiohttp
import pytest

from engine.core.codec import Malformed
from engine.outputs.notify.channels.pagerduty_responses import PagerDutyResponsePoller
from engine.outputs.notify.channels.slack import SlackChannel
from engine.outputs.notify.channels.slack_clicks import SlackClicks
from engine.outputs.notify.responses import NotificationResponse
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import NotifyConfig, read_notify_config
from tests.receivers.office import Office, open_office
from tests.unit.notify.notifier_harness import notifier_harness, open_problem
from tests.until import until


def notify_config_for(office: Office) -> NotifyConfig:
    file = office.secrets.parent / "tell.toml"
    file.write_text(office.settings('slack = "#incidents"', 'page = "pagerduty"'))
    notify = read_notify_config(file)
    assert notify is not None
    return notify


@asynccontextmanager
async def clicks(
    office: Office, responses: list[NotificationResponse]
) -> AsyncGenerator[SlackClicks]:
    async with aiohttp.ClientSession() as session:
        notify = notify_config_for(office)
        slack = SlackChannel(notify, Secrets(notify.secrets, {}), session)
        listening = SlackClicks(slack, session, responses.append)
        task = asyncio.create_task(listening.run())
        try:
            yield listening
        finally:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task


@pytest.mark.usefixtures("fast_time")
async def test_clicks_and_notes_are_received_after_the_socket_is_renewed(tmp_path: Path) -> None:
    responses: list[NotificationResponse] = []
    async with open_office(tmp_path) as office, clicks(office, responses):
        await until(lambda: office.slack.sockets)
        await office.slack.click("e1", "acknowledge", "m1")
        await office.slack.click("e2", "note", "m1")
        await until(lambda: office.slack.views)
        await office.slack.write("e3", "a new disk is coming", "ben")
        await until(lambda: len(responses) == 2)
        await office.slack.refresh()
        await until(lambda: len(office.slack.sockets) == 2)
        await office.slack.click("e4", "acknowledge", "m2")
        await until(lambda: len(responses) == 3)

    assert office.slack.acknowledged == ["e1", "e2", "e3", "e4"]
    assert responses == [
        NotificationResponse("e1", "m1", "ana", "slack"),
        NotificationResponse("e3", "m1", "ben", "slack", "a new disk is coming"),
        NotificationResponse("e4", "m2", "ana", "slack"),
    ]


@pytest.mark.usefixtures("fast_time")
async def test_an_invalid_click_does_not_stop_the_listener(tmp_path: Path) -> None:
    responses: list[NotificationResponse] = []
    async with open_office(tmp_path) as office, clicks(office, responses):
        await until(lambda: office.slack.sockets)
        for payload in ({}, {"user": 7}, {"user": {"id": "U"}, "type": "x", "actions": []}, None):
            envelope = {"type": "interactive", "envelope_id": "e", "payload": payload}
            await office.slack.sockets[-1].send_json(envelope)
        await office.slack.click("e9", "acknowledge", "m1")
        await until(lambda: responses)

    assert len(responses) == 1


@pytest.mark.usefixtures("fast_time")
async def test_a_missing_scope_for_clicks_is_reported(tmp_path: Path) -> None:
    async with open_office(tmp_path) as office:
        office.slack.scopes.remove("connections:write")
        async with clicks(office, []) as listening:
            await until(lambda: listening.why)

    assert "connections:write" in listening.why


@pytest.mark.usefixtures("fast_time")
async def test_reconnects_to_slack_back_off_when_it_closes_sockets(tmp_path: Path) -> None:
    async with open_office(tmp_path) as office:
        office.slack.ends_sockets = "too_many_websockets"
        async with clicks(office, []) as listening:
            await until(lambda: listening.why)
            await asyncio.sleep(2)

            assert len(office.slack.opened_s) <= 3
            assert "already has ten open connections" in listening.why
            office.slack.ends_sockets = ""
            await until(lambda: not listening.why)


@pytest.mark.usefixtures("fast_time")
async def test_a_retry_delay_from_slack_also_applies_to_sockets(tmp_path: Path) -> None:
    async with open_office(tmp_path) as office:
        office.slack.pauses_s = [4]
        async with clicks(office, []):
            await until(lambda: office.slack.sockets)

    first, second = office.slack.opened_s
    assert second - first >= 4


async def test_an_acknowledgement_in_pagerduty_stops_paging(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"', 'slack = "#incidents"') as it:
        await it.play(5, open_problem())
        (name,) = it.journal.open_on_channel("pagerduty")
        it.office.pagerduty.answer(name, "Ana Ito")
        it.office.pagerduty.note(name, "Ana Ito", "on my way")
        listening = vars(it.notifier)["_ears"]["PagerDuty"]
        assert isinstance(listening, PagerDutyResponsePoller)
        await listening.ask_about(name)
        await listening.ask_about(name)
        await it.play(5, open_problem())

        (message,) = it.office.slack.roots
        assert "Acknowledged by Ana Ito" in message["text"]
        memory = vars(vars(it.notifier)["_dispatcher"])["_memory"]
        assert [(one.person, one.text) for one in memory.speech.waiting] == [
            ("Ana Ito", ""),
            ("Ana Ito", "on my way"),
        ]


async def test_our_own_event_in_pagerduty_is_nobodys_answer(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"', 'slack = "#incidents"') as it:
        await it.play(5, open_problem())
        (name,) = it.journal.open_on_channel("pagerduty")
        it.notifier.take(NotificationResponse("e1", name, "ana", "slack"))
        await it.play(5, open_problem())
        (alert,) = it.office.pagerduty.alerts
        assert alert["status"] == "acknowledged"
        it.office.pagerduty.note(name, "", "from an integration")
        listening = vars(it.notifier)["_ears"]["PagerDuty"]
        assert isinstance(listening, PagerDutyResponsePoller)
        await listening.ask_about(name)
        await it.play(5, open_problem())

        memory = vars(vars(it.notifier)["_dispatcher"])["_memory"]
        assert [(one.person, one.text) for one in memory.speech.waiting] == [
            ("ana", ""),
            ("somebody", "from an integration"),
        ]
        assert [one.person for one in memory.grouper.acknowledged.values()] == ["ana"]


async def test_a_token_rejected_by_the_api_is_reported(tmp_path: Path) -> None:
    async with open_office(tmp_path) as office, aiohttp.ClientSession() as session:
        notify = notify_config_for(office)
        secrets = Secrets(notify.secrets, {})
        listening = PagerDutyResponsePoller(
            notify, secrets, session, lambda: {"m1"}, lambda _: None
        )
        (office.secrets / "pagerduty-api-token").unlink()

        with pytest.raises(Malformed, match="pagerduty-api-token is missing"):
            await listening.ask_about("m1")
