"""This release resumes from the snapshots of earlier releases and signs the same state digests."""

import ast
import importlib
import inspect
import json
import textwrap
from collections.abc import Iterator
from contextlib import closing
from enum import Enum
from pathlib import Path
from typing import get_args, get_origin, get_type_hints

import msgspec
import pytest
from structlog.testing import capture_logs

from engine.consensus.clients import ClientTable
from engine.consensus.cluster.epoch_changes import EpochChanges
from engine.consensus.epochs import Epochs
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot import digest_of_state
from engine.consensus.ledger.snapshot_keeper import SnapshotKeeper
from engine.consensus.ledger.sqlite import LedgerDamaged, open_ledger
from engine.consensus.state_machine import packing, state_digests
from engine.consensus.state_machine.contradiction import AssessmentHistory
from engine.consensus.state_machine.machine_state import MachineState
from engine.consensus.state_machine.state import FollowUp, Mute
from engine.core.types import MuteOrigin, MuteSuggested
from engine.migrations.tables import current_class_name, read_rows, stored_class_name
from engine.reports.incidents.postmortem.ledger_reader import LedgerFileReplayer
from engine.reports.incidents.views import timelines
from tests.fleet.stored import unpacked

FORMATS = Path(__file__).parents[3] / "formats"
AGENT_LEDGER = "agents/detection-1/ledger.sqlite"
ENGINE_LEDGER = "engine/ledger.sqlite"
RELEASES = ("7098983c", "38a4ac97")
FORMAT_5_CLASSES = {FollowUp, Mute, MuteOrigin, MuteSuggested}
"""Classes that no released format has stored."""
newest_release = pytest.mark.parametrize("data_dir", RELEASES[-1:], indirect=True)


@pytest.fixture(params=RELEASES)
def data_dir(request, tmp_path: Path) -> Path:
    return unpacked(FORMATS / f"snapshot-{request.param}.tar.xz", tmp_path)


@pytest.fixture
def expected(data_dir: Path) -> dict:
    return json.loads((data_dir / "expected.json").read_text())


def new_replay(data_dir: Path) -> Replay:
    return LedgerFileReplayer(data_dir / ENGINE_LEDGER).replay()


def digest(replay: Replay) -> str:
    return digest_of_state(replay.state()).hex()


def test_an_agent_resumes_without_the_pruned_entries_and_reaches_the_same_digests(
    data_dir: Path, expected: dict
) -> None:
    replay = new_replay(data_dir)
    with closing(open_ledger(data_dir / AGENT_LEDGER)) as store:
        assert store.begins[0] == expected["pruned"] > 0
        assert store.chain_at(1) is None

        first = SnapshotKeeper(replay, store, period=expected["period"]).start()
        digests = [digest(replay)]
        for entry in store.read_all(first):
            replay.apply(entry)
            digests.append(digest(replay))

    assert first == expected["snapshot"] + 1
    assert len(digests) > 1
    assert digests == expected["state_digests"][expected["snapshot"] - 1 :]
    assert replay.state_machine.genesis.epoch == 1


def test_the_engine_resumes_with_its_timelines(data_dir: Path, expected: dict) -> None:
    replay = new_replay(data_dir)
    views = timelines.IncidentTimelines(replay.state_machine)
    with closing(open_ledger(data_dir / ENGINE_LEDGER)) as store, capture_logs() as logged:
        for entry in store.read_all(
            SnapshotKeeper(replay, store, views, period=expected["period"]).start()
        ):
            views.ordered(entry, replay.apply(entry), entry.sequence_number)

    assert [(it["event"], it.get("entry")) for it in logged] == [
        ("begun_from_snapshot", expected["snapshot"])
    ]
    assert digest(replay) == expected["state_digests"][-1]
    assert expected["timelines"] == {
        key: [[row.sequence_number, row.kind] for row in views.timeline(key)]
        for key in replay.state_machine.incidents
    }


def test_a_replay_from_the_first_entry_gives_the_released_digest_after_every_entry(
    data_dir: Path, expected: dict
) -> None:
    ledger = LedgerFileReplayer(data_dir / ENGINE_LEDGER)
    replay = ledger.replay()

    assert [digest(replay) for _ in ledger.follow(replay)] == expected["state_digests"]


def test_the_agent_cannot_start_without_the_table_of_stored_names(
    data_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(packing, "current_class_name", lambda name: f"{name}Renamed")

    with closing(open_ledger(data_dir / AGENT_LEDGER)) as store, pytest.raises(LedgerDamaged):
        SnapshotKeeper(new_replay(data_dir), store).start()


def attribute_types(owner: type) -> dict[str, object]:
    """Return the annotations of the attributes that ``owner.__init__`` sets."""
    names = owner.__init__.__globals__
    tree = ast.parse(textwrap.dedent(inspect.getsource(owner.__init__)))
    return {
        node.target.attr: eval(ast.unparse(node.annotation), names)
        for node in ast.walk(tree)
        if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Attribute)
    }


def snapshot_types() -> Iterator[object]:
    """Yield the types of the parts of ``Replay.state`` and ``IncidentTimelines.state``."""
    for owner in (Epochs, ClientTable, AssessmentHistory):
        yield get_type_hints(owner.kept)["return"]
    yield attribute_types(Replay)["proofs"]
    yield from attribute_types(EpochChanges).values()
    left_out = state_digests._DERIVED_FIELDS | state_digests._TRANSIENT_FIELDS
    yield from (it for name, it in attribute_types(MachineState).items() if name not in left_out)
    views = attribute_types(timelines.IncidentTimelines)
    yield from (views[name] for name in timelines._SNAPSHOT_FIELDS)


def named_classes() -> set[type]:
    """Return every class that the type table of a snapshot can name."""
    found: set[type] = set()
    pending = list(snapshot_types())
    while pending:
        hint = pending.pop()
        if get_origin(hint) is not None:
            pending += get_args(hint)
        elif not isinstance(hint, type):
            pending += [hint.__supertype__] if hasattr(hint, "__supertype__") else []
        elif issubclass(hint, msgspec.Struct | Enum | tuple) and hint not in found:
            found.add(hint)
            pending += [it for it in hint.__subclasses__() if it.__module__.startswith("engine.")]
            # A frozen struct is written as a whole, without the names of the classes in it.
            if not (issubclass(hint, msgspec.Struct) and hint.__struct_config__.frozen):
                pending += get_type_hints(hint).values()
    return found


@newest_release
def test_every_class_in_a_snapshot_is_written_with_its_released_name_and_fields(
    expected: dict,
) -> None:
    released = expected["classes"]
    written = {packing._name_of(kind): kind for kind in named_classes() - FORMAT_5_CLASSES}

    assert written.keys() <= released.keys()
    for name, kind in written.items():
        current = f"{kind.__module__}:{kind.__qualname__}"
        assert (current_class_name(name), stored_class_name(current)) == (current, name)
        assert list(timelines._released_fields(packing._fields_of(kind))) == released[name], name


def test_the_search_for_classes_finds_all_that_real_snapshots_name(data_dir: Path) -> None:
    ledger = LedgerFileReplayer(data_dir / ENGINE_LEDGER)
    replay = ledger.replay()
    views = timelines.IncidentTimelines(replay.state_machine)
    names = set()
    for step in ledger.follow(replay):
        views.ordered(*step)
        for state in (replay.state(), views.state()):
            names |= dict(msgspec.msgpack.decode(state)[1]).keys()

    assert names
    assert names <= {packing._name_of(kind) for kind in named_classes()}


@newest_release
def test_a_ledger_with_changes_and_findings_keeps_its_digests(expected, tmp_path_factory):
    stored = unpacked(FORMATS / "format-4.tar.xz", tmp_path_factory.mktemp("format"))
    ledger = LedgerFileReplayer(stored / "demo" / "ledger.sqlite")
    replay = ledger.replay()

    assert [digest(replay) for _ in ledger.follow(replay)] == expected["demo_state_digests"]


def test_every_stored_class_name_leads_to_a_class() -> None:
    for _, current in read_rows("stored_class_names.txt"):
        module, _, name = current.partition(":")
        assert isinstance(getattr(importlib.import_module(module), name, None), type), current
