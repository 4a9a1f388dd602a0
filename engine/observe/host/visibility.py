"""Whether the observing process may look into another one."""

from engine.observe.host import files
from engine.observe.host.processes import proc_path


def is_hidden(pid: int) -> bool:
    """Check whether access to a process's files and sockets is denied."""
    try:
        files.read_link(proc_path(pid, "cwd"))
    except OSError as error:
        return isinstance(error, PermissionError)
    return False
