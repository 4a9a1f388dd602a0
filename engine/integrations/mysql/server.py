"""How MySQL finds its configuration. No I/O."""

from engine.changes.host.servers import Server
from engine.integrations.mysql import INTEGRATION

SERVER = Server(
    name="mysql",
    programs=INTEGRATION.programs,
    defaults=("/etc/my.cnf", "/etc/mysql/my.cnf"),
    file_options=("--defaults-file",),
)
