"""Keyword search over changing runbooks and past incidents."""

from pathlib import Path

import pytest

from engine.cli.doctor.settings import examine_settings
from engine.config.loader import prepare
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.reports.incidents.runbooks import directory as directory_module
from engine.reports.incidents.runbooks.entry import RunbookQuery, SearchEntry, SearchEntrySource
from engine.reports.incidents.runbooks.incident_entries import entries_of
from engine.reports.incidents.runbooks.keyword_search import RunbookSearch, open_runbook_search
from engine.reports.incidents.runbooks.search_index import SearchIndex, VersionedEntry
from engine.stream.past_incidents import PastIncident
from main import main
from tests.cluster_harness import SHOP
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger

RUNBOOKS = {
    "payments/latency.md": "# Payments answers late\n\nCount the connections of its pool.",
    "disk.md": "# A disk is full\n\nDelete old journals: journalctl --vacuum-size=1G",
    "KubePodCrashLooping.md": "A pod restarts again and again. Read the log of the run before.",
    "notes.txt": "# Not a runbook: disk disk disk",
    ".git/disk.md": "# Not one either: disk disk disk",
}


@pytest.fixture
def ours(tmp_path: Path) -> Path:
    directory = tmp_path / "runbooks"
    for name, text in RUNBOOKS.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


def search_of(directory: Path) -> RunbookSearch:
    runbook_search = RunbookSearch(SearchIndex(), ("payments", "orders"))
    assert runbook_search.take_runbooks(directory) == ()
    return runbook_search


def keys(runbook_search: RunbookSearch, text: str, service: str = "", kind: str = "") -> list[str]:
    return [it.entry.key for it in runbook_search.find(RunbookQuery(text, service, kind))]


def crashed(number: int, status: str = "recovered", service: str = "payments") -> PastIncident:
    return PastIncident(
        key=f"shop/{service}#{number}",
        title=f"{service} crash",
        status=status,
        opened_ms=1_790_000_000_000 + number,
        service=service,
        kind="crash",
        services=(service,),
        repair=f"restarted {service}",
        words=("connection to <ip> timed out",),
    )


@pytest.mark.parametrize(
    ("text", "key"),
    [
        ("payments are slow, is it the connection pool?", "payments/latency.md"),
        ("no space left on the disks", "disk.md"),
        ("KubePodCrashLooping", "KubePodCrashLooping.md"),
        ('pods "crash looping" AND (NOT x*) OR ^', "KubePodCrashLooping.md"),
    ],
)
def test_a_runbook_is_found_by_the_words_of_a_query(ours: Path, text: str, key: str) -> None:
    runbook_search = search_of(ours)

    assert keys(runbook_search, text)[0] == key
    assert len(runbook_search) == 3


def test_a_service_gets_its_own_runbooks_and_general_ones(ours: Path) -> None:
    runbook_search = search_of(ours)

    assert keys(runbook_search, "connections disk", service="orders") == ["disk.md"]
    assert {*keys(runbook_search, "connections disk", service="payments")} == {
        "disk.md",
        "payments/latency.md",
    }


def test_only_what_changed_is_read_again(ours: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    runbook_search = search_of(ours)
    read, real = [], directory_module.read_runbook
    monkeypatch.setattr(
        "engine.reports.incidents.runbooks.keyword_search.read_runbook",
        lambda *its: (read.append(its[1]), real(*its))[1],
    )
    (ours / "disk.md").write_text("# The certificate has expired")
    (ours / "KubePodCrashLooping.md").unlink()

    runbook_search.take_runbooks(ours)

    assert read == ["disk.md"]
    assert keys(runbook_search, "expired certificates") == ["disk.md"]
    assert keys(runbook_search, "journals") == keys(runbook_search, "pod") == []


def test_an_unreadable_file_is_reported(ours: Path) -> None:
    (ours / "gone.md").symlink_to(ours / "nowhere.md")
    runbook_search = RunbookSearch(SearchIndex())

    (warning,) = runbook_search.take_runbooks(ours)

    assert warning == f"{ours / 'gone.md'}: No such file or directory"
    with pytest.raises(Malformed, match="no such runbook directory"):
        runbook_search.take_runbooks(ours / "nowhere")


def test_past_incidents_are_found_with_their_recurring_fixes(ours: Path) -> None:
    runbook_search = search_of(ours)
    runbook_search.take_incidents([crashed(1), crashed(2, "handed over"), crashed(3, "unfounded")])

    incident, pattern = runbook_search.find(RunbookQuery("payments is down"), 2)
    assert {incident.entry.source, pattern.entry.source} <= {
        SearchEntrySource.INCIDENT,
        SearchEntrySource.PATTERN,
    }
    (found,) = runbook_search.find(RunbookQuery("payments down", source=SearchEntrySource.PATTERN))
    assert found.entry.title == "payments crash: 2 times since 2026-09-21"
    assert "restarted payments: resolved 1 of 2 times" in found.entry.text

    runbook_search.take_incidents([crashed(1)])
    assert not runbook_search.find(RunbookQuery("payments down", source=SearchEntrySource.PATTERN))


def test_an_incident_gets_the_runbook_that_is_about_it_or_none(ours: Path) -> None:
    runbook_search = search_of(ours)
    slow = PastIncident("a#1", "payments slow", "open", 1, service="payments", kind="slow")
    orders = PastIncident("a#2", "orders errors", "open", 1, service="orders", kind="errors")

    found = runbook_search.runbook_for(slow)

    assert found is not None
    assert found.key == "payments/latency.md"
    assert runbook_search.runbook_for(orders) is None


def test_rare_words_are_compared_where_common_ones_would_take_too_long(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("engine.reports.incidents.runbooks.search_index.MAX_MATCHES", 10)
    shelf = SearchIndex()
    shelf.change(
        SearchEntrySource.RUNBOOK,
        [
            VersionedEntry(
                SearchEntry(
                    SearchEntrySource.RUNBOOK, str(n), "a service", f"common {'rare' * (n == 7)}"
                ),
                "",
            )
            for n in range(50)
        ],
    )

    assert [it.entry.key for it in shelf.find(RunbookQuery("common rare service"))] == ["7"]
    assert len(shelf.find(RunbookQuery("common"))) == 5


def test_a_damaged_cache_is_rebuilt(ours: Path, tmp_path: Path) -> None:
    cache = tmp_path / "cache"
    for _ in range(2):
        runbook_search = open_runbook_search((), ours, cache=cache)
        runbook_search.take_runbooks(ours)
        assert len(runbook_search) == 3
        runbook_search.close()
        (kept,) = cache.glob("*.sqlite")
        kept.write_bytes(b"no database at all" * 100)


def test_entries_of_an_empty_past() -> None:
    assert entries_of([]) == []


# --- the command ----------------------------------------------------------------------------------


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


@pytest.mark.usefixtures("cache")
def test_the_command_finds_what_helps_with_the_newest_incident(
    ours: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (ours / "payments" / "down.md").write_text("# Payments does not run\n\nRestart it by hand.")
    ledger = write_ledger(fixed_crash(), tmp_path)

    assert main(["incident", "runbook", "--ledger", str(ledger), "--dir", str(ours)]) == 0

    captured = capsys.readouterr()
    assert "for shop/checkout#1, payments crashed:" in captured.err
    assert captured.out.startswith(
        f"RUNBOOKS\n\nPayments does not run\n  {ours}/payments/down.md\n"
    )
    assert "SIMILAR PAST INCIDENTS" not in captured.out, "it is not its own past"

    assert main(["incident", "runbook", "--ledger", str(ledger), "payments", "timed", "out"]) == 0
    captured = capsys.readouterr()
    assert f"main.py incident show 1 --ledger {ledger}" in captured.out
    assert "no runbook directory is configured" in captured.err


@pytest.mark.usefixtures("cache")
def test_the_command_needs_no_instance(ours: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["incident", "runbook", "--dir", str(ours), "disk", "--json"]) == 0
    assert '"key": "disk.md"' in capsys.readouterr().out
    assert main(["incident", "runbook", "--dir", str(ours), "unheard-of"]) == 1
    assert "no matches for “unheard-of” in 3 entries" in capsys.readouterr().out


@pytest.mark.usefixtures("cache")
def test_an_incident_report_names_the_configured_runbook(
    ours: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    paths = DataPaths(tmp_path / "run")
    paths.make()
    (tmp_path / "shop.toml").write_text(
        f'fleet = "{SHOP}"\n[runbooks]\nfolder = "runbooks"\n', encoding="utf-8"
    )
    (ours / "payments" / "down.md").write_text("# Payments does not run\n\nRestart it by hand.")
    prepare(tmp_path / "shop.toml", paths)
    found = {it.name: it.detail for it in examine_settings(tmp_path / "shop.toml")}
    assert found["runbooks"] == f"4 in {ours}"
    write_ledger(fixed_crash(), paths.engine)

    assert main(["incident", "show", "--data-dir", str(paths.root)]) == 0
    output = "".join(capsys.readouterr().out.split())  # A long path wraps over several lines.
    assert f"runbookPaymentsdoesnotrun({ours}/payments/down.md)" in output

    for path in sorted(ours.rglob("*"), reverse=True):
        path.rmdir() if path.is_dir() else path.unlink()
    ours.rmdir()
    assert main(["incident", "show", "--data-dir", str(paths.root)]) == 0
    assert "no such runbook directory" in " ".join(capsys.readouterr().out.split())


def test_synonyms_rank_after_exact_matches(ours: Path) -> None:
    runbook_search = search_of(ours)

    assert keys(runbook_search, "no storage left")[0] == "disk.md"
    assert keys(runbook_search, "slow payments")[0] == "payments/latency.md"
    assert keys(runbook_search, "pancakes") == []
    # An exact word match ranks first, regardless of the other words.
    found = runbook_search.find(RunbookQuery("journals pods"))
    assert [it.entry.key for it in found] == ["KubePodCrashLooping.md", "disk.md"]
    assert [it.score for it in found] == sorted((it.score for it in found), reverse=True)


@pytest.mark.parametrize(
    ("text", "is_found"),
    [
        ("how do i request vacation", False),
        ("what time is lunch", False),
        ("the coffee machine is empty", False),
        ("request", True),
        ("request rate", True),
        ("haproxy acts weird somehow", True),
        ("the site is sluggish since lunch", True),
    ],
)
def test_an_unrelated_question_finds_nothing(tmp_path: Path, text: str, is_found: bool) -> None:
    (tmp_path / "ddos.md").write_text(
        "# DDoS\n\nThe machine is slow all the time. Limit the request rate in HAProxy."
    )
    search = RunbookSearch(SearchIndex())
    search.take_runbooks(tmp_path)

    assert bool(search.find(RunbookQuery(text))) is is_found
