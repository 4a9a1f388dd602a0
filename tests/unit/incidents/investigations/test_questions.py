"""``ask`` with a real LLM worker process: the investigation loop answers below the first line."""

import asyncio
import json
from pathlib import Path

import pytest

import main
from engine.cli.common.temporary_llm_worker import temporary_llm_worker
from engine.core.paths import DataPaths
from engine.reports.assistant.investigations.questions import PASSED_ON
from tests.model_server import open_model_server
from tests.tool_model_server import Call, Seen, tool_model_server
from tests.unit.incidents.investigations.test_commands import LABEL, reader
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger


@pytest.fixture
def paths(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> DataPaths:
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    found = DataPaths(tmp_path / "run")
    found.engine.mkdir(parents=True)
    write_ledger(fixed_crash(), found.engine)
    return found


async def ask(paths: DataPaths, capsys: pytest.CaptureFixture[str], *words: str) -> tuple[str, str]:
    assert await asyncio.to_thread(main.main, ["ask", "--data-dir", str(paths.root), *words]) == 0
    out, errors = capsys.readouterr()
    return out, errors


def inventor(seen: Seen) -> list[Call]:
    if not seen.turn:
        return [Call("timeline")]
    evidence = [{"statement": "It is DNS.", "result_id": "logs-99", "quote": "NXDOMAIN"}]
    fields = {"confidence": "high", "service": "payments", "next_step": "Look at it."}
    return [Call("submit_report", {"conclusion": "It is DNS.", "evidence": evidence, **fields})]


async def test_the_loop_answers_and_an_invented_answer_is_not_shown(
    paths: DataPaths, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with tool_model_server() as server:
        server.models["little"] = reader
        (tmp_path / "llm.toml").write_text(f'[llm]\nurl = "{server.url}/v1"\nmodel = "little"\n')
        async with temporary_llm_worker(tmp_path / "llm.toml") as worker:
            paths.llm_worker_socket.symlink_to(worker)
            question = "why did payments crash?"
            builtin = json.loads((await ask(paths, capsys, "--json", "--no-llm", question))[0])
            assert not server.requests

            answer = json.loads((await ask(paths, capsys, "--json", question))[0])
            assert answer["understood"] == builtin["understood"]
            assert answer["lead"][0] == builtin["lead"][0]
            assert answer["lead"][1]["text"].startswith(f"{LABEL}: Seen: ")
            assert answer["written_by"].startswith("written by little")

            free, _ = await ask(paths, capsys, "which widget wobbled?")
            assert free.startswith(f"{PASSED_ON}\n\n{LABEL}")
            assert "which widget wobbled?" in server.requests[-1][1]

            console = await asyncio.to_thread(
                lambda: list(main.answer_question(paths.root, question, 400))
            )
            assert LABEL in console[-1]

            server.models["little"] = inventor
            out, errors = await ask(paths, capsys, "--json", question)
            assert json.loads(out) == builtin
            assert "showing the built-in answer" in errors


async def test_a_model_that_cannot_call_tools_describes_the_evidence(
    paths: DataPaths, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    async with open_model_server() as server:
        (tmp_path / "llm.toml").write_text(f'[llm]\nurl = "{server.url}"\n')
        async with temporary_llm_worker(tmp_path / "llm.toml") as worker:
            paths.llm_worker_socket.symlink_to(worker)
            out, _ = await ask(paths, capsys, "why did payments crash?")

    assert out.startswith("Understood: the cause, for incident #1,")
    assert "written by little-1, free" in out
