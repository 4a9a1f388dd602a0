"""The commands of MySQL's fixes. No I/O."""

from engine.remediation.resources.store_commands import StoreCommands

FIX_COMMANDS = StoreCommands(
    cancel_query="KILL QUERY {}".format,
    end_session="KILL CONNECTION {}".format,
)
