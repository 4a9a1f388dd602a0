"""Test load for the 3D scene benchmarks: many agents and messages above a recorded fleet."""

import random
from collections.abc import Iterator

from msgspec.structs import replace

from engine.core.types import AgentId, AgentRole, AuthorId, TraceEvent
from engine.reports.incidents.replay import read_recording
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import ScreenState
from lab.bench.documentation_pictures import INCIDENTS, over_quiet_fleet

NS = 1_000_000_000
FLIGHT_S = (6.0, 8.0)
"""Range of message flight times, long enough to span the whole measurement."""
SEND_SPREAD_S = 0.001
FROM_S, TO_S = 1.0, 5.5
"""The interval, in seconds, during which all messages are in flight."""
LARGE_SWARM_AGENTS = 50
"""Above this many agents the fleet is enlarged too, to show the maximum number of labels."""
SERVICES = 60
MIX = ("prepare", "commit", "status")


def load(agents: int, messages: int) -> StreamRecording:
    """Build a recording with ``messages`` in flight at once, far more than in a real swarm."""
    plain = read_recording(INCIDENTS / "kill-payments" / "ledger.sqlite")
    per_role = max(1, agents // len(AgentRole))
    ids = [f"{role}-{number}" for number in range(1, per_role + 1) for role in AgentRole]
    events = tuple(_messages(ids, messages))
    roles = {name: name.rpartition("-")[0] for name in ids}
    found = over_quiet_fleet(plain, roles, events)
    if agents <= LARGE_SWARM_AGENTS:
        return found
    frames = tuple(
        RecordedState(it.at_ns, _with_services(it.state, SERVICES)) for it in found.frames
    )
    return StreamRecording(found.source, frames, found.messages)


def _with_services(state: ScreenState, count: int) -> ScreenState:
    """Replace the fleet with ``count`` services in a call tree with three callees per service."""
    pattern, link = next(iter(state.services.values())), next(iter(state.links.values()))
    names = [f"service-{number:02}" for number in range(count)]
    services = {name: replace(pattern, name=name) for name in names}
    links = {
        f"{names[index // 3]}>{name}": replace(link, caller=names[index // 3], callee=name)
        for index, name in enumerate(names)
        if index
    }
    return replace(state, services=services, links=links)


def _messages(ids: list[str], count: int) -> Iterator[TraceEvent]:
    chance = random.Random(7)
    # In a small swarm, every agent sends each message to all others, so none appears to be missing.
    few = len(MIX) * len(ids) * (len(ids) - 1) <= count
    routes = [(a, b, kind) for kind in MIX for a in ids for b in ids if a != b] if few else []
    for number in range(count):
        if few:
            sender, receiver, kind = routes[number % len(routes)]
        else:
            (sender, receiver), kind = chance.sample(ids, 2), chance.choice(MIX)
        sent_ns = NS + round(chance.random() * SEND_SPREAD_S * NS)
        yield TraceEvent(
            AgentId(AuthorId(sender)), AgentId(AuthorId(receiver)), kind, 0,
            number // len(routes) if few else number, bytes(8),
            sent_ns, sent_ns + round(chance.uniform(*FLIGHT_S) * NS),
        )  # fmt: skip
