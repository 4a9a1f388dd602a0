"""People see the real log line and its stack trace. The ledger and models see templates only."""

import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from controlroom.console.plain_text import describe_changes
from engine.core.types import (
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentClosedManually,
    IncidentStep,
    ManualResolution,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.telemetry import log_example_store
from engine.observe.telemetry.adapters.log_lines import LogFormat, LogReader
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.ingest import Ingest, Sinks
from engine.observe.telemetry.log_example_store import FILE_NAME, LogExampleStore, read_examples
from engine.observe.telemetry.log_examples import LogExample
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import LOG_LINE, OLD_LOG_LINE, TRACE, EngineStatusReport
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.log_examples import with_log_examples
from engine.reports.incidents.postmortem.template import DocumentFormat as Document
from engine.reports.incidents.postmortem.template import render_postmortem
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.situation import open_problems
from engine.server.views.incident_logs import IncidentLogs
from engine.stream.state import ScreenState
from tests.cluster_harness import CHECKOUT, DIAGNOSIS, MANIFEST, OPERATOR, PAYMENTS, ClusterHarness
from tests.console_text import incident_text
from tests.unit.incidents.postmortem.incident_ledgers import write_ledger
from tests.unit.notify.notifier_harness import VirtualClock
from tests.unit.notify.summary.test_incident_summary import diagnosed

NGINX = (
    '2026/12/26 09:00:00 [emerg] 812#812: no "ssl_certificate" is defined for the "listen ... ssl" '
    "directive in /etc/nginx/sites-enabled/website:12"
)
TAG = "[123e4567-e89b-12d3-a456-426614174000]"
RAILS = f"""\
F, [2026-12-26T09:00:00.123456 #7] FATAL -- : {TAG}\x20\x20
{TAG} NoMethodError (undefined method `total' for nil):
{TAG}\x20\x20
{TAG} app/models/order.rb:12:in `sum'
{TAG} app/controllers/orders_controller.rb:7:in `show'
I, [2026-12-26T09:00:00.223456 #7]  INFO -- : {TAG} Started GET "/"
"""
TRACEBACK = """\
Traceback (most recent call last):
  File "/srv/shop/views.py", line 9, in pay
    connect("postgres://app:hunter2@db/shop")
KeyError: '<b>price</b>'"""
PYTHON = f"ERROR Internal Server Error: /pay\n{TRACEBACK}"
JAVA = """\
2026-12-26 09:00:00 ERROR Request failed
java.lang.IllegalStateException: pool "main" is closed
\tat shop.Pool.take(Pool.java:41)
Caused by: java.io.IOException: gone
\tat shop.Link.read(Link.java:8)
"""
JSON = json.dumps({"level": "error", "msg": "payment failed", "exc_info": TRACEBACK})


class LogPipeline:
    """An engine's path from log lines to notifications, with one incident."""

    def __init__(self, directory: Path) -> None:
        self.harness, self.clock = ClusterHarness(), VirtualClock()
        self.window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
        self.ledger = directory / "ledger.sqlite"
        self.logs = IncidentLogs(self.ledger, self.harness.state_machine, self.clock)

    def log(self, text: str) -> None:
        reader, now_ms = LogReader(LogFormat.PLAIN, PAYMENTS), self.clock.now_ms
        records = [reader.read(it.encode(), now_ms / 1_000) for it in text.splitlines()]
        ingest = Ingest({}, MANIFEST, Sinks(self.window.add, on_line=self.logs.add))
        ingest.ingest([it for it in records if it is not None], now_ms)

    def diagnose(self, word: str) -> str:
        seen = self.window.logs(PAYMENTS, 0, 1 << 62)
        (template,) = {it.template for it in seen if word in it.template and it.level != "info"}
        self.harness.open()
        self.harness.submit(DIAGNOSIS, diagnosed(FaultKind.ERRORS, 950, template))
        for _ in range(self.harness.rules.limits.attempts):
            self.harness.elapse(IncidentStep.PLAN)
        return template

    def facts(self) -> dict[str, str]:
        found, alarms = open_problems(
            self.harness.state_machine, self.window, {}, now_ms=self.clock.now_ms
        )
        situation = EngineStatusReport(
            self.clock.now_ms, "shop", "ab", 0, problems=found, alarms=alarms
        )
        (problem,) = self.logs.in_situation(situation).problems
        return {it.label: it.words for it in problem.facts}


@contextmanager
def log_pipeline(directory: Path, text: str, word: str) -> Iterator[LogPipeline]:
    found = LogPipeline(directory)
    with closing(found.logs):
        found.log(text)
        found.diagnose(word)
        yield found


@pytest.mark.parametrize(
    ("text", "word", "line", "frame"),
    [
        (NGINX, "directive", NGINX.partition("#812: ")[2], ""),
        (RAILS, "NoMethodError", "undefined method `total' for nil", "app/models/order.rb:12"),
        (PYTHON, "KeyError", "KeyError: '<b>price</b>'", '"/srv/shop/views.py", line 9'),
        (PYTHON, "Internal", "Internal Server Error: /pay", "KeyError: '<b>price</b>'"),
        (JAVA, "IllegalState", 'pool "main" is closed', "Link.java:8"),
        (JSON, "payment", "payment failed", '"/srv/shop/views.py", line 9'),
    ],
)
def test_a_notification_quotes_the_real_line_and_its_trace(
    tmp_path: Path, text: str, word: str, line: str, frame: str
) -> None:
    with log_pipeline(tmp_path, text, word) as it:
        facts = it.facts()

    assert line in facts[LOG_LINE]
    assert frame in facts.get(TRACE, "")
    assert "Started" not in facts.get(TRACE, "")
    assert "hunter2" not in str(facts)
    assert b"hunter2" not in (tmp_path / FILE_NAME).read_bytes()


@pytest.mark.parametrize("tag", [TAG, ""])
def test_the_empty_fatal_line_of_rails_is_joined_with_its_exception(tag: str) -> None:
    reader = LogReader(LogFormat.PLAIN, "web")
    text = RAILS.replace(f"{TAG} ", f"{tag} " if tag else "")
    records = [reader.read(it.encode(), 1.0) for it in text.splitlines()]

    (high_severity,) = [it for it in records if it is not None and it.severity != "info"]
    assert high_severity.severity == "critical"
    assert "NoMethodError" in high_severity.body


def test_the_template_is_quoted_where_the_engine_has_no_example(tmp_path: Path) -> None:
    with log_pipeline(tmp_path, NGINX, "directive") as it:
        it.logs = IncidentLogs(it.ledger, it.harness.state_machine, it.clock)

        assert "no <text> is defined" in it.facts()[LOG_LINE]


def test_an_incident_keeps_its_example_through_later_lines_and_a_restart(tmp_path: Path) -> None:
    with log_pipeline(tmp_path, NGINX, "directive") as it:
        before = it.facts()
        it.logs.close()
        it.logs = IncidentLogs(it.ledger, it.harness.state_machine, it.clock)
        it.log(NGINX.replace("website:12", "blog:3"))

        assert it.facts() == before


def test_a_line_that_is_no_longer_logged_is_quoted_as_a_past_error(tmp_path: Path) -> None:
    with log_pipeline(tmp_path, NGINX, "directive") as it:
        it.clock.now_ms += 40_000
        facts = it.facts()

    assert LOG_LINE not in facts
    assert "ssl_certificate" in facts[OLD_LOG_LINE]


def test_an_unwritable_store_loses_no_notification(tmp_path: Path) -> None:
    with log_pipeline(tmp_path / "missing", NGINX, "directive") as it:
        assert "ssl_certificate" in it.facts()[LOG_LINE]


def test_the_console_shows_the_line_and_notices_do_not(tmp_path: Path) -> None:
    with log_pipeline(tmp_path, PYTHON, "KeyError") as it:
        it.facts()
        state = it.logs.in_state(
            Projection(it.harness.state_machine, it.window).state(it.clock.now_ms)
        )

    for text in (incident_text(state), str(describe_changes(ScreenState(), state))):
        assert "<b>price</b>" in text
        assert "views.py" in text
    assert "price" not in str(state.notices)


def test_a_postmortem_has_examples_for_people_and_templates_for_models(tmp_path: Path) -> None:
    with log_pipeline(tmp_path, PYTHON, "KeyError") as it:
        it.facts()
    ledger = write_ledger(it.harness, tmp_path)
    with closing(IncidentHistory(ledger, tmp_path / "cache")) as past:
        for_models, postmortem_text = past.postmortem(CHECKOUT), past.postmortem_text(CHECKOUT)
    postmortem = with_log_examples(for_models, ledger)

    assert "price" not in str(for_models)
    assert b"price" not in ledger.read_bytes()
    assert "KeyError: '<b>price</b>'" in postmortem_text
    for form in Document:
        assert "/srv/shop/views.py" in render_postmortem(postmortem, form, UTC)
    assert "<b>price" not in render_postmortem(postmortem, Document.HTML, UTC)


def test_the_store_is_bounded_and_replaces_a_damaged_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log_example_store, "MAX_EXAMPLES", 3)
    path = tmp_path / FILE_NAME
    path.write_bytes(b"damaged" * 1_000)
    assert read_examples(path, "shop#1") == []
    with closing(LogExampleStore(path)) as store:
        for number in range(5):
            store.save("shop#1", LogExample(service="web", template=f"{number}", at_ms=1, line="x"))

    assert [it.template for it in read_examples(path, "shop#1")] == ["2", "3", "4"]


def test_an_exception_has_its_own_traceback_and_not_the_chained_one(tmp_path: Path) -> None:
    marked = TRACEBACK.replace("\nKeyError", "\n    ~~~~^^^^\nKeyError")
    chained = "\n\nThe above exception was the direct cause of the following exception:\n\n"
    with log_pipeline(tmp_path, marked + chained + TRACEBACK.rpartition("\n")[0], "KeyError") as it:
        trace = it.facts()[TRACE]

    assert trace.endswith("KeyError: '<b>price</b>'")
    assert "^" not in trace


def test_a_complete_trace_is_preferred_to_one_that_is_still_being_read(tmp_path: Path) -> None:
    with log_pipeline(tmp_path, JAVA + JAVA.partition("Caused by")[0], "IllegalState") as it:
        assert "Link.java:8" in it.facts()[TRACE]


NODE = """\
2026-12-26T12:07:50.007Z ERROR GET / failed TypeError: Cannot read properties of undefined (reading 'percent')
    at price (/srv/shop/app.js:10:37)
    at Server.<anonymous> (/srv/shop/app.js:14:20)
  config: { dbPass: 'hunter2' }
"""
REFUSED = "2026-12-26T12:08:50.007Z ERROR redis failed: connect ECONNREFUSED 127.0.0.1:6379"


def diagnose_without_template(
    it: LogPipeline, service: ServiceName, *evidence: HypothesisEvidence
) -> None:
    it.harness.open()
    operation = diagnosed(FaultKind.ERRORS, 950, "")
    hypothesis = Hypothesis(service, FaultKind.ERRORS, 950, evidence)
    it.harness.submit(DIAGNOSIS, replace(operation, hypotheses=(hypothesis,)))


@pytest.mark.parametrize(
    ("text", "line", "frame"),
    [
        (NODE, "(reading 'percent')", "app.js:10:37"),
        (PYTHON, "KeyError: '<b>price</b>'", "views.py"),
        (RAILS, "undefined method `total'", "order.rb:12"),
        (JAVA, 'pool "main" is closed', "Pool.java:41"),
    ],
)
def test_the_error_of_the_suspect_is_quoted_although_the_diagnosis_cites_no_template(
    tmp_path: Path, text: str, line: str, frame: str
) -> None:
    it = LogPipeline(tmp_path)
    with closing(it.logs):
        it.log(text)
        diagnose_without_template(it, PAYMENTS)
        facts = it.facts()
        state = it.logs.in_state(
            Projection(it.harness.state_machine, it.window).state(it.clock.now_ms)
        )
    with closing(IncidentHistory(write_ledger(it.harness, tmp_path), tmp_path / "cache")) as past:
        postmortem = past.postmortem_text(CHECKOUT)

    assert line in facts[LOG_LINE]
    assert frame in facts[TRACE]
    assert frame in incident_text(state)
    assert frame in postmortem
    assert "hunter2" not in f"{facts}{postmortem}"


@pytest.mark.parametrize("is_evidence", [True, False])
def test_the_log_of_another_service_is_quoted_and_named_if_it_is_evidence(
    tmp_path: Path, is_evidence: bool
) -> None:
    it = LogPipeline(tmp_path)
    with closing(it.logs):
        it.log(REFUSED)
        evidence = (
            [HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LOGS), 4_000)] if is_evidence else []
        )
        diagnose_without_template(it, ServiceName("orders"), *evidence)
        quote = it.facts().get(LOG_LINE, "")

    assert ("ECONNREFUSED" in quote and quote.endswith("(log of payments)")) == is_evidence


def test_a_routine_error_of_the_suspect_is_not_quoted(tmp_path: Path) -> None:
    it = LogPipeline(tmp_path)
    with closing(it.logs):
        for _ in range(5):
            it.clock.now_ms += 60_000
            it.log("ERROR cannot parse the feed")
        diagnose_without_template(it, PAYMENTS)

        assert LOG_LINE not in it.facts()


def test_a_current_error_replaces_a_cited_line_that_is_no_longer_logged(tmp_path: Path) -> None:
    with log_pipeline(tmp_path, REFUSED, "ECONNREFUSED") as it:
        it.log(NODE)
        assert "ECONNREFUSED" in it.facts()[LOG_LINE]

        it.clock.now_ms += 40_000
        it.log(NODE)
        facts = it.facts()

    assert "TypeError" in facts[LOG_LINE]
    assert OLD_LOG_LINE not in facts


def test_a_line_from_before_the_previous_incident_closed_is_not_quoted(tmp_path: Path) -> None:
    with log_pipeline(tmp_path, NGINX, "directive") as it:
        harness = it.harness
        assert LOG_LINE in it.facts()
        it.clock.now_ms += 5_000
        version, how = harness.incident.version, ManualResolution.FIXED
        harness.submit(
            OPERATOR, IncidentClosedManually(harness.command(), harness.key, version, how)
        )
        assert not harness.state_machine.open_incidents
        it.logs.in_situation(EngineStatusReport(it.clock.now_ms, "shop", "ab", 0))
        it.clock.now_ms += 5_000
        harness.key = harness.state_machine.next_key(harness.incident.subject)
        harness.open()
        harness.submit(
            DIAGNOSIS, replace(diagnosed(FaultKind.ERRORS, 950, ""), incident=harness.key)
        )
        assert LOG_LINE not in it.facts()
        it.log(NGINX)
        assert LOG_LINE in it.facts()


@pytest.mark.parametrize("level", ["info", "error"])
@pytest.mark.parametrize("message", ["failed", '{"msg": "failed"}', "{failed", "msg=failed"])
def test_the_message_of_a_json_line_may_itself_look_structured(level, message) -> None:
    line = msgspec.json.encode({"level": level, "msg": message})
    record, seen = LogReader(LogFormat.PLAIN, PAYMENTS).read(line, 1.0), []

    Ingest({}, MANIFEST, Sinks(seen.append)).ingest([record], 1_000)

    assert b"failed" in msgspec.msgpack.encode(seen)
