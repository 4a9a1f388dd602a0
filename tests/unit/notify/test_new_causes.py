"""A new incident or a new cause is sent on every channel. A repeat is not."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.outputs.notify.engine_status import (
    EscalationAlarm,
    FieldLabel,
    NotificationField,
    NotificationStage,
    OpenProblem,
    StatedCause,
    UnreachableNode,
)
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.novelty import AlarmCauses
from engine.outputs.notify.responses import NotificationResponse
from engine.stream.changes import ShownChange, WhatChanged
from tests.unit.notify.notifier_harness import (
    NotifierHarness,
    VirtualClock,
    notifier_harness,
    open_problem,
    situation,
)
from tests.unit.notify.test_never_silent import EVERYWHERE, more, rung

CHANNELS = tuple(it for it in EVERYWHERE if not it.startswith("acknowledged_s"))


def incident(
    number: int, fault: str, stage: NotificationStage = NotificationStage.PEOPLE
) -> OpenProblem:
    return replace(
        open_problem(number, "web", stage), title=f"web has {fault}", fault=f"web {fault}"
    )


def undiagnosed(number: int, stage: NotificationStage = NotificationStage.FIXING) -> OpenProblem:
    return replace(open_problem(number, "web", stage), fault="web", is_undiagnosed=True)


def acknowledge(it: NotifierHarness) -> None:
    (message,) = {name.partition("/")[0] for name in it.journal.open_notifications()}
    it.notifier.take(NotificationResponse("click", message, "ana", "slack"))


@pytest.mark.parametrize("gap_s", [0, 19, 60])
@pytest.mark.parametrize("is_acknowledged", [False, True])
async def test_a_second_incident_with_another_cause_pages_on_every_channel(
    tmp_path: Path, gap_s: int, is_acknowledged: bool
) -> None:
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(10, incident(1, "no Redis"))
        if is_acknowledged:
            acknowledge(it)
        await it.play(5, incident(1, "no Redis"))
        await it.play(gap_s)
        before = rung(it)
        await it.play(3, undiagnosed(2))
        await it.play(3, incident(2, "a full disk"))

        assert more(it, before) == set(before)
        assert it.office.mail.mails[-1]["Subject"] == "[shop #2] web has a full disk"
        statuses = [alert["status"] for alert in it.office.pagerduty.alerts]
        assert statuses == ["resolved", "triggered"]
        before = rung(it)
        await it.play(100, incident(2, "a full disk"))
        assert more(it, before) == set()


@pytest.mark.parametrize("field", ["symptoms", "template"])
async def test_different_failures_with_one_diagnosis_are_never_repeats(
    tmp_path: Path, field: str
) -> None:
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        for number, failure in enumerate("abcdeff", 1):
            value = (f"web GET /{failure}: HTTP 500",) if field == "symptoms" else failure
            before = rung(it)
            await it.play(3, replace(incident(number, "errors"), **{field: value}))
            assert more(it, before) == (set(before) if number < 7 else set())


async def test_a_new_cause_of_an_open_incident_is_sent_once(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(5, undiagnosed(1, NotificationStage.PEOPLE))
        for fault in ("no Redis", "a full disk"):
            before = rung(it)
            await it.play(5, incident(1, fault))
            assert more(it, before) == set(before)
        before = rung(it)
        it.restart(*CHANNELS)
        for fault in ("no Redis", "a full disk", "a full"):
            await it.play(5, incident(1, fault))
        assert more(it, before) == set()


async def test_a_new_cause_of_an_acknowledged_incident_is_sent_without_a_new_alert(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(5, incident(1, "no Redis"))
        acknowledge(it)
        await it.play(5, incident(1, "no Redis"))
        await it.play(5, incident(1, "a full disk"))

        assert "a full disk" in it.office.mail.mails[-1]["Subject"]
        assert "a full disk" in it.office.slack.replies[-1]["text"]
        assert [alert["status"] for alert in it.office.pagerduty.alerts] == ["acknowledged"]


async def test_the_same_kind_of_fault_with_another_exception_is_a_new_incident(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(5, replace(incident(1, "errors"), template="KeyError: <text>"))
        before = rung(it)
        await it.play(5, replace(incident(2, "errors"), template="KeyError: <text>"))
        assert more(it, before) == set()
        await it.play(5, replace(incident(3, "errors"), template="OSError: <text>"))
        assert more(it, before) == set(before)


async def test_a_new_incident_that_needs_nobody_reaches_the_chat_and_pages_nobody(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(3, undiagnosed(1))
        await it.play(5, incident(1, "crashed", NotificationStage.FIXING))
        assert it.office.slack.replies == []
        await it.play(5)
        await it.play(5, incident(2, "a leak", NotificationStage.FIXING))

        assert ["a leak" in reply["text"] for reply in it.office.slack.replies] == [True]
        assert (it.office.pagerduty.alerts, it.office.mail.mails) == ([], [])


async def test_two_faults_that_alternate_stop_paging(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'page = "pagerduty"') as it:
        for number in range(1, 30):
            await it.play(2, undiagnosed(number))
            await it.play(5, incident(number, ("no Redis", "a full disk")[number % 2]))
            await it.play(5)

        assert len(it.office.pagerduty.alerts) == 6


async def test_an_incident_that_replaces_another_in_a_summary_is_sent(tmp_path: Path) -> None:
    broken = [open_problem(number, f"service-{number}") for number in range(1, 8)]
    async with notifier_harness(tmp_path, 'mail = "ana@example.com"') as it:
        await it.play(5, *broken)
        await it.play(65, *broken[:-1], open_problem(8, "service-8"))

        assert "service-8" in it.office.mail.mails[-1].get_content()


@pytest.mark.parametrize("apart_s", [0, 5])
async def test_two_silent_nodes_are_both_named(tmp_path: Path, apart_s: int) -> None:
    m3, m5 = UnreachableNode("m3", 1, ("search",)), UnreachableNode("m5", 2, ("cart",))
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(apart_s, away=(m3,))
        await it.play(3, away=(m3, m5))

        for text in (it.office.mail.mails[-1]["Subject"], it.office.slack.replies[-1]["text"]):
            assert "m3" in text
            assert "m5" in text


def test_a_flapping_fault_does_not_show_its_old_error_while_it_is_resolved() -> None:
    grouper, clock = NotificationGrouper(), VirtualClock()
    for number in range(1, 5):
        failing = replace(
            open_problem(number), facts=(NotificationField("Its log says", "wrong password"),)
        )
        grouper.step(situation(clock, failing), (), clock.now_ms)
        (message,) = grouper.step(situation(clock), (), clock.now_ms)

    assert not message.is_over
    assert "wrong password" not in str(message.facts)


def test_a_handover_alarm_gets_a_new_id_for_a_new_cause_only() -> None:
    causes, key = AlarmCauses(), incident(1, "").key
    alarm = EscalationAlarm(key, "handed-over", "why", incident=key)

    ids = [
        causes.renamed([alarm], [incident(1, fault)])[0].id
        for fault in ("no Redis", "no Redis", "a full disk", "no Redis")
    ]

    assert ids == [key, key, f"{key} cause 2", f"{key} cause 2"]


def test_an_incident_after_a_change_is_sent_before_its_diagnosis() -> None:
    grouper, clock = NotificationGrouper(), VirtualClock()
    now_ms = clock.now_ms

    def step(*problems: OpenProblem) -> int:
        (message,) = grouper.step(situation(clock, *problems), (), now_ms)
        return message.revision

    step(incident(1, "no Redis"))
    before = step()
    waiting = replace(undiagnosed(2), since_ms=now_ms)
    assert step(waiting) == before
    change = ShownChange(id="ab", service="web", kind="environment", at_ms=now_ms - 11_000)
    waiting = replace(waiting, what_changed=WhatChanged(others=(change,)))
    assert [step(waiting), step(waiting)] == [before + 1, before + 1]


@pytest.mark.parametrize(
    ("service", "plan", "pages"), [("web", "a", False), ("web", "b", True), ("db", "a", True)]
)
async def test_a_refined_cause_does_not_page_again_for_the_same_approval(
    tmp_path: Path, service: str, plan: str, pages: bool
) -> None:
    def request(fault: str, service: str, plan: str) -> OpenProblem:
        return replace(
            incident(1, fault, NotificationStage.ASKS),
            cause=StatedCause(service, fault),
            facts=(NotificationField(FieldLabel.DIGEST, plan),),
        )

    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(5, request("a change", "web", "a"))
        before, refined = rung(it), request("no network", service, plan)
        await it.play(5, refined)
        assert bool(more(it, before)) == pages
        await it.play(5, replace(refined, stage=NotificationStage.FIXING))
        assert "no network" in it.office.slack.replies[-1]["text"]


async def test_a_repeat_that_already_awaits_approval_when_first_seen_pages(tmp_path: Path) -> None:
    """The notifier misses an incident's first stage if its host is down while the agents work."""
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(5, incident(1, "a hang", NotificationStage.ASKS))
        await it.play(70, incident(1, "a hang", NotificationStage.FIXING))
        await it.play(5)
        before = rung(it)
        await it.play(5, incident(2, "a hang", NotificationStage.ASKS))
        assert more(it, before)

        before = rung(it)
        await it.play(100, incident(2, "a hang", NotificationStage.ASKS))
        assert more(it, before) == set()
