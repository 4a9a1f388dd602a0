"""The documentation's picture of the largest swarm shows a valid consensus round."""

from engine.consensus.cluster.quorum import MAX_AGENTS
from engine.reports.incidents.replay import read_recording
from lab.bench.documentation_pictures import INCIDENTS, simulated_swarm_recording


def test_the_largest_swarm_that_is_allowed_can_be_shown() -> None:
    fleet = read_recording(INCIDENTS / "kill-payments" / "ledger.sqlite")

    found = simulated_swarm_recording(MAX_AGENTS, fleet)

    swarm = found.frames[0].state.swarm
    assert swarm is not None
    assert swarm.n == MAX_AGENTS
    votes = [it for it in found.messages if it.sequence_number == 1 and it.kind != "checkpoint"]
    assert {vote.kind for vote in votes} >= {"pre-prepare", "prepare", "commit"}
    assert not [vote for vote in votes if vote.refused]
