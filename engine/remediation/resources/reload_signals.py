"""The signals that make servers reload their configuration. No I/O."""

from engine.observe.changes.host.servers import SERVERS

RELOAD_SIGNALS = {it.name: it.reload_signal for it in SERVERS.all.values() if it.reload_signal}
"""The name of each server's signal."""
