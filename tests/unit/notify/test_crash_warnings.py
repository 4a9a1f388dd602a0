"""Users who have only paging channels get one quiet message about a service that keeps crashing."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.outputs.notify.engine_status import ActiveWarning, NotificationStage
from tests.unit.agents.checked_site import WEB
from tests.unit.notify.notifier_harness import notifier_harness, open_problem
from tests.unit.notify.test_repeated_crashes import RestartingSite
from tests.unit.notify.test_warnings import warning

NTFY, PAGERDUTY = "ntfy = true", 'page = "pagerduty"'


@pytest.fixture(scope="module")
def crashes() -> ActiveWarning:
    site = RestartingSite()
    site.crash(WEB, "signal 11", times=3)
    return site.warnings[0]


async def test_ntfy_gets_one_silent_message_and_no_other_warning(
    tmp_path: Path, crashes: ActiveWarning
) -> None:
    async with notifier_harness(tmp_path, NTFY) as it:
        await it.play(40, warnings=(warning(), crashes))
        it.restart(NTFY)
        await it.play(700, warnings=(warning(), warning("/srv"), crashes))
        await it.play(100)

        [sent] = it.office.ntfy.messages
        assert sent["title"] == "[shop] Warning"
        assert sent["message"].startswith("web keeps crashing")
        assert sent["priority"] == 2
        assert "/var" not in str(sent)
        assert not it.journal.open_notifications()


@pytest.mark.parametrize("added", ["", "webhook = true"])
async def test_pagerduty_gets_one_warning_alert_that_is_resolved(
    tmp_path: Path, crashes: ActiveWarning, added: str
) -> None:
    async with notifier_harness(tmp_path, PAGERDUTY) as it:
        await it.play(700, warnings=(warning(), crashes))
        it.restart(PAGERDUTY, added)
        await it.play(100)

        opened, _ = it.office.pagerduty.events
        assert opened["payload"]["severity"] == "warning"
        assert "web keeps crashing" in opened["payload"]["summary"]
        assert [one["status"] for one in it.office.pagerduty.alerts] == ["resolved"]


async def test_a_command_gets_the_opening_and_the_closing_event(
    tmp_path: Path, crashes: ActiveWarning
) -> None:
    events = tmp_path / "events"
    async with notifier_harness(tmp_path, f'command = ["/usr/bin/tee", "-a", "{events}"]') as it:
        await it.play(40, warnings=(crashes,))
        await it.play(100)

    types = [json.loads(line)["type"] for line in events.read_text().splitlines()]
    assert types == ["warning.opened", "warning.closed"]


@pytest.mark.parametrize("other", [NTFY, 'slack = "#incidents"'])
async def test_a_quieter_channel_is_preferred_to_pagerduty(
    tmp_path: Path, crashes: ActiveWarning, other: str
) -> None:
    async with notifier_harness(tmp_path, PAGERDUTY, other) as it:
        await it.play(40, warnings=(crashes,))

        assert len([*it.office.ntfy.messages, *it.office.slack.roots]) == 1
        assert not it.office.pagerduty.events


async def test_only_the_shift_that_is_on_call_at_first_gets_the_message(
    tmp_path: Path, crashes: ActiveWarning
) -> None:
    shifts = (
        'page = [{ channel = "ntfy", to = "late", when = "mon-sun 14:15-22:00" },'
        ' { channel = "ntfy", to = "early", when = "mon-sun 06:00-14:15" }]'
    )
    async with notifier_harness(tmp_path, NTFY, shifts, 'timezone = "UTC"') as it:
        await it.play(200, warnings=(crashes,))  # The clock starts at 14:13.

        assert [one["topic"] for one in it.office.ntfy.messages] == ["early"]


@pytest.mark.parametrize(
    ("stage", "has_mute", "states"),
    [
        (NotificationStage.FIXING, False, ["Warning"]),
        (NotificationStage.FIXING, True, []),
        (NotificationStage.PEOPLE, False, ["Escalated.", "Resolved."]),
    ],
)
async def test_crashes_in_an_incident_get_a_warning_only_if_it_did_not_page(
    tmp_path: Path,
    crashes: ActiveWarning,
    stage: NotificationStage,
    states: list[str],
    *,
    has_mute: bool,
) -> None:
    held = (replace(crashes, is_muted=True, is_incident=True, has_mute=has_mute),)
    async with notifier_harness(tmp_path, NTFY) as it:
        await it.play(60, open_problem(1, WEB, NotificationStage.FIXING), warnings=held)
        await it.play(10, open_problem(1, WEB, stage), warnings=held)
        await it.play(700, warnings=held)

        sent = it.office.ntfy.messages
        assert [one["title"].partition("] ")[2].split()[0] for one in sent] == states
        assert all("times in" in one["message"] for one in sent)
