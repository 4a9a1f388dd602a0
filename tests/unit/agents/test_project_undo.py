"""The undo of one edit of a project's variables, which has recreated several services."""

import pytest
from msgspec.structs import replace

from engine.core.types import ChangeKind
from tests.unit.agents.checked_site import DB, WEB, WORKER
from tests.unit.agents.deployed_site import works
from tests.unit.agents.test_container_verdicts import DockerHost


@pytest.mark.parametrize(
    ("crashed", "restored"),
    [((), [WEB]), ((WORKER,), [WEB, WORKER]), ((DB,), [DB, WEB])],
)
def test_one_plan_restores_the_broken_services_and_no_other(crashed, restored):
    host = DockerHost()
    for it in (DB, WORKER):
        host.deploy(service=it, kind=ChangeKind.ENVIRONMENT)
    host.up("", 500, ChangeKind.ENVIRONMENT)
    host.listen()
    host.run(4)
    for it in crashed:
        host.crash(it)
    host.execute()

    assert sorted(it.service for it in host.reverted) == restored


@pytest.mark.parametrize(("has_check", "status"), [(True, 200), (False, 200), (True, 500)])
def test_a_dependent_that_starts_after_the_undo_is_restored_only_if_it_fails(has_check, status):
    host = DockerHost()
    first = host.deploy(service=DB, kind=ChangeKind.ENVIRONMENT)
    second = host.change(WEB, ChangeKind.ENVIRONMENT, is_loaded=False)
    host.changes[-1] = replace(second, group="shop")
    host.crash(WEB, "never started")
    host.answer(404)
    host.run(4)
    host.crash(DB)
    host.run(60, step_s=2)
    host.execute()
    host.load(WEB, works)
    host.report_health("starting" * has_check)
    host.answer(404 if has_check else 502)
    host.run(12)
    host.report_health("healthy" * has_check)
    host.listen()
    host.run(4)
    host.answer(status)
    assert host.agreed(second).verdict != "unhealthy"
    host.run(60, step_s=2)

    assert (second.id in host.undone()) == (status == 500)
    assert host.agreed(first).reverted_by
