"""When the agents propose to restore the owner or mode of a path."""

import stat

import pytest
from msgspec.structs import replace

from engine.agents.planning.fixes.permissions import is_restore_outdated
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    ChangeKind,
    ChangeObserved,
    Digest,
    ObjectRef,
    PlanOutdated,
    RevertChange,
    ServiceName,
)
from engine.observe.changes.machine.permissions import (
    PathAccess,
    PathUse,
    PermissionChange,
    access_digest,
)
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.model import Change, ChangeReport
from engine.observe.changes.undo_risks import PATH_PERMISSIONS, STORE_SNAPSHOT
from engine.observe.checks.model import CheckedObject
from engine.observe.telemetry.probe_failures import status_reason
from tests.unit.agents.checked_site import DB, DISK, LOCK, PROXY, SAVES, WEB
from tests.unit.agents.deployed_site import DeployedSite, breaks_one_page

PATH = "/run/web"
PATH_TEST = replace(DISK, id="walk.permission")


def directory(mode: int) -> PathAccess:
    return PathAccess(1_000, 1_000, stat.S_IFDIR | mode, 1, 1)


class SiteWithSocket(DeployedSite):
    """A site whose proxy reaches ``web`` through a socket in ``PATH``."""

    access = directory(0o755)
    host_changes: tuple[Change, ...] = ()

    def chmod(self, mode: int, locked_out: tuple[str, ...] = (PROXY,), path: str = PATH) -> None:
        before, self.access = self.access, directory(mode)
        use = PathUse(path=path, access=self.access, services=(WEB,), locked_out=locked_out)
        state, ref = Digest(b"host"), ObjectRef("other", path)
        record = ChangeObserved(ServiceName(HOST), ChangeKind.OTHER, ref, state, state, self.now_ms)
        change = Change(
            record=record, name=path, summary="", permissions=PermissionChange(before, use)
        )
        self.host_changes += (change,)

    def fail(self, seconds: int = 60) -> None:
        self.traffic.respond, self.probe_failure = lambda *_: (502, 1), status_reason(502)
        self.run(seconds)

    @property
    def restores(self) -> set[RevertChange]:
        reverts = (it for it in self.actions if isinstance(it, RevertChange))
        return {it for it in reverts if PATH_PERMISSIONS in it.risks}

    def _report(self) -> ChangeReport:
        report = super()._report()
        changes = (*report.changes, *self.host_changes)
        return replace(report, changes=changes, paths={PATH: self.access})


def test_the_mode_before_the_failure_is_proposed_and_needs_approval() -> None:
    site = SiteWithSocket()
    site.chmod(0o750)
    site.run(2)
    site.chmod(0o700)
    site.fail()
    assert {it.restored for it in site.restores} == {access_digest(PATH, directory(0o755))}
    assert {it.risks for it in site.restores} == {(PATH_PERMISSIONS,)}
    assert [it.status for it in site.incidents] == [IncidentStatus.AWAITING_APPROVAL]


def test_the_plan_is_withdrawn_once_somebody_has_corrected_the_mode() -> None:
    site = SiteWithSocket()
    site.chmod(0o700)
    site.fail()
    site.chmod(0o711, locked_out=())
    site.run(20)
    assert any(isinstance(it, PlanOutdated) for it in site.submitted)
    assert len(site.restores) == 1


def test_a_change_that_was_taken_back_is_not_blamed_for_its_repetition() -> None:
    site = SiteWithSocket()
    for mode, locked_out in ((0o700, (PROXY,)), (0o755, ()), (0o700, (PROXY,))):
        site.run(10)
        site.chmod(mode, locked_out)
    site.fail()
    assert {it.change for it in site.restores} == {site.host_changes[-1].id}


class SiteWithTwoPaths(SiteWithSocket):
    def _report(self) -> ChangeReport:
        paths = (it.name for it in self.host_changes)
        return replace(super()._report(), paths=dict.fromkeys(paths, self.access))

    def lock(self, path):
        self.access = directory(0o755)
        self.chmod(0o700, path=path)


@pytest.mark.parametrize(("other", "is_nested"), [(f"{PATH}/a", True), (f"{PATH}-a", False)])
def test_a_recursive_change_is_not_restored_path_by_path(other, is_nested) -> None:
    site = SiteWithTwoPaths()
    site.lock(PATH)
    site.lock(other)
    site.fail()
    assert site.incidents
    assert bool(site.restores) is not is_nested


def test_an_old_change_of_a_nested_path_does_not_prevent_a_restore():
    site = SiteWithTwoPaths()
    site.lock(f"{PATH}/a")
    site.run(320, step_s=4)
    site.lock(PATH)
    site.fail()
    assert {it.change for it in site.restores} == {site.host_changes[-1].id}


def test_a_pending_restore_is_outdated_once_the_change_turns_out_to_be_recursive():
    site = SiteWithTwoPaths()
    site.lock(PATH)
    site.fail()
    (restore,) = site.restores
    assert not is_restore_outdated(restore, site.windows[0], site.now_ms)
    site.lock(f"{PATH}/a")
    site.run(4)
    assert is_restore_outdated(restore, site.windows[0], site.now_ms)


def test_timing_alone_proposes_nothing() -> None:
    site = SiteWithSocket()
    site.chmod(0o751, locked_out=())
    site.fail()
    assert site.incidents
    assert not site.restores


def test_a_change_with_which_the_site_stayed_healthy_is_not_undone() -> None:
    site = SiteWithSocket()
    site.chmod(0o700)
    site.run(400, step_s=4)
    site.fail()
    assert site.incidents
    assert not site.restores


def test_a_test_of_the_path_justifies_the_fix_of_any_change() -> None:
    site = SiteWithSocket()
    for window in site.windows:
        window.checks.definitions = {**window.checks.definitions, PATH_TEST.id: PATH_TEST}
    site.chmod(0o751, locked_out=())
    site.run(400, step_s=4)
    site.find(PATH_TEST, WEB, object=CheckedObject("path", PATH))
    site.fail()
    site.chmod(0o755, locked_out=())  # The finding outlasts a person's correction for a moment.
    site.run(20)
    assert {it.restored for it in site.restores} == {access_digest(PATH, directory(0o755))}


def test_another_confirmed_cause_comes_first() -> None:
    site = SiteWithSocket()
    site.chmod(0o700)
    site.find(LOCK, DB)
    site.fail()
    assert site.cause.service == DB
    assert not site.restores


def test_a_locked_out_store_that_cannot_save_is_no_other_cause() -> None:
    site = SiteWithSocket()
    site.chmod(0o700, locked_out=(DB,))
    site.find(SAVES, DB)
    site.fail()
    assert site.cause.service == DB
    assert {it.risks for it in site.restores} == {(PATH_PERMISSIONS, STORE_SNAPSHOT)}
    assert [it.status for it in site.incidents] == [IncidentStatus.AWAITING_APPROVAL]


def test_a_bad_release_is_undone_as_quickly_as_without_the_change() -> None:
    def seconds_until_undo(site: SiteWithSocket) -> int:
        site.deploy(breaks_one_page)
        return site.run_until(lambda: site.actions, 90)

    changed = SiteWithSocket()
    changed.chmod(0o700)
    assert seconds_until_undo(changed) == seconds_until_undo(SiteWithSocket())
    assert not changed.restores
