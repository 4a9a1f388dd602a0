"""Finds the message brokers whose queues are not read, and their clients, on the map. No I/O."""

from collections.abc import Container
from typing import NamedTuple

from engine.observe.topology.model import SystemMap

LOSSY_BROKER_PORTS = frozenset({1883, 8883, 4222, 11300, 61613})
"""MQTT, NATS, beanstalkd and STOMP, with which a client's restart can lose a message."""
MESSAGE_BROKER_PORTS = LOSSY_BROKER_PORTS | {9092}
"""These, and Kafka."""


class BrokerLink(NamedTuple):
    """The traffic on a service's connections to its message brokers."""

    quiet_ms: int | None
    """The time since the last data. None without a connection."""
    mostly_receives: bool


def brokers_of(
    name: str, system_map: SystemMap, ports: Container[int] = MESSAGE_BROKER_PORTS
) -> set[str]:
    """Return the services and external dependencies with one of ``ports`` that ``name`` calls."""
    callees = {it.callee for it in system_map.connections if it.caller == name}
    local = ((it.name, at.address) for it in system_map.services for at in it.listeners)
    external = ((it.name, at) for it in system_map.externals for at in it.addresses)
    return {key for key, at in (*local, *external) if key in callees and at.port in ports}
