"""How MySQL finds its configuration. No I/O."""

from engine.integrations.mysql import INTEGRATION
from engine.observe.changes.host.servers import Server

SERVER = Server(
    name="mysql",
    programs=INTEGRATION.programs,
    defaults=("/etc/my.cnf", "/etc/mysql/my.cnf"),
    file_options=("--defaults-file",),
)
