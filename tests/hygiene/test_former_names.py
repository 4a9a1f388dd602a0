"""The import hook gives the renamed and moved objects under their former names."""

import importlib
import subprocess
import sys
import warnings
from pathlib import Path
from types import ModuleType

import pytest

from engine._compat.import_hook import MOVED, present_name
from engine._compat.tables import moved_names, read_rows

ROOT = Path(__file__).resolve().parents[2]
WITH_QT = ("documentation_pictures", "real_window", "scene_", "window")
HEAVY = (
    "controlroom.window",
    "infra.stacks",
    "infra.cdk_app",
    *(f"lab.bench.{it}" for it in WITH_QT),
)


def test_what_was_parted_from_a_module_is_offered_under_its_former_name() -> None:
    module = _imported("engine.resources.kubernetes_messages")

    assert module.quota_in("exceeded quota: small") == "ResourceQuota small"


def test_every_released_name_gives_the_renamed_object() -> None:
    for module, released, current in read_rows("renamed_names.txt"):
        if module.startswith(HEAVY):
            continue  # Qt, VTK and the CDK take seconds to import.
        home = importlib.import_module(module)
        with pytest.warns(DeprecationWarning, match=current):
            assert getattr(home, released) is getattr(home, current)


def test_every_name_that_has_left_its_module_gives_the_moved_object() -> None:
    for (module, name), home in moved_names().items():
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)
            found = getattr(importlib.import_module(module), name)
        assert found is vars(importlib.import_module(home))[name]


def test_every_stored_class_name_leads_to_a_class() -> None:
    for _, current in read_rows("stored_class_names.txt"):
        module, _, name = current.partition(":")
        assert isinstance(vars(importlib.import_module(module))[name], type)


def _imported(module: str) -> ModuleType:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        return importlib.import_module(module)


def test_a_former_name_says_where_the_module_is_now() -> None:
    sys.modules.pop("engine.turns", None)

    with pytest.warns(
        DeprecationWarning, match="engine.turns is now engine.core.process.event_loop"
    ):
        importlib.import_module("engine.turns")


def test_a_module_is_imported_from_its_package_also_where_both_have_moved() -> None:
    for module in MOVED:
        package, _, name = module.rpartition(".")
        if present_name(package):
            asked_for = f"{present_name(package)}.{name}"
            assert (present_name(asked_for) or asked_for) == present_name(module)

    with pytest.warns(DeprecationWarning, match="is now"):
        from engine.evaluate import lone
    assert lone.__name__ == "lab.evaluation.single_series"


def test_former_names_are_never_names_of_today() -> None:
    for former, name in MOVED.items():
        path = ROOT.joinpath(*former.split("."))
        assert not path.with_suffix(".py").exists(), former
        assert not any(path.rglob("*.py")) or name.startswith(former), former


def test_a_program_runs_under_its_former_name() -> None:
    run = subprocess.run(
        [sys.executable, "-m", "chaos.ordered", "--help"], cwd=ROOT, capture_output=True, text=True
    )

    assert run.returncode == 0, run.stderr
    assert "--run-dir" in run.stdout


def test_a_fork_server_of_the_previous_release_can_start_this_release() -> None:
    forked = (
        "import runpy, sys, types\n"
        "sys.modules.update({it: types.ModuleType(it) for it in ('engine', 'engine.process')})\n"
        "sys.argv = sys.argv[1:]\n"
        "runpy.run_path(sys.argv[0], run_name='__main__')"
    )
    argv = [sys.executable, "-c", forked, str(ROOT / "main.py"), "--version"]

    run = subprocess.run(argv, capture_output=True, text=True)

    assert run.returncode == 0, run.stderr
    assert run.stdout.startswith("incident-commander ")


@pytest.mark.parametrize(
    ("module", "released", "current"),
    [
        ("engine.time_spans", "seconds_of", "parse_duration_s"),
        ("engine.aws.bindings", "Run", "AwsInstance"),
    ],
)
def test_a_star_import_gives_the_released_names(module: str, released: str, current: str) -> None:
    names: dict[str, object] = {}

    with pytest.warns(DeprecationWarning, match="is now"):
        exec(f"from {module} import *", names)

    assert names[released] is names[current]


def test_a_star_import_gives_only_what_the_module_declares() -> None:
    assert sorted(_imported("engine.time_spans").__all__) == [
        "UNITS_S",
        "parse_duration_s",
        "seconds_of",
    ]


@pytest.mark.parametrize(
    ("imported", "attribute"),
    [("engine.vocabulary", "engine.vocabulary.seen"), ("engine.ingest", "engine.codec")],
)
def test_an_imported_submodule_is_an_attribute_under_its_released_name(
    imported: str, attribute: str
) -> None:
    program = f"import {imported}; print({attribute}.__name__)"

    run = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True)

    assert run.stdout.strip() == present_name(attribute), run.stderr
