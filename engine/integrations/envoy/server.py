"""How Envoy finds and checks its configuration. No I/O."""

from engine.changes.host.servers import Server
from engine.integrations.envoy import INTEGRATION

SERVER = Server(
    name="envoy",
    programs=INTEGRATION.programs,
    file_options=("-c", "--config-path"),
    check=("--mode", "validate"),
    check_options=("--service-cluster", "--service-node"),
)
