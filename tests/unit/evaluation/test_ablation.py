"""Ablation measures a rule by what gets worse when its module is loaded without it."""

import argparse
import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from engine.cli import CommandError
from lab.cli import ablation
from lab.evaluation.ablation import recorded, results
from lab.evaluation.ablation.import_hook import without
from lab.evaluation.ablation.parts import AblationKind, AblationPart, alternatives, parts_in
from lab.evaluation.ablation.results import AblationBaseline, AblationResult
from lab.evaluation.ablation.trials import ScoreChange, run_baseline, run_trial
from tests.little_system import ONSET_S
from tests.recordings import write_recording
from tests.unit.evaluation.test_degraded_agents import recorded as recording_of

JUDGE = "tests.unit.evaluation.little_judge"
SOURCE = Path(__file__).with_name("little_judge.py").read_text()
PARTS = {
    it.name.removeprefix("unit.evaluation.little_judge."): it for it in parts_in(JUDGE, SOURCE)
}
LINES = {
    "disk full": "disk",
    "login refused": "password",
    "disk is no longer full": "",
    "hello": "",
}


def cases() -> Iterator[tuple[str, Callable[[], float]]]:
    from tests.unit.evaluation.little_judge import cause_of

    for line, cause in LINES.items():
        yield line, lambda line=line, cause=cause: float(cause_of(line) == cause)


def lack_of(name: str) -> ScoreChange | None:
    """Return the effect of removing a part, or None if no case uses it."""
    touched = run_baseline(cases).touched_by(PARTS[name])
    return run_trial(PARTS[name], {"lines": (cases, touched)})["lines"] if touched else None


@pytest.mark.parametrize(
    ("name", "change"),
    [
        ("cause_of", ScoreChange(worse=2)),
        ("is_over", ScoreChange(worse=1)),
        ("CAUSES['refused']", ScoreChange(worse=1)),
        ("CAUSES['melted']", ScoreChange()),
        ("OVER: /no longer/", ScoreChange(worse=1)),
        ("OVER: /in the past/", ScoreChange()),
        ("cause_of: if is_over(line)", ScoreChange(worse=1)),
        ("shortened", None),
    ],
)
def test_a_part_is_worth_what_is_answered_worse_without_it(name: str, change: ScoreChange) -> None:
    assert lack_of(name) == change


def test_a_quick_trial_ends_with_the_first_case_that_gets_worse() -> None:
    twice = dict.fromkeys(("lines", "more"), (cases, run_baseline(cases).right))

    assert run_trial(PARTS["cause_of"], twice, is_quick=True) == {"lines": ScoreChange(worse=1)}
    assert [*run_trial(PARTS["CAUSES['melted']"], twice, is_quick=True)] == ["lines", "more"]


def test_improvements_are_also_reported() -> None:
    touched = run_baseline(cases).touched_by(PARTS["is_over"])
    wrong = dict.fromkeys(touched, 0.0)

    assert run_trial(PARTS["is_over"], {"lines": (cases, wrong)})["lines"] == ScoreChange(better=3)


def test_a_part_whose_removal_raises_reports_the_exception() -> None:
    part = PARTS["OVER: /no longer/"]

    def broken() -> Iterator[tuple[str, Callable[[], float]]]:
        yield "any", lambda: 1 / 0

    assert run_trial(part, {"lines": (broken, {"any": 1.0})})["lines"].breaks.startswith(
        "ZeroDivision"
    )


def test_a_disabled_list_filter_returns_its_input_unchanged() -> None:
    with without(PARTS["shortened"]):
        from tests.unit.evaluation.little_judge import shortened

        assert shortened(["", "a" * 50]) == ["", "a" * 50]


def test_afterwards_the_module_is_whole_again() -> None:
    with without(PARTS["cause_of"]):
        from tests.unit.evaluation.little_judge import cause_of

        assert cause_of("disk full") == ""
    assert JUDGE not in sys.modules
    with without(None):
        from tests.unit.evaluation.little_judge import cause_of

        assert cause_of("disk full") == "disk"


def test_a_trial_leaves_nothing_of_ours_behind_and_every_collection_has_cases() -> None:
    """Run in a fresh process like a worker, because this one has already loaded everything."""
    program = """
import sys
from lab.evaluation.ablation.import_hook import without
from tests.worth import COLLECTIONS
before = set(sys.modules)
with without(None):
    assert all(next(cases()) for cases in COLLECTIONS.values())
print(*(it for it in set(sys.modules) - before if it.split(".")[0] in ("engine", "chaos", "lab")))
"""
    root = Path(__file__).parents[3]
    done = subprocess.run([sys.executable, "-c", program], cwd=root, capture_output=True, text=True)

    assert (done.stderr, done.stdout.split()) == ("", [])


def test_every_part_of_the_diagnosis_code_can_be_removed() -> None:
    from lab.evaluation.ablation import parts

    for module in (
        "engine/agents/analysis/diagnosis/diffs.py",
        "engine/integrations/kubernetes/diagnosis/messages.py",
    ):
        source = (ablation.ROOT / module).read_text()
        found = parts_in(module.removesuffix(".py").replace("/", "."), source)
        assert {it.kind for it in found} == set(AblationKind)
        for it in found:
            compile(parts.without(it, source), module, "exec")


@pytest.mark.parametrize(
    ("pattern", "without_each"),
    [
        ("a|b", ["b", "a"]),
        (r"x(?i:y|[|)]|\|)", [r"x(?i:[|)]|\|)", r"x(?i:y|\|)", "x(?i:y|[|)])"]),
        ("begun (?:elsewhere|", []),
        ("plain", []),
    ],
)
def test_a_pattern_loses_one_alternative_at_a_time(pattern: str, without_each: list[str]) -> None:
    assert [rest for _, rest in alternatives(pattern)] == without_each


@pytest.mark.parametrize("cases_in", [recorded.diagnosis_cases, recorded.detection_cases])
def test_recordings_are_cases_that_are_answered_right(
    tmp_path: Path, cases_in: Callable[[Path], Iterator[tuple[str, Callable[[], float]]]]
) -> None:
    (tmp_path / "truth").mkdir()
    for kind in ("slow", "calm"):
        of_one = "pay" if kind == "slow" else ""
        own = recording_of(tmp_path, of_one, kind)
        truth = (
            {"fault": bool(of_one), "start": ONSET_S, "service": of_one}
            if of_one
            else {"fault": False}
        )
        (tmp_path / "truth" / f"{own.id}.json").write_text(json.dumps(truth))

    right = {name: answer() for name, answer in cases_in(tmp_path)}

    assert right.pop("pay-slow") == 1.0
    assert set(right.values()) <= {1.0}


# --- the command ---------------------------------------------------------------------------------


def arguments(tmp_path: Path, **given: object) -> argparse.Namespace:
    usually = {"json": tmp_path / "worth.jsonl", "recordings": None, "only": None}
    return argparse.Namespace(**usually | {"fine": False, "quick": False} | given)


@pytest.fixture
def little(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Run the command in-process on the small test module, and return the list of trials."""
    evaluated: list[str] = []

    def serial_map(work: Callable, pieces: Iterator, *, fresh: bool) -> Iterator:
        assert fresh
        for piece in pieces:
            evaluated.append(piece.part.name.rpartition(".")[2] if piece.part else "as usual")
            yield work(piece)

    monkeypatch.setattr(ablation, "_collections", lambda _: {"lines": cases})
    monkeypatch.setattr(ablation, "RULE_SOURCES", ("tests/unit/evaluation/little_judge.py",))
    monkeypatch.setattr(ablation, "parallel_map", serial_map)
    return evaluated


def test_the_table_shows_what_gets_worse_and_how_many_lines_that_has(
    little: list[str], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert ablation.run(arguments(tmp_path)) == 0

    output = capsys.readouterr().out
    assert "| `unit.evaluation.little_judge.is_over` | 3 | 1 lines |  |" in output
    assert (
        "without these table rows and conditions either: `unit.evaluation.little_judge.CAUSES['melted']`."
        in output
    )
    assert "CAUSES['refused']" not in output
    assert "1 of 5 tested rules can be removed without making any case worse" in output


def test_a_repeated_command_resumes_where_it_was_interrupted(
    little: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    serial_map = ablation.parallel_map

    def interrupted(work: Callable, pieces: Iterator, *, fresh: bool) -> Iterator:
        for count, it in enumerate(serial_map(work, pieces, fresh=fresh)):
            yield it
            if count == 1:
                raise KeyboardInterrupt

    monkeypatch.setattr(ablation, "parallel_map", interrupted)
    assert ablation.run(arguments(tmp_path)) == 130
    before = little.copy()
    little.clear()
    monkeypatch.setattr(ablation, "parallel_map", serial_map)
    with (tmp_path / "worth.jsonl").open("ab") as file:
        file.write(b'{"type":"part","of')  # A partial line, as after a power failure.
    assert ablation.run(arguments(tmp_path)) == 0
    after = little.copy()
    assert ablation.run(arguments(tmp_path)) == 0

    assert before[0] == "as usual"
    assert len(before) == 3
    assert after
    assert not set(after) & set(before)
    assert little == after


def test_only_what_is_named_is_tried(little: list[str], tmp_path: Path) -> None:
    assert ablation.run(arguments(tmp_path, only="is_over")) == 0
    assert little == ["as usual", "is_over"]


def test_an_unknown_part_name_is_reported(little: list[str], tmp_path: Path) -> None:
    with pytest.raises(CommandError, match="--only nobody: no rule's name contains this text"):
        ablation.run(arguments(tmp_path, only="nobody"))


def test_recordings_need_their_truth(tmp_path: Path) -> None:
    write_recording(tmp_path / "one")
    with pytest.raises(CommandError, match="no recordings with a truth directory"):
        ablation.run(arguments(tmp_path, recordings=tmp_path))


def test_results_from_other_sources_and_partial_lines_are_ignored(tmp_path: Path) -> None:
    part = AblationPart("engine.a", 0, AblationKind.RULE, "a.f", "a.f", 3)
    found, other = (
        AblationResult("now", part, {"lines": ScoreChange(worse=1)}),
        AblationResult("before", part, {}),
    )
    known = AblationBaseline("now", "lines", run_baseline(cases))
    file = tmp_path / "worth.jsonl"
    lines = [ablation.msgspec.json.encode(it) for it in (found, other, known)]
    file.write_bytes(b"\n".join([*lines, lines[0][:40]]))

    assert [*results.read_saved_results(file, "now")] == [found, known]
