"""Asks the kernel whether another user may access a path."""

from engine.observe.host.as_user import permits
from engine.observe.host.readings import reading
from engine.observe.host.users import User


@reading("file.access_as")
def has_access(user: User, path: str, mode: int, directory: str = "/") -> bool:
    """Check ``os.access`` as ``user``. A relative path starts at ``directory``, which root enters.

    Raises:
        OSError: There is no answer.
    """
    return permits(user, path, mode, directory)
