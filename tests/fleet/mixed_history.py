"""Six hours of a shop's metrics, with several libraries and the names and labels of real exporters."""

import math
from collections.abc import Callable, Iterator

STEP_S, MINUTES = 60, 360
GIB = 1 << 30
Series = tuple[str, dict[str, str], Callable[[int], float | None]]
"""A metric's name, its labels, and its value in each minute."""

BAD_RELEASE, DISK_FULL, OOM_KILLS = range(120, 140), range(170, 190), range(210, 225)
NO_CONNECTIONS, REDIS_FULL, EXPIRED = range(250, 265), range(285, 300), range(320, 340)


def _counter(per_s: Callable[[int], float]) -> Callable[[int], float]:
    totals = [0.0]
    for minute in range(MINUTES + 1):
        totals.append(totals[-1] + STEP_S * per_s(minute))
    return totals.__getitem__


def _during(period: range, value: float, otherwise: float | None) -> Callable[[int], float | None]:
    return lambda minute: value if minute in period else otherwise


def _requests(
    name: str, labels: dict[str, str], status: str, failing: range = range(0), timer: str = ""
) -> Iterator[Series]:
    """Yield 20 requests per second of 50 ms each, of which 8 fail in the given minutes."""
    for code, rate in (("200", _during(failing, 12, 20)), ("500", _during(failing, 8, 0))):
        total = _counter(lambda minute, rate=rate: rate(minute) or 0)
        yield name, {**labels, status: code}, total
        if timer:
            took = 50 if "milliseconds" in timer else 0.05
            yield f"{timer}_sum", {**labels, status: code}, lambda it, t=total, s=took: s * t(it)
            if name != f"{timer}_count":
                yield f"{timer}_count", {**labels, status: code}, total


def _applications(*, is_dotted: bool) -> Iterator[Series]:
    def pod(name: str, namespace: str = "shop") -> dict[str, str]:
        return {
            "namespace": namespace,
            "pod": f"{name}-7d9f6c5b8-x2x4z",
            "instance": f"10.1.0.{len(name)}:80",
        }

    dot = "." if is_dotted else "_"
    server, client = (
        f"http_{it}_request_duration".replace("_", dot) + "_seconds" for it in ("server", "client")
    )
    status, otel = "http_response_status_code".replace("_", dot, 2), {f"service{dot}name": "front"}
    yield from _requests(f"{server}_count", otel, status, timer=server)
    calls = {**otel, f"server{dot}address": "orders.shop.svc.cluster.local"}
    yield from _requests(f"{client}_count", calls, status, BAD_RELEASE, client)
    orders = {"job": "orders", "application": "shop", **pod("orders")}
    timer = "http_server_requests_seconds"
    yield from _requests(f"{timer}_count", orders, "status", BAD_RELEASE, timer)
    timer = "http_client_requests_seconds"
    yield from _requests(
        f"{timer}_count", {**orders, "client_name": "search"}, "status", OOM_KILLS, timer
    )
    yield "hikaricp_connections_active", orders, lambda _: 3
    search = {"job": "kubernetes-pods", "app": "search", **pod("search")}
    yield from _requests(
        "http_requests_total", search, "code", timer="http_request_duration_seconds"
    )
    staging = {**search, **pod("search", "staging")}
    yield from _requests("http_requests_total", staging, "code", range(MINUTES))
    for labels in (orders, search):
        yield "up", {key: it for key, it in labels.items() if key != "application"}, lambda _: 1
    proxy = {"job": "traefik", "service": "traefik-metrics", "namespace": "traefik"}
    for backend in ("front", "docs"):
        labels = {**proxy, "exported_service": f"shop-{backend}-80@kubernetes"}
        timer = "traefik_service_request_duration_seconds"
        yield from _requests("traefik_service_requests_total", labels, "code", timer=timer)
    mesh = {"reporter": "destination", "destination_workload": "mail", "source_workload": "orders"}
    for labels in (mesh, {**mesh, "reporter": "source"}):
        timer = "istio_request_duration_milliseconds"
        yield from _requests("istio_requests_total", labels, "response_code", timer=timer)


def _containers() -> Iterator[Series]:
    state = {"job": "kube-state-metrics", "service": "kps-kube-state-metrics", "namespace": "shop"}
    for name, tag, lives in (
        ("orders-7d9f6c5b8-x2x4z", "1.4.0", range(BAD_RELEASE.start + 1)),
        ("orders-5c6b7d8f9-q7w8r", "1.5.0", BAD_RELEASE),
        ("orders-7d9f6c5b8-m4n5p", "1.4.0", range(BAD_RELEASE.stop, MINUTES + 1)),
    ):
        labels = {**state, "pod": name, "container": "app", "image": f"registry:5000/orders:{tag}"}
        yield "kube_pod_container_info", labels, _during(lives, 1, None)
    search = {"namespace": "shop", "pod": "search-7d9f6c5b8-x2x4z", "container": "app"}
    kubelet = {
        "job": "kubelet",
        "service": "kps-kubelet",
        "node": "worker-1",
        "name": "3f2a",
        **search,
    }
    used = _during(range(OOM_KILLS.start - 20, OOM_KILLS.start), 0.95 * GIB, 0.4 * GIB)
    yield "container_memory_working_set_bytes", kubelet, used
    yield "container_memory_working_set_bytes", {**kubelet, "container": ""}, used
    limit = {**state, **search, "resource": "memory"}
    yield "kube_pod_container_resource_limits", limit, lambda _: GIB
    restarts = "kube_pod_container_status_restarts_total"
    yield restarts, state | search, lambda minute: sum(it <= minute for it in OOM_KILLS[::3])
    killed = _during(range(OOM_KILLS.start, MINUTES + 1), 1, None)
    yield (
        "kube_pod_container_status_last_terminated_reason",
        {**state, **search, "reason": "OOMKilled"},
        killed,
    )
    deployment = {**state, "deployment": "search"}
    yield "kube_deployment_spec_replicas", deployment, lambda _: 1
    yield "kube_deployment_status_replicas_available", deployment, _during(OOM_KILLS, 0, 1)


def _exporters(from_s: int) -> Iterator[Series]:
    node = {"job": "node", "instance": "db1:9100"}
    for path, free in (
        ("/", lambda _: 30 * GIB),
        ("/var/lib/postgresql", _during(DISK_FULL, 0, 40 * GIB)),
    ):
        mount = {**node, "device": f"/dev/sd{len(path)}", "fstype": "ext4", "mountpoint": path}
        yield "node_filesystem_avail_bytes", mount, free
        yield "node_filesystem_size_bytes", mount, lambda _: 100 * GIB
        yield "node_filesystem_readonly", mount, lambda _: 0
    postgres = {"job": "postgres-exporter", "instance": "db1:9187"}
    yield "pg_up", postgres, lambda _: 1
    yield "pg_settings_max_connections", postgres, lambda _: 100
    yield "pg_settings_superuser_reserved_connections", postgres, lambda _: 3
    yield (
        "pg_stat_database_numbackends",
        {**postgres, "datname": "shop"},
        _during(NO_CONNECTIONS, 97, 20),
    )
    redis = {"job": "redis", "instance": "cache1:9121"}
    yield "redis_up", redis, lambda _: 1
    yield (
        "redis_instance_info",
        {**redis, "role": "master", "maxmemory_policy": "noeviction"},
        lambda _: 1,
    )
    yield "redis_memory_max_bytes", redis, lambda _: GIB
    yield "redis_memory_used_bytes", redis, _during(REDIS_FULL, GIB, GIB / 2)
    probe = {
        "job": "blackbox",
        "service": "blackbox-exporter",
        "instance": "https://front.example.org/",
    }
    yield "probe_success", probe, _during(EXPIRED, 0, 1)
    expiry_s = from_s + EXPIRED.start * STEP_S - 1

    def expiry(minute: int) -> float | None:
        return None if minute in EXPIRED else expiry_s + 90 * 86_400 * (minute >= EXPIRED.stop)

    yield "probe_ssl_earliest_cert_expiry", probe, expiry
    for labels in (node, postgres, redis, probe):
        yield "up", labels, lambda _: 1


def samples(from_s: int, *, is_dotted: bool) -> Iterator[tuple[str, dict[str, str], int, float]]:
    """Yield each sample's metric, labels, time and value, series by series."""
    for name, labels, value in (
        *_applications(is_dotted=is_dotted),
        *_containers(),
        *_exporters(from_s),
    ):
        present = {key: it for key, it in labels.items() if it}
        for minute in range(MINUTES + 1):
            if (it := value(minute)) is not None and math.isfinite(it):
                yield name, present, from_s + minute * STEP_S - 7, it
