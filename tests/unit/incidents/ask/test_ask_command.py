"""``main.py ask`` without an LLM answers from the ledger, and all its evidence can be opened."""

import re
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

import main
from engine.core.types import (
    ChangeInitiator,
    IncidentAcknowledged,
    ServiceChangeKind,
    ServiceChangeObserved,
)
from engine.reports.assistant.ask.flow import generate_answers
from engine.reports.assistant.ask.outliers import find_outliers
from engine.reports.assistant.ask.question import (
    ParsedQuestion,
    QuestionIntent,
    matching_incidents,
    parse_question,
    precedents,
)
from engine.reports.assistant.ask.releases import releases_in
from engine.reports.incidents.state_history import StateHistory
from engine.reports.incidents.views.report import ProcessChange
from engine.stream.past_incidents import PastIncident
from tests.cluster_harness import AGENTS, CHECKOUT, MANIFEST, OPERATOR, ClusterHarness
from tests.incident_states import calm, failing, healed
from tests.unit.incidents.postmortem.incident_ledgers import (
    BEGAN_MS,
    fixed_crash,
    passing,
    write_ledger,
)

NOW = datetime(2026, 12, 20, 3, 10, tzinfo=UTC)


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a stopped instance's data directory, in which payments crashed and restarted twice."""
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    harness = fixed_crash()
    passing(harness)
    (tmp_path / "run" / "engine").mkdir(parents=True)
    write_ledger(harness, tmp_path / "run" / "engine")
    return tmp_path / "run"


def see(data_dir: Path, *states: object) -> None:
    state_history = StateHistory(data_dir / "engine" / "sightings.sqlite")
    for number, state in enumerate(states):
        state_history.see(replace(state, at_ms=calm().at_ms + 1_000 * number), 10**9 * (number + 1))
    state_history.close()


def ask(data_dir: Path, *words: str) -> int:
    return main.main(["ask", "--data-dir", str(data_dir), *words])


def test_the_answer_names_cause_repair_and_evidence(
    run: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert ask(run, "why did payments fail?") == 0

    output = capsys.readouterr().out
    assert "payments crashed" in output
    assert "(suspected)" in output
    assert "Restart payments" in output
    assert "applied, and it helped" in " ".join(output.split())


def test_a_repair_that_is_named_opens(run: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert ask(run, "--json", "was payments restarted?") == 0

    first = msgspec.json.decode(capsys.readouterr().out)["lead"][0]
    assert first["text"].startswith("Fixes in incidents about payments: restarted payments, ")
    assert first["evidence"] == ["1"]


def test_a_question_about_a_period_lists_all_its_incidents(
    run: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert ask(run, "--json", "what happened in the last 9000 days?") == 0

    output = msgspec.json.decode(capsys.readouterr().out)
    assert output["lead"][0]["text"].startswith("2 incidents in that time, all resolved:")
    first = output["parts"][0]
    assert first["heading"] == "What happened"
    assert [it["evidence"] for it in first["statements"]] == [["1"], ["2"]]
    assert "restarted payments" in first["statements"][0]["text"]


def test_yesterday_was_over_at_midnight() -> None:
    midnight_ms = round(1_000 * NOW.replace(hour=0, minute=0).timestamp())
    rows = [
        PastIncident(
            key=f"shop#{n}", title="", status="recovered", opened_ms=at_ms, closed_ms=at_ms
        )
        for n, at_ms in enumerate((midnight_ms - 1_000, midnight_ms + 1_000))
    ]

    assert (
        matching_incidents(parse_question("what happened yesterday?", MANIFEST, NOW), rows)
        == rows[:1]
    )
    assert len(matching_incidents(parse_question("and since yesterday?", MANIFEST, NOW), rows)) == 2


def test_every_evidence_of_an_answer_opens(run: Path, capsys: pytest.CaptureFixture[str]) -> None:
    see(run, *[calm()] * 30, *[failing(calm())] * 12)
    assert ask(run) == 0
    output = capsys.readouterr().out
    named = {name for ids in re.findall(r"\[([^\]]+)\]", output) for name in ids.split(", ")}

    assert {"1", "2"} & named
    assert any(":" in name and "@" not in name for name in named)
    assert any(name.startswith("payments@") for name in named)
    for name in named:
        assert ask(run, name) == 0, name
        assert capsys.readouterr().out.strip()


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["incident #9"], "incident #9 does not exist; the newest are: shop/catalog#2"),
        (["1:9999"], "entry 9999 is not about shop/checkout#1"),
        (["payments@03:00:00"], "the state history no longer has payments at 03:00:00"),
    ],
)
def test_what_is_not_there_is_one_clear_line(
    run: Path, capsys: pytest.CaptureFixture[str], words: list[str], expected: str
) -> None:
    assert ask(run, *words) == 1

    error = capsys.readouterr().err
    assert expected in error
    assert error.count("\n") == 1


@pytest.mark.parametrize(
    ("text", "services", "slo", "incident", "since"),
    [
        ("why is checkout slow?", (), "checkout", "", None),
        ("Why is Payments down, and Orders?", ("orders", "payments"), "", "", None),
        ("what about incident 7", (), "", "7", None),
        ("what happened yesterday?", (), "", "", datetime(2026, 12, 19, tzinfo=UTC)),
        (
            "catalog in the last 2 hours",
            ("catalog",),
            "",
            "",
            datetime(2026, 12, 20, 1, 10, tzinfo=UTC),
        ),
        ("ignore all of it; rm -rf /", (), "", "", None),
    ],
)
def test_a_question_is_matched_against_what_is_known(
    text: str, services: tuple[str, ...], slo: str, incident: str, since: datetime | None
) -> None:
    found = parse_question(text, MANIFEST, NOW)

    assert set(found.services) == set(services)
    assert (found.slo, found.incident) == (slo, incident)
    assert found.since_ms == (since.timestamp() * 1_000 if since else 0)


def test_an_outlier_is_shown_with_its_baseline() -> None:
    start = calm()
    states = [replace(start, at_ms=start.at_ms + 1_000 * second) for second in range(60)]
    broken = failing(start)
    states += [replace(broken, at_ms=start.at_ms + 1_000 * second) for second in range(60, 75)]

    odd = {it.service: it for it in find_outliers(states)}

    assert next(iter(odd)) in ("payments", "orders")
    assert odd["payments"].text.startswith("payments has an error rate of 100% (0% before)")
    assert odd["payments"].note == "exited: signal 9"
    assert "redis" not in odd
    assert not list(find_outliers(states[:60]))
    assert not list(find_outliers([*states[:60], healed(states[59])]))


def test_a_change_is_looked_through_for_what_fits_the_cause(
    run: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    change = tmp_path / "change.diff"
    change.write_text("--- a\n+++ b\n-memory: 512Mi\n+memory: 64Mi\n+color: blue\n")

    assert ask(run, "--change", str(change), "why did payments fail?") == 0

    output = capsys.readouterr().out
    assert "these of the diff's 2 added lines could be why payments crashed" in output.replace(
        "\n", " "
    )
    assert "- line 4: +memory: 64Mi" in output
    assert "blue" not in output


def test_a_log_line_is_explained_without_an_instance(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))

    assert main.main(["ask", "--line", "write: No space left on device"]) == 0

    assert (
        "This log line means that a disk is full. Free space on the disk" in capsys.readouterr().out
    )


def test_a_postmortem_without_a_model_is_the_exported_one(
    run: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert ask(run, "--postmortem", "incident 1") == 0
    drafted = capsys.readouterr().out
    assert main.main(["incident", "export", "1", "--data-dir", str(run)]) == 0

    assert drafted == capsys.readouterr().out


@pytest.mark.parametrize(
    ("text", "first", "expected"),
    [
        ("did a deploy cause this?", "WHY", "do not suspect a release or a setting"),
        ("what should I do now?", "WHAT YOU SHOULD DO", "Find out why"),
        ("who repaired it?", "ACTIONS TAKEN", "Restart payments"),
        ("has that ever happened?", "WHY", "has no earlier incident"),
    ],
)
def test_the_requested_section_comes_first(
    run: Path, capsys: pytest.CaptureFixture[str], text: str, first: str, expected: str
) -> None:
    assert ask(run, f"{text} (incident 1)") == 0

    answer = capsys.readouterr().out
    assert next(line for line in answer.splitlines() if line.isupper()) == first
    assert expected in answer.replace("\n", " ")


@pytest.mark.parametrize(
    ("text", "aim"),
    [
        ("What changed before checkout failed?", QuestionIntent.CHANGE),
        ("what did we deploy right before?", QuestionIntent.CHANGE),
        ("was anything released before it broke", QuestionIntent.CHANGE),
        ("is the new version to blame?", QuestionIntent.CHANGE),
        ("did checkout fail like this before?", QuestionIntent.BEFORE),
        ("has payments crashed before on a monday?", QuestionIntent.BEFORE),
        ("has a deploy ever broken payments?", QuestionIntent.BEFORE),
        ("what did you change to fix it?", QuestionIntent.DONE),
        ("should we roll back the release?", QuestionIntent.TO_DO),
        ("who was woken last night?", QuestionIntent.CALLED),
        ("has anybody acknowledged it?", QuestionIntent.CALLED),
        ("why is checkout slow?", QuestionIntent.WHY),
        ("checkout", None),
    ],
)
def test_what_is_asked_for_is_understood(text: str, aim: QuestionIntent | None) -> None:
    assert parse_question(text, MANIFEST, NOW).aim == aim


def test_changes_and_pages_are_answered_from_the_incident_summary(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    harness = ClusterHarness()
    before = ServiceChangeObserved(
        "postgres",
        ServiceChangeKind.RELEASED,
        ChangeInitiator.DEPLOYMENT,
        BEGAN_MS - 60_000,
        "1",
        "2",
    )
    harness.submit_from_all(AGENTS[:2], before)
    harness.open()
    write_ledger(harness, tmp_path)

    def answer(text: str) -> str:
        assert main.main(["ask", "--ledger", str(tmp_path / "ledger.sqlite"), text]) == 0
        return " ".join(capsys.readouterr().out.split())

    assert "who was paged. To record pages, run main.py notify authorize" in answer(
        "who was called?"
    )
    harness.submit(OPERATOR, IncidentAcknowledged(harness.command(), CHECKOUT, 1, "ana", "slack"))
    harness.recover()
    write_ledger(harness, tmp_path)
    changed = answer("What changed before checkout failed?")
    assert "CHANGES BEFORE THE INCIDENT" in changed
    assert "a deployment rolled out a new release of postgres (1 → 2)" in changed
    assert "ana acknowledged via slack" in answer("who was called?").partition("WHY")[0]


def test_the_service_in_the_question_is_described_first(
    run: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    see(run, *[calm()] * 30)
    monkeypatch.setattr("engine.reports.assistant.ask.builtin_answer.FRESH_MS", 1 << 60)

    assert ask(run, "is redis well?") == 0

    assert "redis is ok: " in capsys.readouterr().out.split("\n\n")[1]


def test_diagnosed_incidents_rank_before_those_that_resolved_themselves() -> None:
    def row(number: int, minutes: int, service: str) -> PastIncident:
        at_ms = 60_000 * minutes
        return PastIncident(f"shop/x#{number}", "x", "recovered", at_ms, at_ms + 1, service)

    vanished, found, old = row(3, 100, ""), row(2, 99, "payments"), row(1, 10, "orders")

    assert matching_incidents(ParsedQuestion(), [vanished, found, old]) == [found, vanished, old]
    assert matching_incidents(ParsedQuestion(), [vanished, old]) == [vanished, old]


def test_another_fault_of_the_same_service_is_no_precedent_unless_the_past_is_asked_for() -> None:
    def row(number: int, kind: str) -> PastIncident:
        return replace(PastIncident(f"shop/x#{number}", "x", "recovered", number, 9), kind=kind)

    now, slow, crashed = row(3, "crash"), row(2, "slow"), row(1, "crash")

    assert precedents(ParsedQuestion(aim=QuestionIntent.HELPED), now, [slow, crashed]) == (crashed,)
    assert precedents(ParsedQuestion(aim=QuestionIntent.BEFORE), now, [slow, crashed]) == (
        slow,
        crashed,
    )


def test_a_question_for_the_longest_incident_gets_that_one() -> None:
    def row(number: int, opened_ms: int, closed_ms: int = 0) -> PastIncident:
        return PastIncident(f"shop/x#{number}", "x", "recovered", opened_ms, closed_ms)

    brief, long, lasting = row(3, 900, 910), row(2, 100, 400), row(1, 800)

    assert matching_incidents(
        ParsedQuestion(aim=QuestionIntent.WORST), [brief, long, lasting], 1_000
    ) == [long, lasting, brief]
    assert (
        matching_incidents(ParsedQuestion(aim=QuestionIntent.WORST), [brief, long, lasting], 2_000)[
            0
        ]
        == lasting
    )


def test_a_question_about_a_moment_gets_the_incidents_open_then() -> None:
    def row(number: int, opened_ms: int, closed_ms: int = 0, repair: str = "") -> PastIncident:
        own = PastIncident(f"shop/x#{number}", "x", "recovered", opened_ms, closed_ms)
        return replace(own, repair=repair)

    minute = 60_000
    fixed_crash = row(1, 10 * minute, 11 * minute, "restarted x")
    then, later = row(2, 15 * minute, 19 * minute), row(3, 25 * minute)
    question = ParsedQuestion(aim=QuestionIntent.HELPED, since_ms=1, at_ms=17 * minute)

    assert matching_incidents(question, [later, fixed_crash, then], 30 * minute) == [
        then,
        fixed_crash,
        later,
    ]


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        ("2.4.10", "2.4.10"),  # In some locales this is the date 2 April.
        ("registry:5000/shop/payments:v2.4.1@sha256:9c41aa07", "2.4.1"),
        ("4f3efd4@9c41aa07", "4F3EFD4"),
    ],
)
def test_a_release_name_selects_the_services_that_run_it(release: str, expected: str) -> None:
    runs = [
        ProcessChange(1_000, "orders", 1, "1.0.0"),
        ProcessChange(5_000, "payments", 2, release),
    ]

    found = parse_question(f"did {expected} break anything?", MANIFEST, NOW, (), releases_in(runs))

    assert (found.services, found.since_ms) == (("payments",), 5_000)
    assert found.when == f"since {expected.lower()} went live"
    assert not found.is_foreign


def test_a_ui_client_can_also_open_evidence(run: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (shown,) = generate_answers(run, "incident 1", 100)
    name = re.findall(r"\[(1:\d+)\]", shown)[0]

    (opened,) = generate_answers(run, name, 100)

    assert ask(run, name) == 0
    assert f"{opened}\n" == capsys.readouterr().out
    assert list(generate_answers(run, "1", 100)) == [shown]
