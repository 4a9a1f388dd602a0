"""A node whose service is renamed at its join keeps the calls to that service."""

from engine.cli.node.join_steps import _with_unique_names
from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.discovery.scan import ScanResult
from engine.observe.platforms.discovered import (
    CallEvidence,
    DiscoveredCall,
    DiscoveredService,
)


def test_the_calls_follow_a_renamed_service():
    services = tuple(
        DiscoveredService(name=it, location="systemd", resource={}) for it in ("pool", "pg")
    )
    seen = ScanResult(services, (DiscoveredCall("pool", "pg", CallEvidence.SOCKETS),), Metrics(""))
    renamed = _with_unique_names(seen, "db", {"pg": "db2"})
    assert [it.name for it in renamed.services] == ["pool", "pg-db"]
    assert [(it.caller, it.callee) for it in renamed.calls] == [("pool", "pg-db")]
