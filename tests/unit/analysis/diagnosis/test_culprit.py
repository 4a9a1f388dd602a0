"""A change is blamed for its timing, its service and its diff, not for being the most recent."""

import pytest

from engine.agents.analysis.diagnosis.culprit import NONE, blame
from engine.agents.analysis.diagnosis.diffs import ChangeRisk, changed_lines, read_diff
from engine.agents.analysis.diagnosis.finding import find_root_cause
from engine.agents.analysis.diagnosis.onset import onset_s
from engine.observe.telemetry.context import ChangeEvent, ExternalPage
from engine.observe.telemetry.history import History
from tests.little_system import END_S, ONSET_S, ServiceFailure, history

POOL = "@@ pool.py @@\n-    max_connections = 50\n+    max_connections = 2\n-    timeout = 5\n+    timeout = 1"
TIDY = "@@ view.py @@\n-    total = cart.total()\n-    return render(total)\n+    shown = cart.total()\n+    return render(shown)"
PAGE = ExternalPage(
    ONSET_S + 90, "shop", "request_latency_ms", "shop is slow, calls time out waiting"
)


def deploy(
    at_s: float, service: str, ref: str, diff: str = TIDY, file: str = "a.py"
) -> list[ChangeEvent]:
    return [
        ChangeEvent(at_s - 60, "commit", ref, summary="change", files=(file,), diff=diff),
        ChangeEvent(at_s, "deploy", ref, service, "deploy of change"),
    ]


def blamed(*changes: list[ChangeEvent], failure: ServiceFailure | None = None) -> str | None:
    seen = history(failure or ServiceFailure("pay", "slow"))
    seen.changes = tuple(change for pair in changes for change in pair)
    found = find_root_cause(seen, PAGE.at_s, END_S, PAGE, is_onset_known=False)
    began_s = onset_s(seen, found.ranking.suspects, PAGE, found.stretch)
    return blame(seen, found.ranking, PAGE, began_s).ref


def test_a_recent_change_to_the_root_cause_service_is_blamed() -> None:
    assert (
        blamed(deploy(ONSET_S - 40, "pay", "bad", POOL), deploy(ONSET_S - 30, "search", "good"))
        == "bad"
    )


def test_a_change_after_the_onset_is_not_blamed_however_risky() -> None:
    assert blamed(deploy(ONSET_S + 60, "pay", "late", POOL)) == NONE


def test_the_last_deployment_is_not_blamed_for_being_the_last() -> None:
    decoy = deploy(ONSET_S - 10, "pay", "docs", "-old words\n+new words", "docs/readme.md")

    assert blamed(deploy(ONSET_S - 200, "pay", "bad", POOL), decoy) == "bad"


def test_nothing_is_blamed_where_nothing_dangerous_changed() -> None:
    assert blamed(deploy(ONSET_S - 1_000, "pay", "tidy")) == NONE
    assert blamed(deploy(ONSET_S - 40, "search", "elsewhere", POOL)) == NONE


def test_there_is_no_result_without_change_data() -> None:
    assert blamed() is None


@pytest.mark.parametrize(
    ("diff", "risk"),
    [
        ("-  timeout = 5000\n+  timeout = 50", ChangeRisk.BOUND),
        ("-  if user is None:\n-    return\n   charge(user)", ChangeRisk.GUARD),
        ("-  retry(backoff=jitter)\n+  call()", ChangeRisk.RETRY),
        ("+  for item in items:\n+    rows = db.query(item)", ChangeRisk.QUERY),
        ("-  tls.verify(cert)\n+  connect()", ChangeRisk.TRUST),
        ("+  seen.append(request)", ChangeRisk.GROWTH),
        ("-  row['meta']\n+  row['metadata']", ChangeRisk.NAME),
    ],
)
def test_the_risks_of_a_diff_are_derived_from_its_actual_changes(
    diff: str, risk: ChangeRisk
) -> None:
    assert risk in read_diff(diff, ["a.py"], "").risks


@pytest.mark.parametrize(
    "file", ["docs/a.md", "web/theme.css", "tests/test_a.py", "go.sum", "src/a_test.go"]
)
def test_changes_to_styles_text_tests_and_patch_files_are_cosmetic(file: str) -> None:
    assert read_diff(POOL, [file], "").cosmetic


def test_moving_code_is_no_risk() -> None:
    moved = "-  return a.load(key).timeout\n+def helper(a, key):\n+  return a.load(key).timeout"

    assert ChangeRisk.BOUND not in read_diff(moved, ["a.py"], "").risks


def test_new_code_with_numbers_does_not_count_as_tightening_a_limit() -> None:
    assert ChangeRisk.BOUND not in read_diff("+  cache = lru(max=256)", ["a.py"], "").risks
    assert ChangeRisk.GROWTH not in read_diff("+  cache = lru(max=256).add(x)", ["a.py"], "").risks


def test_neither_of_two_equally_plausible_changes_is_blamed() -> None:
    alike = [deploy(ONSET_S - 40, "pay", ref, POOL) for ref in ("one", "two")]

    assert blamed(alike[0]) == "one"
    assert blamed(*alike) == NONE


def test_a_library_upgrade_is_blamed_if_the_alert_names_the_library() -> None:
    bump = "-  example.org/wire/protobuf v1.31\n+  example.org/wire/protobuf v1.34"

    def with_page(summary: str) -> str | None:
        seen = history(ServiceFailure("pay", "slow"))
        seen.changes = tuple(deploy(ONSET_S - 40, "pay", "bump", bump, "go.mod"))
        page = ExternalPage(PAGE.at_s, PAGE.service, PAGE.metric, summary)
        found = find_root_cause(seen, page.at_s, END_S, page, is_onset_known=False)
        return blame(seen, found.ranking, page, ONSET_S).ref

    assert with_page("pay fails to load protobuf") == "bump"
    assert with_page("pay is slow") == NONE


def test_history_keeps_the_changes_that_it_was_given() -> None:
    assert History(["a"], (), deploy(1, "a", "x")).changes[0].ref == "x"


def test_a_removed_flag_counts_as_a_changed_line_but_a_file_header_does_not() -> None:
    diff = (
        "--- a/flags\n+++ b/flags\n@@ -1 +1 @@\n---max-connections=50\n+--max-connections=2\n+\n---"
    )

    assert [it.number for it in changed_lines(diff)] == [4, 5]
    assert ChangeRisk.BOUND in read_diff(diff, ["flags"], "").risks


@pytest.mark.parametrize(
    ("file", "before", "after"),
    [
        ("Client.java", "connectTimeoutMillis = 5000;", "connectTimeoutMillis = 50;"),
        ("license-server/main.go", "timeout = 30", "timeout = 1"),
        (
            "run.sh",
            "serve --workers 8 --log-level warning",
            "serve --workers 1 --log-level warning",
        ),
        ("app.py", "timeout = 30  # see info.txt", "timeout = 1  # see info.txt"),
    ],
)
def test_a_changed_limit_is_detected_whatever_surrounds_it(
    file: str, before: str, after: str
) -> None:
    assert ChangeRisk.BOUND in read_diff(f"-{before}\n+{after}", [file], "").risks


def test_a_release_that_is_listed_for_two_regions_does_not_compete_with_itself() -> None:
    rows = [ChangeEvent(ONSET_S - ago_s, "deploy", "v2", "pay") for ago_s in (50, 40)]

    assert blamed(rows) == blamed(rows[1:]) == "v2"
