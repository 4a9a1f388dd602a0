"""The settings for the access to the Unix socket of Redis. No I/O."""

from engine.observe.walk.repairs import SocketSettings

SOCKET_SETTINGS = SocketSettings(r"redis|valkey", "`unixsocketperm`", rank=70)
