"""Ingress hosts as sites: their map, and their state with and without a probe."""

import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from msgspec.structs import replace

from engine.integrations.kubernetes.diagnosis.objects import parse_objects
from engine.integrations.kubernetes.diagnosis.sites import namespace_map, with_namespaces
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.topology.health import Availability
from engine.observe.topology.model import Host, Service, SystemMap
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.tree import tree_lines, tree_of

LISTED = frozenset({"Ingress", "Service", "Pod"})
MONITORED = ("web", "api")


def thing(kind, name, **fields):
    return {"kind": kind, "metadata": {"name": name, "namespace": "shop", "uid": name}, **fields}


def application(name, *, ready=True, selector=None, nodes=("node-1",)):
    labels = {"app": name}
    status = {
        "conditions": [{"type": "Ready", "status": str(ready)}],
        "containerStatuses": [{"ready": ready, "state": {"running": {}}}],
    }
    pods = [thing("Pod", f"{name}-{it}", spec={"nodeName": it}, status=status) for it in nodes]
    for pod in pods:
        pod["metadata"] |= {"labels": labels, "ownerReferences": [{"uid": name}]}
    ports = [{"name": "http", "port": 8080}]
    return [
        thing("Deployment", name, spec={"template": {"metadata": {"labels": labels}}}),
        thing("Service", name, spec={"selector": selector or labels, "ports": ports}),
        *pods,
    ]


def ingress(paths, host="shop.test", name="front", address="", **spec):
    backends = [
        {"path": path, "backend": {"service": {"name": service, "port": {"name": "http"}}}}
        for path, service in paths.items()
    ]
    return thing(
        "Ingress",
        name,
        spec={"rules": [{"host": host, "http": {"paths": backends}}], **spec},
        status={"loadBalancer": {"ingress": [{"ip": address}] if address else []}},
    )


def mapped(*things, listed=LISTED, earlier=()):
    objects = replace(parse_objects([json.dumps({"items": things})]), listed=listed)
    found = namespace_map(objects, {f"Deployment {it}": it for it in MONITORED}, earlier)
    machine = SystemMap((Host("here"),), services=tuple(map(Service, MONITORED)))
    return with_namespaces(machine, [found])


class Probes:
    """The collector of sites, with a simulated clock."""

    def __init__(self):
        self._collector, self._now_ms = SiteCollector(), 1_000_000_000

    def settle(self, system_map):
        services = tuple(ServiceTarget(name=it) for it in MONITORED)
        for _ in range(3):
            self._now_ms += 31_000
            context = CheckContext(now_ms=self._now_ms, services=services, system_map=system_map)
            self._collector.collect(context)
            for probe in self._collector._running.values():
                probe.result(60)
            result = self._collector.collect(context)
        return result


@pytest.fixture
def controller():
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(server.status if self.headers["Host"].startswith("shop.") else 404)
            self.end_headers()

    server = HTTPServer(("127.0.0.1", 0), Handler)
    server.status = 200
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield server
    server.shutdown()
    server.server_close()


def behind(controller, system_map):
    address = Address(*controller.server_address)
    return replace(system_map, sites=(replace(system_map.sites[0], address=address),))


def test_the_ingresses_of_a_host_are_one_site_that_leads_to_workloads_and_their_pods():
    found = mapped(
        ingress({"/": "web"}, address="192.0.2.1", tls=[{"hosts": ["*.test"]}]),
        ingress({"/api(/|$)(.*)": "api", "/old": "gone"}, name="more"),
        *application("web", nodes=("node-1", "node-2")),
        *application("api"),
    )

    assert list(tree_lines(tree_of(found))) == [
        "shop.test  (Ingress shop/front, HTTPS on port 443)",
        "├─ web  (route /; 2 pods on node-1, node-2)",
        "├─ api  (route /api; 1 pod on node-1)",
        "└─ no known service at gone.shop.svc:0  (route /old)",
    ]
    assert [it.has_endpoint for it in found.sites[0].routes] == [True, True, False]


@pytest.mark.parametrize(
    ("host", "address"), [("*.shop.test", "192.0.2.1"), ("shop.test", "169.254.0.1")]
)
def test_a_wildcard_and_a_link_local_address_are_never_probed(host, address):
    (site,) = mapped(ingress({"/": "web"}, host, address=address), *application("web")).sites

    assert site.address is None


def test_the_host_of_a_workload_that_is_not_monitored_is_left_out():
    found = mapped(ingress({"/": "preview"}), *application("preview"))

    assert (found.sites, [it.subject for it in found.omissions]) == ((), ["shop.test"])


def test_without_an_address_a_site_is_unknown_or_down_but_never_up():
    probes, front = Probes(), ingress({"/": "web", "/hooks/": "api"})
    working = mapped(front, *application("web"), *application("api"))
    result = probes.settle(working)
    assert (result.sites[0].state, result.findings) == (Availability.UNKNOWN, ())

    typo = application("api", selector={"app": "typo"})
    broken = (front, *application("web"), *typo)
    result = probes.settle(mapped(*broken, earlier=working.sites))
    (finding,) = result.findings
    assert result.sites[0].state is Availability.DOWN
    assert (finding.service, finding.severity) == ("api", FindingSeverity.CRITICAL)
    assert "api.shop.svc:8080 has no ready endpoint" in finding.summary
    assert finding.next_command == "kubectl --namespace shop describe ingress front"

    stale = probes.settle(mapped(*broken, listed=frozenset()))
    assert stale.sites[0].state is Availability.UNKNOWN


def test_a_probe_decides_where_the_address_can_be_reached(controller):
    probes, front = Probes(), ingress({"/": "web"})
    ready = behind(controller, mapped(front, *application("web")))
    assert probes.settle(ready).sites[0].state is Availability.UP

    controller.status = 502
    assert [(it.service, it.value) for it in probes.settle(ready).findings] == [("web", 502)]

    controller.status = 308  # The controller's own redirect shows nothing about the pods.
    unready = behind(controller, mapped(front, *application("web", ready=False)))
    assert probes.settle(unready).sites[0].state is Availability.DOWN


def test_an_address_that_cannot_be_reached_is_an_outage_only_if_it_has_served(controller):
    probes, things = Probes(), (ingress({"/": "web"}), *application("web"))
    ready = behind(controller, mapped(*things))
    probes.settle(ready)
    controller.shutdown()
    controller.server_close()

    (finding,) = probes.settle(ready).findings
    assert (finding.site, finding.service) == ("shop.test", "")
    never = Probes().settle(ready)
    assert (never.sites[0].state, never.findings) == (Availability.UNKNOWN, ())


def test_a_site_does_not_count_as_removed_while_the_ingresses_cannot_be_read():
    probes = Probes()
    probes.settle(mapped(ingress({"/": "web"}), *application("web")))
    empty = mapped(*application("web"))

    for _ in range(2):
        assert not probes.settle(replace(empty, is_partial=True)).findings
    assert [it.check for it in probes.settle(empty).findings] == ["site.removed"]
