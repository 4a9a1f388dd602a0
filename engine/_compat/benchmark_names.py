"""The names under which ``lab bench --json`` reports its results.

Scripts find a result by its name, so the JSON keeps the released name of each reworded result.
"""

import re

RELEASED_NAMES = {
    "full deployment cycle": "whole loop",
    "checks that are ok or control-plane-only": "checks that are green or named as control-plane-only",
    "ledger mirror, one operation per entry": "ledger mirror, one operation an entry",
    "operations mirrored exactly once after crashes": "operations in the copy exactly once after crashes",
    "backtest of one month of 1,000 series": "a month of 1,000 series judged",
    "memory of one backtest process": "memory of a process that judges",
    "alert delay at {} times the load": "an alert amid {} times as much",
    "live swarm that monitors {} busy services": "live swarm that watches {} busy services",
    "memory of that swarm, PSS": "its memory, PSS",
    "telemetry received": "telemetry that it is sent",
    "{} signed separately{}": "{} signed apart{}",
    "{} in flight{}": "{} under way{}",
    "throughput at batch 100 relative to batch 1, n = {}": "operations at batch 100 against batch 1, n = {}",
    "points per second on one core: parsed, stored and evaluated": "points a second on one core, read, kept and judged",
    "cores for five agents that monitor 200 busy services": "cores of a swarm of five that watches 200 busy services",
    "cores for one agent's detector on these services": "cores of one agent's watch over these services",
    "anomaly score of one sample of a single series": "a sample of a lone signal",
    "limit forecast for one sample": "a sample on its way to a limit",
    "plans from “{}” assessed correctly": "plans by “{}” judged rightly",
    "all external plans, assessed by {}": "all of these, by {}",
    "time until the fleet is healthy and the swarm is ready": "up to fleet green and swarm ready",
    "console listing {} healthy fleets of {}": "a list of {} calm fleets of {}",
    "wrong plans rejected": "wrong plans refused",
    "wrong plans that both agents of a pair accept": "wrong plans that a pair of agents accepts together",
    "… and no LLM prompt": "… and no model's briefing",
    "injected LLM answers rejected or flagged": "credulous answers refused or marked",
    "VTK renders per displayed frame": "VTK renders a shown frame",
    "memory growth in 10,000 frames": "memory grown in 10,000 frames",
    "frames per second, {}": "frames a second, {}",
    "{}, one observer with false telemetry": "{}, one watcher deceived",
    "one agent, {} role{}": "one agent, by {}{}",
    "a runbook with the same fixes{}": "a runbook with the same repairs{}",
    "platform self-healing, checking every second{}": "the same, asking each second{}",
    "platform self-healing{}": "the platform by itself{}",
    "{}by keyword search{}": "{}by words{}",
    "{}by semantic search{}": "{}by what they mean{}",
    "alerts whose runbook is among the first {} results": "an alert's runbook among the first {}",
    "the same search, filtered by service{}": "the same for one service{}",
    "cost per message {}, relative to the baseline": "cost of a message {}, times the limit",
    "memory per client{}": "memory of a client{}",
    "event loop delay, {} clients, p99": "the engine waits for its turn, {} clients, p99",
    "event loop delay with 50 hostile clients at full speed": "the same with 50 hostile ones at full speed",
    "time until stalled clients are in sync": "stalled clients in sync after",
    "update rate of the other clients with 20 % stalled": "rate of the others with 20 % stalled",
    "p99 of the other clients, relative to none stalled": "their p99, times that without",
    "memory growth while clients are stalled": "memory grown meanwhile",
    "batches per second under strategic_delay of the primary, n = 5": "batches a second under strategic_delay of the primary, n = 5",
    "animated frame relative to a static one, 500 agents": "live against still, 500 agents",
    "ledger entries in a quiet year": "entries of a quiet year",
    "disk use per agent": "on an agent's disk",
    "startup time after a year": "start after a year",
    "startup time relative to a full replay": "that, of a whole replay",
}
"""The released name for each displayed name. ``{}`` stands for a part that is the same in both."""


def released_name(name: str) -> str:
    """Return the released name of the result that is displayed as ``name``."""
    for displayed, released in RELEASED_NAMES.items():
        if found := re.fullmatch("(.*)".join(map(re.escape, displayed.split("{}"))), name):
            name = released.format(*found.groups())
    return name
