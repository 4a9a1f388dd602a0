"""Services with instances, derived from the entries of a fleet."""

import pytest

from engine.observe.fleet.instances import entry_named, label_of, service_name, siblings_of
from engine.observe.fleet.manifest import CallSpec, Manifest, ServiceSpec, Slo


def entry(name, node, bound="a" * 32, kind="http"):
    return ServiceSpec(name, kind, "1", stateful=kind != "http", bound=bound, node=node)


def fleet(*entries, calls=None):
    if calls is None:
        calls, entries = [("lb", it.name) for it in entries], (*entries, entry("lb", ""))
    slo = Slo("customers", 990, 1_000, 1_000)
    return Manifest("shop", slo, entries, tuple(CallSpec(*it) for it in calls))


@pytest.mark.parametrize(("on_app1", "on_app2"), [("shop", "shop-app2"), ("shop-app1", "shop")])
def test_names_do_not_depend_on_the_order_of_joining(on_app1, on_app2):
    both = fleet(entry(on_app1, "app1"), entry(on_app2, "app2"))
    assert [label_of(both, it) for it in (on_app1, on_app2)] == ["shop on app1", "shop on app2"]
    assert {service_name(both, it) for it in (on_app1, on_app2)} == {"shop"}
    assert entry_named(both, "shop-app1").name == entry_named(both, "shop@app1").name == on_app1
    assert siblings_of(both, on_app1) == (on_app2,)


def test_a_single_copy_keeps_its_name():
    one = fleet(entry("backup-db", "db"))
    assert label_of(one, "backup-db") == service_name(one, "backup-db") == "backup-db"
    assert entry_named(one, "backup-web") is None


@pytest.mark.parametrize(
    "other",
    [entry("shop-app2", "app2", bound="b" * 32), entry("shop-app2", "app2", kind="postgres")],
)
def test_a_namesake_that_runs_differently_or_holds_data_cannot_replace_it(other):
    both = fleet(entry("shop", "app1"), other)
    assert siblings_of(both, "shop") == ()
    assert label_of(both, "shop-app2") == "shop on app2"


def test_a_proxy_is_no_instance_of_the_proxies_behind_it():
    entries = (entry("nginx", ""), entry("nginx-a", "a"), entry("nginx-b", "b"))
    three = fleet(*entries, calls=[("nginx", "nginx-a"), ("nginx", "nginx-b")])
    assert siblings_of(three, "nginx") == ()
    assert siblings_of(three, "nginx-a") == ("nginx-b",)
    assert label_of(three, "nginx") == "nginx on engine"


def test_namesakes_need_a_caller_or_a_dependency_in_common():
    names = [("nginx", "a"), ("nginx-b", "b"), ("shop", "a"), ("shop-b", "b"), ("pg", "db")]
    entries = [entry(*it) for it in names]
    local = [("nginx", "shop"), ("nginx-b", "shop-b")]
    assert siblings_of(fleet(*entries, calls=local), "nginx") == ()
    joined = fleet(*entries, calls=[*local, ("shop", "pg"), ("shop-b", "pg")])
    assert (siblings_of(joined, "nginx"), siblings_of(joined, "shop")) == (
        ("nginx-b",),
        ("shop-b",),
    )
