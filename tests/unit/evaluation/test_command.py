"""``main.py lab evaluate`` atomically writes one line per recording and never reads the truth."""

import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.in_process import run_main
from tests.recordings import write_recording

REPOSITORY = Path(__file__).resolve().parents[3]
SAMPLES = [(60.0 * minute, "a", "cpu", 1.0) for minute in range(10)]


def evaluate(*arguments: object) -> subprocess.CompletedProcess[str]:
    """Run the command in a separate process, because it forks workers."""
    return subprocess.run(
        [sys.executable, "main.py", "lab", "evaluate", *map(str, arguments)],
        cwd=REPOSITORY,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.fixture
def sets(tmp_path: Path) -> Path:
    for name in ("one/one-1", "one/one-2", "two/two-1"):
        write_recording(tmp_path / "sets" / name, SAMPLES)
    # A directory replaces the truth file, so opening it would fail.
    (tmp_path / "sets/one/truth/one-1.json").mkdir(parents=True)
    return tmp_path / "sets"


def test_every_recording_gets_a_line_with_every_key(sets: Path, tmp_path: Path) -> None:
    answer = evaluate(sets, "--out", tmp_path / "out.jsonl")

    lines = [json.loads(line) for line in (tmp_path / "out.jsonl").read_text().splitlines()]
    assert answer.returncode == 0, answer.stderr
    assert answer.stdout == ""
    assert [line["recording"] for line in lines] == ["one-1", "one-2", "two-1"]
    wanted = {"alarms", "ranking", "confidence", "culprit_ref", "diagnose_cpu_ms"}
    assert all(wanted | {"recording", "detect_cpu_us_per_point"} <= set(line) for line in lines)


def test_one_unreadable_recording_costs_no_other_its_line(sets: Path, tmp_path: Path) -> None:
    (sets / "one/one-2/metrics.csv.gz").write_bytes(b"nonsense")

    answer = evaluate(sets, "--out", tmp_path / "out.jsonl")

    assert answer.returncode == 1
    assert "one-2/metrics.csv.gz" in answer.stderr
    assert len((tmp_path / "out.jsonl").read_text().splitlines()) == 2


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        (["nowhere", "--out", "x"], "no such directory"),
        ([".", "--out", "no/such/folder/x"], "expected a file in an existing directory"),
        ([".", "--out", "x", "--method", "magic"], "invalid choice: 'magic'"),
        ([".", "--out", "x", "--onsets", "nowhere.json"], "nowhere.json: cannot be read"),
        ([".", "--out", "x", "--jobs", "0"], "1 or more"),
        ([".", "--out", "x", "--slo", "1000/5"], "expected PERMILLE/MS, such as 990/1000"),
    ],
)
def test_invalid_arguments_give_one_line(
    arguments: list[str], why: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)

    answer = run_main("lab", "evaluate", *arguments)

    assert answer.returncode != 0
    assert why in answer.stderr
    assert len(answer.stderr.splitlines()) == 1


def test_invalid_onsets_are_rejected(sets: Path, tmp_path: Path) -> None:
    (tmp_path / "onsets.json").write_text('{"one-1": "noon"}')

    answer = evaluate(sets, "--out", tmp_path / "x", "--onsets", tmp_path / "onsets.json")

    assert answer.returncode == 1
    assert "onsets.json" in answer.stderr
    assert not (tmp_path / "x").exists()


def test_interrupted_it_leaves_nothing_behind(tmp_path: Path) -> None:
    samples = [(60.0 * minute, "a", "cpu", 1.0) for minute in range(100)]
    for number in range(60):
        # The recordings before the interruption are short. The others would take many seconds.
        if number < 10:
            write_recording(tmp_path / f"sets/r{number:02}", SAMPLES)
        else:
            write_recording(tmp_path / f"sets/r{number:02}", samples, end=10_000)
    command = [
        sys.executable,
        "main.py",
        "lab",
        "evaluate",
        tmp_path / "sets",
        "--out",
        tmp_path / "out",
    ]
    running = subprocess.Popen(
        [*map(str, command), "--jobs", "1"], cwd=REPOSITORY, stderr=subprocess.PIPE, text=True
    )
    assert running.stderr is not None
    assert running.stderr.readline().startswith("10 of 60")

    running.send_signal(signal.SIGINT)

    assert running.wait(60) == 130
    assert "Traceback" not in running.stderr.read()
    running.stderr.close()
    assert [path.name for path in tmp_path.iterdir()] == ["sets"]
