"""Finds the process inside a container whose service has the container's monitor as its main process."""

from contextlib import suppress

from engine.observe.host.processes import proc_text, status_numbers
from engine.observe.host.readings import NotRecordedError, reading


@reading("process.contained", is_optional=True)
def contained_process(pid: int) -> int:
    """Return the only child of ``pid`` if it is the first process of a container, and otherwise ``pid``."""
    children = proc_text(pid, f"task/{pid}/children").split()
    if len(children) != 1 or not children[0].isdecimal():
        return pid
    numbers = status_numbers(children[0], "NSpid")
    return int(children[0]) if len(numbers) > 1 and numbers[-1] == 1 else pid


def working_process(pid: int) -> int:
    """Return the process that has the network, the files and the settings of a service."""
    with suppress(NotRecordedError):
        return contained_process(pid)
    return pid
