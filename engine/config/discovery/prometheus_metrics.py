"""What discovery has found on a Prometheus server. No I/O."""

import msgspec

from engine.observe.platforms.discovery_options import PrometheusAccess


class Metrics(msgspec.Struct, frozen=True):
    """The data that one Prometheus server has on the discovered services."""

    url: str
    names: tuple[str, ...] = ()
    """The request metrics and exporters that are read."""
    label: str = ""
    """The label that names most services. Empty if the server has nothing to read."""
    services: frozenset[str] = frozenset()
    """The services that the server has data for, by their names in the settings."""
    access: PrometheusAccess = PrometheusAccess()
    left_out: tuple[str, ...] = ()
    """A sentence for each part of the server's data that is not read."""
    kinds: tuple[tuple[str, str], ...] = ()
    """The services that are data stores, each with its kind, such as ``postgres``."""
