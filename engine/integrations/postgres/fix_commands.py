"""The commands of PostgreSQL's fixes. No I/O."""

from engine.remediation.resources.store_commands import StoreCommands

FIX_COMMANDS = StoreCommands(
    cancel_query="SELECT pg_cancel_backend({})".format,
    end_session="SELECT pg_terminate_backend({})".format,
    end_session_line="psql -c 'select pg_terminate_backend({})'".format,
)
