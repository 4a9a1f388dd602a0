"""``change verify`` judges the deployment that preceded it, and never an older one."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.observe.changes.model import JudgedChange
from engine.observe.changes.verdicts.ids import Reason
from engine.outputs.summary.change_text import shown_change
from engine.reports.incidents.change_history import FILE_NAME, logged_changes
from engine.reports.incidents.change_verification import NO_CHANGE, DeploymentWatch, verify
from engine.stream.changes import PENDING, ShownChange
from tests.example_changes import HEALTHY, INCONCLUSIVE, UNHEALTHY, entry, store

START_MS = 1_800_000_000_000
WAIT_MS = 45_000


def watched(*entries: JudgedChange, since_ms: int | None = None) -> tuple[str, list[str], int]:
    """Return the verdict, its changes and the seconds waited. A change is seen after 5 s."""
    watch = DeploymentWatch("web", START_MS, WAIT_MS, since_ms)
    for second in range(300):
        now_ms = START_MS + 1_000 * second
        known = (it for it in entries if it.change.record.at_ms + 5_000 <= now_ms)
        judged = (it if it.judged_ms <= now_ms else JudgedChange(change=it.change) for it in known)
        found, is_final = watch.step([shown_change(it) for it in judged], now_ms)
        if is_final:
            return found.verdict, [it.id for it in found.changes], second
    return PENDING, [], 300


def ids(*entries: JudgedChange) -> list[str]:
    return [it.change.id.hex() for it in entries]


def test_an_earlier_healthy_deployment_does_not_pass_for_one_that_is_not_seen() -> None:
    assert watched(entry("web", START_MS - 70_000, HEALTHY)) == (NO_CHANGE, [], 45)


def test_since_accepts_a_deployment_that_is_already_healthy() -> None:
    slow = entry("web", START_MS - 400_000, HEALTHY)

    assert watched(slow, since_ms=START_MS - 500_000)[:2] == (HEALTHY, ids(slow))
    assert watched(slow, since_ms=START_MS - 300_000)[0] == NO_CHANGE


def test_a_verdict_on_the_previous_deployment_just_before_the_new_one_is_seen_is_ignored() -> None:
    previous = entry("web", START_MS - 58_000, HEALTHY, judged_after_ms=60_000)
    new = entry("web", START_MS - 1_000, UNHEALTHY)

    assert watched(previous, new)[:2] == (UNHEALTHY, ids(new))


def test_a_fix_does_not_inherit_the_verdict_of_the_release_that_it_replaces() -> None:
    bad = entry("web", START_MS - 25_000, UNHEALTHY, judged_after_ms=10_000)
    fix = entry("web", START_MS, HEALTHY, judged_after_ms=60_000)

    assert watched(bad, fix) == (HEALTHY, ids(fix), 60)


def test_somebody_elses_later_deployment_does_not_answer_for_ours() -> None:
    ours = entry("web", START_MS, INCONCLUSIVE, judged_after_ms=120_000)
    later = entry("web", START_MS + 40_000, HEALTHY)

    assert watched(ours, later)[:2] == (INCONCLUSIVE, ids(ours))


def test_a_deployment_is_healthy_only_if_all_of_its_changes_are() -> None:
    release = entry("web", START_MS - 3_000, HEALTHY, ChangeKind.RELEASE)
    config = entry("web", START_MS - 2_000, UNHEALTHY, judged_after_ms=40_000)

    assert watched(release, config)[:2] == (UNHEALTHY, ids(config, release))


def test_the_undo_of_a_deployment_is_not_taken_for_the_deployment() -> None:
    bad = replace(shown_change(entry("web", START_MS - 40_000)), reverted_ms=START_MS - 9_000)
    undo = replace(shown_change(entry("web", START_MS - 9_000, HEALTHY)), is_undo=True)
    watch = DeploymentWatch("web", START_MS, WAIT_MS, None)
    found, is_final = watch.step([undo, bad], START_MS + 20_000)

    assert (found.verdict, found.changes, is_final) == (UNHEALTHY, (bad,), True)


def test_a_file_that_was_edited_earlier_is_judged_again_once_it_is_loaded() -> None:
    edited = ShownChange(
        id="ab",
        service="web",
        kind="config",
        at_ms=1,
        verdict=INCONCLUSIVE,
        reason=Reason.NOT_LOADED,
    )

    assert verify("web", [edited]).verdict == INCONCLUSIVE
    assert verify("web", [replace(edited, loaded_ms=START_MS)]).verdict == PENDING


def test_paging_through_the_log_loses_no_change_that_shares_its_time(tmp_path: Path) -> None:
    entries = [entry(f"s{number}", START_MS + number // 5) for number in range(12)]
    store(tmp_path / FILE_NAME, *entries)
    found = [it.id for it in logged_changes(tmp_path / "ledger.sqlite", page=2)]

    assert sorted(found) == sorted(ids(*entries))


@pytest.mark.parametrize("kind", [ChangeKind.FLAG, ChangeKind.CERTIFICATE])
def test_a_harmless_side_change_does_not_pass_for_a_bad_release(kind: ChangeKind) -> None:
    release = entry("web", START_MS - 50_000, UNHEALTHY, ChangeKind.RELEASE)

    assert watched(release, entry("web", START_MS, HEALTHY, kind))[0] == UNHEALTHY


def test_a_bad_step_since_the_given_time_counts_until_it_is_replaced() -> None:
    release = entry("web", START_MS - 200_000, UNHEALTHY, ChangeKind.RELEASE)
    config = entry("web", START_MS - 100_000, HEALTHY)
    fix = entry("web", START_MS - 50_000, HEALTHY, ChangeKind.RELEASE)
    since_ms = START_MS - 300_000

    assert watched(release, config, since_ms=since_ms)[:2] == (UNHEALTHY, ids(release, config))
    assert watched(release, config, fix, since_ms=since_ms)[0] == HEALTHY
