"""Reads the recent output of a container or a systemd unit, for a single run of the checks."""

import os
import shlex

from engine.checks.collector import ServiceTarget
from engine.checks.traffic.formats import AccessLogParser, Request, stamp_seconds
from engine.checks.traffic.read.processes import process_tree
from engine.host.effects import ProgramTest
from engine.host.local import HOST

MAX_LINES = 3_000
MAX_CONTAINERS = 4
TIMEOUT_S = 4.0


def recent_requests(service: ServiceTarget) -> tuple[list[Request], int, str]:
    """Return the last requests in the output of ``service``, and when the last was logged.

    The third value is a shell command that prints them. There are no requests if the output cannot
    be read.
    """
    if service.containers:
        shown = ["docker", "logs", "--tail=200", service.containers[0][:12]]
        commands = [
            ["docker", "logs", "--timestamps", f"--tail={MAX_LINES}", "--", it]
            for it in service.containers[:MAX_CONTAINERS]
        ]
    else:
        matches = [f"_PID={it}" for pid in service.pids for it in process_tree(pid)]
        shown = ["journalctl", "--boot", "--lines=200", *matches]
        options = ["--boot", "--quiet", "--output=short-unix", f"--lines={MAX_LINES}"]
        commands = [["journalctl", *options, *matches]] if matches else []
    parser, timed = AccessLogParser(), list[tuple[float, Request]]()
    for line in (line for it in commands for line in _output_of(it)):
        stamp, _, text = line.partition(b" ")
        request = parser.parse(text if service.containers else text.partition(b": ")[2])
        if request is not None:
            request.stamp = stamp.decode(errors="replace")
            if (at_s := stamp_seconds(request.stamp)) is not None:
                timed.append((at_s, request))
    timed.sort(key=lambda it: it[0])
    return [it for _, it in timed], int(timed[-1][0] * 1_000) if timed else 0, shlex.join(shown)


def _output_of(command: list[str]) -> list[bytes]:
    try:
        done = HOST.run(ProgramTest.SYSTEM_QUERY, command, TIMEOUT_S, variables=os.environ)
    except OSError:
        return []
    return [*done.stdout.splitlines(), *done.stderr.splitlines()]
