"""Redis, whose configuration is the file in its first argument. No I/O."""

from engine.changes.host.servers import Server
from engine.integrations.redis import INTEGRATION

SERVER = Server(name="redis", programs=INTEGRATION.programs)
