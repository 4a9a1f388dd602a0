"""A silent subscriber pages only if a worker that logged its messages too goes on."""

import os
import socket

import pytest

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.topology.model import Connection, Listener, Service, SystemMap
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.model import WalkedService
from engine.observe.work import collectors
from engine.observe.work.brokers import BrokerLink
from engine.observe.work.read import broker_links
from engine.observe.work.workers import WorkerLog, WorkerSituation

START_MS, GAP_MS = 10**12, 5_000
NAMES = ("store", "meter")
DEAF = BrokerLink(quiet_ms=40_000, mostly_receives=True)


def findings(monkeypatch, offset_ms, *, broker="mqtt", meter_ends_s=999, once=False, link=DEAF):
    """Return the last findings of ``store``, which has a port and falls silent after 100 s."""
    logs = {
        "store": [(START_MS + it + offset_ms, 1) for it in range(0, 100_000, GAP_MS)],
        "meter": [(START_MS + it, 2) for it in range(0, 1_000 * meter_ends_s, GAP_MS)],
    }
    system_map = SystemMap(
        services=(
            Service("meter"),
            Service("store", listeners=(Listener(Address("", 9100)),)),
            *(Service(it, listeners=(Listener(Address(it, 1883)),)) for it in ("mqtt", "other")),
        ),
        connections=(Connection("store", "mqtt", ()), Connection("meter", broker, ())),
    )
    walked = [WalkedService(name=it, pids=(1,)) for it in NAMES]
    targets = tuple(ServiceTarget(name=it, pids=(1,)) for it in NAMES)
    collector = collectors.WorkerCollector(lambda: walked, lambda: CheckReport(at_ms=0), None)
    monkeypatch.setattr(collectors, "read_situation", lambda *_: WorkerSituation())
    monkeypatch.setattr(collectors, "read_broker_link", lambda *_: link)
    for now_ms in range(START_MS + 200_000 * once, START_MS + 200_001, 10_000):

        def read(service, since_ms, now_ms=now_ms):
            return WorkerLog(tuple(it for it in logs[service.name] if since_ms <= it[0] <= now_ms))

        monkeypatch.setattr(collectors, "read_worker_log", read)
        collector.prepare()
        context = CheckContext(now_ms=now_ms, services=targets, system_map=system_map, once=once)
        found = collector.collect(context).findings
    return [it for it in found if it.service == "store"]


@pytest.mark.parametrize("once", [False, True])
def test_a_subscriber_whose_publisher_goes_on_is_stalled(monkeypatch, once):
    (found,) = findings(monkeypatch, 20, once=once)
    assert found.severity is FindingSeverity.CRITICAL
    assert "meter" in found.summary


@pytest.mark.parametrize(
    ("offset_ms", "options"),
    [
        (900, {}),
        (20, {"broker": "other"}),
        (20, {"meter_ends_s": 100}),
        (20, {"link": DEAF._replace(quiet_ms=900)}),
    ],
)
def test_an_unrelated_publisher_or_a_filtering_subscriber_pages_nobody(
    monkeypatch, offset_ms, options
):
    (found,) = findings(monkeypatch, offset_ms, **options)
    assert found.severity is FindingSeverity.WARNING


def test_a_server_that_only_publishes_is_no_worker(monkeypatch):
    assert findings(monkeypatch, 20, link=DEAF._replace(mostly_receives=False)) == []


@pytest.mark.parametrize(("sent", "received"), [(30, 5_000), (5_000, 4)])
def test_a_real_connection_shows_its_direction(monkeypatch, sent, received):
    with socket.create_server(("127.0.0.1", 0)) as broker:
        monkeypatch.setattr(broker_links, "MESSAGE_BROKER_PORTS", {broker.getsockname()[1]})
        with socket.create_connection(broker.getsockname()) as client, broker.accept()[0] as peer:
            for sender, receiver, size in ((client, peer, sent), (peer, client, received)):
                sender.sendall(bytes(size))
                receiver.recv(size, socket.MSG_WAITALL)
            link = broker_links.read_broker_link("test", (os.getpid(),))
    assert (link.mostly_receives, link.quiet_ms is None) == (received > sent, False)
