"""The first line answers the question, whether no, one or many incidents are open."""

from collections.abc import Callable
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from engine.core.types import FaultKind
from engine.reports.assistant.ask.builtin_answer import build_answer
from engine.reports.assistant.ask.lookup import EvidenceLookup
from tests.cluster_harness import ClusterHarness
from tests.unit.incidents.ask.shop_week import NOW, Week, write_week
from tests.unit.incidents.postmortem.incident_ledgers import BEGAN_MS, fixed_crash, write_ledger

TODAY = datetime.fromtimestamp(BEGAN_MS / 1_000, UTC)
Ask = Callable[..., str]


@pytest.fixture
def ask(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Ask:
    """Return a function that gives the first answer line for a live or copied log."""
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))

    def first(
        harness: ClusterHarness, text: str, days_later: int = 0, directory: str = "engine"
    ) -> str:
        (tmp_path / directory).mkdir(exist_ok=True)
        with closing(
            EvidenceLookup(write_ledger(harness, tmp_path / directory))
        ) as evidence_lookup:
            now = TODAY + timedelta(days=days_later, hours=1)
            return (
                build_answer(evidence_lookup.look_up(text, now, lambda _: None), UTC).lead[0].text
            )

    return first


@pytest.mark.parametrize(
    "text", ["is everything ok?", "is payments down?", "läuft payments wieder?", "anything open?"]
)
def test_the_first_line_states_that_nothing_is_open(ask: Ask, text: str) -> None:
    reply = ask(fixed_crash(), text)

    assert reply.startswith("No incident ")
    assert "is open; the last one ended at" in reply


def test_a_status_question_lists_all_open_incidents(ask: Ask) -> None:
    week = Week()
    for name in ("payments", "catalog"):
        week.breaks(name, FaultKind.CRASH, "gateway")

    reply = ask(week.harness, "what is broken right now?")

    assert reply == "2 incidents are open: payments crashed; catalog crashed."


def test_what_was_open_as_a_copied_log_ended_is_not_called_open_now(ask: Ask) -> None:
    week = Week()
    for name in ("payments", "catalog"):
        week.breaks(name, FaultKind.CRASH, "gateway")

    open_then = ask(week.harness, "is everything ok?", days_later=1, directory="drill")
    counted = ask(week.harness, "how many incidents are open?", days_later=1, directory="drill")
    longest = ask(week.harness, "what was the longest incident?", days_later=1, directory="drill")

    assert open_then.startswith("2 incidents were open when the ledger ended, on 2026-")
    assert counted.startswith("2 incidents, 2 of them still open when the ledger ended: ")
    assert " s until the ledger ended: payments crashed." in longest


def test_how_many_are_open_does_not_count_what_is_over(ask: Ask) -> None:
    week = Week()
    week.breaks("payments", FaultKind.CRASH, "gateway")
    week.harness.recover()

    assert ask(week.harness, "how many incidents are still open?") == "No incident is open."
    week.breaks("catalog", FaultKind.CRASH, "gateway")
    for text in ("how many incidents are open", "wie viele Vorfälle gibt es noch?"):
        assert ask(week.harness, text) == "1 incident, still open: catalog crashed."


@pytest.fixture(scope="module")
def of_week(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], str]:
    """Return a function that gives the first answer line for the shop's week."""
    directory = tmp_path_factory.mktemp("week")
    path = write_week(directory)

    def first(text: str) -> str:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("XDG_CACHE_HOME", str(directory / "cache"))
            with closing(EvidenceLookup(path)) as evidence_lookup:
                return (
                    build_answer(evidence_lookup.look_up(text, NOW, lambda _: None), UTC)
                    .lead[0]
                    .text
                )

    return first


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        ("why was i paged?", "The disk of inventory is full"),
        ("warum wurde ich geweckt?", "The disk of inventory is full"),
        ("how long did it take anna to ack payments?", "14:07"),
        ("wie lange hat es gedauert, bis jemand bei payments reagiert hat?", "14:07"),
        ("did the swarm restart payments?", "The ledger does not record any restart"),
        (
            "was cart restarted?",
            "Fixes in incidents about cart: restarted cart, on 2026-03-10 at 17:40.",
        ),
        ("how many restarts this week?", ": restarted catalog, on 2026-03-10 at 03:12; restarted "),
        ("did anybody leave a note?", "at 14:29 “alice: anna renewed the password"),
        ("Kommentare zu cart?", "The incident has no notes"),
        ("did the swarm try anything on inventory?", "the agents have run no fix"),
        ("did catalog recover on its own?", "Incident Commander restarted catalog"),
        ("how did the payments incident end?", "Anna responded to the incident"),
        ("wie wurde payments beendet?", "Anna responded to the incident"),
        ("is there a runbook for payments?", "None of your runbooks matches. payments: renew"),
        (
            "what happened between 3 and 4 on tuesday?",
            "catalog crashed (suspected). The incident ended",
        ),
        (
            "was war gestern zwischen 17 und 18 Uhr?",
            "gateway to cart failed; cause not confirmed. The incident ended",
        ),
        (
            "anything between 10 and 11 pm yesterday?",
            "The ledger has no incident between 22:00 and",
        ),
        ("timeline of payments", "payments could not log in"),
        (
            "is the password problem fixed?",
            "payments could not log in to its database (suspected). The incident ended",
        ),
        ("could anything be broken right now?", "The disk of inventory is full"),
        ("what did 2.4.1 break?", "payments could not log in to its database"),
        ("when did 2.4.1 go live?", "a new release of payments (2.4.0 → 2.4.1)"),
        ("did v2.4.1 cause problems?", "payments could not log in to its database"),
        (
            "did 2.4.1 break anything on tuesday?",
            "The ledger has no incident about payments on Tuesday",
        ),
        ("is 2.5.0 ok?", "question with “2.5.0”"),
        ("does payments work again?", "No incident about payments is open"),
        ("is payments fixed?", "No incident about payments is open"),
        ("is inventory fixed yet?", "still open"),
        ("can customers pay again?", "The disk of inventory is full"),
        ("how many incidents were there after monday?", "3 incidents after Monday, 2026-03-09, "),
        ("did payments fail before tuesday?", "payments could not log in to its database"),
        ("did anything fail before 9:00 today?", "The ledger has no incident before 09:00 on Wedn"),
        ("was war gestern nach 17:50 Uhr?", "2 incidents after 17:50 on Tuesday, 2026-03-10, "),
        ("how many incidents since january?", "4 incidents since January 2026, "),
        ("what changed before monday's outage?", "a new release of payments (2.4.0 → 2.4.1)"),
        ("was there trouble with cart today?", "The ledger has no incident about cart today; "),
        (
            "what happened to inventory on tuesday?",
            "The ledger has no incident about inventory on ",
        ),
        ("what failed most often?", "by the service that caused them: inventory 1, cart 1, "),
        ("what was the most recent incident?", "The disk of inventory is full"),
        ("which runbook should I use?", "None of your runbooks matches. inventory: free space"),
        ("did we roll anything back this week?", ": restarted catalog, on 2026-03-10 at 03:12; "),
        ("what happened while I slept?", "The disk of inventory is full"),
        # There is no data from before the first entry.
        ("what happened on 2026-03-08?", "The ledger does not record"),
    ],
)
def test_what_is_asked_comes_first(of_week: Callable[[str], str], text: str, wanted: str) -> None:
    assert wanted in of_week(text)


@pytest.mark.parametrize(
    "text", ["list all incidents", "incidents", "Liste der Ausfälle", "how many incidents?"]
)
def test_a_question_for_all_incidents_lists_each_one(tmp_path: Path, text: str) -> None:
    with (
        pytest.MonkeyPatch.context() as patch,
        closing(EvidenceLookup(write_week(tmp_path))) as evidence_lookup,
    ):
        patch.setenv("XDG_CACHE_HOME", str(tmp_path))
        answer = build_answer(evidence_lookup.look_up(text, NOW, lambda _: None), UTC)

    assert [it.text.partition(",")[0] for it in answer.lead] == ["4 incidents"]
    [part] = answer.parts[:1]
    assert [it.evidence for it in part.statements] == [("1",), ("2",), ("3",), ("4",)]
