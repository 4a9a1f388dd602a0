"""The CPU time of another process."""

from engine.observe.host.procfs import read_process_stat, ticks_per_second


def cpu_seconds(pid: int) -> int:
    """Return the whole seconds of CPU time that process ``pid`` has used; 0 if there is no such process."""
    stat = read_process_stat(pid)
    return stat.cpu_ticks // ticks_per_second() if stat else 0
