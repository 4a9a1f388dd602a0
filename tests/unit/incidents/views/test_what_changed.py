"""Every incident answers "what changed?" first."""

from datetime import UTC
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from controlroom.shared.command_rules import describe_plan
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    ChangeInitiator,
    ChangeKind,
    Citation,
    CitationKind,
    FaultKind,
    OutcomeKind,
    RevertChange,
    ServiceChangeKind,
    ServiceChangeObserved,
    StepFailureExplained,
)
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.model import Change, JudgedChange
from engine.observe.changes.observer import ChangeOwner
from engine.outputs.notify.channel import Notification
from engine.outputs.notify.channels.slack import _format_field_value
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import (
    EngineStatusReport,
    FieldLabel,
    NotificationField,
    NotificationStage,
    OpenProblem,
)
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.json_payload import body_of
from engine.outputs.notify.message import lines_of, text_lines
from engine.outputs.summary.actions import actions_taken
from engine.outputs.summary.change_text import (
    MAX_EXCERPT_LINES,
    diff_excerpt,
    for_llm,
    shared_edits,
    shown_change,
    with_reversals,
)
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import IncidentAction
from engine.outputs.summary.what_changed import what_changed
from engine.remediation.actuator.authorization import PLAN_EXPIRED
from engine.reports.assistant.mcp_tools.formatting import format_fleet_state
from engine.reports.incidents.change_history import FILE_NAME, with_current_entries
from engine.reports.incidents.postmortem.blocks import Code
from engine.reports.incidents.postmortem.change_blocks import change_blocks, undo_items
from engine.reports.incidents.state_history import StateHistory, read_incident_details
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.brief_writer import BriefWriter
from engine.reports.incidents.views.change_facts import (
    change_facts,
    change_warnings,
    undo_step,
    with_changes,
)
from engine.reports.incidents.views.situation import open_problems
from engine.reports.incidents.views.summaries import closed_incident_summaries
from engine.reports.incidents.views.undo_plans import describe_undo_plan
from engine.reports.incidents.views.undo_progress import UndoStage, undo_progress
from engine.stream.changes import ChangeHistory
from tests.cluster_harness import ACTUATOR, AGENTS, restart
from tests.console_text import incident_text
from tests.example_changes import DIFF, HEALTHY, ROUTE, UNHEALTHY, entry, store
from tests.unit.agents.checked_site import BEGAN_MS, DB, FLEET, WEB, WIKI, WORKER
from tests.unit.agents.deployed_site import DeployedSite, breaks_one_page, state_of
from tests.unit.incidents.views.findings_site import ShownSite

HOUR_MS = 3_600_000


def history(*entries: JudgedChange, since_ms: int = 1, hidden: str = "") -> ChangeHistory:
    shown = with_reversals(sorted(map(shown_change, entries), key=lambda it: -it.at_ms))
    return ChangeHistory(
        changes=tuple(replace(it, diff=diff_excerpt(it.diff)) for it in shown),
        observed_ms={it.name: since_ms for it in FLEET.service if it.name != hidden},
    )


class FailingSite(DeployedSite):
    """A site with an escalated incident that blames a package, which cannot be undone.

    With a ``refusal``, it blames a release whose undo the actuator has refused for that reason.
    """

    def __init__(self, refusal: str = "") -> None:
        super().__init__()
        self.impact = ImpactTracker()
        kind = ChangeKind.RELEASE if refusal else ChangeKind.PACKAGE
        self.package = self.deploy(breaks_one_page, kind=kind)
        self.run_until(lambda: self.incidents and self._refuse_until_escalated(refusal), 300)

    def _refuse_until_escalated(self, why: str) -> bool:
        incident = self.incidents[0]
        self.harness.key = incident.key
        if incident.status is IncidentStatus.AWAITING_APPROVAL:
            self.harness.approve()
        elif incident.status is IncidentStatus.CERTIFIED:
            self.harness.submit(
                ACTUATOR, StepFailureExplained(self.harness.certificate_name, 0, why)
            )
            self.harness.act(OutcomeKind.NOT_DONE)
        return not incident.status.is_automatic

    def blamed(self, **more: object) -> JudgedChange:
        """Return the blamed change as an entry of the change log."""
        found = entry(WEB, self.package.record.at_ms, UNHEALTHY)
        return replace(found, change=replace(found.change, record=self.package.record, **more))

    @property
    def problem(self) -> OpenProblem:
        (found,), _ = open_problems(
            self.state_machine, self.windows[0], {}, {}, self.now_ms, self.impact
        )
        return found


@pytest.fixture(scope="module")
def failing() -> FailingSite:
    return FailingSite()


def facts(site: ShownSite | FailingSite, changes: ChangeHistory) -> dict[str, str]:
    site.impact.change_history = changes
    return {it.label: it.words for it in site.problem.facts}


def test_a_notification_begins_with_the_blamed_change(failing: FailingSite) -> None:
    bad = failing.blamed(author="ana")
    found = facts(failing, history(bad, entry(DB, BEGAN_MS - HOUR_MS, HEALTHY)))

    assert list(found)[:4] == ["Blamed change", "Verdict", "Diff", "Recent changes"]
    assert "does not start" not in str(found)
    assert "web fails after a change of a package" in failing.problem.title
    assert bad.change.id.hex() not in str(found)
    assert found[FieldLabel.BLAMED] == (
        f"web: the file /etc/app.conf changed (change {bad.change.short_id} by ana, unhealthy)"
    )
    assert f"{ROUTE}: 0 % before, 60 % after" in found[FieldLabel.VERDICT]
    assert found[FieldLabel.CHANGES].startswith("db: ")
    assert found[FieldLabel.CHANGES].endswith("healthy)")


def test_a_change_before_an_unrelated_fault_is_listed_but_not_blamed(
    tmp_path: Path,
) -> None:
    site = ShownSite(tmp_path)
    site.lock(12)
    site.run(10)
    found = facts(
        site, history(entry(DB, site.now_ms - 30_000, UNHEALTHY), entry(WIKI, BEGAN_MS, UNHEALTHY))
    )

    assert FieldLabel.BLAMED not in found
    assert "db: " in found[FieldLabel.CHANGES]
    assert "wiki" not in found[FieldLabel.CHANGES]


def test_nothing_changed_is_claimed_only_for_what_was_observed(failing: FailingSite) -> None:
    def answer(changes: ChangeHistory) -> str:
        return facts(failing, changes)[FieldLabel.CHANGES]

    assert answer(history()) == "Nothing changed in the 24 hours before the incident."
    assert "in the 3 hours before" in answer(history(since_ms=BEGAN_MS - 3 * HOUR_MS))
    assert "unknown" in answer(history(since_ms=failing.now_ms))
    assert answer(history(hidden=DB)) == (
        "No change was seen in the 24 hours before the incident. Changes of db cannot be seen."
    )


def test_nothing_changed_names_what_was_compared_for_the_whole_time(failing: FailingSite) -> None:
    changes = replace(
        history(),
        compared={WEB: ("config", "release"), "unrelated": ("schema",)},
        host_compared={"": {"mounts": 1, "firewall rules": BEGAN_MS}, "far": {"scheduled jobs": 1}},
    )
    assert facts(failing, changes)[FieldLabel.CHANGES] == (
        "Nothing changed in the 24 hours before the incident. "
        "Compared: releases, configuration, mounts."
    )


def test_the_changes_of_the_incidents_host_are_listed_beside_those_of_its_services(
    failing: FailingSite,
) -> None:
    def of_host(node: str, at_ms: int) -> JudgedChange:
        found = entry(HOST, at_ms, HEALTHY)
        summary = f"/etc/{node or 'here'}{at_ms} changed"
        return replace(found, change=replace(found.change, node=node, summary=summary))

    here = [of_host("", BEGAN_MS - it) for it in range(8)]
    found = facts(
        failing, history(*here, of_host("far", BEGAN_MS), entry(DB, BEGAN_MS - HOUR_MS, HEALTHY))
    )

    assert FieldLabel.BLAMED not in found
    assert found[FieldLabel.CHANGES].startswith("host: /etc/here")
    assert "db: " in found[FieldLabel.CHANGES]
    assert "far" not in found[FieldLabel.CHANGES]


def test_the_next_step_for_a_package_is_its_undo_command(failing: FailingSite) -> None:
    command = "apt-get install libfoo=1.2"
    package = failing.blamed(undo_command=command)
    found = facts(failing, history(package))

    assert failing.problem.stage is NotificationStage.PEOPLE
    assert (failing.problem.do, found[FieldLabel.UNDO_COMMAND]) == (f"Run: {command}", command)
    assert [it.command for it in undo_items(*failing.impact.last_summaries.values())] == [command]


@pytest.mark.parametrize("tool", ["argo-cd", "flux"])
def test_no_command_is_advised_that_the_owner_would_undo(failing: FailingSite, tool: str) -> None:
    owner = ChangeOwner(tool=tool, name="shop", repository="git.example/ops", revision="4f3efd4")
    owned = failing.blamed(owner=owner, undo_command="kubectl rollout undo web")
    facts(failing, history(owned))

    assert failing.problem.do.startswith("Revert commit 4f3efd4 in git.example/ops, because the ")
    assert " shop " in failing.problem.do
    assert b"kubectl" not in msgspec.json.encode(failing.problem)


def test_channels_get_a_few_escaped_lines_of_the_diff(failing: FailingSite) -> None:
    facts(failing, history(failing.blamed(diff=DIFF + "+more\n" * 500)))
    report = EngineStatusReport(1, "site", "00", 0, problems=(failing.problem,))
    (message,) = NotificationGrouper().step(report, (), 1)
    data = msgspec.json.decode(body_of(Notification(DeliveryAction.OPEN, message, "1"), 1))["data"]
    (diff,) = (it for it in lines_of(message, UTC) if it.label == FieldLabel.DIFF)
    slack = _format_field_value(diff, message)

    assert len(data["what_changed"]["blamed"][0]["diff"].splitlines()) == MAX_EXCERPT_LINES
    assert slack.startswith("```-workers 8;\n+workers 0; # &lt;!channel&gt; '''\n")


def test_the_postmortem_has_the_whole_diff_and_an_llm_gets_no_text(
    failing: FailingSite, tmp_path: Path
) -> None:
    bad = failing.blamed(author="ana", undo_command="cp /etc/app.conf{.old,}")
    store(tmp_path / FILE_NAME, bad)
    states = StateHistory(tmp_path / "states.sqlite")
    for changes in (history(bad), history(), history(bad)):
        facts(failing, changes)
        states.keep_beside(failing.impact.beside)
    states.close()
    (stored,) = (
        it.what_changed for it in read_incident_details(tmp_path / "states.sqlite").values()
    )
    assert stored is not None
    whole, masked = (
        with_current_entries(stored, tmp_path / "ledger.sqlite", for_people=it)
        for it in (True, False)
    )

    assert Code(tuple(DIFF.splitlines())) in change_blocks(whole)
    assert masked.blamed[0].verdict == UNHEALTHY
    text = msgspec.json.encode(masked).decode()
    assert [it for it in ("workers", "app.conf", "ana", ROUTE) if it in text] == []


def test_the_console_shows_the_blamed_change(failing: FailingSite) -> None:
    changes = history(failing.blamed())
    facts(failing, changes)
    projection = Projection(failing.state_machine, failing.windows[0])
    summaries = failing.impact.last_summaries
    state = with_changes(
        projection.state(failing.now_ms), changes, summaries, failing.state_machine
    )
    writer = BriefWriter(
        failing.state_machine, projection.timelines, lambda it, _: summaries[it.key]
    )
    text = incident_text(writer.in_state(state, {}, changes.changes))

    assert "Changed  web: the file /etc/app.conf changed" in text
    assert list(state.changes) == [changes.changes[0].id]


def test_an_unhealthy_change_warns_until_it_is_replaced_unless_an_incident_covers_it(
    tmp_path: Path, failing: FailingSite
) -> None:
    site, bad = ShownSite(tmp_path), entry(WORKER, BEGAN_MS, UNHEALTHY)
    (warning,) = change_warnings(history(bad), site.state_machine, site.now_ms)
    (covered,) = change_warnings(history(failing.blamed()), failing.state_machine, failing.now_ms)

    assert (warning.is_muted, covered.is_muted) == (False, True)
    assert warning.finding.next_command.endswith(f"change show {bad.change.short_id}")
    assert not change_warnings(
        history(bad, entry(WORKER, BEGAN_MS + 1)), site.state_machine, site.now_ms
    )
    assert not change_warnings(
        history(replace(bad, reverted_ms=5)), site.state_machine, site.now_ms
    )


def test_the_progress_of_an_undo_goes_from_the_approval_to_the_recovery() -> None:
    site = DeployedSite()
    site.change(DB, ChangeKind.SCHEMA)  # A migration makes the undo need approval.
    site.run(8)
    change = shown_change(JudgedChange(change=site.deploy(breaks_one_page)))
    assert undo_progress(change, site.state_machine).stage is UndoStage.WAITING

    asks = IncidentStatus.AWAITING_APPROVAL
    site.run_until(lambda: site.incidents and site.incidents[-1].status is asks, 120)
    progress = undo_progress(change, site.state_machine)
    assert (progress.stage, progress.incident) == (UndoStage.NEEDS_APPROVAL, site.incidents[-1].key)
    assert "console and press a" in progress.message

    site.execute()
    undone = replace(change, reverted_ms=site.now_ms)
    assert undo_progress(undone, site.state_machine).stage is UndoStage.CHECKING
    site.run_until(lambda: site.incidents[-1].closed_at, 120)
    assert undo_progress(undone, site.state_machine).stage is UndoStage.DONE


def test_an_edit_that_services_share_is_named_once(failing: FailingSite) -> None:
    bad = failing.blamed()
    found = facts(
        failing, history(bad, entry(DB, bad.change.record.at_ms, None, ChangeKind.PACKAGE))
    )

    assert found[FieldLabel.BLAMED].startswith("web, db: the file")
    assert FieldLabel.CHANGES not in found


def test_nothing_changed_is_not_claimed_for_the_fleet_if_another_service_changed(
    failing: FailingSite,
) -> None:
    assert facts(failing, history(entry("mail", BEGAN_MS - HOUR_MS)))[FieldLabel.CHANGES] == (
        "Nothing changed in the affected services or their dependencies in the 24 hours before "
        "the incident. Other services had 1 change."
    )


def test_the_banner_names_the_change_to_undo_without_text_from_the_system(
    failing: FailingSite,
) -> None:
    changes = history(failing.blamed(undo_command="apt-get install libfoo=1.2"))
    facts(failing, changes)
    state = Projection(failing.state_machine, failing.windows[0]).state(failing.now_ms)
    state = with_changes(state, changes, failing.impact.last_summaries, failing.state_machine)
    for_assistant = " ".join(format_fleet_state(state))

    assert any(f"; undo change {failing.package.short_id} of web" in it for it in state.notices)
    assert [it for it in ("check the log", "libfoo") if it in for_assistant] == []


def described(change: Change, name: str, summary: str, **more: object) -> JudgedChange:
    return JudgedChange(change=replace(change, name=name, summary=summary, **more))


def test_an_approval_request_names_all_that_is_undone_and_the_migration() -> None:
    site, impact = DeployedSite(), ImpactTracker()
    site.change(DB, ChangeKind.SCHEMA)
    site.run(8)
    release, config = site.deploy(breaks_one_page), site.change(WEB, ChangeKind.CONFIG)
    asks = IncidentStatus.AWAITING_APPROVAL
    site.run_until(lambda: site.incidents and site.incidents[-1].status is asks, 120)
    versions = {"old_version": "shop:41", "new_version": "shop:42", "is_version_change": True}
    impact.change_history = changes = history(
        described(release, "image", "The image changed from shop:41 to shop:42", **versions),
        described(config, "/etc/a.conf", "The file /etc/a.conf changed"),
    )
    problem = open_problems(site.state_machine, site.windows[0], {}, {}, site.now_ms, impact)[0][-1]
    state = Projection(site.state_machine, site.windows[0]).state(site.now_ms)
    row = with_changes(state, changes, impact.last_summaries, site.state_machine).incident
    found = {it.label: it.words for it in problem.facts}
    plan = (
        "roll image back from shop:42 to shop:41 and undo “the file /etc/a.conf changed” for web, "
        "but keep the changed database schema"
    )

    assert (found["Plan"], problem.do) == (plan, f"Approval required: {plan}")
    assert row is not None
    assert f"plan       {plan}" in describe_plan(row)
    assert "schema changed too" in found["Warning"]
    assert "schema changed too" in " ".join(describe_plan(row))


def test_a_plan_names_a_shared_edit_once(failing: FailingSite) -> None:
    entries = [entry(it, BEGAN_MS) for it in (WEB, WORKER)]
    states = (state_of(WEB, 1), state_of(WEB, 0))
    reverts = (RevertChange(it.change.record.service, it.change.id, *states) for it in entries)
    plan, changes = replace(restart(), actions=tuple(reverts)), history(*entries).changes

    assert describe_undo_plan(plan, failing.state_machine, changes) == (
        "undo “the file /etc/app.conf changed” for web and worker"
    )
    assert describe_undo_plan(plan, failing.state_machine, changes[:1]) == ""


def test_the_resolution_states_what_to_correct_so_that_the_undo_lasts() -> None:
    site, impact = DeployedSite(), ImpactTracker()
    bad, reminder = site.deploy(breaks_one_page), "Correct the image in /srv/shop/.env:1"
    site.execute()
    impact.change_history = history(
        JudgedChange(change=bad, reverted_ms=site.now_ms),
        JudgedChange(change=replace(site.changes[-1], reminder=f"{reminder}.")),
    )
    open_problems(site.state_machine, site.windows[0], {}, {}, site.now_ms, impact)
    (summary,) = impact.last_summaries.values()
    site.run_until(lambda: site.incidents[-1].closed_at, 120)
    (resolution,) = closed_incident_summaries(site.state_machine, None, impact)

    assert resolution.do == reminder
    assert [it.text for it in undo_items(summary)] == [f"{reminder}."]
    assert summary.what_changed is not None
    assert b".env" not in msgspec.json.encode(for_llm(summary.what_changed))


def test_equal_changes_are_separate_edits_if_their_owners_or_their_undos_differ() -> None:
    owner = ChangeOwner(tool="argo-cd", name="shop")
    entries = (
        entry(WEB, BEGAN_MS),
        replace(entry(WORKER, BEGAN_MS), reverted_ms=BEGAN_MS + 1),
        entry(WIKI, BEGAN_MS, owner=owner),
        entry(DB, BEGAN_MS),
    )
    edits = shared_edits(map(shown_change, entries))

    assert [[it.service for it in edit] for edit in edits] == [[WEB, DB], [WORKER], [WIKI]]


def test_an_undo_that_the_actuator_refused_is_not_recommended(failing: FailingSite) -> None:
    facts(failing, history(failing.blamed(undo_command="git checkout old")))
    why = "the undo would overwrite data.db"
    refused = IncidentAction(ChangeInitiator.SWARM, WEB, "tried", why=why, is_refused_undo=True)
    summary = replace(*failing.impact.last_summaries.values(), actions=(refused,))

    assert undo_step(summary).endswith(why)
    assert "git checkout" not in str(
        [*change_facts(summary, is_for_person=True), *undo_items(summary)]
    )


@pytest.mark.parametrize(
    ("why", "is_recommended"), [("the undo would overwrite data.db", False), (PLAN_EXPIRED, True)]
)
def test_only_an_objection_to_the_undo_withdraws_it_from_the_page_and_the_banner(
    why: str, is_recommended: bool
) -> None:
    site = FailingSite(refusal=why)

    page = facts(site, history(site.blamed(undo_command="git checkout old")))
    notices = Projection(site.state_machine, site.windows[0]).state(site.now_ms).notices

    assert ("git checkout old" in str(page)) is is_recommended
    assert ("undo change" in str(notices)) is is_recommended


@pytest.mark.parametrize(
    ("first", "second", "after_ms", "is_listed"),
    [
        ("+drop 6432", "-drop 6432", -60_000, False),
        ("+drop 6432", "-drop 6432", HOUR_MS, True),
        ("+drop 6432", "-drop 22", -60_000, True),
        ("-key ***\n+key ***", "-key ***\n+key ***", -60_000, True),
        ("+a\n(1 more line not shown)", "-a\n(1 more line not shown)", -60_000, True),
    ],
)
def test_a_change_that_was_taken_back_before_the_incident_is_no_candidate(
    failing: FailingSite, first: str, second: str, after_ms: int, is_listed: bool
) -> None:
    made, later = (
        entry(HOST, at_ms, diff=f"--- rules\n+++ rules\n@@ -1 +1 @@\n{lines}", loaded_ms=at_ms)
        for lines, at_ms in ((first, BEGAN_MS - HOUR_MS), (second, BEGAN_MS + after_ms))
    )
    text = facts(failing, history(made, later))[FieldLabel.CHANGES]

    assert (f"(change {made.change.short_id}" in text) is is_listed
    assert f"(change {later.change.short_id}" in text
    assert is_listed or f"undoes change {made.change.short_id}" in text


def test_a_shortened_list_does_not_join_two_changes() -> None:
    field = NotificationField(FieldLabel.CHANGES, "rule 1 was removed; rule 2 was added")

    assert text_lines(field, 22) == ["rule 1 was removed; r…"]


def test_only_a_restart_that_fits_the_confirmed_cause_counts_as_a_fix(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    site.lock(12)
    site.run(10)
    for service in (WEB, DB):
        restarted = ServiceChangeObserved(
            service, ServiceChangeKind.RESTARTED, ChangeInitiator.PERSON, site.now_ms
        )
        site.harness.submit_from_all(AGENTS[:2], restarted)
    actions = actions_taken(
        replace(site.incidents[0], subject=WEB), site.state_machine, BEGAN_MS, 0
    )

    assert {it.service: it.is_coincident for it in actions} == {WEB: True, DB: False}


def test_an_excerpt_of_long_lines_shows_where_they_differ():
    options = " -Dflag=1" * 30
    diff = f"-JAVA_OPTS={options} -Xmx4g{options}\n+JAVA_OPTS={options} -Xmx4m{options}"

    old, new = diff_excerpt(diff).splitlines()

    assert old.startswith("-JAVA_OPTS=")
    assert "-Xmx4g" in old
    assert "-Xmx4m" in new
    assert new.endswith("…")
    assert len(new) <= 120


@pytest.mark.parametrize(("check", "count"), [("", 1), ("aws.deleted", 0)])
def test_the_last_change_is_not_blamed_for_a_cause_in_a_cloud(failing, check, count):
    (cause, *_) = failing.incidents[0].last_conclusive_diagnosis.hypotheses
    evidence = replace(cause.evidence[0], cites=Citation(CitationKind.CHECK, check))
    diagnosis = SimpleNamespace(hypotheses=[replace(cause, evidence=(evidence,))])
    incident = SimpleNamespace(
        key="", subject=WEB, anomalies=(), attempts=(), last_conclusive_diagnosis=diagnosis
    )
    suspects = [SimpleNamespace(service=WEB, kind=FaultKind.BAD_SETTINGS)]

    found = what_changed(
        incident, failing.state_machine, history(failing.blamed()), suspects, failing.now_ms
    )

    assert len(found.blamed) == count
