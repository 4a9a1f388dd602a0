"""The content of a postmortem, and the escaping of external text in each format."""

import csv
import io
import json
from collections.abc import Callable
from datetime import UTC
from html.parser import HTMLParser
from pathlib import Path

import msgspec
import pytest
from markdown_it import MarkdownIt

from engine.cli.incident.history import _as_csv
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import DRILL_RULES, Automation, Rules
from engine.core.codec import Malformed
from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.core.quantities import format_time_span
from engine.core.types import (
    ExternalNoteAdded,
    FactsRecorded,
    FaultKind,
    Hypothesis,
    ImpactMeasured,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentStep,
    IncidentTakenOver,
    ManualResolution,
    NoteAdded,
    OutcomeKind,
    Policy,
    RecordedFact,
    RecoveryPrecededAction,
    SloProbeReported,
    UndoStepExecuted,
)
from engine.outputs.summary.impact import ImpactTracker
from engine.reports.incidents.postmortem.action_items import _FOLLOW_UP_BY_KIND
from engine.reports.incidents.postmortem.escaping import escape_cell, escape_markdown
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.impact import (
    ProbeStateChange,
    failure_periods,
    periods_during,
    record_probe_report,
)
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.postmortem.template import DocumentFormat, render_postmortem
from engine.reports.incidents.postmortem.wording import describe_failure
from engine.reports.incidents.state_history import StateHistory
from engine.reports.incidents.views.summaries import open_incident_summary as open_summary
from engine.stream.state import Health, LinkRow, ScreenState
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    OPERATOR,
    PAYMENTS,
    ClusterHarness,
    restart,
    roll_back,
)
from tests.unit.consensus.state_machine.test_manual_actions import (
    after_manual_rollback,
    finish_undo,
    undo_of_rollback,
)
from tests.unit.consensus.state_machine.test_plan_requests import escalate, on_format_4_3, requested
from tests.unit.incidents.postmortem.incident_ledgers import (
    BEGAN_MS,
    CRASH,
    fixed_crash,
    write_ledger,
)

OBSERVE = Rules(automation=Automation(Policy.OBSERVE, Policy.OBSERVE, Policy.OBSERVE))
HOSTILE = (
    '=HYPERLINK("http://evil.example") <script>alert(1)</script> ![x](http://evil.example/x.png) '
    "| @everyone www.evil.example \x1b[31m `code` **bold** &amp; [a](javascript:b)"
)


def postmortem_of(harness: ClusterHarness, directory: Path, key: str = CHECKOUT) -> Postmortem:
    past = IncidentHistory(write_ledger(harness, directory), directory / "cache")
    past.all()
    return past.postmortem(key)


def test_the_postmortem_has_times_cause_fix_and_proof(tmp_path: Path) -> None:
    it = postmortem_of(fixed_crash(), tmp_path)

    assert it.summary == (
        "checkout requests failed for 13 s: payments crashed (suspected). "
        "Incident Commander detected the failure after 2.0 s and restarted payments automatically, so nobody had to act."
    )
    assert it.began_ms == BEGAN_MS
    assert it.impact.bad == ((BEGAN_MS, BEGAN_MS + 13_000),)
    assert it.cause.suspect is not None
    assert it.cause.suspect.reasons[1].text.endswith("“connection to <ip> timed out”")
    assert [suspect.service for suspect in it.cause.ruled_out] == ["orders"]
    (tried,) = it.tries
    assert (tried.outcome, len(tried.accepted_by)) == ("applied, and it helped", 4)
    (signed,) = it.certificates
    assert signed.digest == tried.certificate
    assert [moment.entry for moment in it.timeline if "certificate" in moment.text] != [0]


def test_without_a_probe_no_user_impact_is_claimed(tmp_path: Path) -> None:
    it = postmortem_of(fixed_crash(probe=False), tmp_path)

    assert it.summary.startswith("payments crashed (suspected). Incident Commander restarted")
    assert it.times.notice_ms is None
    assert "No data" in render_postmortem(it, DocumentFormat.TEXT)


def states_of(*pages: tuple[int, Health, int]) -> list[ScreenState]:
    """Return one state per second, with each probe result in ``pages`` lasting until the next."""
    found = []
    for (second, health, since), (until, *_) in zip(pages, [*pages[1:], (60, 0, 0)], strict=True):
        failed = float(health is Health.BROKEN)
        row = LinkRow("users", "gateway", 0, failed, 0, 0, health, "", BEGAN_MS + 1_000 * since)
        found += [
            ScreenState(at_ms=BEGAN_MS + 1_000 * at, links={"users>gateway": row})
            for at in range(second, until)
        ]
    return found


FAILED = states_of((-29, Health.OK, -600), (-20, Health.BROKEN, -22), (8, Health.OK, 7))


def test_probe_results_give_the_duration_of_user_impact(tmp_path: Path) -> None:
    harness = fixed_crash(probe=False)
    state_history = StateHistory(write_ledger(harness, tmp_path).with_name(STATE_HISTORY_FILE_NAME))
    for state in FAILED:
        state_history.see(state, state.at_ms * 1_000_000)
    state_history.close()

    it = postmortem_of(harness, tmp_path)
    text = " ".join(render_postmortem(it, DocumentFormat.TEXT).split())

    assert it.impact.bad == ((BEGAN_MS - 22_000, BEGAN_MS + 7_000),)
    assert it.began_ms == BEGAN_MS - 22_000
    assert it.times.notice_ms == 22_000
    assert it.summary.startswith("Nearly 100% of checkout requests failed for 29 s")
    assert "The agents measured this" in text
    assert "No probe" not in text
    assert "No data" not in text


@pytest.mark.parametrize(("failed", "is_extended"), [(33, True), (2, False)])
def test_access_logs_extend_an_outage_that_the_probe_saw_only_in_part(
    tmp_path: Path, failed: int, is_extended: bool
) -> None:
    harness = fixed_crash()
    for agent, first_age_ms in zip(AGENTS, (60_000, 60_000, 10**9), strict=False):
        harness.submit(agent, ImpactMeasured(CHECKOUT, PAYMENTS, 158, failed, first_age_ms, 30_000))

    it = postmortem_of(harness, tmp_path)

    began_ms = it.ended_ms - 60_000 if is_extended else BEGAN_MS
    assert it.impact.bad == ((began_ms, BEGAN_MS + 13_000),)
    assert ("failed for 13 s" in it.summary) is not is_extended
    assert (it.timeline[0].at_ms, it.began_ms) == (began_ms, began_ms)


@pytest.mark.parametrize("agents", [1, 2])
def test_the_timeline_has_an_early_recovery_only_if_enough_agents_report_it(
    tmp_path: Path, agents: int
) -> None:
    harness = ClusterHarness(probe=False)
    harness.open()
    harness.submit(AGENTS[1], CRASH)
    harness.run_to_acted(restart())
    for agent in AGENTS[:agents]:
        harness.submit(agent, RecoveryPrecededAction(CHECKOUT, 1))
    harness.recover()

    texts = [it.text for it in postmortem_of(harness, tmp_path).timeline]

    assert any("before" in it for it in texts) is (agents > 1)


def test_there_is_no_time_to_detect_if_nothing_failed_before(tmp_path: Path) -> None:
    harness = fixed_crash(probe=False)
    state_history = StateHistory(write_ledger(harness, tmp_path).with_name(STATE_HISTORY_FILE_NAME))
    for state in states_of((-29, Health.OK, -600), (3, Health.BROKEN, 2), (8, Health.OK, 7)):
        state_history.see(state, state.at_ms * 1_000_000)
    state_history.close()

    it = postmortem_of(harness, tmp_path)

    assert it.impact.bad == ((BEGAN_MS + 2_000, BEGAN_MS + 7_000),)
    assert it.times.notice_ms is None
    assert "detected the failure after" not in it.summary


def test_notifications_report_the_same_impact() -> None:
    harness, impact_tracker = ClusterHarness(), ImpactTracker()
    harness.open()
    for state in FAILED:
        impact_tracker.see(state, [CHECKOUT] if state.at_ms >= BEGAN_MS else [])

    summary = open_summary(
        harness.incident, harness.state_machine, None, {CHECKOUT: BEGAN_MS}, impact_tracker
    )
    assert summary.since_ms == BEGAN_MS - 22_000

    impact = impact_tracker.end(CHECKOUT, "checkout", is_shared=False)

    assert (impact.since_ms, impact.lasted_ms) == (BEGAN_MS - 22_000, 29_000)


def test_the_approver_is_named_and_the_fix_is_not_called_automatic(tmp_path: Path) -> None:
    harness = ClusterHarness(Rules(automation=Automation(low=Policy.ASK)))
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:4])
    harness.approve()
    harness.certify()
    harness.act()
    harness.recover()

    it = postmortem_of(harness, tmp_path)

    assert it.summary.endswith("restarted payments after alice approved.")
    assert it.tries[0].approved_by == "alice"


def test_an_open_incident_is_reported_as_open(tmp_path: Path) -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(AGENTS[1], CRASH)
    harness.decide(restart())
    harness.certify()
    harness.act(OutcomeKind.NOT_DONE)

    it = postmortem_of(harness, tmp_path)

    assert it.ended_ms == 0
    assert it.times.total_ms is None
    assert it.summary.endswith("Incident Commander is working on it.")
    assert it.tries[0].outcome == "not applied"


def observed(harness: ClusterHarness) -> None:
    harness.propose(restart())
    harness.accept(*AGENTS[:4])


def undone(harness: ClusterHarness) -> None:
    harness.run_to_acted(roll_back())
    harness.worsen()
    name = harness.certificate_name
    harness.submit(ACTUATOR, UndoStepExecuted(name, 0, OutcomeKind.DONE))


def test_an_operators_undo_is_not_taken_for_a_failure_that_got_worse(tmp_path: Path) -> None:
    harness = ClusterHarness()
    harness.run_to_acted(roll_back())
    harness.submit(OPERATOR, undo_of_rollback(harness))
    finish_undo(harness)

    it = postmortem_of(harness, tmp_path)

    assert it.tries[0].outcome == "applied and was undone"
    assert "worse" not in repr(it)


def test_an_action_that_never_ran_is_not_reported_as_applied(tmp_path: Path) -> None:
    harness = on_format_4_3()
    harness.open()
    escalate(harness)
    harness.submit(OPERATOR, requested(harness, roll_back()))
    harness.accept(*AGENTS[:4])
    harness.certify()
    harness.act(OutcomeKind.NOT_DONE)
    harness.submit(OPERATOR, undo_of_rollback(harness))
    finish_undo(harness)
    assert harness.attempt.number > 1

    it = postmortem_of(harness, tmp_path)

    text = " ".join(render_postmortem(it, DocumentFormat.MARKDOWN).split())
    assert it.tries[0].outcome == "not applied; its undo ran nevertheless"
    assert "Check what an undo changed" in text
    assert "| 1 | roll" in text
    assert not [
        it for it in ("did not help", "worse", f"attempt {harness.attempt.number}") if it in text
    ]


def test_an_undo_that_is_still_running_has_a_postmortem(tmp_path: Path) -> None:
    harness = after_manual_rollback()
    harness.submit(OPERATOR, undo_of_rollback(harness))
    harness.key = harness.state_machine.open_incidents[0].key

    assert (
        postmortem_of(harness, tmp_path, harness.key)
        .tries[0]
        .outcome.startswith("applied in an earlier")
    )


def taken_over(harness: ClusterHarness) -> None:
    harness.submit(
        OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.incident.version)
    )


def escalated(harness: ClusterHarness) -> None:
    for _ in range(harness.rules.limits.attempts):
        harness.elapse(IncidentStep.PLAN)


@pytest.mark.parametrize(
    ("scenario", "rules", "summary", "task"),
    [
        (observed, OBSERVE, "has a fix, but the policy is observe-only", "Decide whether"),
        (undone, DRILL_RULES, "Incident Commander is working on it", "made the failure worse"),
        (taken_over, DRILL_RULES, "An operator has taken over", "why payments crashed"),
        (escalated, DRILL_RULES, "escalated the incident", "applied no fix"),
    ],
)
def test_each_incident_outcome_has_a_summary(
    tmp_path: Path,
    scenario: Callable[[ClusterHarness], None],
    rules: Rules,
    summary: str,
    task: str,
) -> None:
    harness = ClusterHarness(rules)
    harness.open()
    harness.submit(AGENTS[1], CRASH)
    scenario(harness)

    it = postmortem_of(harness, tmp_path)

    assert summary in it.summary
    assert any(task in one.text for one in it.tasks)
    assert not any("going live" in one.text for one in it.tasks)
    for form in DocumentFormat:
        assert summary in render_postmortem(it, form)


def test_a_person_who_responds_through_another_tool_is_named(tmp_path: Path) -> None:
    harness = ClusterHarness()
    harness.open()
    id_ = harness.command
    harness.submit(OPERATOR, IncidentAcknowledged(id_(), CHECKOUT, BEGAN_MS, "Eve", "Slack"))
    harness.submit(OPERATOR, ExternalNoteAdded(id_(), CHECKOUT, "the disk is new", "Eve", "Slack"))

    texts = [it.text for it in postmortem_of(harness, tmp_path).timeline]

    assert "recorded that Eve (Slack) acknowledged the incident" in texts
    assert "recorded a note from Eve (Slack): the disk is new" in texts


def test_responders_are_named_and_only_the_notifier_can_record_pages(
    tmp_path: Path,
) -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(
        AGENTS[0], FactsRecorded("called", BEGAN_MS, CHECKOUT, (RecordedFact("way", "a lie"),))
    )
    harness.submit(
        OPERATOR, IncidentAcknowledged(harness.command(), CHECKOUT, BEGAN_MS, "Eve", "Slack")
    )

    text = render_postmortem(postmortem_of(harness, tmp_path), DocumentFormat.TEXT, UTC)

    assert "Eve acknowledged via" in text
    assert "Eve" in text
    assert "by a lie" not in text.partition("TIMELINE")[0]


def test_nothing_contradicts_that_a_fix_was_unsuccessful(tmp_path: Path) -> None:
    harness = ClusterHarness()
    harness.open()
    hang = Hypothesis(PAYMENTS, FaultKind.HANG, 850)
    harness.submit(AGENTS[1], IncidentDiagnosed(CHECKOUT, 1, (hang,)))
    harness.run_to_acted(restart())
    harness.elapse(IncidentStep.RECOVER)
    harness.submit(OPERATOR, NoteAdded(harness.command(), CHECKOUT, "I restarted postgres by hand"))
    harness.recover()

    it = postmortem_of(harness, tmp_path)
    text = " ".join(render_postmortem(it, DocumentFormat.TEXT, UTC).split())

    assert "which did not help" in it.summary
    assert "I restarted postgres by hand" in it.summary
    assert it.tries[0].outcome == "applied, but it did not help"
    assert it.times.fix_ms is None
    assert "payments stopped responding (suspected; the evidence is weak)" in text
    assert "Find the root cause, which the agents did not identify" in text
    assert "nobody had to act" not in text


def test_every_kind_of_fault_has_its_words() -> None:
    for kind in FaultKind:
        assert describe_failure("payments", kind).count("payments") == 1
        assert "payments" in _FOLLOW_UP_BY_KIND[kind].format("payments")


def test_an_earlier_incident_with_the_same_cause_is_remembered(tmp_path: Path) -> None:
    harness = fixed_crash()
    key = harness.state_machine.next_key("checkout")
    harness.submit(AGENTS[0], IncidentOpened(key, (ANOMALY,)))
    harness.submit(AGENTS[1], IncidentCorroborated(key, (ANOMALY,)))
    harness.submit(AGENTS[1], msgspec.structs.replace(CRASH, incident=key))

    it = postmortem_of(harness, tmp_path, key)

    assert [earlier.key for earlier in it.alike] == [CHECKOUT]
    assert any("It has occurred 2 times" in task.text for task in it.tasks)


def test_what_the_probe_reports_twice_is_one_span() -> None:
    colours: list[ProbeStateChange] = []
    for at_s, held_s, green in (
        (10.4, 5, True), (21.5, 1, False), (25.1, 5, False), (31.2, 1, True), (41.2, 1, False),
    ):  # fmt: skip
        record_probe_report(
            colours, int(1_000 * at_s), SloProbeReported("checkout", 1, green, 1_000 * held_s)
        )

    spans = failure_periods(colours)

    assert spans == [(20_100, 30_200), (40_200, 0)]
    assert periods_during(spans, 33_000, 35_000, 5_000) == ((20_100, 30_200),)
    assert periods_during(spans, 36_000, 0, 5_000) == ((40_200, 0),)
    assert periods_during(spans, 36_000, 39_000, 5_000) == ()


# --- formats --------------------------------------------------------------------------------------


class Tags(HTMLParser):
    """A parser that collects the tags and addresses of an HTML page."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.tags: set[str] = set()
        self.addresses: list[str] = []
        self.cells: list[str] = []
        self._in_cell = False
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.add(tag)
        self._in_cell = tag == "td"
        self.addresses += [value or "" for name, value in attrs if name in ("href", "src")]

    def handle_data(self, data: str) -> None:
        if self._in_cell:
            self.cells.append(data)


def hostile(directory: Path) -> Postmortem:
    harness = fixed_crash()
    harness.submit(OPERATOR, NoteAdded(harness.command(), CHECKOUT, HOSTILE[:240]))
    return postmortem_of(harness, directory)


def test_html_escapes_external_text_and_loads_no_external_resources(tmp_path: Path) -> None:
    page = render_postmortem(hostile(tmp_path), DocumentFormat.HTML)

    found = Tags(page)
    assert "script" not in found.tags
    assert "img" not in found.tags
    assert all(address.startswith("data:application/json;base64,") for address in found.addresses)
    assert "<script>alert(1)</script>" in "".join(found.cells)
    assert not [text for text in found.cells if text[:1] in tuple("=+-@")]
    assert "default-src 'none'" in page


def test_markdown_escapes_external_text(tmp_path: Path) -> None:
    document = render_postmortem(hostile(tmp_path), DocumentFormat.MARKDOWN)

    page = MarkdownIt("gfm-like", {"linkify": False}).render(document)

    found = Tags(page)
    assert found.addresses == []
    assert not found.tags & {"script", "img", "a"}
    assert "<script>alert(1)</script> ![x]" in "".join(found.cells)
    assert "\x1b" not in document


@pytest.mark.parametrize(
    ("text", "safe"),
    [
        ("1. no list", r"1\. no list"),
        ("- no list", r"\- no list"),
        ("1.5 s", "1.5 s"),
        ("15:04:05", "15:04:05"),
        ("https://a.b", r"https\://a.b"),
        ("www.a.b", r"www\.a.b"),
        ("call @all", "call @&#8288;all"),
        ("---", r"\---"),
    ],
)
def test_markdown_escapes_what_means_something_and_no_more(text: str, safe: str) -> None:
    assert escape_markdown(text) == safe


@pytest.mark.parametrize("text", ["=1+1", "+1", "-1", "@SUM(A1)", " =1", "\t=1", "\r=1"])
def test_no_cell_is_a_formula(text: str) -> None:
    assert escape_cell(text).startswith("'")


def test_a_table_for_spreadsheets_has_a_row_an_incident(tmp_path: Path) -> None:
    rows = IncidentHistory(write_ledger(fixed_crash(), tmp_path), tmp_path / "cache").all()

    (row,) = csv.DictReader(io.StringIO(_as_csv(rows)))

    assert (row["key"], row["repair"]) == (CHECKOUT, "restarted payments")
    assert row["opened"].endswith("+00:00")


def test_json_reads_back_as_what_it_was(tmp_path: Path) -> None:
    it = postmortem_of(fixed_crash(), tmp_path)

    data = msgspec.json.encode(it)

    assert json.loads(data)["format"] == 1
    assert msgspec.json.decode(data, type=Postmortem) == it


def test_a_template_of_ones_own_is_filled_in(tmp_path: Path) -> None:
    it = postmortem_of(fixed_crash(), tmp_path)

    text = render_postmortem(
        it, DocumentFormat.MARKDOWN, UTC, "Dear ${service} team, $summary It cost $$5.\n\n$tasks"
    )

    assert text.startswith("Dear payments team, checkout requests failed for 13 s")
    assert "It cost $5." in text
    assert "- [ ] Find out why payments crashed" in text


@pytest.mark.parametrize(
    ("template", "expected"),
    [
        ("a\n$b", r"line 2: unknown variable \$b; the variables are: .*timeline"),
        ("5 $ more", r"write \$\$"),
    ],
)
def test_a_template_with_an_unknown_name_gets_the_known_ones(
    tmp_path: Path, template: str, expected: str
) -> None:
    it = postmortem_of(fixed_crash(), tmp_path)

    with pytest.raises(Malformed, match=expected):
        render_postmortem(it, DocumentFormat.MARKDOWN, UTC, template)


def test_an_incident_that_people_ended_reports_how(tmp_path: Path) -> None:
    harness = ClusterHarness()
    harness.open()
    ending = IncidentClosedManually(
        harness.command(),
        CHECKOUT,
        harness.incident.version,
        ManualResolution.FALSE_ALARM,
        "a test",
    )
    harness.submit(OPERATOR, ending)

    assert (
        "An operator closed the incident as false-alarm" in postmortem_of(harness, tmp_path).summary
    )


@pytest.mark.parametrize(
    ("ms", "words"),
    [(449, "0.4 s"), (9_960, "10 s"), (59_700, "1 min"), (125_000, "2 min 5 s"), (187_200_000, "2 d 4 h")],
)  # fmt: skip
def test_durations_are_formatted_for_reading(ms: int, words: str) -> None:
    assert format_time_span(ms) == words
