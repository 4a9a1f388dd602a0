"""Reads the recent output that a platform keeps of a service, for a single run of the checks."""

import os
import shlex

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.traffic.formats import AccessLogParser, stamp_seconds
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.read.processes import process_tree
from engine.observe.checks.traffic.recent_output import RECENT_OUTPUTS, OutputCommands
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST

TIMEOUT_S = 4.0


def recent_requests(service: ServiceTarget) -> tuple[list[Request], int, str]:
    """Return the last requests in the output of ``service``, and when the last was logged.

    The third value is a shell command that prints them. There are no requests if the output cannot
    be read.
    """
    pids = [] if service.containers else [it for pid in service.pids for it in process_tree(pid)]
    offers = (it(service.containers, pids) for it in RECENT_OUTPUTS.all.values())
    commands, shown, header_end = next(filter(None, offers), OutputCommands([], []))
    parser, timed = AccessLogParser(), list[tuple[float, Request]]()
    for line in (line for it in commands for line in _output_of(it)):
        stamp, _, text = line.partition(b" ")
        request = parser.parse(text.partition(header_end)[2] if header_end else text)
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
