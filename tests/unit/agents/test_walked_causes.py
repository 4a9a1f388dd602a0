"""From the cause of a walk, or the result of a plugin, to the plan and the page."""

import pytest
from msgspec.structs import replace

from engine.checks.model import (
    CheckedObject,
    RequestWalk,
    WalkedCause,
)
from engine.checks.plugins.findings import RESULT
from engine.checks.sites.catalogue import SITE_DOWN
from engine.core.types import PlanProposed
from engine.notify.engine_status import (
    FieldLabel,
    NotificationField,
    NotificationStage,
    StatedCause,
)
from engine.notify.message import NotificationMessage, lines_of
from engine.notify.pages import phone_lines
from engine.summary.builder import SummaryContext, build_summary
from engine.summary.findings import reported_finding
from engine.summary.formatting import headline
from engine.summary.walks import all_hops, failing_hop, walk_command
from tests.unit.agents.checked_site import CHECKS, DB, REDIS, WEB, WIKI
from tests.unit.agents.test_site_outages import fail, server_with


@pytest.fixture
def server():
    return server_with(CHECKS | {it.id: it for it in (SITE_DOWN, RESULT)})


def outage(server, check, service, *, is_confirmed):
    cause = WalkedCause(
        check=check,
        object=CheckedObject("host", "mail.internal"),
        is_confirmed=is_confirmed,
        statement=f"{service} has this problem.",
        evidence="A file has changed.",
        services=(service,),
        next_command="getent ahosts mail.internal",
    )
    walk = RequestWalk(hops=("down", "✓ proxy", "✗ web logs"), failing_hop="web logs", cause=cause)
    fail(server, "shop.test", 500)
    for key, it in server.findings.items():
        server.findings[key] = replace(it, walk=walk, chain=walk.hops)
    server.run(30)
    texts = [reported_finding(it, "") for it in server.findings.values()]
    return build_summary(server.incidents[0], server.council, SummaryContext(findings=texts))


def plans(server):
    return [it.plan for it in server.submitted if isinstance(it, PlanProposed)]


def test_a_cause_that_survives_a_restart_is_the_headline_and_gets_no_restart(server):
    summary = outage(server, "walk.unresolved", WEB, is_confirmed=True)
    assert "web has this problem" in headline(summary)
    assert failing_hop(summary) == ["✗ web logs", "A file has changed."]
    assert walk_command(summary) == "getent ahosts mail.internal"
    assert server.actions == []


def test_a_logged_error_does_not_keep_a_service_from_its_restart(server):
    outage(server, "walk.logged_error", WEB, is_confirmed=False)
    assert {it.service for it in server.actions} == {WEB}


def test_a_dependency_that_only_a_walk_suspects_is_not_restarted_unattended(server):
    summary = outage(server, "walk.no_listener", DB, is_confirmed=False)
    assert "db has this problem (suspected)" in headline(summary)
    assert all(it.approval_reasons for it in plans(server))


def test_a_cause_that_the_decision_has_ruled_out_is_not_in_the_message(server):
    server.kill(REDIS)
    summary = outage(server, "walk.logged_error", DB, is_confirmed=False)
    assert summary.cause.service == REDIS
    assert all_hops(summary) == ["down", "✓ proxy", "✗ web logs"]
    assert walk_command(summary) == ""


@pytest.mark.parametrize("service", ["", WIKI])
def test_a_critical_plugin_opens_an_incident_and_restarts_nothing(server, service):
    server.find(RESULT, service)
    server.run(90, step_s=2)
    assert (len(server.incidents), server.actions) == (1, [])


def test_a_page_on_a_phone_repeats_nothing_and_leads_to_the_rest():
    fields = {
        FieldLabel.CHANGES: "many packages",
        FieldLabel.SYMPTOM: "requests fail",
        FieldLabel.SUSPECTED: "web cannot resolve mail",
        FieldLabel.REQUEST_PATH: "✗ web resolves mail",
        FieldLabel.NEXT_COMMAND: "getent ahosts mail",
        FieldLabel.NEXT_STEP: "correct the name",
    }
    facts = tuple(NotificationField(*it) for it in fields.items())
    title, cause = "shop.test: web cannot resolve mail", StatedCause(WEB, "errors")

    def message(stage):
        known = {"numbers": (7,), "cause": cause, "do": "Run: getent ahosts mail"}
        return NotificationMessage("n", "shop", stage, title, facts, **known)

    *kept, details = phone_lines(message(NotificationStage.PEOPLE), None)
    assert [it.label for it in kept] == [FieldLabel.REQUEST_PATH, FieldLabel.NEXT_STEP]
    assert details.words.endswith(" incident show 7")
    resolved = message(NotificationStage.OVER)
    assert phone_lines(resolved, None) == lines_of(resolved, None)
