"""The tool that proposes actions, with five simulated agents that vote."""

from engine.consensus.state_machine import IncidentStatus
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.reports.assistant.mcp_tools.toolbox import InstanceToolbox
from tests.unit.agents.checked_site import WEB
from tests.unit.agents.test_manual_actions import newest
from tests.unit.server.test_proposals import SiteEngine

RESTART = {"service": WEB, "action": "restart-service", "reason": "It crashed [overview-1]."}


async def test_a_proposal_needs_a_key_and_then_waits_for_a_person(tmp_path, monkeypatch):
    engine = SiteEngine(tmp_path, monkeypatch)
    engine.crash_web_and_take_over()

    def tools(**more: object) -> InstanceToolbox:
        return InstanceToolbox(lambda: engine.paths.engine_ledger, log_lines=False, **more)

    keyed = tools(proposal_key=engine.key_file)
    async with serve_freeze_socket(engine.paths.swarm_socket, engine.answer):
        for refusing in (tools(), tools(proposal_key=engine.key_file, at_ms=1)):
            assert "no such tool" in (await refusing.call("propose_action", RESTART)).text
        unknown = await keyed.call("propose_action", {**RESTART, "action": "rm -rf /"})
        assert not engine.relayed
        proposed = await keyed.call("propose_action", RESTART)

    assert unknown.is_error
    assert "Choose from: " in unknown.text
    assert "Stage: needs-approval" in proposed.text
    assert newest(engine.site).status is IncidentStatus.AWAITING_APPROVAL
