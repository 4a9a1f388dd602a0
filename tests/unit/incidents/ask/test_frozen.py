"""During a freeze, every answer mentions the freeze first."""

from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.types import AutomationUnfrozen, PlanOutdated
from engine.reports.assistant.ask.answer import format_answer
from engine.reports.assistant.ask.builtin_answer import AnswerFacts, build_answer
from engine.reports.assistant.ask.lookup import EvidenceLookup
from engine.reports.assistant.ask.question import parse_question
from tests.cluster_harness import AGENTS, CHECKOUT, MANIFEST, OPERATOR, restart
from tests.unit.incidents.postmortem.incident_ledgers import BEGAN_MS, write_ledger
from tests.unit.incidents.postmortem.test_under_a_freeze import held

NOW = datetime(2026, 1, 31, 12, tzinfo=UTC)
NOW_MS = round(NOW.timestamp() * 1_000)


@pytest.mark.parametrize(
    ("text", "is_frozen", "expected"),
    [
        ("is automation frozen?", True, "All automation is frozen"),
        ("is automation frozen?", False, "Automation is not frozen"),
        ("what is open?", True, "All automation is frozen"),
        ("what is open?", False, "No incident is open"),
    ],
)
def test_a_freeze_comes_first(text: str, *, is_frozen: bool, expected: str) -> None:
    question = parse_question(text, MANIFEST, NOW)
    known = AnswerFacts(question, NOW_MS, seen_ms=NOW_MS - 1_000, is_frozen=is_frozen)

    assert format_answer(build_answer(known, UTC), 100).split("\n\n")[1].startswith(expected)


def test_each_plan_is_cited_by_its_own_entry_and_nothing_is_repeated(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    harness = held()
    lapsed = harness.proposal.digest
    harness.submit(OPERATOR, AutomationUnfrozen(harness.command()))
    for agent in AGENTS[:2]:
        harness.submit(agent, PlanOutdated(CHECKOUT, lapsed))
    harness.propose(restart())
    now = datetime.fromtimestamp(BEGAN_MS / 1_000 + 60, UTC)

    with closing(EvidenceLookup(write_ledger(harness, tmp_path))) as evidence_lookup:
        known = evidence_lookup.look_up("what happened?", now, lambda _: None)
    output = format_answer(
        build_answer(replace(known, is_frozen=True, seen_ms=known.now_ms), UTC), 400
    )

    assert output.split("\n\n")[1].startswith("All automation is frozen")
    cited = [
        line.rpartition("[")[2] for line in output.splitlines() if "agents voted for it" in line
    ]
    assert len(cited) == len(set(cited)) == 2
    assert output.count("payments crashed (suspected).") == 1
