"""A walk follows services that are no processes of this machine, through their platform alone."""

import errno
import socket
import time

import pytest
from msgspec.structs import replace

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.model import CheckedObject, CheckReport
from engine.observe.checks.sites.catalogue import BLOCKED_CONNECTION
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.inquiry import Inquiry, Symptom
from engine.observe.walk.model import Cause, PathProblem, PathTest, StepResult, WalkedService
from engine.observe.walk.read.platforms import WALK_PLATFORMS, OutputLine, WalkPlatform
from engine.observe.walk.read.remote import FleetSystem
from engine.observe.walk.walker import walk_service
from engine.server.walks.walked_services import described, walk_inputs

DATABASE = Address("db.cloud.test", 5432)


class LogsOnly(WalkPlatform):
    """A platform that knows the addresses and the output of its services, and has no tests."""

    error, callee = "", DATABASE

    @classmethod
    def describe(cls, service, resource):
        addresses = {"listeners": (DATABASE,)} if service.name == "db" else {"calls": (cls.callee,)}
        return replace(service, is_remote=True, **addresses)

    def owns(self, service):
        return service.is_remote

    def output_sources(self, service):
        return [f"the log of {service.name}"]

    def output(self, service, since_s):
        return [OutputLine(time.time(), self.error)] if service.name == "orders" else []


class Cloud(LogsOnly):
    """Its network does not admit orders to the database, and it has no names and no files."""

    def connect(self, service, address):
        return errno.ETIMEDOUT if self.firewall(service, address) else 0

    def firewall(self, service, address):
        if (service.name, address) != ("orders", DATABASE):
            return None
        rule = CheckedObject("rule", "db-ingress")
        return Cause(True, rule, "db-ingress does not admit orders.", check=BLOCKED_CONNECTION.id)

    def resolve(self, service, host):
        return ()

    def test_path(self, service, path, *, writes):
        return PathTest(PathProblem.MISSING, path, age_s=1)


@pytest.fixture
def walk(monkeypatch):
    def run(platform, error, callee=DATABASE, local=()):
        monkeypatch.setitem(WALK_PLATFORMS.all, "cloud", platform)
        monkeypatch.setattr(LogsOnly, "error", error)
        monkeypatch.setattr(LogsOnly, "callee", callee)
        found = [
            described(ServiceTarget(name=it), {"type": "cloud"}, ()) for it in ("orders", "db")
        ]
        services = walk_inputs(found, CheckReport(at_ms=0), ())[0] | {it.name: it for it in local}
        return walk_service("orders", services, FleetSystem(services, 1), Symptom(True, span_s=60))

    return run


def is_unchecked(walk):
    unknown = [it.detail for it in walk.steps if it.result is StepResult.UNKNOWN]
    return (
        any("does not run on this machine" in it for it in unknown) and not walk.cause.is_confirmed
    )


def test_a_rule_of_the_platform_is_the_confirmed_cause(walk):
    cause = walk(Cloud, f"ERROR: cannot connect to {DATABASE}: Connection timed out").cause
    assert (cause.is_confirmed, cause.object.name) == (True, "db-ingress")
    assert cause.services == ("db", "orders")


def test_a_file_is_tested_where_the_service_runs(walk):
    error = "FileNotFoundError: [Errno 2] No such file or directory: '/etc/orders/app.conf'"
    cause = walk(Cloud, error).cause
    assert (cause.is_confirmed, cause.object.name) == (True, "/etc/orders/app.conf")
    assert is_unchecked(walk(LogsOnly, error))


def test_a_name_is_resolved_where_the_service_runs(walk):
    error = f'ERROR: could not translate host name "{DATABASE.host}" to address: Name or service not known'
    cause = walk(Cloud, error).cause
    assert (cause.is_confirmed, cause.object.name) == (True, DATABASE.host)
    assert is_unchecked(walk(LogsOnly, error))


def test_this_machine_does_not_connect_on_behalf_of_a_remote_service(walk):
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = Address(*server.getsockname())
        error = f"ERROR: cannot connect to {address}: Connection refused"
        assert is_unchecked(walk(LogsOnly, error, address))
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()


def test_the_loopback_of_a_remote_service_does_not_lead_to_a_service_of_this_machine(walk):
    address = Address("127.0.0.1", 6379)
    cache = WalkedService(name="cache", is_running=False, exit="signal 9", listeners=(address,))
    error = f"ERROR: cannot connect to {address}: Connection refused"
    for callee in (address, DATABASE):
        assert "cache" not in walk(LogsOnly, error, callee, [cache]).cause.services


def test_the_loopback_of_this_machine_does_not_lead_to_a_remote_service(monkeypatch):
    monkeypatch.setitem(WALK_PLATFORMS.all, "cloud", LogsOnly)
    monkeypatch.setattr(LogsOnly, "definition", lambda *_: "serve --bind 127.0.0.1:5432")
    address = Address("127.0.0.1", 5432)
    remote = WalkedService(name="db", is_remote=True, listeners=(address, DATABASE))
    services = {"db": replace(remote, is_running=False, exit="signal 9")}
    inquiry = Inquiry(services, FleetSystem(services, 1), Symptom(True))
    assert inquiry.ask_owner(address) is None
    assert inquiry.listening_at(address) == []
    assert inquiry.listening_at(DATABASE) == [services["db"]]
