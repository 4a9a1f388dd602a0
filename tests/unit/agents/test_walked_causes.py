"""From the cause of a walk, or the result of a plugin, to the plan and the page."""

import pytest
from msgspec.structs import replace

from engine.consensus.state_machine.cause_status import CauseStatus, incident_cause
from engine.core.types import IncidentDiagnosed, PlanProposed
from engine.observe.checks.model import (
    CheckedObject,
    RequestWalk,
    WalkedCause,
)
from engine.observe.checks.plugins.findings import RESULT, plugin_finding
from engine.observe.checks.plugins.output import parse_output
from engine.observe.checks.plugins.settings import CommandCheckConfig
from engine.observe.checks.sites.catalogue import (
    FILE_LOCK,
    INVALID_CONFIGURATION,
    SECURITY_DENIAL,
    SITE_DOWN,
    WALK_CHECKS,
)
from engine.observe.checks.tracking import with_chain
from engine.observe.topology.health import Availability
from engine.observe.topology.model import SystemMap
from engine.observe.walk.findings import reproduced_findings, request_chain
from engine.observe.walk.model import Cause, Step, StepResult, Walk
from engine.outputs.notify.channels.discord import render_discord_message
from engine.outputs.notify.channels.slack import render_slack_message
from engine.outputs.notify.channels.teams import render_teams_card
from engine.outputs.notify.engine_status import (
    EngineStatusReport,
    FieldLabel,
    NotificationStage,
)
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.pages import phone_lines
from engine.outputs.summary.builder import SummaryContext, build_summary
from engine.outputs.summary.findings import reported_finding
from engine.outputs.summary.formatting import headline
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.walks import all_hops, failing_hop, walk_command
from engine.reports.incidents.views.plan_warnings import specific_warnings
from engine.reports.incidents.views.situation import open_problems
from engine.reports.incidents.views.timeline_fields import title_of
from tests.cluster_harness import restart
from tests.unit.agents.checked_site import CHECKS, DB, REDIS, WEB, WIKI
from tests.unit.agents.test_site_outages import fail, server_with


@pytest.fixture
def server():
    return server_with(CHECKS | {it.id: it for it in (SITE_DOWN, RESULT, *WALK_CHECKS)})


def outage(server, check, service, *, is_confirmed, is_repair=False):
    cause = WalkedCause(
        check=check,
        object=CheckedObject("host", "mail.internal"),
        is_confirmed=is_confirmed,
        statement=f"{service} has this problem.",
        evidence="A file has changed.",
        services=(service,),
        next_command="getent ahosts mail.internal",
        is_repair=is_repair,
    )
    walk = RequestWalk(hops=("down", "✓ proxy", "✗ web logs"), failing_hop="web logs", cause=cause)
    fail(server, "shop.test", 500)
    for key, it in server.findings.items():
        server.findings[key] = replace(it, walk=walk, chain=walk.hops)
    server.run(30)
    texts = [reported_finding(it, "") for it in server.findings.values()]
    return build_summary(server.incidents[0], server.state_machine, SummaryContext(findings=texts))


def plans(server):
    return [it.plan for it in server.submitted if isinstance(it, PlanProposed)]


def test_a_cause_that_survives_a_restart_is_the_headline_and_gets_no_restart(server):
    summary = outage(server, "walk.unresolved", WEB, is_confirmed=True)
    assert "web has this problem" in headline(summary)
    assert failing_hop(summary) == ["✗ web logs", "A file has changed."]
    assert walk_command(summary) == "getent ahosts mail.internal"
    assert server.actions == []


def test_a_page_before_the_diagnosis_does_not_call_the_walks_cause_unknown(server):
    early = replace(outage(server, "walk.logged_error", WEB, is_confirmed=False), suspects=())
    assert "web has this problem" in " ".join(failing_hop(early))
    assert headline(early).endswith("; cause not confirmed")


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


@pytest.mark.parametrize(
    ("command", "step"), [("", "Correct what the check reports"), ("swapon", "Run: swapon")]
)
def test_a_plugin_of_the_machine_has_a_next_step_that_names_no_log(server, command, step):
    check = CommandCheckConfig("swap", ("/bin/false",), next_command=command)
    found = plugin_finding(check, 2, parse_output("SWAP CRITICAL"))
    server.find(RESULT, "", next_command=found.next_command)
    server.run(90, step_s=2)
    assert escalated(server).do.startswith(step)


def escalated(server):
    """Return the message about the only open incident."""
    impact = ImpactTracker()
    key = server.incidents[0].key
    impact.findings = {key: [reported_finding(it, "") for it in server.findings.values()]}
    problems, _ = open_problems(
        server.state_machine, server.windows[0], {}, {}, server.now_ms, impact
    )
    status = EngineStatusReport(server.now_ms, "shop", "c0ffee", 0, problems=problems)
    (message,) = NotificationGrouper().step(status, (), server.now_ms)
    return message


def reproduce(server, check, statement):
    """Report what the walks' collector reports for a site whose failure it has reproduced."""
    cause = Cause(True, CheckedObject("path", "/srv/a"), statement, "ls", (WEB,), check=check.id)
    steps = (Step("web logged", StepResult.FAILED, "“bad line”"),)
    walk = Walk("shop.test", Availability.DOWN, "shop.test is down", steps, cause)
    chain = replace(request_chain(walk, SystemMap()), cause_sites=("shop.test",))
    fail(server, "shop.test", 502)
    server.findings = {key: with_chain(it, [chain]) for key, it in server.findings.items()}
    (found,) = reproduced_findings([walk], [chain])
    server.findings[check.id] = replace(found, since_ms=server.now_ms)
    server.run(40, step_s=2)
    return escalated(server)


@pytest.mark.parametrize(
    ("check", "is_dead", "step"),
    [
        (INVALID_CONFIGURATION, True, "Correct /srv/a, and start web"),
        (FILE_LOCK, False, "End the process that holds the lock, or let it finish"),
        (SECURITY_DENIAL, False, "Allow that access in the security policy of web"),
    ],
)
def test_a_reproduced_cause_leads_the_headline_and_gets_no_restart(server, check, is_dead, step):
    if is_dead:
        server.kill(WEB)
    message = reproduce(server, check, "web has this problem.")
    cause = incident_cause(server.state_machine, server.incidents[0])
    assert (cause.status, cause.finding.check) == (CauseStatus.CONFIRMED, check.id)
    assert message.title.lower().endswith("cause (confirmed): web has this problem")
    assert (message.stage, message.do) == (NotificationStage.PEOPLE, step)
    assert (plans(server), server.actions) == ([], [])


def test_every_channel_to_a_phone_has_the_cause_once_and_leads_to_the_rest(server):
    statement = "web cannot start, because the file /srv/a of its settings is invalid: “bad line”."
    message = reproduce(server, INVALID_CONFIGURATION, statement)
    lines = {it.label: it.words for it in phone_lines(message, None)}
    assert lines[FieldLabel.REQUEST_PATH] == "✗ shop.test → web"
    assert lines.keys() <= {FieldLabel.REQUEST_PATH, "Started", FieldLabel.DETAILS}
    assert FieldLabel.SYMPTOM in {it.label for it in message.facts}
    for rendered in (
        str(render_slack_message(message, None, buttons=False)["blocks"]),
        render_discord_message(message, None)["content"],
        render_teams_card(message, None).decode(),
    ):
        assert (rendered.count("bad line"), FieldLabel.SYMPTOM in rendered) == (1, False)
        assert "incident show 1" in rendered
    # A headline that is too long loses its middle.
    cut = replace(message, title=message.title * 4)
    assert FieldLabel.CONFIRMED in {it.label for it in phone_lines(cut, None)}


def test_the_title_of_a_diagnosis_and_of_a_proposal_is_a_field(server):
    outage(server, "walk.logged_error", WEB, is_confirmed=False)
    titles = {type(it): title_of(it, server.state_machine) for it in reversed(server.submitted)}
    assert (titles[IncidentDiagnosed], titles[PlanProposed]) == ("web errors", "restart web")


def test_the_command_that_resumes_a_service_is_shown_only_until_the_incident_closes(server):
    summary = outage(server, "walk.suspended", WEB, is_confirmed=True, is_repair=True)
    command = "getent ahosts mail.internal"
    plan = replace(restart(), actions=(replace(restart().actions[0], service=WEB),))
    assert command in " ".join(specific_warnings(plan, server.windows[0], server.now_ms))
    assert all_hops(summary)[-1] == f"Next: {command}"
    assert command not in " ".join(all_hops(replace(summary, is_over=True)))
