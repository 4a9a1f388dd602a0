"""How HAProxy finds, checks and reloads its configuration. No I/O."""

from engine.integrations.haproxy import INTEGRATION
from engine.observe.changes.host.servers import Loading, Server

SERVER = Server(
    name="haproxy",
    programs=INTEGRATION.programs,
    file_options=("-f",),
    prefix_options=("-C",),
    check=("-c",),
    loading=Loading.ANY_WORKER,
    reload_signal="SIGUSR2",
    reload_options=("-W", "-Ws"),  # The master-worker mode.
)
