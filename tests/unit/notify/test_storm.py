"""An alert storm produces only a few messages, and every open incident is in one of them."""

import random
from pathlib import Path

from msgspec.structs import replace

from engine.outputs.notify.engine_status import IncidentResolution, NotificationStage, OpenProblem
from engine.outputs.notify.grouping import MAX_RECENT_NOTIFICATIONS
from tests.unit.notify.notifier_harness import notifier_harness, open_problem

MAX_OPEN = 16
"""The maximum number of incidents that the state machine keeps open."""
CHANNEL_SETTINGS = (
    'slack = "#incidents"',
    "webhook = true",
    'mail = "ana@example.com"',
    'page = "pagerduty"',
)


async def test_five_hundred_alerts_and_forty_flapping_services_are_under_ten_messages(
    tmp_path: Path,
) -> None:
    rng, number, open_ones = random.Random(7), 0, dict[str, OpenProblem]()
    services = [f"service-{it}" for it in range(40)]
    async with notifier_harness(tmp_path, *CHANNEL_SETTINGS) as it:
        while number < 500 or it.clock.now_ms % 120_000:
            for _ in range(5):
                name = rng.choice(services)
                if name in open_ones:
                    del open_ones[name]
                elif len(open_ones) < MAX_OPEN:
                    number += 1
                    open_ones[name] = open_problem(
                        number,
                        name,
                        rng.choice([NotificationStage.FIXING, NotificationStage.PEOPLE]),
                    )
            await it.play(1, *open_ones.values())
        # End the storm so that the result can be checked.
        await it.play(3, *open_ones.values())

        office = it.office
        assert len(office.slack.roots) < 10
        assert len(office.pagerduty.alerts) < 10
        assert len({mail["Subject"].removeprefix("Re: ") for mail in office.mail.mails}) < 10
        assert len(open_ones) > 5
        texts = " ".join(str(message["blocks"]) for message in office.slack.roots)
        assert [it.title for it in open_ones.values() if it.title not in texts] == []


async def test_a_summary_gives_the_next_step_and_the_outcome_of_each_incident(
    tmp_path: Path,
) -> None:
    broken = [replace(open_problem(it, f"service-{it}"), do=f"Restart {it}") for it in range(1, 9)]
    ends = tuple(IncidentResolution(it.key, f"ben restarted {it.subject}") for it in broken)
    async with notifier_harness(tmp_path, 'mail = "ana@example.com"') as it:
        await it.play(5, *broken)
        await it.play(60, ended=ends)

        mails = [mail.get_content() for mail in it.office.mail.mails]
        assert any("service-8 crash: Restart 8" in text for text in mails)
        assert any("service-8 crash: ben restarted service-8" in text for text in mails)


async def test_a_flapping_service_is_one_message_that_changes(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, *CHANNEL_SETTINGS) as it:
        for number in range(1, 20):
            await it.play(10, replace(open_problem(number), has_returned=number > 1))
            await it.play(10)

        assert len(it.office.slack.roots) == 1
        assert "the fix does not last" in str(it.office.slack.roots[0]["blocks"])
        assert len(it.office.pagerduty.alerts) == 1
        assert len(it.office.mail.mails) == 1
        await it.play(700)
        assert "Resolved" in it.office.slack.roots[0]["text"]
        assert [alert["status"] for alert in it.office.pagerduty.alerts] == ["resolved"]
        assert len(it.office.mail.mails) == 2


async def test_a_fault_that_keeps_coming_back_needs_people_however_many_it_hurts(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, *CHANNEL_SETTINGS) as it:
        for number in range(1, 7):
            one = replace(
                open_problem(number, stage=NotificationStage.FIXING),
                title=f"Checkout fails for {number} in 10: payments crashed",
                fault="payments crash",
            )
            await it.play(10, one)
            await it.play(10)

        assert len(it.office.pagerduty.alerts) == 1


async def test_a_fourth_fault_of_one_service_pages_like_the_first(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, *CHANNEL_SETTINGS) as it:
        for number, fault in enumerate(("crash", "hang", "errors", "bad-deploy"), 1):
            await it.play(60, replace(open_problem(number), title=f"payments {fault}"))
            assert len(it.office.pagerduty.alerts) == number
            await it.play(120)
            assert {alert["status"] for alert in it.office.pagerduty.alerts} == {"resolved"}


async def test_an_automatically_fixed_incident_pages_nobody(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, *CHANNEL_SETTINGS) as it:
        await it.play(20, open_problem(stage=NotificationStage.FIXING))
        await it.play(60)

        assert len(it.office.slack.roots) == 1
        assert "the swarm did this" in str(it.office.slack.roots[0]["blocks"])
        assert it.office.slack.replies == []
        assert it.office.pagerduty.alerts == []
        assert it.office.mail.mails == []


async def test_an_incident_that_is_not_fixed_in_time_pages_someone(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, *CHANNEL_SETTINGS) as it:
        await it.play(290, open_problem(stage=NotificationStage.FIXING))
        assert it.office.pagerduty.alerts == []
        await it.play(30, open_problem(stage=NotificationStage.FIXING))

        assert len(it.office.pagerduty.alerts) == 1


async def test_a_maintenance_window_pages_nobody(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, *CHANNEL_SETTINGS) as it:
        await it.play(400, replace(open_problem(), is_planned=True))

        assert it.office.pagerduty.alerts == []
        assert len(it.office.slack.roots) == 1


def outage(number: int, site: str) -> OpenProblem:
    return replace(
        open_problem(number, site), title=f"{site}.example.org: {site} crashed (confirmed)"
    )


async def test_resolved_incidents_do_not_turn_a_few_outages_into_a_storm(tmp_path: Path) -> None:
    outages = [outage(number, it) for number, it in enumerate(("shop", "wiki", "blog"), 10)]
    async with notifier_harness(tmp_path, 'slack = "#incidents"') as it:
        for number in range(1, 7):
            await it.play(2, open_problem(number, f"service-{number}"))
        await it.play(2, *outages)

        for problem, root in zip(outages, it.office.slack.roots[6:], strict=True):
            assert problem.title in root["text"]


async def test_a_site_that_fails_again_after_a_storm_has_its_own_message(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'slack = "#incidents"') as it:
        await it.play(2, *(outage(number, f"site-{number}") for number in range(1, 9)))
        await it.play(40)
        await it.play(3, outage(9, "site-7"), outage(10, "site-8"))

        summary, first, second = (root["text"] for root in it.office.slack.roots[5:])
        assert "Resolved" in summary
        assert "Escalated. site-7.example.org: site-7 crashed" in first
        assert "Escalated. site-8.example.org: site-8 crashed" in second


async def test_a_storm_of_short_incidents_is_bounded(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'slack = "#incidents"') as it:
        for number in range(1, 40):
            await it.play(1, open_problem(number, f"service-{number}"))

        assert len(it.office.slack.roots) == MAX_RECENT_NOTIFICATIONS + 1


async def test_the_title_of_a_summary_names_the_sites_that_are_down(tmp_path: Path) -> None:
    titles = (
        "cron.service crashed (confirmed)",
        "a.example.org and b.example.org: db crashed (confirmed)",
        "c.example.org is down (GET /: status 502); cause unknown",
        "New failure: web probe: timeout. Already open: d.example.org: web crashed (confirmed)",
    )
    first = [open_problem(number, f"service-{number}") for number in range(1, 6)]
    named = ((), ("a.example.org", "b.example.org"), ("c.example.org",), ("d.example.org",))
    more = [
        replace(open_problem(n, f"service-{n}"), title=title, sites=sites)
        for n, (title, sites) in enumerate(zip(titles, named, strict=True), 6)
    ]
    async with notifier_harness(tmp_path, 'slack = "#incidents"') as it:
        await it.play(2, *first, *more)

        sites = "d.example.org, c.example.org, a.example.org and b.example.org"
        assert f"Escalated. {sites} are affected. cron" in it.office.slack.roots[-1]["text"]
