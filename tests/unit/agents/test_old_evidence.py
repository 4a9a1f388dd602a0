"""Evidence from before a fix does not count against that fix."""

import pytest
from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.fix_effect import FixEffect, fix_effect
from tests.unit.agents.checked_site import WEB, Site
from tests.unit.agents.test_incident_endings import log
from tests.unit.agents.test_manual_actions import execute_restart, run_until

WORKER_TIMEOUT = ("[<number>] WORKER TIMEOUT (pid:<number>)", "workers-used-up")


def first_effect(site: Site) -> FixEffect:
    incident = site.incidents[-1]
    return fix_effect(incident, incident.attempts[0], None)


@pytest.mark.parametrize(
    ("remains", "effect"),
    [("", FixEffect.HELPED), ("log", FixEffect.NO_RECOVERY), ("users", FixEffect.NO_RECOVERY)],
)
def test_a_line_that_the_old_process_logged_does_not_fail_a_restart(
    remains: str, effect: FixEffect
) -> None:
    site = Site()
    site.processes[WEB] = replace(site.processes[WEB], alive=False)
    site.fail_users()
    run_until(site, IncidentStatus.CERTIFIED, 60)
    log(site, WORKER_TIMEOUT, 1)
    site.run(2)
    execute_restart(site, WEB)
    if remains != "users":
        site.heal()
    if remains == "log":
        log(site, WORKER_TIMEOUT, 36)
    else:
        site.run(36 if remains else 66, step_s=2)
    assert first_effect(site) is effect


def test_errors_that_clients_log_until_they_have_reconnected_do_not_fail_a_restart() -> None:
    site = Site()
    site.processes[WEB] = replace(site.processes[WEB], alive=False)
    site.fail_users()
    run_until(site, IncidentStatus.CERTIFIED, 60)
    execute_restart(site, WEB)
    site.heal()
    log(site, WORKER_TIMEOUT, 8)
    site.run(80, step_s=2)
    assert first_effect(site) is FixEffect.HELPED
