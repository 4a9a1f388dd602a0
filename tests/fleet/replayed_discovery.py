"""A program for a test's own machine, which records and replays the discovery of ``inspect``.

It prints each service's name with whether it is running and has a process.
"""

import asyncio
import json
import sys
from pathlib import Path

import msgspec

from engine.config.discovery.calls import infer_calls
from engine.config.discovery.scan import list_services, local_platforms
from engine.config.discovery.targets import read_states, service_target
from engine.observe.platforms.discovery_options import DiscoveryOptions
from tests.replayed import replayed

COMMAND = ("env", "-C", str(Path(__file__).parents[2]), sys.executable, "-m", __spec__.name)


async def discover():
    results = []
    found = await list_services(DiscoveryOptions(await local_platforms()), results.append)
    states = await read_states(found)
    return (
        [service_target(it, states.get(it.name), ()) for it in found],
        states,
        # Startup settings cannot be compared, but the calls result from them.
        infer_calls(found, {}),
        [msgspec.structs.replace(it, startup_settings=None) for it in found],
        [(it.tool, it.summary, it.omissions) for it in results],
    )


if __name__ == "__main__":
    targets, states, *_ = replayed(lambda: asyncio.run(discover()))
    running = {it.name: states[it.name].alive and bool(it.pids) for it in targets}
    sys.stdout.write(json.dumps(running))
