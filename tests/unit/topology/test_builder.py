"""The map is built from readings, and invents nothing."""

import msgspec
import pytest

from engine.observe.checks.sites.targets import page_targets
from engine.observe.topology.builder import FORGET_AFTER_MS, MapMemory, build_map, known_connections
from engine.observe.topology.externals import setting_at
from engine.observe.topology.mentions import mentioned_addresses, mentioned_sockets
from engine.observe.topology.model import Host, Listener, Service
from engine.observe.topology.proxy.model import (
    Address,
    Binding,
    Location,
    ProxyConfig,
    RouteKind,
    VirtualHost,
)
from engine.observe.topology.readings import Network, ServiceReading
from engine.observe.topology.tree import tree_lines, tree_of

MACHINE = Network(1, frozenset({"192.0.2.1"}))
PAYMENTS = Address("198.51.100.7", 443)


def local(port):
    return Address("127.0.0.1", port)


def reading(name, *ports, network=MACHINE, **rest):
    listeners = tuple(Listener(Address("::", it)) for it in ports)
    return ServiceReading(service=Service(name, listeners=listeners), networks=(network,), **rest)


def site(name, *upstreams, port=80):
    kind = RouteKind.UPSTREAM if upstreams else RouteKind.REDIRECT
    return VirtualHost(
        names=tuple(name.split()),
        bindings=(Binding("", port, port == 443),),
        locations=(Location("/", kind, upstreams),),
    )


def proxy(*hosts, **rest):
    return reading("nginx", 80, 443, proxy=ProxyConfig(hosts=hosts), **rest)


def build(*readings, before=None, now_ms=0, declared=()):
    return build_map(
        readings,
        MACHINE,
        Host("server"),
        known_connections(declared),
        before or MapMemory(),
        now_ms,
    )


def calls(memory):
    return [f"{it.caller}>{it.callee}" for it in memory.system_map.connections]


def test_redirects_belong_to_their_site_and_the_tree_shows_the_whole_path():
    found = build(
        proxy(site("a.test"), site("www.a.test"), site("a.test", local(3000), port=443), site("")),
        reading(
            "app",
            3000,
            peers={local(5432), PAYMENTS, local(80)},
            resolved={"pay.test": (PAYMENTS.host,)},
        ),
        reading("db", 5432),
    ).system_map

    assert list(tree_lines(tree_of(found))) == [
        "a.test  (nginx, HTTPS on port 443)",
        "└─ app  (route /; port 3000)",
        "   ├─ db  (observed; port 5432)",
        "   └─ pay.test:443  (observed; external HTTP service)",
        "nginx  (port 80, port 443)",
    ]
    assert [it.subject for it in found.omissions] == ["nginx:80"]


def test_a_container_is_reached_by_its_published_port_or_by_its_name_in_a_shared_network():
    def container(name, number, network, **rest):
        return reading(
            name,
            80,
            network=Network(number),
            host_names={name[:-1]},
            container_networks={network},
            **rest,
        )

    found = build(
        proxy(site("a.test", local(8080))),
        container("web1", 2, "one", published={local(8080)}, mentions={Address("db", 0)}),
        container("db1", 3, "one"),
        container("db2", 4, "two"),
    )

    assert calls(found) == ["nginx>web1", "web1>db1"]


def test_a_route_keeps_a_stopped_backend_and_follows_a_renamed_one():
    front = proxy(site("a.test", local(3000)))
    first = build(front, reading("app", 3000))

    assert calls(build(front, reading("app"), before=first)) == ["nginx>app"]
    assert calls(build(front, reading("shop", 3000), before=first)) == ["nginx>shop"]
    assert calls(build(front, before=first)) == []


def test_an_old_connection_does_not_move_to_the_next_owner_of_its_port_and_expires():
    first = build(reading("app", peers={local(5000)}), reading("a", 5000))
    later = (reading("app"), reading("a", 6000), reading("b", 5000))

    assert calls(build(*later, before=first)) == ["app>a"]
    assert calls(build(*later, before=first, now_ms=FORGET_AFTER_MS)) == []


def test_the_workers_of_a_cluster_get_the_listener_of_their_manager():
    network = Network(1, listening=frozenset({local(3000)}))
    front = proxy(site("a.test", local(3000)), network=network)
    first = build(front, reading("app", network=network, accepted={local(3000)}))

    assert calls(build(front, reading("app", network=network), before=first)) == ["nginx>app"]


def test_a_thousand_services_and_peers_leave_a_small_memory():
    memory = None
    for it in range(1, 1_001):
        crawler = reading("crawler", peers={Address(PAYMENTS.host, it), local(it)})
        memory = build(crawler, reading(f"app{it}", it), before=memory, now_ms=it)

    assert len(msgspec.json.encode(memory)) < 8_000


def test_a_configured_dependency_and_its_resolver_stay_on_the_map_without_a_connection():
    named = (Address("pay.test", 443), Address("a.test", 443), Address("169.254.0.9", 80), local(9))
    servers = tuple(map(setting_at, named))
    app = reading("app", 3000, servers=servers, name_servers=("192.0.2.53",))
    running = build(proxy(site("a.test", local(3000))), app)
    stopped = build(ServiceReading(service=Service("app")), before=running)

    for memory in (running, stopped):
        found = [(it.name, it.kind) for it in memory.system_map.externals]
        assert found == [("192.0.2.53:53", "dns"), ("pay.test:443", "http")]


def test_a_connection_keeps_its_name_while_lookups_fail():
    named = build(reading("app", 3000, peers={PAYMENTS}, resolved={"pay.test": (PAYMENTS.host,)}))
    found = build(reading("app", 3000, peers={PAYMENTS}), before=named).system_map
    assert [it.name for it in found.externals] == ["pay.test:443"]


def test_each_backend_with_a_prefix_is_probed_but_a_single_action_is_not():
    paths = ("/", "~ ^/api/", "/hooks/", "/publish", "~ \\.php$")
    locations = tuple(
        Location(it, RouteKind.UPSTREAM, (local(port),)) for port, it in enumerate(paths, 1)
    )
    [found] = build(
        proxy(msgspec.structs.replace(site("a.test"), locations=locations))
    ).system_map.sites

    assert [it.url for it in page_targets(found, ())] == ["http://a.test/", "http://a.test/api/"]


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (["DATABASE_URL=postgresql+psycopg://me:12/s3@cret@db/app"], ["db:5432"]),
        (["jdbc:postgresql://db/app?password=My@Secret.2024"], []),
        (["[web]", "port = 80", "[smtp]", "host = localhost", "port = 25"], ["localhost:25"]),
        (["DB_HOST=db", "DB_PORT=6432", "PORT=80"], ["db:6432"]),
        (['cache = "/run/redis/redis.sock"'], ["unix:/run/redis/redis.sock"]),
        (["CORS_ORIGIN=http://localhost:3000", "# url = http://db", "PASSWORD=http://hunter2"], []),
    ],
)
def test_settings_yield_addresses_and_no_secrets(lines, expected):
    assert [str(it) for it in mentioned_addresses(lines)] == expected


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("transport = lmtp:unix:private/store", ["/spool/private/store"]),
        ("filters = unix:/run/a, unix:///run/b.sock", ["/run/a", "/run/b.sock"]),
        ("dsn = mysql://localhost:3306 /run/mysqld/mysqld.sock", []),
        ("filter = none # unix:/run/a", []),
        ("listen = unix:/run/a", []),
        ("password = unix:hunter2", []),
        ("filter = unix:/run/a/$name", []),
    ],
)
def test_files_that_may_be_unused_yield_only_explicit_sockets(line, expected):
    assert sorted(it.path for it in mentioned_sockets([line], "/spool")) == expected


def test_a_site_continues_through_a_second_proxy():
    inner = reading(
        "apache", 8080, proxy=ProxyConfig(hosts=(site("a.test", local(9000), port=8080),))
    )
    [found] = build(
        proxy(site("a.test", local(8080))), inner, reading("php", 9000)
    ).system_map.sites

    assert (found.proxy, found.callees) == ("nginx", ("apache", "php"))
