"""Recognition of queue length metrics by their names. No I/O."""

import re

_QUEUE = re.compile(r"(?i)(?:queue|backlog|pending|unacked|messages_ready|consumer_?lag|waiting)")
_OTHER = re.compile(
    r"(?i)seconds|duration|latency|time|_ms\b|age|total|count(?:er)?\b|rate|max|limit|capacity|bytes"
)
"""Words that indicate a waiting time, a throughput or a capacity instead of a length."""


def is_queue(metric: str) -> bool:
    """Check whether a metric's name indicates a queue length."""
    name = metric.partition("{")[0]
    return _QUEUE.search(name) is not None and _OTHER.search(name) is None
