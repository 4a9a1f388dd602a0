"""``main.py incident``: which instance it reads, what it prints, and its one-line errors."""

import json
from pathlib import Path

import pytest

import main
from tests.cluster_harness import CHECKOUT, ClusterHarness
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, passing, write_ledger


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the user's only data directory, of a stopped instance with two incidents."""
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    harness = fixed_crash()
    passing(harness)
    directory = tmp_path / "XDG_STATE_HOME" / "incident-commander" / "prod"
    directory.mkdir(parents=True)
    write_ledger(harness, directory)
    (directory / "engine").mkdir()
    (directory / "ledger.sqlite").rename(directory / "engine" / "ledger.sqlite")
    return directory


def incident(*arguments: object) -> int:
    return main.main(["incident", *map(str, arguments)])


def test_a_list_has_the_newest_first(run: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert incident("list", "--data-dir", run) == 0

    titles, second, first = capsys.readouterr().out.splitlines()
    assert titles.split() == [
        "incident",
        "started",
        "duration",
        "severity",
        "status",
        "title",
        "fix",
    ]
    assert second.startswith("shop/catalog#2")
    assert "payments crash" in first
    assert first.endswith("restarted payments")


def test_without_a_live_instance_the_most_recent_one_is_used_and_named(
    run: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert incident("list", "--kind", "crash", "--json", "-") == 0

    captured = capsys.readouterr()
    assert [row["key"] for row in json.loads(captured.out)] == [CHECKOUT]
    assert captured.err.startswith(f"no instance is running; using the newest stopped one: {run}\n")


def test_an_incident_is_named_by_its_number(run: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for name in ("1", "#1", CHECKOUT):
        assert incident("show", name, "--data-dir", run) == 0
        assert capsys.readouterr().out.startswith(
            f"checkout requests failed for 13 s: payments crashed (suspected)  ({CHECKOUT}, Resolved)"
        )


def test_an_export_brings_certificates_that_verify(
    run: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    proofs, page = tmp_path / "proofs", tmp_path / "postmortem.html"
    arguments = ("export", 1, "--data-dir", run, "--format", "html")

    assert incident(*arguments, "--out", page, "--certificates", proofs) == 0

    assert page.read_text().startswith("<!doctype html>")
    (proof,) = proofs.iterdir()
    assert proof.name in page.read_text()
    assert main.main(["admin", "verify", "--trust", str(run / "genesis.json"), str(proof)]) == 0
    assert CHECKOUT in capsys.readouterr().out


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (
            ["show", "7"],
            "'7' was not found. The newest incidents are: shop/catalog#2, shop/checkout#1",
        ),
        (["export", "1", "--template", "{run}/own.md"], "own.md: line 1: unknown variable $who"),
        (["export", "1", "--format", "json", "--template", "{run}/own.md"], "not with JSON"),
        (["export", "1", "--template", "{run}/none.md"], "No such file"),
    ],
)
def test_a_mistake_gets_one_line(
    run: Path, capsys: pytest.CaptureFixture[str], arguments: list[str], expected: str
) -> None:
    (run / "own.md").write_text("$who")
    given = [it.format(run=run) for it in arguments]

    assert incident(*given, "--data-dir", run) in (1, 2)

    error = capsys.readouterr().err
    assert expected in error
    assert error.count("\n") == 1


def test_a_copy_of_a_log_reports_that_it_ends_and_not_what_is_open_now(
    run: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    harness, copy = ClusterHarness(), tmp_path / "copy"
    harness.open()
    copy.mkdir()
    write_ledger(harness, copy)

    assert incident("list", "--data-dir", copy) == 0
    assert "  log ends  " in capsys.readouterr().out
    assert incident("show", "--data-dir", copy) == 0
    assert "Still open when the ledger ends" in capsys.readouterr().out

    (run / "engine" / "ledger.sqlite").unlink()
    (copy / "ledger.sqlite").rename(run / "engine" / "ledger.sqlite")
    assert incident("list", "--data-dir", run) == 0
    assert "  open  " in capsys.readouterr().out


def test_a_json_list_has_the_cause_id(run: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert incident("list", "--data-dir", run, "--json", "-") == 0

    rows = json.loads(capsys.readouterr().out)
    assert {("cause_id" in it, "told" in it) for it in rows} == {(True, False)}


@pytest.mark.parametrize("command", [("show", 1, "--json"), ("export", 1, "--format", "json")])
def test_a_json_postmortem_has_only_the_standard_keys(
    run: Path, capsys: pytest.CaptureFixture[str], command: tuple[object, ...]
) -> None:
    assert incident(*command, "--data-dir", run) == 0

    postmortem = json.loads(capsys.readouterr().out)
    summary = postmortem["account"]
    assert summary["user_impact"]["subject"]
    assert summary.keys().isdisjoint({"felt", "deeds"})
    assert summary["actions"] != []
    for suspect in (postmortem["cause"]["suspect"], summary["suspects"][0]):
        assert suspect.keys() & {"cause_id", "told"} == {"cause_id"}
