"""The settings for the access to the Unix socket of PostgreSQL. No I/O."""

from engine.observe.walk.repairs import SocketSettings

SOCKET_SETTINGS = SocketSettings("postgres", "`unix_socket_group` and `unix_socket_permissions`")
