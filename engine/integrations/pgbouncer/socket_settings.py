"""The settings for the access to the Unix socket of PgBouncer. No I/O."""

from engine.observe.walk.repairs import SocketSettings

SOCKET_SETTINGS = SocketSettings("pgbouncer", "`unix_socket_group` and `unix_socket_mode`", rank=40)
