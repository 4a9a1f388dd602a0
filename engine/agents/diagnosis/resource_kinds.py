"""Classification of metrics by resource, such as CPU or memory, for use as evidence. No I/O."""

import re

from engine.core.types import SignalKind
from engine.observe.telemetry.observations_to_records import USED_SHARE

_SPLIT = re.compile(r"[^A-Za-z0-9]+|(?<=[a-z0-9])(?=[A-Z])")
_WORDS = {
    SignalKind.CPU: {"cpu", "load", "processor"},
    SignalKind.MEMORY: {"memory", "mem", "rss", "heap", "gc", "swap"},
    SignalKind.DISK: {"disk", "fs", "filesystem", "inode", "inodes", "volume"},
    SignalKind.FILES: {"fd", "fds", "files", "sockets"},
    SignalKind.POOL: {"pool", "conn", "connections", "threads", "goroutines"},
    SignalKind.QUEUE: {"queue", "backlog", "lag", "depth", "pending", "waiting"},
    SignalKind.QUOTA: {"quota", "capacity"},
}


def resource_kind(metric: str) -> SignalKind:
    """Return the signal kind that a metric's name suggests, or traffic by default."""
    bounded = metric.removesuffix(USED_SHARE)
    if bounded in tuple(SignalKind):
        return SignalKind(bounded)
    words = {word.lower() for word in _SPLIT.split(metric)}
    return next((kind for kind, known in _WORDS.items() if words & known), SignalKind.TRAFFIC)
