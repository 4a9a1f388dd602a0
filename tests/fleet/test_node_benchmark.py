"""Simulated nodes join a real swarm, and the engine accepts everything that they report."""

import os

import pytest

from lab.bench import node_cost

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.timeout(600),
    pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root"),
    pytest.mark.programs("nginx", "ip", "mount", "unshare"),
]


def test_each_process_group_is_measured_with_no_few_and_many_nodes() -> None:
    found = {it.name: it for it in node_cost.bench(1.0, few=1, many=2, settle_s=0.0)}

    for nodes in (0, 1, 2):
        groups = found[f"memory (PSS) with {nodes} nodes"].beside
        assert groups.keys() == {"engine", "actuator", "agents", "nats"}
        assert min(groups.values()) > 0
