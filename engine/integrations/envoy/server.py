"""How Envoy finds and checks its configuration. No I/O."""

from engine.integrations.envoy import INTEGRATION
from engine.observe.changes.host.servers import Server

SERVER = Server(
    name="envoy",
    programs=INTEGRATION.programs,
    file_options=("-c", "--config-path"),
    check=("--mode", "validate"),
    check_options=("--service-cluster", "--service-node"),
)
