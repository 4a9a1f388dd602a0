"""The brief of an incident that five simulated agents work on, and of a recorded one."""

import os
import re
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from engine.core.paths import DataPaths
from engine.core.types import (
    AutomationFrozen,
    DrainReplica,
    IncidentClosedManually,
    InstanceId,
    ManualResolution,
    ObjectRef,
    StopQuery,
)
from engine.outputs.web.controls import incident_controls
from engine.outputs.web.exchange import Session
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.listing import row_of
from engine.reports.incidents.replay import read_recording
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.brief_writer import BriefWriter
from engine.reports.incidents.views.step_commands import step_command
from engine.reports.incidents.views.summaries import open_incident_summary
from engine.stream.briefs import IF_FROZEN, IF_REJECTED, IF_UNANSWERED, FixStep
from engine.stream.queries import ChangesQuery, HistoryQuery, IncidentQuery, LogQuery, QueryFailed
from tests.cluster_harness import OPERATOR, ClusterHarness
from tests.console.briefed_states import waiting
from tests.unit.agents.checked_site import DB, WEB
from tests.unit.agents.test_database_fixes import HOLDER, WAITERS, DatabaseSite
from tests.unit.consensus.state_machine.test_plan_requests import OF_PAYMENTS, requested

LEDGER = Path(__file__).parents[4] / "assets/incidents/kill-payments/ledger.sqlite"


def test_an_approval_shows_the_statement_host_and_risk_until_a_freeze_blocks_it():
    site = DatabaseSite()
    site.fail_users()
    site.show([HOLDER, *WAITERS])
    state_machine, window = site.state_machine, site.windows[0]
    projection = Projection(state_machine, window)
    writer = BriefWriter(
        state_machine,
        projection.timelines,
        lambda incident, _: open_incident_summary(incident, state_machine, window, {}, None),
        window,
        "db-host",
    )

    def row():
        return writer.in_state(projection.state(site.now_ms), {}, ()).incident

    first = row()
    assert first.brief.state == "Waiting for approval"
    assert first.brief.cause.startswith("Confirmed: ")
    assert first.brief.headline == "A database session holds a lock that other queries wait for"
    assert first.brief.fix == (
        FixStep("End session 4711 of db", "SELECT pg_terminate_backend(4711)", "db-host"),
    )
    assert "cannot be undone" in first.brief.risk
    assert "user ben, client psql" in first.brief.warnings[0]
    assert first.brief.next_step.startswith("Approve or reject the fix.")
    assert first.approval_notice in projection.state(site.now_ms).notices
    assert row() is first, "nothing has changed, so nothing is rebuilt"

    site.harness.submit(OPERATOR, AutomationFrozen(site.harness.command()))
    assert row().brief.state == "Blocked by a freeze"
    assert row().brief.next_command.endswith(" unfreeze")


@pytest.mark.parametrize(
    ("action", "command"),
    [
        (StopQuery(DB, ObjectRef("session", "7")), "SELECT pg_cancel_backend(7)"),
        (StopQuery(DB, ObjectRef("session", "7); DROP TABLE a")), ""),
        *(
            (
                DrainReplica(
                    WEB, ObjectRef("container", "web-1"), InstanceId(1, 1, "1"), drained=drained
                ),
                command,
            )
            for drained, command in ((True, "docker stop web-1"), (False, "docker start web-1"))
        ),
    ],
)
def test_a_guarded_action_has_its_exact_command(action, command):
    assert step_command(action, DatabaseSite().state_machine, {}) == command


def test_an_old_recording_answers_as_of_the_replayed_time(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    recording = read_recording(LEDGER)
    states, answer = [it.state for it in recording.frames], recording.answers.answer
    during = next(it for it in states if it.incident and it.incident.status == "acted")

    assert during.incident.brief.headline == "payments crashed (suspected)"
    assert during.incident.brief.impact_service in during.trends
    assert answer(HistoryQuery(), states[0]).incidents == ()
    assert answer(HistoryQuery(), during).mttr_ms is None
    assert answer(HistoryQuery(), states[-1]).mttr_ms > 0
    assert answer(IncidentQuery("1"), during).brief == during.incident.brief
    closed = answer(IncidentQuery("1"), states[-1])
    assert closed.brief.state == "Resolved"
    assert max(closed.trend.errors_permille) > 0
    assert "no log lines" in answer(LogQuery("payments"), during).empty_reason
    with pytest.raises(QueryFailed, match="no change log"):
        answer(ChangesQuery(), during)


@pytest.mark.parametrize(("quiet_s", "counted_s"), [(600, 600), (86_400, 0), (-600, 0)])
def test_availability_counts_the_quiet_time_before_the_first_entry(tmp_path, quiet_s, counted_s):
    paths = DataPaths(tmp_path)
    shutil.copytree(LEDGER.parent, paths.engine_ledger.parent)
    with closing(IncidentHistory(paths.engine_ledger, tmp_path / "cache")) as history:
        first_ms = history.began_ms
        paths.genesis.touch()
        os.utime(paths.genesis, ns=(0, (first_ms - 1_000 * quiet_s) * 1_000_000))
        since_ms = history.overview(30, first_ms + 3_600_000).recorded_since_ms
    assert round((first_ms - since_ms) / 60_000) == counted_s / 60


def test_the_list_marks_a_false_alarm_and_an_incident_that_only_records_an_action():
    def row(harness):
        return row_of(harness.incident, 1, 2, state_machine=harness.state_machine)

    opened = ClusterHarness()
    opened.open()
    assert not row(opened).is_false_alarm
    key, version = opened.incident.key, opened.incident.version
    closing = IncidentClosedManually(opened.command(), key, version, ManualResolution.FALSE_ALARM)
    opened.submit(OPERATOR, closing)
    assert (row(opened).is_false_alarm, row(opened).is_for_action) == (True, False)

    manual = ClusterHarness(key=OF_PAYMENTS)
    manual.submit(OPERATOR, requested(manual, key=""))
    assert (row(manual).is_false_alarm, row(manual).is_for_action) == (False, True)


def test_a_phone_explains_what_a_rejection_a_freeze_and_no_answer_do():
    state = waiting()

    html = incident_controls(Session(operator="ann", device="phone"), state.incident, state)

    visible = re.sub(r'<div class="confirmation" hidden>.*?</div>', "", html)
    assert all(it in visible for it in (IF_UNANSWERED, IF_FROZEN))
    assert IF_REJECTED in html  # The confirmation of a rejection has it.
