"""Who is paged and when, acknowledgements, and what the log records."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.cli.notify import open_notification_lines
from engine.core.codec import decode
from engine.core.types import (
    AuthorId,
    ExternalNoteAdded,
    FactsRecorded,
    IncidentAcknowledged,
    RecordedFact,
    Signed,
    Submission,
)
from engine.outputs.notify.engine_status import NotificationStage
from engine.outputs.notify.responses import (
    NotificationResponse,
    PendingNotifierOperation,
    operation_of,
)
from engine.outputs.notify.self_monitoring import NO_ENGINE
from tests.cluster_harness import CHECKOUT, OPERATOR, ClusterHarness
from tests.unit.notify.notifier_harness import (
    SIGNER,
    Killed,
    NotifierHarness,
    notifier_harness,
    open_problem,
    situation,
)

PAGED = '[{{ by = "mail", to = "{}", wait_s = 60 }}, {{ by = "mail", to = "{}", wait_s = 60 }}]'
LIST = "page = " + PAGED.format("ana@example.com", "ben@example.com")
TWO = ('page = ["pagerduty", "mail"]', 'mail = "ana@example.com"')


def mailed(it: NotifierHarness) -> list[str]:
    return [str(mail["To"]) for mail in it.office.mail.mails]


def answer(it: NotifierHarness, text: str = "") -> None:
    """Respond to the current notification as a user."""
    (message,) = it.journal.open_notifications()
    it.notifier.take(NotificationResponse(f"e{it.clock.now_ms}", message, "ana", "slack", text))


async def test_the_command_shows_who_was_notified_and_who_responded(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, LIST) as it:
        await it.play(10, open_problem())
        (line,) = open_notification_lines(it.paths)
        assert line.endswith(": mail 1")
        answer(it)
        await it.play(2, open_problem())

        (line,) = open_notification_lines(it.paths)

    assert line.endswith("; acknowledged by ana")


async def test_the_next_person_is_paged_when_nobody_responds(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, LIST) as it:
        await it.play(50, open_problem())
        assert mailed(it) == ["ana@example.com"]
        await it.play(30, open_problem())
        assert mailed(it) == ["ana@example.com", "ben@example.com"]
        await it.play(60, open_problem())

        # The escalation restarts from the first person.
        assert mailed(it) == ["ana@example.com", "ben@example.com", "ana@example.com"]


async def test_setting_the_clock_back_delays_no_page(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, LIST) as it:
        await it.play(10, open_problem())
        it.clock.behind_ms = 3_600_000
        await it.play(70, open_problem())
        assert mailed(it) == ["ana@example.com", "ben@example.com"]

    (tmp_path / "other").mkdir()
    async with notifier_harness(tmp_path / "other", LIST) as it:
        await it.play(10, open_problem(stage=NotificationStage.FIXING))
        it.clock.behind_ms = 3_600_000
        # An incident that the swarm does not fix in time is escalated.
        await it.play(310, open_problem(stage=NotificationStage.FIXING))
        assert mailed(it) == ["ana@example.com"]
        await it.play(5)
        it.clock.behind_ms *= 2
        await it.play(40)
        assert "Resolved." in it.office.mail.mails[-1].get_content()


async def test_an_acknowledgement_stops_paging_until_it_expires(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, LIST, "acknowledged_s = 120") as it:
        await it.play(10, open_problem())
        answer(it)
        await it.play(100, open_problem())
        assert mailed(it) == ["ana@example.com"]
        await it.play(60, open_problem())

        assert mailed(it) == ["ana@example.com"] * 2


async def test_a_late_answer_reopens_nothing(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, LIST) as it:
        await it.play(10, open_problem())
        await it.play(10)
        answer(it)
        await it.play(120)

        first, last = it.office.mail.mails
        assert str(last["Subject"]) == f"Re: {first['Subject']}"
        assert last.get_content().startswith("[shop #1] Resolved. payments crash.")


async def test_a_channel_that_rejects_a_page_is_skipped_and_shown_in_the_ui(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, *TWO) as it:
        it.office.pagerduty.faults.is_down = True
        await it.play(25, open_problem())
        assert mailed(it) == []
        await it.play(20, open_problem())

        assert mailed(it) == ["ana@example.com"]
        assert any("paging via pagerduty failed" in notice for notice in it.replies[-1].notices)
        it.office.pagerduty.faults.is_down = False
        await it.play(200, open_problem())
        # A late page would be for an incident that another person is handling.
        assert it.office.pagerduty.alerts == []


async def test_paging_continues_after_the_list_is_shortened(tmp_path: Path) -> None:
    mail = 'mail = "ana@example.com"'
    async with notifier_harness(
        tmp_path, 'page = ["pagerduty", "webhook", "mail"]', "webhook = true", mail
    ) as it:
        it.office.pagerduty.faults.is_down = it.office.webhook.faults.is_down = True
        await it.play(80, open_problem())
        assert mailed(it) == ["ana@example.com"]

        it.restart('page = "mail"', mail)
        await it.play(590, open_problem())
        assert mailed(it) == ["ana@example.com"]
        await it.play(20, open_problem())
        assert mailed(it) == ["ana@example.com"] * 2


async def test_where_pagerduty_escalates_we_do_not(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, *TWO) as it:
        await it.play(900, open_problem())

        assert len(it.office.pagerduty.alerts) == 1
        assert mailed(it) == []


# --- user responses -------------------------------------------------------------------------------


def operations(it: NotifierHarness) -> list[object]:
    signed = [decode(one, Signed) for word in it.replies for one in word.submissions]
    return [decode(one.payload, Submission).operations[0] for one in signed]


async def test_an_answer_becomes_an_operation_in_the_person_s_name(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, LIST) as it:
        speaker = SIGNER.public_key.hex()
        await it.play(5, open_problem(), speaker=speaker)
        answer(it)
        await it.play(1, open_problem(), speaker=speaker)
        answer(it, "a new disk is\ncoming")
        await it.play(1, open_problem(), speaker=speaker)

        _page, acknowledged, remarked = operations(it)
        assert isinstance(acknowledged, IncidentAcknowledged)
        assert (acknowledged.incident, acknowledged.person) == ("shop/payments#1", "ana")
        assert isinstance(remarked, ExternalNoteAdded)
        assert (remarked.text, remarked.channel) == ("a new disk is coming", "slack")


async def test_a_note_from_a_chat_is_redacted_before_it_is_signed(tmp_path):
    async with notifier_harness(tmp_path, LIST) as it:
        speaker = SIGNER.public_key.hex()
        await it.play(5, open_problem(), speaker=speaker)
        answer(it, "try postgres://shop:hunter2x@db")
        await it.play(1, open_problem(), speaker=speaker)

        assert operations(it)[-1].text == "try postgres://shop:<secret>@db"


async def test_pages_are_recorded_in_the_log_once_the_notifier_may_write(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, LIST) as it:
        given = {"speaker": SIGNER.public_key.hex()}
        await it.play(5, open_problem())
        assert operations(it) == []
        await it.play(400, open_problem(), **given)

        calls = [one for one in operations(it) if isinstance(one, FactsRecorded)]
        assert {one.incident for one in calls} == {"shop/payments#1"}
        assert {one.facts for one in calls} == {
            (RecordedFact("way", it),) for it in ("mail 1", "mail 2")
        }


async def test_a_page_is_recorded_even_if_the_notifier_dies_at_the_receipt(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"') as it:
        receive = it.journal.receive

        def receive_and_die(*given):
            receive(*given)
            raise Killed

        it.journal.receive = receive_and_die
        await it.play(3, open_problem(), speaker=SIGNER.public_key.hex())

        assert [one.facts for one in operations(it)] == [(RecordedFact("way", "pagerduty"),)]


@pytest.mark.parametrize("has_engine_report", [False, True])
async def test_a_response_during_notifier_startup_counts(
    tmp_path: Path, has_engine_report: bool
) -> None:
    async with notifier_harness(tmp_path, 'slack = "#incidents"') as it:
        await it.play(3, open_problem())
        name = it.office.slack.roots[0]["metadata"]["event_payload"]["name"]
        it.restart('slack = "#incidents"')
        if has_engine_report:
            it.notifier.receive(situation(it.clock, open_problem()))

        it.notifier.take(NotificationResponse("e1", name, "ana", "slack"))
        await it.play(2, open_problem())

        assert "Acknowledged by ana" in it.office.slack.roots[0]["text"]


def test_the_log_accepts_entries_only_from_an_authorised_notifier() -> None:
    harness, notifier = ClusterHarness(), AuthorId("teller")
    harness.open()
    call = operation_of(PendingNotifierOperation("1", CHECKOUT, "", "pagerduty", called_ms=1))
    assert harness.submit(notifier, call)[0].kind == "ignored"
    harness.submit(OPERATOR, harness.appointed(notifier, None))
    harness.begin_epoch()

    (event,) = harness.submit(notifier, call)

    assert (event.kind, event.incident, event.operation) == ("told", CHECKOUT, call)


async def test_an_uncommitted_entry_is_resent_and_counts_once(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, LIST) as it:
        given = {"speaker": SIGNER.public_key.hex()}
        await it.play(5, open_problem(), **given)
        answer(it)
        it.dies_at = "before its intent"
        await it.play(40, open_problem(), **given)
        acknowledgements = [one for one in operations(it) if isinstance(one, IncidentAcknowledged)]
        assert len(acknowledgements) > 1
        assert len({getattr(one, "command", None) for one in acknowledgements}) == 1

        newest = (
            decode(decode(it.replies[-1].submissions[0], Signed).payload, Submission)
            if (it.replies[-1].submissions)
            else None
        )
        counters = tuple(
            decode(decode(one, Signed).payload, Submission).counter
            for word in it.replies
            for one in word.submissions
        )
        assert newest is None or newest.counter in counters
        it.replies.clear()
        await it.play(60, open_problem(), ordered=counters, **given)
        assert operations(it) == []


async def test_an_unauthorised_notifier_writes_nothing_to_the_log(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, LIST) as it:
        await it.play(5, open_problem())
        answer(it)
        await it.play(90, open_problem())

        assert operations(it) == []
        # The acknowledgement still counts, so nobody else is paged.
        assert mailed(it) == ["ana@example.com"]


# --- the swarm's own alarms -------------------------------------------------------------------------


async def test_a_swarm_that_cannot_act_reports_that_itself(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"') as it:
        await it.play(5)
        await it.play(10, ready=False)
        assert it.office.pagerduty.alerts == []
        await it.play(10, ready=False)
        assert len(it.office.pagerduty.alerts) == 1
        it.dies_at = "before its intent"
        await it.play(5, ready=False)
        assert it.office.pagerduty.alerts[0]["status"] == "triggered"
        await it.play(60)

        assert [alert["status"] for alert in it.office.pagerduty.alerts] == ["resolved"]


async def test_a_silent_engine_is_an_alarm(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"') as it:
        await it.play(5, open_problem())
        for _ in range(20):
            it.notifier.think()
            it.clock.now_ms += 1_000
        await it.notifier.senders["pagerduty"].send_next()

        summaries = [event["payload"]["summary"] for event in it.office.pagerduty.events]
        assert NO_ENGINE in summaries[-1]
        # Incidents that were open when the engine went silent stay open.
        assert [alert["status"] for alert in it.office.pagerduty.alerts] == ["triggered"] * 2


async def test_quiet_hours_hold_back_only_automatically_fixed_incidents(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'mail = "ana@example.com"', 'zone = "UTC"') as it:
        dispatcher = vars(it.notifier)["_dispatcher"]
        vars(dispatcher)["_notify_config"] = replace(
            vars(dispatcher)["_notify_config"], quiet="00:00-23:59"
        )
        await it.play(5, open_problem())
        await it.play(120)
        assert len(it.office.mail.mails) == 1
        vars(dispatcher)["_notify_config"] = replace(vars(dispatcher)["_notify_config"], quiet="")
        await it.play(2)

        assert len(it.office.mail.mails) == 2


@pytest.mark.parametrize("is_acknowledged", [False, True])
async def test_a_card_that_teams_has_only_accepted_does_not_hold_up_the_next_step(
    tmp_path: Path, is_acknowledged: bool
) -> None:
    settings = ("teams = true", 'mail = "ana@example.com"', 'page = ["teams", "mail"]')
    async with notifier_harness(tmp_path, *settings) as it:
        await it.play(20, open_problem())
        assert (len(it.office.teams.cards), mailed(it)) == (1, [])
        if is_acknowledged:
            answer(it)

        await it.play(20, open_problem())

        assert mailed(it) == ([] if is_acknowledged else ["ana@example.com"])
