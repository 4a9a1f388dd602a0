"""How PostgreSQL finds its configuration. No I/O."""

from engine.integrations.postgres import INTEGRATION
from engine.observe.changes.host.servers import Loading, Server

SERVER = Server(
    name="postgres",
    programs=INTEGRATION.programs,
    prefix_options=("-D",),
    prefix_files=("postgresql.conf", "postgresql.auto.conf", "pg_hba.conf", "pg_ident.conf"),
    loading=Loading.ACCESS,
)
