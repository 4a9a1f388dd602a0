"""The comparison report shows present and missing results, and escapes all other text."""

from pathlib import Path

import pytest

from chaos.drill.measurement import RunRecord
from lab.comparison.page import write_pages
from lab.comparison.run_store import (
    ComparisonRunStore,
    ComparisonSettings,
    RunTimelineStep,
    StoredRun,
)
from lab.comparison.schedule import POLICIES, ComparisonRunKey
from tests.unit.chaos.drilled import drilled, kept, never_recovered, quiet

SETTING = ComparisonSettings(60.0, 5)
MACHINE = {"system": "Linux", "python": "3.11", "cores": 2}


def pages(
    directory: Path, *runs: StoredRun, requested: tuple[ComparisonRunKey, ...] = ()
) -> tuple[str, str]:
    there = ComparisonRunStore(directory, SETTING)
    for run in runs:
        there.keep(run)
    page = write_pages(there, requested, SETTING, MACHINE)
    return page.read_text(), page.with_suffix(".md").read_text()


def row(markdown: str, first: str) -> list[str]:
    (line,) = (it for it in markdown.splitlines() if it.startswith(f"| {first}"))
    return [cell.strip() for cell in line.strip("|").split("|")]


def all_policies() -> list[RunRecord]:
    recovered = [drilled(policy, seed) for policy in ("swarm", "runbook") for seed in (1, 2)]
    return [*recovered, never_recovered("restart"), never_recovered("off"), quiet()]


def test_the_first_sentence_states_who_repairs_best(tmp_path: Path) -> None:
    html, markdown = pages(tmp_path, *map(kept, all_policies()))

    for page in (html, markdown):
        assert "recovered: 2 of 2 with swarm, 2 of 2 with runbook" in page
        assert "and 0 of 1 with off. With the swarm, the median outage lasted 3.0 s" in page


def test_each_responder_has_its_row_and_failing_counts_at_the_cap(tmp_path: Path) -> None:
    _, markdown = pages(tmp_path, *map(kept, all_policies()))

    assert row(markdown, "swarm:")[1:4] == ["2 of 2", "3.0 s", "3.0 s"]
    assert row(markdown, "off:")[1:5] == ["0 of 1", "over 60 s", "over 60 s", "60.0 s (60.0 to 60.0)"]  # fmt: skip
    assert row(markdown, "quiet") == ["quiet", "no action", "–", "–", "–"]


def test_what_is_missing_is_shown_as_missing(tmp_path: Path) -> None:
    requested = tuple(
        ComparisonRunKey("kill-payments", seed, policy) for seed in (1, 2) for policy in POLICIES
    )

    html, markdown = pages(tmp_path, kept(drilled()), requested=requested)

    assert row(markdown, "off:") == ["off: no responder", *["missing"] * 6, "0 of 2"]
    assert "1 missing" in row(markdown, "kill-payments")[1]
    assert "7 of 8 runs are still missing" in html


def test_a_run_that_was_not_carried_out_has_a_row_with_its_reason(tmp_path: Path) -> None:
    record = drilled("restart", carried_out=False, took_effect=False, failure="needs root")

    _, markdown = pages(tmp_path, kept(record))

    assert row(markdown, "kill-payments | 1")[3].endswith("the run was aborted: needs root")


def test_there_is_a_curve_for_each_responder(tmp_path: Path) -> None:
    html, markdown = pages(tmp_path, *map(kept, all_policies()))

    overall = html[html.index("<svg") : html.index("</svg>")]
    assert overall.count("<polyline") == 4
    assert "- off: `██████████" in markdown


def test_each_drill_has_its_timeline_and_certificate(tmp_path: Path) -> None:
    (tmp_path / "drill").mkdir()
    ledger = tmp_path / "drill" / "ledger.sqlite"
    ledger.write_bytes(b"")
    run = StoredRun(
        drilled(ledger=str(ledger)),
        40.0,
        1.0,
        (RunTimelineStep(1.5, "detection-1", "saw <b>it</b>"),),
        (("certificate-1f.json", '{"plan": 1}'),),
    )

    html, markdown = pages(tmp_path / "report", run)

    run_directory = "runs/kill-payments-1-swarm"
    for page in (html, markdown):
        assert f"main.py admin verify {run_directory}/ledger.sqlite" in page
        assert f"main.py admin verify {run_directory}/certificate-1f.json" in page
    assert (
        tmp_path / "report" / run_directory / "certificate-1f.json"
    ).read_text() == '{"plan": 1}'
    assert 'download="certificate-1f.json"' in html
    assert "saw &lt;b&gt;it&lt;/b&gt;" in html
    assert "<b>it" not in markdown


@pytest.mark.parametrize("loads", [1.0, 9.0])
def test_a_busy_machine_is_reported(tmp_path: Path, loads: float) -> None:
    _, markdown = pages(tmp_path, StoredRun(drilled(), 40.0, loads))

    assert ("The machine was busy" in markdown) is (loads > 3)


def test_a_fault_without_a_permitted_fix_counts_for_no_responders_time(tmp_path: Path) -> None:
    hopeless = {"experiment": "silent-link", "to_hand_over": True, "escalated": True}

    _, markdown = pages(
        tmp_path,
        kept(drilled()),
        kept(never_recovered("swarm", **hopeless)),
        kept(never_recovered("off", **{**hopeless, "escalated": False})),
    )

    assert row(markdown, "silent-link")[1:] == [
        "no fix exists; escalated 1 of 1",
        "no fix exists; escalated 0 of 1",
    ]
    assert row(markdown, "swarm:")[1] == "1 of 1"


def test_what_this_machine_cannot_do_is_named_and_costs_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("os.geteuid", lambda: 1000)

    html, markdown = pages(tmp_path, kept(drilled()))

    assert "Not supported on this machine: disk-full (needs root privileges" in html
    assert not any(line.startswith("|") and "disk-full" in line for line in markdown.splitlines())
