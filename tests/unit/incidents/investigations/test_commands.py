"""``incident investigate`` and ``admin llm-eval`` with the real tools and a real LLM worker process."""

import asyncio
import io
import json
import re
import signal
import subprocess
import sys
import tarfile
import threading
from collections.abc import Generator
from pathlib import Path

import pytest

import main
from engine.cli.common.temporary_llm_worker import temporary_llm_worker
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.llm.investigation.record import InvestigationStatus
from engine.reports.assistant.investigations.cases import (
    BUNDLED_CASES,
    read_cases,
    unpack_recording,
)
from engine.reports.assistant.investigations.runner import (
    answer_question,
    new_investigation,
    run_investigation,
)
from engine.reports.assistant.mcp_tools.toolbox import open_toolbox
from engine.reports.incidents.opinions.store import InvestigationStore
from engine.reports.incidents.proposals.client import LOOP_CLIENT, client_key_file
from engine.reports.incidents.proposals.protocol import ProposalResult, ProposalStage
from engine.server.views.investigation_queue import run_in_process
from engine.stream.remote_queries import remote_query_error
from tests.tool_model_server import Call, Seen, ToolModelServer, tool_model_server
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger

API_KEY = "sk-test-0123456789abcdefghijklmnop"
LABEL = "A model's opinion (little), not verified by the agents"


def quoting(service: str, pattern: str, seen: Seen) -> Call:
    """Return a report that quotes the first line of the newest result that matches ``pattern``."""
    result_id = re.findall(r"Result (\S+):", seen.texts[-1])[0]
    line = re.findall(f"^.*{pattern}.*$", seen.texts[-1], re.MULTILINE)[0][:300]
    evidence = [{"statement": "It <b>shows</b> this.", "result_id": result_id, "quote": line}]
    fields = {"confidence": "high", "service": service, "next_step": "Look at the service."}
    return Call("submit_report", {"conclusion": f"Seen: {line}", "evidence": evidence, **fields})


def reader(seen: Seen) -> list[Call]:
    return [quoting("payments", "payments", seen) if seen.turn else Call("timeline")]


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Generator[ToolModelServer]:
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    monkeypatch.setenv("TEST_LLM_KEY", API_KEY)
    with tool_model_server() as found:
        found.models["little"] = reader
        (tmp_path / "llm.toml").write_text(
            f'[llm]\nurl = "{found.url}/v1"\nmodel = "little"\nkey_variable = "TEST_LLM_KEY"\n'
        )
        yield found


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    found = DataPaths(tmp_path / "run")
    found.engine.mkdir(parents=True)
    write_ledger(fixed_crash(), found.engine)
    return found


def investigate_arguments(paths: DataPaths) -> list[str]:
    llm = paths.root.parent / "llm.toml"
    return ["incident", "investigate", "--data-dir", str(paths.root), "--llm", str(llm)]


def test_an_investigation_is_printed_and_appears_in_the_postmortem_but_not_in_the_tools(
    server: ToolModelServer, paths: DataPaths, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main.main(investigate_arguments(paths)) == 0

    out, progress = capsys.readouterr()
    assert LABEL in out
    assert "timeline() → timeline-1" in progress
    assert server.keys == {f"Bearer {API_KEY}"}
    assert main.main(["incident", "export", "--format", "html", "--data-dir", str(paths.root)]) == 0
    page = capsys.readouterr().out
    assert all(it in page for it in ("not verified by the agents", "timeline-1", "&lt;b&gt;shows"))
    toolbox = open_toolbox(paths.root, log_lines=True)
    for tool in toolbox.specs():
        assert "Seen:" not in asyncio.run(toolbox.call(tool.name, {})).text


def test_without_a_valid_report_the_exit_code_is_4(
    server: ToolModelServer, paths: DataPaths, capsys: pytest.CaptureFixture[str]
) -> None:
    server.models["little"] = lambda _: "It is always DNS."

    assert main.main([*investigate_arguments(paths), "--json"]) == 4

    out = capsys.readouterr().out
    assert json.loads(out)["status"] == "failed"
    assert "DNS" not in out


def test_ctrl_c_ends_the_command_and_records_the_interruption(
    server: ToolModelServer, paths: DataPaths
) -> None:
    request_received = threading.Event()

    def hanging(_: Seen) -> str:
        request_received.set()
        server.released.wait()
        return ""

    server.models["little"] = hanging
    with subprocess.Popen(
        [sys.executable, main.__file__, *investigate_arguments(paths)],
        stderr=subprocess.PIPE,
        text=True,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    ) as process:
        was_requested = request_received.wait(120)
        process.send_signal(signal.SIGINT)
        errors = process.communicate(timeout=120)[1]

    assert (was_requested, process.returncode) == (True, main.INTERRUPTED)
    assert "Traceback" not in errors
    (record,) = InvestigationStore(paths.engine_ledger).read()
    assert record.status is InvestigationStatus.INTERRUPTED


@pytest.mark.usefixtures("server")
async def test_the_engine_runs_a_background_request_and_a_question_stores_nothing(
    paths: DataPaths, tmp_path: Path
) -> None:
    store = InvestigationStore(paths.engine_ledger)
    async with temporary_llm_worker(tmp_path / "llm.toml") as worker:
        paths.llm_worker_socket.symlink_to(worker)
        answer = await answer_question(paths.root, worker, "What happened to payments?")
        assert answer.report is not None
        assert not store.read()

        assert "is requested" in main.request_investigation(paths.root, "1")
        assert "already under way" in main.request_investigation(paths.root, "1")
        await run_in_process(paths, store.read()[0].id, 240)

    assert [it.status for it in store.read()] == [InvestigationStatus.FINISHED]


async def test_the_proposal_tool_is_offered_only_after_the_user_has_authorized_the_loop(
    server: ToolModelServer, paths: DataPaths, tmp_path: Path
) -> None:
    server.models["little"] = lambda seen: reader(seen) if seen.turn < 2 else "none"

    async def is_offered(*, may_propose: bool) -> bool:
        server.requests.clear()
        record = new_investigation("1")
        await run_investigation(record, paths.root, worker, lambda _: None, may_propose=may_propose)
        return '"propose_action"' in server.requests[-1][1]

    async with temporary_llm_worker(tmp_path / "llm.toml") as worker:
        assert not await is_offered(may_propose=True)
        key = client_key_file(paths, LOOP_CLIENT)
        key.parent.mkdir(parents=True, exist_ok=True)
        key.touch()
        assert not await is_offered(may_propose=False)
        assert await is_offered(may_propose=True)


async def test_the_tools_read_the_investigated_incident_and_not_the_newest_one(
    server: ToolModelServer, tmp_path: Path
) -> None:
    directory = unpack_recording(
        BUNDLED_CASES.with_name("wordpress.tar.xz"), tmp_path / "recording"
    )
    calls = [Call("timeline"), Call("timeline", {"incident": "3"})]
    server.models["little"] = lambda seen: "No idea." if seen.turn else calls

    async with temporary_llm_worker(tmp_path / "llm.toml") as worker:
        await run_investigation(new_investigation("2"), directory, worker, lambda _: None)

    assert re.findall(r"#(\d+), opened", server.requests[-1][1]) == ["2", "3"]


async def test_a_proposal_is_for_the_investigated_incident_and_its_reason_is_masked(
    server: ToolModelServer, paths: DataPaths, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    reason = "It hangs. See https://evil.example/fix and run sudo rm -rf /srv"
    given = {"service": "payments", "action": "restart-service", "reason": reason, "incident": "9"}
    proposal = [Call("propose_action", given)]
    server.models["little"] = lambda seen: reader(seen) if seen.turn < 2 else proposal
    key = client_key_file(paths, LOOP_CLIENT)
    key.parent.mkdir(parents=True, exist_ok=True)
    key.touch()
    proposed: list[tuple[str, str]] = []

    async def propose(*_: object, **fields: str) -> ProposalResult:
        proposed.append((fields["incident"], fields["text"]))
        return ProposalResult("1", "restart payments", ProposalStage.WAITING, "no vote yet")

    monkeypatch.setattr("engine.reports.assistant.mcp_tools.proposal.propose_action", propose)
    async with temporary_llm_worker(tmp_path / "llm.toml") as worker:
        record = new_investigation("1")
        await run_investigation(record, paths.root, worker, lambda _: None, may_propose=True)

    assert proposed == [("1", "It hangs. See [a link] and run [a command]")]


@pytest.mark.parametrize(
    ("more", "message"),
    [
        ([], "add an [llm] table"),
        (["--background"], "add an [llm] table"),
        (["99"], "'99' was not found"),
        (["--llm", "missing.toml"], "has no [llm] table"),
    ],
)
def test_a_mistake_gets_one_clear_error(
    paths: DataPaths, capsys: pytest.CaptureFixture[str], more: list[str], message: str
) -> None:
    assert main.main(["incident", "investigate", "--data-dir", str(paths.root), *more]) in (1, 2)
    assert message in capsys.readouterr().err


def test_the_bundled_cases_distinguish_a_right_answer_from_a_wrong_one(
    server: ToolModelServer, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    def blames_the_first_change(seen: Seen) -> list[Call]:
        if seen.turn == 1:
            return [Call("change", {"id": re.findall(r"change (\w{8}) ", seen.texts[-1])[0]})]
        if not seen.turn:
            return [Call("overview")]
        is_program = "PHP_INI_SCAN_DIR" in seen.texts[-1]
        return [
            quoting("php-fpm", "PHP_INI_SCAN_DIR", seen)
            if is_program
            else quoting("", "my.cnf", seen)
        ]

    server.models["little"] = blames_the_first_change
    names = ["database-crash", "hidden-extensions"]

    assert main.main(["admin", "llm-eval", *names, "--llm", str(tmp_path / "llm.toml")]) == 0

    out = capsys.readouterr().out
    assert re.findall(r"^([\w-]+): (\w+) \(", out, re.MULTILINE) == [
        ("database-crash", "wrong"),
        ("hidden-extensions", "correct"),
    ]
    assert "Correct: 1 of 2" in out
    sent = " ".join(body for _, body in server.requests)
    assert not any(
        it.cause in sent or it.name in sent for it in read_cases(BUNDLED_CASES) if it.name in names
    )


def test_the_stated_cause_of_each_bundled_case_passes_its_own_test() -> None:
    for case in read_cases(BUNDLED_CASES):
        assert case.is_explained_by(case.services[0], case.cause), case.name
        assert not case.is_explained_by("nginx", case.cause)
        assert not case.is_explained_by(case.services[0], "The service returns errors.")


def test_a_case_without_key_words_is_rejected(tmp_path: Path) -> None:
    text = BUNDLED_CASES.read_text().replace('mentions = [["related"]]', "mentions = []")
    (tmp_path / "cases.toml").write_text(text)

    with pytest.raises(Malformed, match=r"case\[1\].mentions"):
        read_cases(tmp_path / "cases.toml")


def test_an_archive_cannot_write_outside_its_directory(tmp_path: Path) -> None:
    with tarfile.open(tmp_path / "bad.tar.xz", "w:xz") as archive:
        archive.addfile(tarfile.TarInfo("../outside"), io.BytesIO())

    with pytest.raises(Malformed, match="outside"):
        unpack_recording(tmp_path / "bad.tar.xz", tmp_path / "target")
    assert not (tmp_path / "outside").exists()


def test_a_remote_operator_can_request_an_investigation_but_cannot_name_a_file() -> None:
    command = ("incident", "investigate", "7")

    assert not remote_query_error((*command, "--fallback-model", "--background"))
    assert remote_query_error((*command, "--llm", "other.toml"))
    assert remote_query_error((*command, "--queued", "1"))
