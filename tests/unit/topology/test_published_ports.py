"""A site in a container needs the machine's web port, which its probe does not pass."""

import pytest

from engine.observe.topology.model import Listener, PortState, Service, Site
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.published_ports import with_port_states
from engine.observe.topology.readings import Network, ServiceReading


def state(ports, last="", host="::", taken=(), **fields):
    forwarded = {Address("::", at): to for at, to in ports.items()}
    proxy = ServiceReading(
        service=Service("edge", listeners=(Listener(Address(host, 80)),)),
        networks=(Network(listening=frozenset({Address(host, 80)})),),
        container_networks=frozenset({"front"}),
        forwarded=forwarded,
        published=frozenset(forwarded),
        **{"is_new_container": True, "was_redefined": True, **fields},
    )
    site = Site("shop", "edge", address=Address("127.0.0.1", 80))
    machine = Network(listening=frozenset(Address("::", it) for it in taken))
    earlier = [Site("shop", "edge", port_state=PortState(last))] if last else []
    return next(with_port_states([site], [proxy], machine, earlier)).port_state


@pytest.mark.parametrize(
    ("ports", "facts", "expected"),
    [
        ({80: 80}, {"last": "dead_end"}, "open"),
        ({80: 81}, {}, "dead_end"),
        ({80: 80}, {"host": "127.0.0.1"}, "dead_end"),
        ({80: 81}, {"is_new_container": False}, "unused"),
        ({80: 81}, {"is_new_container": False, "last": "dead_end"}, "dead_end"),
        ({80: 81, 8080: 80}, {}, "unused"),
        ({8080: 80}, {}, "unused"),
        ({80: 81}, {"last": "unused"}, "unused"),
        ({90: 80}, {"last": "unused"}, "unused"),
        ({90: 80}, {"was_redefined": False}, "unused"),
        ({8080: 80}, {"last": "open"}, "withdrawn"),
        ({90: 80}, {}, "withdrawn"),
        ({90: 80}, {"taken": [80]}, "unused"),
        ({8080: 80}, {"last": "open", "taken": [80]}, "unused"),
        ({}, {"last": "withdrawn", "is_new_container": False}, "unused"),
    ],
)
def test_a_port_is_reported_only_if_visitors_have_needed_it(ports, facts, expected):
    assert state(ports, **facts) == expected
