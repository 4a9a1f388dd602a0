"""The commands that change an incident, against five simulated agents."""

import argparse
from collections.abc import Callable

import pytest

from engine.cli import CommandError
from engine.cli.common.service_argument import entry_for
from engine.cli.common.submit import OperationFactory
from engine.cli.incident import action as incident_action
from engine.cli.incident import control as incident_control
from engine.cli.incident.client import IncidentClient
from engine.consensus.cluster.operator_requests import IncidentStatusRequest
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import ManualResolution, OutcomeKind
from engine.outputs.notify.engine_status import NotificationStage, OpenProblem
from engine.reports.incidents.control_status import ControlStatus, control_status
from engine.reports.incidents.postmortem.listing import row_of
from engine.reports.incidents.views.situation import open_problems
from tests.cluster_harness import OPERATOR
from tests.unit.agents.checked_site import DB, LOCK, WEB, Site


class SiteClient(IncidentClient):
    """A client whose engine is a simulated site, in which each request takes a second."""

    def __init__(self, site: Site, outcome: OutcomeKind = OutcomeKind.DONE) -> None:
        self.site, self._outcome = site, outcome

    async def status(self, service: str = "", plan: bytes = b"") -> ControlStatus:
        site = self.site
        site.run(1)
        for incident in site.incidents:
            if incident.status is IncidentStatus.CERTIFIED:
                site.harness.key = incident.key
                site.fixed.add(WEB)
                site.restart(WEB)
                site.harness.act(self._outcome)
        request = IncidentStatusRequest(
            site.state_machine.cluster, OPERATOR, site.now_ms, service, plan
        )
        return control_status(request, site.state_machine, site.windows[0], {}, site.now_ms, "vps")

    async def entry_for(self, name: str) -> str:
        return entry_for(self.site.state_machine.manifest, name)

    async def submit(self, make: OperationFactory) -> None:
        events = self.site.harness.submit(OPERATOR, make(self.site.harness.command()))
        if events[0].kind == "ignored":
            raise CommandError(events[0].note)

    @property
    def problem(self) -> OpenProblem:
        site = self.site
        (found,), _ = open_problems(site.state_machine, site.windows[0], {}, {}, site.now_ms)
        return found


def parsed(add: Callable[[argparse.ArgumentParser], None], *words: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    add(parser)
    return parser.parse_args(words)


async def send(client: SiteClient, command: str, *words: str) -> str:
    args = parsed(getattr(incident_control, f"add_{command}_arguments"), *words)
    return await args.send(client, args)


async def act(client: SiteClient, *words: str) -> int:
    return await incident_action.request_action(
        client, parsed(incident_action.add_arguments, *words)
    )


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(incident_action, "POLL_INTERVAL_S", 0)
    monkeypatch.setattr(incident_control, "POLL_INTERVAL_S", 0)


async def test_a_false_alarm_names_what_it_mutes() -> None:
    client = SiteClient(Site())
    client.site.find(LOCK, DB)
    client.site.run(30)

    printed = await send(client, "false_alarm", "1")

    (target,) = client.site.state_machine.mutes
    assert f"db.lock of db (id {target.rpartition('/')[2]})" in printed


async def test_an_incident_is_declared_rated_and_closed_as_a_false_alarm() -> None:
    client = SiteClient(Site())

    assert "site/web#1 as SEV3" in await send(
        client, "declare", "odd totals", "--service", "web", "--severity", "sev3"
    )
    assert (client.problem.title, client.problem.never_pages) == (
        "Odd totals (declared by alice)",
        True,
    )
    await send(client, "severity", "1", "1")
    assert (client.problem.stage, client.problem.never_pages) == (NotificationStage.PEOPLE, False)
    assert "No symptom has been muted" in await send(client, "false_alarm", "#1")

    (incident,) = client.site.incidents
    assert incident.ended is not None
    assert incident.ended.how is ManualResolution.FALSE_ALARM
    row = row_of(incident, 1, 2, state_machine=client.site.state_machine)
    assert (row.title, row.severity, row.declared_by) == ("odd totals", 1, OPERATOR)


async def test_bad_input_names_the_choices() -> None:
    client = SiteClient(Site())

    with pytest.raises(CommandError, match=r"'wbe' is not monitored.*web"):
        await send(client, "declare", "x", "--service", "wbe")
    with pytest.raises(CommandError, match="'7' is not open"):
        await send(client, "resolve", "7")
    with pytest.raises(CommandError, match=r"no action matches 'reboot'.*restart-service"):
        await act(client, "web", "reboot", "--yes")


async def test_an_action_is_not_requested_without_confirmation(
    capsys: pytest.CaptureFixture[str],
) -> None:
    client = SiteClient(Site())

    assert await act(client, "web", "restart") == 4

    assert "Action: Restart web" in capsys.readouterr().out
    assert not client.site.incidents


async def test_a_successful_action_resolves_the_incident_that_records_it() -> None:
    client = SiteClient(Site())

    assert await act(client, "web", "restart", "--yes") == 0

    assert [it.status for it in client.site.incidents] == [IncidentStatus.RECOVERED]


async def test_an_action_leaves_an_earlier_declared_incident_open() -> None:
    client = SiteClient(Site())
    await send(client, "declare", "odd totals", "--service", "web")

    assert await act(client, "web", "restart", "--yes") == 0

    assert [it.status for it in client.site.incidents] == [IncidentStatus.ESCALATED]
    assert "incident resolve 1" in client.problem.do


async def test_a_failed_action_is_reported_and_pages_nobody(
    capsys: pytest.CaptureFixture[str],
) -> None:
    client = SiteClient(Site(), OutcomeKind.NOT_DONE)

    assert await act(client, "web", "restart", "--yes") == 4

    assert "site/web#1: the action was not done." in capsys.readouterr().out
    assert open_problems(client.site.state_machine, None, {}) == ((), ())
