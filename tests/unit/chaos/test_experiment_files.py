"""Chaos Toolkit accepts all experiment files, and errors are reported with their location."""

import logging
from pathlib import Path

import pytest
from chaoslib.experiment import ensure_experiment_is_valid, load_experiment

from chaos.drill.experiment_files import EXPERIMENTS_DIR, fill_placeholders, parse
from chaos.drill.experiments import build_expectation, experiment_files_by_name
from chaos.drill.requirements import REQUIREMENTS, missing_requirements
from engine.core.codec import Malformed

FILES = sorted(EXPERIMENTS_DIR.glob("*.yaml"))
GOOD = (EXPERIMENTS_DIR / "bad-deploy.yaml").read_text()


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_chaos_toolkit_accepts_every_experiment(path: Path) -> None:
    logging.getLogger("chaostoolkit").setLevel(logging.ERROR)

    ensure_experiment_is_valid(load_experiment(str(path)))


@pytest.mark.parametrize("name", experiment_files_by_name())
def test_every_case_has_a_fault_and_an_expected_result(name: str) -> None:
    file = experiment_files_by_name()[name]
    lowest = {word: low for word, (low, _) in file.extension.between.items()}
    for case in file.extension.cases or ({},):
        drawn = {**file.configuration, **case, **lowest}
        fault = file.fault_with(drawn)
        assert (fault is None) == (file.fault is None)
        assert "${" not in repr(
            (fault, [build_expectation(it, drawn) for it in file.extension.truth])
        )
    assert file.extension.undo
    assert file.extension.weight >= 0


def test_a_lone_placeholder_keeps_its_type_as_in_chaos_toolkit() -> None:
    words = {"ms": 300, "who": "cart"}

    assert fill_placeholders({"a": ["${ms}", "for ${who}"], "b": "${unknown}"}, words) == {
        "a": [300, "for cart"],
        "b": "${unknown}",
    }


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (("title:", "tilte:"), "title"),
        (("incident-commander", "somebody-else"), "needs one block 'incident-commander'"),
        (("undo:", "needs: [moon]\n    undo:"), "unknown requirement 'moon'; choose from: root"),
        (("kind: bad-deploy", "kind: bad-luck"), "bad-luck"),
        (("undo:", "onset: 3\n    undo:"), "onset"),
        (("method:", "method: [}"), "line"),
    ],
)
def test_an_error_in_a_file_is_reported_with_its_location(
    change: tuple[str, str], expected: str
) -> None:
    with pytest.raises(Malformed, match="experiment mine: ") as caught:
        parse(GOOD.replace(*change).encode(), "mine")

    assert expected in str(caught.value)
    assert "\n" not in str(caught.value)


def test_an_unknown_fault_is_reported() -> None:
    file = parse(GOOD.replace("type: deploy", "type: curse").encode(), "mine")

    with pytest.raises(Malformed, match=r"experiment mine: method: fault: .*curse"):
        file.fault_with({})


def test_missing_requirements_are_described(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("os.geteuid", lambda: 1000)

    assert set(REQUIREMENTS) >= {"root"}
    assert missing_requirements(("root",)) == "root privileges"
    assert missing_requirements(()) == ""
