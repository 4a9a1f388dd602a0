"""The collectors that HAProxy adds to those of a machine."""

from collections.abc import Callable, Iterable, Sequence

from engine.integrations.haproxy.runtime import server_collectors
from engine.observe.checks.collector import Collector, ServiceTarget

COLLECTORS: Callable[[Sequence[ServiceTarget]], Iterable[Collector]] = server_collectors
