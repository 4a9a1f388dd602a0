"""Redis, whose configuration is the file in its first argument. No I/O."""

from engine.integrations.redis import INTEGRATION
from engine.observe.changes.host.servers import Server

SERVER = Server(name="redis", programs=INTEGRATION.programs)
