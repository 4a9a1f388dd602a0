"""Every process accepts the policy of the kill matrix."""

from pathlib import Path

from chaos.drill.kill_matrix import RULES
from engine.consensus.cluster.policy import read_rules, write_rules


def test_the_matrix_plays_under_a_policy_that_can_be_read_back(tmp_path: Path) -> None:
    write_rules(RULES, tmp_path / "policy.toml")

    assert read_rules(tmp_path / "policy.toml") == RULES
