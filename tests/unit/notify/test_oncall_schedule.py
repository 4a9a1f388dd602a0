"""The on-call schedule, in local time."""

from datetime import datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from engine.cli.doctor.notify import examine_notify
from engine.core.codec import Malformed
from engine.outputs.notify.oncall_schedule import is_on_call, schedule_gaps
from engine.outputs.notify.settings import NotifyConfig, PagingStep, read_notify_config
from tests.unit.notify.notifier_harness import notifier_harness, open_problem

LONDON = ZoneInfo("Europe/London")
ONCALL_SCHEDULE = """page = [
  { by = "mail", to = "ana@example.com", wait_s = 60, when = "mon-fri 08:00-20:00" },
  { by = "mail", to = "ben@example.com", wait_s = 60, when = ["mon-fri 20:00-08:00", "sat,sun"] },
  { by = "mail", to = "cy@example.com", wait_s = 60 },
]
zone = "Europe/London\""""


def at(text: str) -> datetime:
    return datetime.fromisoformat(text).replace(tzinfo=LONDON)


@pytest.mark.parametrize(
    ("when", "now", "on"),
    [
        ("", "2026-09-21T03:00", True),
        ("mon-fri 08:00-20:00", "2026-09-21T08:00", True),
        ("mon-fri 08:00-20:00", "2026-09-21T20:00", False),
        ("Monday-Friday 8:00-20:00", "2026-09-19T12:00", False),
        # Friday's night shift ends on Saturday, and Sunday night is not covered.
        ("mon-fri 20:00-08:00", "2026-09-19T07:59", True),
        ("mon-fri 20:00-08:00", "2026-09-21T07:59", False),
        ("sat,sun", "2026-09-20T23:59", True),
        ("sat-mon 00:00-24:00", "2026-09-21T23:59", True),
        ("20:00-08:00", "2026-09-21T02:00", True),
    ],
)
def test_times_of_the_week(when: str, now: str, on: bool) -> None:
    assert is_on_call(when, at(now)) == on


def test_the_schedule_follows_local_time_across_a_daylight_saving_change() -> None:
    notify = NotifyConfig(
        page=(PagingStep("pagerduty", when="08:00-20:00"), PagingStep("pagerduty")),
        zone=str(LONDON),
    )

    for day in (
        "2026-10-24",
        "2026-10-26",
    ):  # The last day of daylight saving time, and the first day after it.
        before, after = at(f"{day}T07:59"), at(f"{day}T08:00")
        assert notify.on_call_steps(int(before.timestamp()) * 1_000) == {1}
        assert notify.on_call_steps(int(after.timestamp()) * 1_000) == {0, 1}


@pytest.mark.parametrize(
    ("schedule", "expected"),
    [
        ([], []),
        (["mon 08:00-10:00", ""], []),
        (["mon-fri", "sat,sun"], []),
        (["mon-fri 08:00-20:00", ("mon-thu 20:00-08:00", "sat")], ["fri 20:00 to sat 00:00", "sun 00:00 to mon 08:00"]),
        (["08:00-08:00"], []),
    ],
)  # fmt: skip
def test_gaps_are_named(schedule: list[str], expected: list[str]) -> None:
    assert schedule_gaps(schedule) == expected


def test_doctor_names_schedule_gaps_and_the_time_zone() -> None:
    notify = NotifyConfig(page=(PagingStep("pagerduty", when="tue-sun"),))

    details = [it.detail for it in examine_notify(notify)]

    assert any(
        "has gaps: mon 00:00 to tue 00:00. During a gap, everyone is paged" in it for it in details
    )
    assert any("this machine's time zone" in it for it in details)


@pytest.mark.parametrize("when", ["weekdays", "mon-fri 8-20", "mon 08:00", "25:00-26:00", "mon 24:30-25:00"])  # fmt: skip
def test_an_invalid_time_is_rejected(tmp_path: Path, when: str) -> None:
    (tmp_path / "tell.toml").write_text(f'[tell]\npage = [{{ by = "pagerduty", when = "{when}" }}]')

    with pytest.raises(Malformed, match=f"{when}.* is not a valid shift; write it like mon-fri"):
        read_notify_config(tmp_path / "tell.toml")


async def test_the_person_on_call_is_paged_and_then_the_next_one(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, ONCALL_SCHEDULE) as it:
        it.clock.now_ms = int(at("2026-09-22T19:59").timestamp()) * 1_000
        await it.play(70, open_problem())
        # Ana's shift ended as she was paged, so Ben is next, then Cy.
        assert [mail["To"] for mail in it.office.mail.mails] == [
            "ana@example.com",
            "ben@example.com",
        ]
        await it.play(120, open_problem())

        called = [mail["To"].partition("@")[0] for mail in it.office.mail.mails]
        assert called == ["ana", "ben", "cy", "ben"]


async def test_everybody_is_paged_if_nobody_is_on_call(tmp_path: Path) -> None:
    page = 'page = [{ by = "mail", to = "ana@example.com", when = "mon 08:00-08:01" }]'
    async with notifier_harness(tmp_path, page, 'zone = "UTC"') as it:
        await it.play(5, open_problem())

        assert len(it.office.mail.mails) == 1
