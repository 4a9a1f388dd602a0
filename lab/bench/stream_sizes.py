"""Size of a stream update in which 10 of 50 agents change, in our format and as JSON. No I/O."""

import zlib

import msgspec
from msgspec.structs import replace

from engine.stream.frames import delta_frame
from engine.stream.state import AgentRow, Health, ScreenState
from engine.stream.wire import BINARY, StateSnapshot

_AT_MS = 1_790_000_000_000


def _before_and_after() -> tuple[ScreenState, ScreenState]:
    agents = {
        f"detection-{n}": AgentRow(
            f"detection-{n}", "detection", Health.OK, n == 0, 3, 1000, "idle", "", 0, 0.0
        )
        for n in range(50)
    }
    changed = dict(agents)
    for name in list(agents)[10:20]:
        changed[name] = replace(
            agents[name], executed=1001, phase="committed", vote="accept", age_s=2.0
        )
    return ScreenState(_AT_MS, agents=agents), ScreenState(_AT_MS + 100, agents=changed)


def delta_frame_bytes() -> int:
    """Return the size in bytes of a binary state update in which 10 of 50 agents change."""
    old, new = _before_and_after()
    return len(delta_frame(BINARY, StateSnapshot(1, 1, old), StateSnapshot(1, 2, new), 1))


def deflated_delta_frame_bytes() -> int:
    """Return the size in bytes of the sample state update after WebSocket compression.

    The compression is permessage-deflate (RFC 7692) at its highest level.
    """
    old, new = _before_and_after()
    frame = delta_frame(BINARY, StateSnapshot(1, 1, old), StateSnapshot(1, 2, new), 1)
    squeezed = zlib.compressobj(9, zlib.DEFLATED, -15)
    return len(squeezed.compress(frame) + squeezed.flush())


def batched_and_json() -> tuple[int, int]:
    """Return the size in bytes of the sample state update in two formats.

    The first is one binary frame, and the second is one JSON message per changed agent.
    """
    old, new = _before_and_after()
    alone = [
        len(msgspec.json.encode({"op": "agent", "seq": 2, "at_ms": new.at_ms, "agent": row}))
        for name, row in new.agents.items()
        if row != old.agents[name]
    ]
    # Each message has its own frame header, which is four bytes for payloads of 126 bytes or more.
    return delta_frame_bytes(), sum(alone) + 4 * len(alone)
