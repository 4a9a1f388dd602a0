"""The tracker: baselines, states, migrations, limits, and what survives a restart."""

import random
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from engine.core.redaction import redact_configuration
from engine.core.types import ChangeInitiator, ChangeKind, ChangeObserved, Digest
from engine.observe.changes.history import MAX_CHANGES
from engine.observe.changes.model import Change
from engine.observe.changes.observer import Part, PartsReading
from engine.observe.changes.rate_limit import FREE_STREAK, STREAK_GAP_MS
from engine.observe.changes.read.files import digest_text
from engine.observe.changes.settings import MIN_SIZE_MB, ChangesConfig
from engine.observe.changes.store.private_store import FILE_NAME, PrivateStore
from engine.observe.changes.store.stored_tracker import StoredTracker
from engine.observe.changes.tracker import MAX_CHANGES_PER_READING
from engine.observe.checks.collector import ServiceTarget
from engine.observe.fleet.finding_refs import is_valid_object
from engine.server.data_dir.snapshot import files_to_back_up

MINUTE_MS, HOUR_MS = 60_000, 3_600_000
SERVICES = (
    ServiceTarget(name="proxy", calls=("shop",)),
    ServiceTarget(name="shop", calls=("pool",)),
    ServiceTarget(name="pool", kind="tcp", calls=("db",)),
    ServiceTarget(name="db", kind="postgres"),
)


def file(content: str, name: str = "/etc/a.conf", **more: Any) -> Part:
    restore = {"file": name, "mode": "644"}
    base = Part(
        service="shop", kind=ChangeKind.CONFIG, name=name, content=content.encode(), restore=restore
    )
    return replace(base, **more)


def release(version: str, **more: Any) -> Part:
    return file(version, "release", kind=ChangeKind.RELEASE, version=version, **more)


def schema(content: str) -> Part:
    return file(content, "shop", kind=ChangeKind.SCHEMA, service="db", restore={})


def record(change: Change) -> ChangeObserved:
    assert isinstance(change.record, ChangeObserved)
    return change.record


class Machine:
    """A stored tracker with a clock."""

    def __init__(self, root: Path) -> None:
        self.root, self.directory = root, root / "actuator" / "saved-states"
        self.now_ms = 1_800_000_000_000
        self.stored = StoredTracker(self.directory, ChangesConfig(), redact_configuration)

    def restart(self, **settings: Any) -> None:
        self.stored.close()
        self.stored = StoredTracker(self.directory, ChangesConfig(**settings), redact_configuration)

    def read(
        self, *parts: Part, after_ms: int = 5_000, removed: Part | None = None, ours: bool = False
    ) -> list[Change]:
        self.now_ms += after_ms
        reading = PartsReading(parts=parts, removed=(removed.key,) if removed else ())
        self.stored.tracker.update({"all": reading}, self.now_ms, ["shop"] if ours else [])
        self.stored.save()
        serial, changes = self.stored.undelivered(1 << 20)
        self.stored.confirm(serial)
        return changes

    def state(self, service: str = "shop") -> Digest:
        return self.stored.tracker.histories[service].current

    def contents(self, state: Digest) -> dict[str, str] | None:
        parts = self.stored.parts("shop", state)
        return None if parts is None else {it.name: it.content.decode() for it in parts}

    def has_migration(self, state: Digest, service: str = "shop") -> bool:
        return self.stored.tracker.has_migration(service, state, self.state(service), SERVICES)


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    yield (made := Machine(tmp_path))
    made.stored.close()


def test_the_first_reading_is_a_baseline_and_a_missing_part_is_no_change(machine: Machine) -> None:
    assert machine.read(file("a", changed_ms=machine.now_ms)) == []
    assert machine.read() == []
    assert (
        machine.read(file("a", restore={"file": "/etc/a.conf", "mode": "644", "validate": "[]"}))
        == []
    )


def test_parts_of_one_reading_lead_from_one_state_to_the_next(machine: Machine) -> None:
    package = file("1", "libc6:amd64 +x", kind=ChangeKind.PACKAGE, restore={}, undo_command="apt 1")
    machine.read(file("a"), release("41"), package)
    before = machine.state()

    changes = machine.read(
        file("b"), release("42"), replace(package, content=b"2", undo_command="")
    )

    after = machine.state()
    assert [(record(it).old, record(it).new) for it in changes] == [
        (before, after),
        (before, after),
        (after, after),
    ]
    assert changes[0].summary == "The release changed from 41 to 42"
    assert changes[2].undo_command == "apt 1"
    assert all(is_valid_object(record(it).object) for it in changes)
    assert machine.contents(before) == {"/etc/a.conf": "a", "release": "41"}


def test_a_change_during_downtime_is_found_with_its_time(machine: Machine) -> None:
    machine.read(file("a"))
    before, edited_ms = machine.state(), machine.now_ms + HOUR_MS
    machine.restart()

    (change,) = machine.read(file("b", changed_ms=edited_ms), after_ms=5 * HOUR_MS)

    assert (record(change).old, record(change).at_ms) == (before, edited_ms)
    assert change.diff.endswith("-a\n+b")


def test_a_copied_file_with_an_old_time_is_dated_by_the_reading(machine: Machine) -> None:
    machine.read(file("a"))

    assert machine.read(file("b", changed_ms=5))[0].record.at_ms == machine.now_ms


def test_a_change_that_keeps_the_earlier_versions_time_is_dated_by_the_reading(
    machine: Machine,
) -> None:
    created_ms = machine.now_ms
    machine.read(file("a", changed_ms=created_ms))

    (change,) = machine.read(file("b", changed_ms=created_ms), after_ms=MINUTE_MS)

    assert change.record.at_ms == machine.now_ms


def test_a_part_that_is_seen_late_keeps_earlier_states_usable(machine: Machine) -> None:
    machine.read(file("a"))
    good = machine.state()
    machine.read(file("b"))
    bad = machine.state()

    assert machine.read(file("x", "/etc/late.conf", changed_ms=5)) == []
    assert machine.state() == bad
    assert machine.contents(good) == {"/etc/a.conf": "a", "/etc/late.conf": "x"}
    (undo,) = machine.read(file("a"), ours=True)
    assert (record(undo).new, record(undo).by) == (good, ChangeInitiator.SWARM)


def test_added_removed_and_unreadable_files_are_changes(machine: Machine) -> None:
    machine.read(file("a"))
    first, new = machine.state(), file("x", "/etc/new.conf", changed_ms=machine.now_ms + 1)

    assert machine.read(new)[0].summary == "/etc/new.conf was added"
    assert machine.contents(first) == {"/etc/a.conf": "a"}
    assert machine.read(removed=new)[0].summary == "/etc/new.conf was removed"
    assert machine.state() == first
    (change,) = machine.read(file("a", restore={"file": "/etc/a.conf", "mode": "000"}))
    assert change.summary == "The permissions of /etc/a.conf changed from mode 644 to mode 000"


def test_edits_are_loaded_by_a_later_reload_unless_they_were_taken_back(machine: Machine) -> None:
    machine.read(file("a"))
    machine.read(file("typo", is_loaded=False))
    assert len(machine.read(file("a"))) == 1
    edits = [machine.read(file(it, is_loaded=False))[0] for it in "bc"]
    machine.restart()

    loaded = machine.read(file("c"))

    assert [it.loaded_ms for it in edits] == [0, 0]
    assert [(it.id, it.loaded_ms) for it in loaded] == [(it.id, machine.now_ms) for it in edits]


def test_a_file_that_changes_constantly_floods_nothing_and_is_never_undone(
    machine: Machine,
) -> None:
    machine.read(file("a"), file("0", "/var/counter"))
    good = machine.state()

    changes = [it for n in range(1, 400) for it in machine.read(file(str(n), "/var/counter"))]

    assert len(changes) == FREE_STREAK
    assert "/var/counter of shop changes all the time" in machine.stored.gaps()[0]
    assert machine.contents(good) == {"/etc/a.conf": "a"}
    assert len(machine.read(file("b"))) == 1
    assert machine.read(after_ms=STREAK_GAP_MS)[0].diff.endswith("+399")
    assert machine.stored.gaps() == []


def test_frequent_deployments_are_not_delayed(machine: Machine) -> None:
    machine.read(release("0"))
    for number in range(1, 30):
        machine.stored.tracker.note_restart("shop")
        assert len(machine.read(release(str(number)))) == 1


def test_many_parts_in_one_reading_make_few_changes_and_one_state(machine: Machine) -> None:
    machine.read(*(file("a", f"/etc/{n}") for n in range(50)))

    changes = machine.read(*(file("b", f"/etc/{n}") for n in range(50)))

    assert len(changes) == MAX_CHANGES_PER_READING
    assert changes[-1].summary.endswith("and 38 more parts changed")
    assert set((machine.contents(machine.state()) or {}).values()) == {"b"}


@pytest.mark.parametrize(
    ("lead_ms", "changed", "expected"),
    [
        (MINUTE_MS, release("2"), True),
        (HOUR_MS, release("2"), False),
        (MINUTE_MS, file("b"), False),
    ],
)
def test_a_migration_shortly_before_a_release_counts(
    machine: Machine, lead_ms: int, changed: Part, expected: bool
) -> None:
    machine.read(release("1"), file("a"), schema("a"))
    before = machine.state()
    assert record(machine.read(schema("b"), after_ms=HOUR_MS)[0]).has_migration

    machine.read(changed, after_ms=lead_ms)

    assert machine.has_migration(before) is expected


def test_a_later_migration_counts_only_for_the_services_that_use_the_database(
    machine: Machine,
) -> None:
    machine.read(release("1"), release("1", service="proxy"), schema("a"))
    shop, proxy = machine.state(), machine.state("proxy")
    machine.read(release("2"), release("2", service="proxy"))
    machine.read(schema("b"), after_ms=HOUR_MS)

    assert machine.has_migration(shop)
    assert not machine.has_migration(proxy, "proxy")
    assert machine.stored.tracker.state_of("shop", SERVICES).before_migration == (shop,)


def test_migration_files_count_only_for_the_release_that_adds_them(machine: Machine) -> None:
    machine.read(release("1"))
    first = machine.state()
    (change,) = machine.read(release("2", has_migration=True, details="abc Add a column"))
    second = machine.state()
    machine.read(release("3"))

    assert change.diff.endswith("abc Add a column")
    assert (machine.has_migration(first), machine.has_migration(second)) == (True, False)


def test_the_newest_states_and_the_healthy_one_stay_restorable(machine: Machine) -> None:
    states = []
    for number in range(MAX_CHANGES + 10):
        machine.read(file(str(number)), after_ms=HOUR_MS)
        states.append(machine.state())
        if number == 3:
            machine.stored.tracker.keep_healthy("shop", states[3])
    machine.restart()

    kept = [number for number, it in enumerate(states) if machine.contents(it)]
    assert kept == [3, *range(9, MAX_CHANGES + 10)]


def test_the_size_limit_drops_the_oldest_states_and_reports_it(machine: Machine) -> None:
    machine.restart(max_size_mb=MIN_SIZE_MB)
    rng, states = random.Random(1), []
    for _ in range(12):
        machine.read(replace(file(""), content=rng.randbytes(1 << 20)), after_ms=HOUR_MS)
        states.append(machine.state())

    kept = [machine.stored.parts("shop", it) is not None for it in states]
    assert (machine.directory / FILE_NAME).stat().st_size <= MIN_SIZE_MB << 20
    assert (kept[0], kept[1], kept[-2]) == (True, False, True)
    assert "max_size_mb" in machine.stored.gaps()[0]


def test_saved_copies_are_private_and_in_no_backup(machine: Machine) -> None:
    machine.read(file("password = x"))
    (machine.root / "engine").mkdir()
    (machine.root / "engine" / "changes.sqlite").touch()

    assert stat.S_IMODE((machine.directory / FILE_NAME).stat().st_mode) == 0o600
    assert list(files_to_back_up(machine.root)) == ["engine/changes.sqlite"]


def test_digests_depend_on_the_machines_key(machine: Machine, tmp_path: Path) -> None:
    other = Machine(tmp_path / "other")
    digests = {record((it.read(file("a")) + it.read(file("b")))[0]).new for it in (machine, other)}
    other.stored.close()

    assert len(digests) == 2


def test_ignoring_a_file_deletes_its_copies(machine: Machine) -> None:
    machine.read(file("a"), file("x", "/etc/private/b"))
    machine.restart(ignore=("/etc/private/*",))

    assert machine.read(file("y", "/etc/private/b")) == []
    assert machine.contents(machine.state()) == {"/etc/a.conf": "a"}


def test_an_existing_store_opens_without_a_write_so_that_a_full_disk_hides_no_state(
    tmp_path: Path,
) -> None:
    PrivateStore(tmp_path).close()
    before = (tmp_path / FILE_NAME).read_bytes()
    PrivateStore(tmp_path).close()
    assert (tmp_path / FILE_NAME).read_bytes() == before


def test_a_damaged_store_gives_a_new_baseline(machine: Machine) -> None:
    machine.stored.close()
    (machine.directory / FILE_NAME).write_bytes(b"damaged" * 1_000)
    machine.stored = StoredTracker(machine.directory, ChangesConfig(), redact_configuration)

    assert machine.read(file("a")) == []
    assert machine.stored.gaps() == []
    assert len(machine.read(file("b"))) == 1


def test_an_undo_of_a_shared_release_is_the_swarms_own_for_every_service(machine: Machine) -> None:
    others = {"worker": {"link": "/srv/current"}, "blog": {"link": "/srv/blog"}}
    for version in "21":
        parts = (release(version, service=name, restore=it) for name, it in others.items())
        changes = machine.read(release(version, restore=others["worker"]), *parts, ours=True)

    own = {it.record.service for it in changes if record(it).by is ChangeInitiator.SWARM}
    assert own == {"shop", "worker"}


@pytest.mark.parametrize("first", ["shop", "worker"])
def test_an_undo_during_a_reading_is_ours_for_each_service(machine: Machine, first: str) -> None:
    for content in "ab":
        machine.read(file(content), file(content, service="worker"))

    changes = machine.read(file("a", service=first), ours=True)
    changes += machine.read(file("a"), file("a", service="worker"), ours=True)

    assert sorted((it.record.service, record(it).by) for it in changes) == [
        ("shop", ChangeInitiator.SWARM),
        ("worker", ChangeInitiator.SWARM),
    ]


def test_an_untouched_file_that_may_no_longer_be_copied_is_no_change(machine: Machine) -> None:
    machine.read(copied := file("private", changed_ms=5))
    machine.restart()
    assert machine.read(replace(copied, content=digest_text(b"private"), restore={})) == []


def test_the_risks_of_a_state_follow_the_current_part(machine: Machine) -> None:
    machine.read(release("1", fingerprints={"lockfiles": ""}))
    (change,) = machine.read(second := release("2", fingerprints={"lockfiles": "a"}))
    earlier = record(change).old
    assert record(change).undo_risks == ("lockfiles",)
    assert machine.stored.state_of("shop", SERVICES).risks_of(earlier) == ("lockfiles",)
    assert machine.read(replace(second, replacement_risks=("x",))) == []
    assert machine.stored.state_of("shop", SERVICES).risks_of(earlier) == ("lockfiles", "x")


def test_the_effect_of_an_interrupted_undo_is_not_taken_for_a_deployment(machine: Machine) -> None:
    machine.read(release("1"))
    machine.read(release("2"))
    machine.stored.tracker.note_undo("shop", is_running=True)
    machine.restart()
    (undo,), (deployment,) = machine.read(release("1")), machine.read(release("3"))
    assert [record(it).by is ChangeInitiator.SWARM for it in (undo, deployment)] == [True, False]
