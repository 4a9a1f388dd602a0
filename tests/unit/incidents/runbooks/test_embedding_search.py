"""Runbook search with a local embedding model: a fake with two synonyms, and the real one."""

import os
import socket
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
from numpy.typing import NDArray

from engine.config.loader import RunbooksConfig
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.reports.incidents.runbooks import embedding_search
from engine.reports.incidents.runbooks.embedding_search import EmbeddingFinder
from engine.reports.incidents.runbooks.encoder import open_encoder
from engine.reports.incidents.runbooks.entry import RunbookQuery
from engine.reports.incidents.runbooks.instance_search import embedding_model_of, runbook_directory
from engine.reports.incidents.runbooks.keyword_search import RunbookSearch
from engine.reports.incidents.runbooks.search_index import SearchIndex
from main import main
from tests.vectors import vector

MAIN = Path(__file__).resolve().parents[4] / "main.py"
MINILM = "Xenova/all-MiniLM-L6-v2"
RUNBOOKS = {
    "disk.md": "# A disk is full\n\nDelete old journals.",
    "payments/latency.md": "# Payments answers late\n\nIts latency grows with its pool.",
    "orders/queue.md": "# The queue of orders grows\n\nA consumer waits: restart it.",
}


class Small:
    """A fake embedding model that counts words."""

    def __init__(self) -> None:
        self.read: list[str] = []

    def vector(self, text: str) -> NDArray[np.float32]:
        self.read.append(text)
        return np.array(vector(text), np.float32)


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    directory = tmp_path / "runbooks"
    for name, text in RUNBOOKS.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


@pytest.fixture
def near(directory: Path) -> RunbookSearch:
    runbook_search = RunbookSearch(SearchIndex(), ("payments", "orders"))
    runbook_search.take_runbooks(directory)
    return runbook_search


def keys(finder: EmbeddingFinder, question: RunbookQuery, limit: int = 5) -> list[str]:
    return [it.entry.key for it in finder.find(question, limit)]


def test_a_runbook_is_found_that_has_none_of_the_words(near: RunbookSearch) -> None:
    finder = EmbeddingFinder(near, "small", Small)

    assert near.find(RunbookQuery("ssd")) == []
    [found] = finder.find(RunbookQuery("ssd"), 1)

    assert (found.entry.key, found.excerpt) == ("disk.md", "Delete old journals.")
    assert finder.status_text == "small"


def test_each_runbook_is_embedded_once_and_again_when_it_changes(
    directory: Path, near: RunbookSearch
) -> None:
    small = Small()
    finder = EmbeddingFinder(near, "small", lambda: small)
    finder.find(RunbookQuery("ssd"))
    finder.find(RunbookQuery("ssd"))
    assert len(small.read) == len(RUNBOOKS) + 2

    (directory / "disk.md").write_text("# Certificates\n\nRenew them in time.")
    near.take_runbooks(directory)

    assert keys(finder, RunbookQuery("renew"), 1) == ["disk.md"]
    assert len(small.read) == len(RUNBOOKS) + 4


def test_it_keeps_to_the_service_that_is_asked_for(near: RunbookSearch) -> None:
    finder = EmbeddingFinder(near, "small", Small)

    assert keys(finder, RunbookQuery("slow", "payments")) == ["payments/latency.md"]
    assert keys(finder, RunbookQuery("slow", "orders")) == []


def test_what_is_like_no_runbook_finds_none(near: RunbookSearch) -> None:
    assert keys(EmbeddingFinder(near, "small", Small), RunbookQuery("weather forecast")) == []


def test_many_new_runbooks_are_read_in_several_searches(
    near: RunbookSearch, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(embedding_search, "MAX_EMBEDDED_PER_SEARCH", 2)
    finder = EmbeddingFinder(near, "small", Small)

    finder.find(RunbookQuery("ssd"))
    assert "not indexed all" in finder.status_text
    finder.find(RunbookQuery("ssd"))
    assert finder.status_text == "small"


def test_without_a_model_keyword_search_is_used_and_one_line_explains_why(
    directory: Path,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    arguments = ["incident", "runbook", "--dir", str(directory)]

    assert main([*arguments, "--model", str(directory), "disk", "full"]) == 0

    captured = capsys.readouterr()
    assert "A disk is full" in captured.out
    [line] = [it for it in captured.err.splitlines() if "semantic search" in it]
    assert "lacks tokenizer.json" in line


@pytest.mark.parametrize("name", ["minilm", "https://huggingface.co/x/y", "../none", ""])
def test_an_invalid_model_is_reported(name: str) -> None:
    with pytest.raises(Malformed):
        open_encoder(name or "a/b/c")


def test_a_model_directory_is_relative_to_the_settings_file(tmp_path: Path) -> None:
    (tmp_path / "minilm").mkdir()
    settings = tmp_path / "fleet.toml"

    assert RunbooksConfig("books", "minilm").model_beside(settings) == str(tmp_path / "minilm")
    assert RunbooksConfig("books", MINILM).model_beside(settings) == MINILM
    assert RunbooksConfig("books").model_beside(settings) == ""


def test_an_instance_stores_its_runbook_directory_and_model(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path)
    paths.runbooks.write_text(
        "/ops/runbooks\n"
    )  # This is the file format from before embedding models.
    assert (runbook_directory(tmp_path), embedding_model_of(tmp_path)) == (
        Path("/ops/runbooks"),
        "",
    )

    paths.runbooks.write_text(f"/ops/runbooks\n{MINILM}\n")
    assert (runbook_directory(tmp_path), embedding_model_of(tmp_path)) == (
        Path("/ops/runbooks"),
        MINILM,
    )


@pytest.mark.filterwarnings("default")
def test_the_real_model_knows_what_is_meant(near: RunbookSearch) -> None:
    pytest.importorskip("onnxruntime", reason="needs the extra meaning")
    finder = EmbeddingFinder(near, MINILM, lambda: open_encoder(MINILM))

    assert keys(finder, RunbookQuery("no room left for new files"), 1) == ["disk.md"]
    assert keys(finder, RunbookQuery("the ssd has no capacity"), 1) == ["disk.md"]
    assert keys(finder, RunbookQuery("how do I order a new laptop")) == []
    assert finder.status_text == MINILM


def test_a_hub_that_does_not_answer_is_named_at_once(directory: Path, tmp_path: Path) -> None:
    pytest.importorskip("onnxruntime", reason="needs the extra meaning")
    argv = [
        sys.executable,
        str(MAIN),
        "incident",
        "runbook",
        "--dir",
        str(directory),
        "--model",
        "a/b",
        "disk",
    ]
    with socket.socket() as nobody:
        nobody.bind(("127.0.0.1", 0))  # Nothing listens on this port.
        hub = f"127.0.0.1:{nobody.getsockname()[1]}"
        own = {
            "HF_ENDPOINT": f"http://{hub}",
            "HF_HOME": str(tmp_path),
            "XDG_STATE_HOME": str(tmp_path),
        }
        ended = subprocess.run(
            argv, env=os.environ | own, capture_output=True, text=True, timeout=60, check=True
        )

    assert "A disk is full" in ended.stdout
    assert f"a/b: {hub} is unreachable or denied access; give a directory" in ended.stderr


def test_onnxruntime_is_imported_with_its_telemetry_switched_off(tmp_path: Path) -> None:
    (tmp_path / "onnxruntime.py").write_text(
        "import os, sys; print(os.environ.get('ORT_DISABLE_TELEMETRY')); sys.exit()"
    )
    program = (
        "from engine.reports.incidents.runbooks.encoder import OnnxEmbedder; OnnxEmbedder(None, '')"
    )
    environment = {"PYTHONPATH": f"{tmp_path}{os.pathsep}{MAIN.parent}"}

    printed = subprocess.check_output((sys.executable, "-c", program), env=environment, text=True)

    assert printed == "1\n"
