"""Which loss of a single host an installation survives, and how to improve that. No I/O."""

from collections.abc import Mapping, Sequence

import msgspec

from engine.core.types import AgentId
from engine.server.nodes.agent_placement import ENGINE_HOST, single_points_of_failure

REDUNDANT_BUS_SERVERS = 3
"""Number of bus servers, and so of hosts, that ``node spread`` needs for a standby notifier."""


class Layout(msgspec.Struct, frozen=True):
    """Where the working parts of an installation run. The engine's host is ``ENGINE_HOST``."""

    agents: Mapping[AgentId, str]
    """The host of each healthy agent."""
    quorum: int
    buses: tuple[str, ...]
    reachable: tuple[str, ...]
    """The nodes that are in contact with the engine."""
    standby: str = ""
    """The node whose standby notifier is running and has a paging channel."""

    @property
    def is_standby_effective(self) -> bool:
        """Whether the standby would page: without the engine's host, it needs a bus server and a witness."""
        has_bus = any(it != ENGINE_HOST for it in self.buses)
        return self.standby in self.reachable and has_bus and len(self.reachable) > 1


class Survival(msgspec.Struct, frozen=True):
    """The hosts whose loss stops detection and fixes, and the standby that pages for the engine's host."""

    stops_fixes: tuple[str, ...]
    standby: str


def survival(layout: Layout) -> Survival:
    """Return what still works after the loss of any one host."""
    critical = single_points_of_failure(layout.agents, layout.quorum, layout.buses)
    return Survival(tuple(sorted(critical)), layout.standby if layout.is_standby_effective else "")


def choose_bus_nodes(running: Sequence[str], candidates: Sequence[str], standby: str) -> list[str]:
    """Return the nodes that should run a bus server: those that do, and then enough ``candidates``.

    The ``standby`` is preferred, because it then needs no third host to reach its witnesses.
    """
    ordered = sorted(candidates, key=lambda it: (it != standby, it))
    return list(dict.fromkeys([*running, *ordered]))[: max(REDUNDANT_BUS_SERVERS - 1, len(running))]
