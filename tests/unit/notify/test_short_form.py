"""A mail starts with the short page, and a message about several incidents has a line for each."""

from msgspec.structs import replace

from engine.outputs.notify.channels.mail import DETAILS_HEADING
from engine.outputs.notify.engine_status import (
    FieldLabel,
    NotificationField,
    NotificationStage,
    PageOutline,
)
from tests.unit.notify.notifier_harness import notifier_harness, open_problem

MAIL = 'mail = "ana@example.com"'
FACTS = (
    NotificationField(FieldLabel.SYMPTOM, "calls fail"),
    NotificationField(FieldLabel.LOG, "disk full"),
)


def incident(number, subject, stage=NotificationStage.PEOPLE):
    page = PageOutline(omitted=(FieldLabel.SYMPTOM,))
    return replace(
        open_problem(number, subject, stage), facts=FACTS, page=page, short_title=f"fault {number}"
    )


def parts(mail):
    """Return the lines of the page without its headline and times, and the text below it."""
    page, _, details = mail.get_content().partition(DETAILS_HEADING)
    return [it for it in page.splitlines()[1:] if it and not it.startswith("Started")], details


async def test_a_mail_has_the_background_below_the_page(tmp_path):
    async with notifier_harness(tmp_path, MAIL) as it:
        await it.play(5, incident(1, "db"))
        page, details = parts(it.office.mail.mails[0])
    assert page[0] == "Log: disk full"
    assert page[1].endswith("incident show 1")
    assert details.strip() == "Symptom: calls fail"


async def test_two_incidents_of_one_service_have_one_line_each(tmp_path):
    async with notifier_harness(tmp_path, MAIL) as it:
        await it.play(5, incident(1, "db", NotificationStage.FIXING), incident(2, "db"))
        page, details = parts(it.office.mail.mails[0])
    assert page[:-1] == ["#2 Escalated: fault 2", "#1 Triggered: fault 1"]
    assert page[-1].endswith("incident list")
    assert "Log: disk full" in details


async def test_a_storms_summary_has_one_line_for_each_open_incident(tmp_path):
    async with notifier_harness(tmp_path, MAIL) as it:
        await it.play(5, *(incident(number, f"service-{number}") for number in range(1, 9)))
        summary = next(one for one in it.office.mail.mails if "#6 #7 #8" in one["Subject"])
    assert parts(summary)[0][:-1] == [f"#{it} Escalated: fault {it}" for it in (6, 7, 8)]
