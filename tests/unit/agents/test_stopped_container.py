"""From Docker's events to the proposed start of a database container that was left stopped."""

import json

import pytest
from msgspec.structs import replace

from engine.core.lifecycle import ContainerHealth
from engine.core.types import StartService
from engine.integrations.docker.state import parse_exit_events, state_from_docker
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.outputs.summary.builder import build_summary
from engine.outputs.summary.formatting import headline
from engine.reports.incidents.views.situation import open_problems
from tests.unit.agents.checked_site import CHECKS, DB, WEB
from tests.unit.agents.test_site_outages import fail, server_with
from tests.unit.remediation.orchestrators.test_docker_state import ID, container


@pytest.mark.parametrize(
    ("events", "code", "statuses"),
    [
        ("start die stop", 0, [500]),
        ("start stop die", 0, [500]),
        ("start stop die", 137, [500]),
        ("start stop die", 0, [500, 404]),
        ("start stop die", 0, [404]),
    ],
)
def test_a_database_left_stopped_is_called_stopped_and_started(events, code, statuses):
    server = server_with(CHECKS | {SITE_DOWN.id: SITE_DOWN})
    actor = {"Attributes": {"exitCode": str(code)}}
    lines = "\n".join(json.dumps({"Action": it, "Actor": actor}) for it in events.split())
    exited = container(State_Status="exited", State_Running=False, State_ExitCode=code)
    state = state_from_docker([exited], {ID: parse_exit_events(lines)})
    server.processes[DB] = replace(
        state, run="first", started_ms=1, release="", ended_ms=server.now_ms
    )
    for status in statuses:
        if status == 404:
            server.processes[WEB] = replace(server.processes[WEB], health=ContainerHealth.UNHEALTHY)
        fail(server, "shop.test", status)
        server.run(9, step_s=3)
    server.run(51, step_s=3)

    [incident] = server.incidents
    assert {(type(it), it.service) for it in server.actions} == {(StartService, DB)}
    assert "db was stopped" in headline(build_summary(incident, server.state_machine))
    [problem], _ = open_problems(server.state_machine, server.windows[0], {}, now_ms=server.now_ms)
    assert problem.fault.endswith(" stopped"), "a stop is not a recurrence of a crash"
