"""An LLM's text replaces ours below our first line, and the reader can rate it."""

from contextlib import closing
from pathlib import Path

import pytest

from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.llm.budget import LlmCall, LlmCallOutcome, LlmCostStore, cost_store_path
from engine.llm.request import CitedSentence, LlmAnswer
from engine.llm.settings import LlmBudget
from engine.reports.assistant.ask import flow
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger


def test_the_reader_can_rate_the_last_answer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path))
    paths = DataPaths(tmp_path / "run").make()
    write_ledger(fixed_crash(), paths.engine)
    written = LlmAnswer((CitedSentence("Its pool was too small.", ("1",)),), "little-1", 0.0)
    monkeypatch.setattr(flow, "llm_worker_socket", lambda _: tmp_path)
    monkeypatch.setattr(flow, "request_llm_answer", lambda *_: written)
    with closing(LlmCostStore(cost_store_path(paths))) as accounts:
        call = LlmCall("1", "", "answer", "cheap", "little-1", 0)
        reserved = accounts.reserve(call, LlmBudget(), SystemClock().unix_ms())
        assert isinstance(reserved, int)
        accounts.settle(reserved, LlmCallOutcome("accepted"))

    answers = flow.generate_answers(paths.root, "why did payments crash?", 100)
    ours, theirs = next(answers), next(answers)
    with pytest.raises(StopIteration) as ended:
        next(answers)
    ended.value.value(True)

    first = "\n\n".join(ours.split("\n\n")[:2])
    assert theirs.startswith(f"{first}\n\nIts pool was too small.")
    with closing(LlmCostStore(cost_store_path(paths))) as accounts:
        [line] = accounts.lines(0)
    assert (line.judged, line.helped) == (1, 1)
