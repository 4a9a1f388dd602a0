"""The notifier tests each channel once per deployment."""

import asyncio
from pathlib import Path

import pytest

from engine.core.clock import SystemClock
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.channel_setup import ConfiguredChannel
from engine.outputs.notify.delivery import DeliveryMode
from engine.outputs.notify.dispatcher import ChannelProfile
from engine.outputs.notify.engine_status import ChannelTest
from engine.outputs.notify.startup_check import MAX_UNCONFIRMED, StartupCheck


class ScriptedChannel:
    def __init__(self, directory: Path, name: str, *errors: BaseException | None) -> None:
        self.errors = list(errors)
        self.sent: list[Notification] = []
        self.delays: list[float] = []
        self.file = directory / "tests.json"
        mode = DeliveryMode.ALERT if name == "pagerduty" else DeliveryMode.POST
        self.configured = ConfiguredChannel(ChannelProfile(name, mode, False), self)

    async def send(self, notification: Notification) -> dict[str, str]:
        self.sent.append(notification)
        if self.errors and (error := self.errors.pop(0)):
            raise error
        return {}

    async def sleep(self, seconds: float) -> None:
        self.delays.append(seconds)

    def start(self, deployment: str) -> StartupCheck:
        return StartupCheck(deployment, [self.configured], self.file, SystemClock(), self.sleep)

    def run(self, deployment: str) -> tuple[ChannelTest, ...]:
        check = self.start(deployment)
        asyncio.run(check.run())
        return check.results


def test_each_deployment_sends_one_message_even_after_a_rollback(tmp_path: Path) -> None:
    channel = ScriptedChannel(tmp_path, "sns")
    assert channel.start("a").results == (ChannelTest("sns"),)
    assert all(channel.run(it)[0].delivered_ms for it in "aaba")
    assert channel.run("") == ()
    assert len(channel.sent) == 2


def test_rejected_test_is_retried_with_backoff(tmp_path: Path) -> None:
    channel = ScriptedChannel(tmp_path, "sns", *[DeliveryError("denied")] * 7)
    (result,) = channel.run("a")
    assert (bool(result.delivered_ms), result.error) == (True, "")
    assert channel.delays == [5, 10, 20, 40, 80, 120, 120]


def test_unconfirmed_attempts_are_limited_and_reveal_nothing(tmp_path: Path) -> None:
    channel = ScriptedChannel(tmp_path, "sns", *[ValueError("https://secret")] * 9)
    channel.run("a")
    assert channel.run("a") == (ChannelTest("sns", 0, "internal error: ValueError"),)
    assert len(channel.sent) == MAX_UNCONFIRMED


def test_a_failed_test_is_repeated_if_its_deployment_is_applied_after_a_rollback(tmp_path):
    channel = ScriptedChannel(tmp_path, "sns", None, *[ValueError()] * MAX_UNCONFIRMED)
    assert [bool(channel.run(it)[0].delivered_ms) for it in "abab"] == [True, False, True, True]


def test_failing_command_is_not_run_forever(tmp_path: Path) -> None:
    channel = ScriptedChannel(
        tmp_path, "command", *[DeliveryError("1", may_have_arrived=True)] * 20
    )
    assert channel.run("a") == (ChannelTest("command", 0, "1"),)


def test_failed_resolution_is_retried_without_a_new_alert(tmp_path: Path) -> None:
    channel = ScriptedChannel(tmp_path, "pagerduty", None, DeliveryError("429"))
    assert channel.run("a")[0].delivered_ms
    assert [it.act for it in channel.sent] == ["open", "close", "close"]


@pytest.mark.parametrize("successor", ["a", "b", ""])
def test_next_process_resolves_an_interrupted_alert(tmp_path: Path, successor: str) -> None:
    channel = ScriptedChannel(tmp_path, "pagerduty", asyncio.CancelledError())
    channel.run("a")
    channel.run(successor)
    assert set({it.message.name: it.act for it in channel.sent}.values()) == {"close"}
