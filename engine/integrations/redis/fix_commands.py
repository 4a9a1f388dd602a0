"""The commands of Redis's fixes. No I/O."""

from engine.remediation.resources.store_commands import StoreCommands

FIX_COMMANDS = StoreCommands(
    cache_size_line="redis-cli config set maxmemory {}mb".format,
    flush_line="redis-cli flushall",
)
