"""The checks of other hosts and of network paths. No I/O."""

from engine.core.types import FaultKind
from engine.observe.checks.model import Check

OPENS_AFTER_MS = 60_000
"""A reboot takes less time than this. If users are affected, their requests open the incident."""
_OPENS = "It explains an incident at once, and opens one after 60 s."

HOST_DOWN = Check(
    id="host.down",
    title="A host is down",
    why="All its services are unreachable, and no restart of their callers helps.",
    condition=(
        "Critical if for 5 s the host has sent no report, and no machine that reached it before "
        f"gets an answer from it. {_OPENS}"
    ),
    unit="",
    fault=FaultKind.UNREACHABLE,
    opens_after_ms=OPENS_AFTER_MS,
    is_reproduced=True,
)
HOST_ISOLATED = Check(
    id="host.isolated",
    title="A host cannot reach any other host",
    why="Either its own network has failed, or all other hosts are down.",
    condition=f"Critical instead of host.down if that applies to all of two or more other hosts. {_OPENS}",
    unit="",
    fault=FaultKind.UNREACHABLE,
    opens_after_ms=OPENS_AFTER_MS,
    is_reproduced=True,
)
PATH_BROKEN = Check(
    id="network.path",
    title="One host cannot reach a service that is running on another",
    why="A firewall, a route or the network is at fault, so a restart of either side does not help.",
    condition=(
        "Critical if for 5 s a caller's host cannot connect to a port that it reached before, while "
        "the service's own host reports that the port accepts connections. A refused connection "
        f"counts only if another host connects. {_OPENS}"
    ),
    unit="",
    fault=FaultKind.UNREACHABLE,
    opens_after_ms=OPENS_AFTER_MS,
    is_reproduced=True,
)
CHECKS = (HOST_DOWN, HOST_ISOLATED, PATH_BROKEN)
CHECK_IDS = frozenset(it.id for it in CHECKS)
