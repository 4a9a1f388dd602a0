"""The permissions that are needed to restart supervisord programs. No I/O."""

from collections.abc import Iterable, Iterator

from engine.integrations.supervisord.binding import Supervisord
from engine.observe.platforms.permission import RequiredPermission


def permissions(bindings: Iterable[Supervisord], user: str) -> Iterator[RequiredPermission]:
    """Yield the setting that gives ``user`` access to supervisord's socket. There are no finer permissions."""
    what = "restart supervisord programs (access to the socket gives full control of supervisord)"
    for socket in sorted({it.socket for it in bindings}) if user != "root" else ():
        text = f"[unix_http_server]\nfile={socket}\nchmod=0700\nchown={user}\n"
        yield RequiredPermission(what, "supervisord.conf", text)
