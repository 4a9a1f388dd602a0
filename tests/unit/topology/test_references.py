"""A missing service is needed for as long as a route, a setting or a recent call leads to it."""

from msgspec.structs import replace

from engine.observe.topology.model import Listener, Service
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.readings import ServiceReading
from engine.observe.topology.references import CALL_MAX_AGE_MS, References, references_in
from tests.unit.topology.test_builder import MACHINE, build, local, proxy, reading, site

DEAD = ServiceReading(service=Service("app"))
APP = reading("app", 3000)


def is_needed(*callers, alive=APP, now_ms=2):
    """Check for a reference to the app, which dies after the first of the callers' readings."""
    memory = build(callers[0], alive)
    for at_ms, it in enumerate(callers[1:], 1):
        memory = build(it, DEAD, before=memory, now_ms=at_ms)
    return bool(references_in(memory, now_ms).needed({"app"}, deleted=()))


def test_a_route_counts_until_it_is_removed_even_if_a_connection_outlasts_it():
    routing = proxy(site("a.test", local(3000)), peers={local(3000)})

    assert is_needed(routing, routing)
    assert is_needed(routing, ServiceReading(service=Service("nginx")))
    assert not is_needed(routing, proxy(site("a.test"), peers={local(3000)}))


def test_a_setting_counts_until_it_is_removed_although_a_call_was_observed():
    caller = reading("web", 8000, mentions={local(3000)}, peers={local(3000)})

    assert is_needed(caller, replace(caller, peers=set()), now_ms=2 * CALL_MAX_AGE_MS)
    assert not is_needed(caller, reading("web", 8000))


def test_an_observed_call_counts_for_a_day():
    callers = reading("web", 8000, peers={local(3000)}), reading("web", 8000)

    assert is_needed(*callers, now_ms=CALL_MAX_AGE_MS - 1)
    assert not is_needed(*callers, now_ms=CALL_MAX_AGE_MS)


def test_a_route_to_a_socket_that_another_process_serves_does_not_count():
    socket = Address(path="/run/app.sock")
    alive = replace(APP, service=Service("app", listeners=(Listener(socket),)))
    routing = proxy(site("a.test", socket))
    served = replace(routing, networks=(replace(MACHINE, listening=frozenset({socket})),))

    assert is_needed(routing, routing, alive=alive)
    assert not is_needed(routing, served, alive=alive)


def test_an_upstream_that_is_not_monitored_is_listed():
    network = replace(MACHINE, listening=frozenset({local(3000)}))
    memory = build(replace(proxy(site("a.test", local(3000))), networks=(network,)))

    assert references_in(memory, 0).unmonitored == {local(3000)}


def test_missing_services_keep_each_other_only_through_one_that_remains():
    calls = frozenset({("web", "a"), ("a", "b"), ("c", "d"), ("d", "c")})

    assert References(calls).needed("abcd", deleted=()) == {"a", "b"}
