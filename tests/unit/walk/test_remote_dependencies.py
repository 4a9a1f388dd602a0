"""A server with a proxy, two applications and remote dependencies, as one inspection sees it."""

from msgspec.structs import replace

from engine.observe.checks.collector import ServiceTarget
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.listeners import walk_closed_port
from engine.observe.walk.read.system import LocalSystem
from engine.server.walks.walked_services import described


def test_a_stopped_program_of_supervisord_is_found_by_the_port_in_its_command(monkeypatch):
    async def call(_binding, _method):
        return [{"name": "reviews", "group": "reviews", "command": "gunicorn -b 127.0.0.1:8002 a"}]

    monkeypatch.setattr("engine.integrations.supervisord.client.call_supervisord", call)
    resource = {"type": "supervisord", "socket": "/run/s.sock", "program": "reviews"}
    service = described(ServiceTarget(name="reviews"), resource, ())
    services = {"reviews": replace(service, is_running=False, was_stopped=True)}
    cause = walk_closed_port(Address("127.0.0.1", 8002), services, LocalSystem(services, 1)).cause
    assert (cause.check, cause.is_confirmed, cause.is_repair) == ("walk.stopped", True, True)
    assert cause.next_command == "supervisorctl -s unix:///run/s.sock start reviews"
