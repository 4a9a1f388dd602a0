"""A deployment gets its full grace period, whatever happened to the service shortly before."""

import pytest

from engine.core.lifecycle import track_lifecycle
from engine.core.types import ServiceChangeKind as What
from tests.unit.agents.test_work_in_progress import BEGAN_MS, Site, of_docker
from tests.unit.remediation.orchestrators.test_docker_replicas import created, running

OLD = [running(it, BEGAN_MS - 600_000) for it in "ab"]


def scaled(monkeypatch: pytest.MonkeyPatch, *, back: bool) -> Site:
    """Return a site that was scaled between two probes: on a healthy site, each agent probes rarely."""
    site = Site()
    site.run(60, of_docker(OLD))
    with monkeypatch.context() as patch:
        patch.setattr("tests.unit.agents.test_work_in_progress.PROBE_EVERY_S", 10**12)
        site.run(27, of_docker([*OLD, running("c", site.now_ms)]))
        site.run(15, of_docker(OLD if back else [*OLD, running("c", site.now_ms - 27_000)]))
    return site


@pytest.mark.parametrize("back", [True, False])
def test_a_short_deployment_after_scaling_opens_nothing(
    monkeypatch: pytest.MonkeyPatch, back: bool
) -> None:
    site = scaled(monkeypatch, back=back)
    site.run(22, of_docker([created("d", site.now_ms)]), failing=True)
    started = of_docker([running("d", site.now_ms)])
    site.run(2, started, failing=True)
    site.run(30, started)

    assert site.statuses == []


def test_a_stuck_deployment_after_scaling_opens_an_incident(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    site = scaled(monkeypatch, back=True)
    site.run(32, of_docker([created("d", site.now_ms)]), failing=True)

    assert site.harness.state_machine.open_incidents


def test_repeated_restarts_do_not_hide_an_outage() -> None:
    site = Site()
    for _ in range(3):
        site.run(20, site.restarted(), failing=True)

    assert site.harness.state_machine.open_incidents


def test_removing_a_replica_is_no_restart() -> None:
    before, _ = track_lifecycle(
        "web", None, of_docker([*OLD, running("c", BEGAN_MS)]), BEGAN_MS + 1_000
    )
    after, events = track_lifecycle("web", before, of_docker(OLD), BEGAN_MS + 30_000)

    assert (after.life, [it.what for it in events]) == (before.life, [What.SCALED])
