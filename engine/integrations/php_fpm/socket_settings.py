"""The settings for the access to the Unix socket of PHP-FPM. No I/O."""

from engine.observe.walk.repairs import SocketSettings

SOCKET_SETTINGS = SocketSettings(
    r"php.*fpm", "`listen.acl_users`, or `listen.group` and `listen.mode`", rank=10
)
