"""Five replicas on five continents, with a 200 ms round trip and 2 % message loss."""

import pytest

from tests.simulator.stage import Stage


@pytest.mark.parametrize("seed", range(3))
def test_decisions_take_a_third_of_a_second_without_a_view_change(seed: int) -> None:
    stage = Stage(5, seed=seed)
    stage.network.delay_ms, stage.network.loss = (90, 110), 0.02
    took = []
    for number in range(1, 21):
        submitted_ms = stage.now_ms
        stage.ask(number)
        while not all(it.replica.executed >= number for it in stage.all_nodes()):
            stage.run(25)
            assert stage.now_ms < submitted_ms + 5_000
        took.append(stage.now_ms - submitted_ms)

    assert sorted(took)[10] <= 400
    assert {it.replica.view for it in stage.all_nodes()} == {0}
