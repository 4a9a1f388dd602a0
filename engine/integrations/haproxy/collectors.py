"""The collectors that HAProxy adds to those of a machine."""

from collections.abc import Callable, Iterable, Sequence

from engine.checks.collector import Collector, ServiceTarget
from engine.integrations.haproxy.runtime import server_collectors

COLLECTORS: Callable[[Sequence[ServiceTarget]], Iterable[Collector]] = server_collectors
