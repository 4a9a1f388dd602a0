"""The baselines that need no metrics: the alerted service, and increased error logs."""

from engine.observe.telemetry.context import ExternalPage
from engine.observe.telemetry.history import History
from engine.observe.telemetry.records import LogRecord
from lab.evaluation.baselines.events import alert_service, spans_and_logs, spans_and_warnings
from lab.evaluation.method_types import DiagnosisQuery

ONSET_S, NOW_S = 1_005.0, 1_305.0
FAULT_START_QUERY = DiagnosisQuery(ONSET_S, NOW_S, is_fault_start=True)


def history_with_logs(*lines: tuple[str, str]) -> History:
    """Return a history with each service's log line once before the onset and 20 times after."""
    history = History(("pay", "store", "cart"))
    for service, severity in lines:
        history.add(LogRecord(ONSET_S - 100, service, severity, "took too long"))
    for second in range(20):
        for service, severity in lines:
            history.add(LogRecord(ONSET_S + second, service, severity, "took too long"))
    return history


def test_the_alerted_service_is_named_and_none_without_an_alert() -> None:
    paged = DiagnosisQuery(ONSET_S, NOW_S, page=ExternalPage(ONSET_S, "store", "errors", ""))

    assert [each.service for each in alert_service(history_with_logs(), paged).ranking] == ["store"]
    assert alert_service(history_with_logs(), FAULT_START_QUERY).ranking == ()


def test_warnings_count_less_than_errors_and_only_where_they_are_asked_for() -> None:
    history = history_with_logs(("pay", "warning"), ("store", "error"))

    assert [each.service for each in spans_and_logs(history, FAULT_START_QUERY).ranking] == [
        "store"
    ]
    ranking = spans_and_warnings(history, FAULT_START_QUERY).ranking
    assert [each.service for each in ranking] == ["store", "pay"]
    assert ranking[1].score == ranking[0].score / 2
