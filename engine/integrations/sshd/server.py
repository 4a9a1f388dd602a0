"""How sshd finds and checks its configuration. No I/O."""

from engine.integrations.sshd import INTEGRATION
from engine.observe.changes.host.servers import Loading, Server

SERVER = Server(
    name="sshd",
    programs=INTEGRATION.programs,
    defaults=("/etc/ssh/sshd_config",),
    file_options=("-f",),
    check=("-t",),
    loading=Loading.ACCESS,
)
