"""From ``[[kubernetes]]`` settings and a namespace's objects to the fleet and its resources."""

import json
from pathlib import Path
from typing import Any

import pytest

from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.discovery.settings_text import new_settings_text
from engine.config.loader import (
    read_settings,
    services_with_unapplied_bindings,
    with_bindings,
    with_discovered_workloads,
)
from engine.config.services import manifest_text
from engine.config.workload_changes import (
    ADD_AFTER_S,
    REMOVE_AFTER_S,
    WorkloadDifferences,
    key_of,
)
from engine.consensus.cluster.fleet_changes import merge_discovered_services
from engine.consensus.cluster.watched_workloads import (
    WorkloadAmendments,
    objection_to_report,
    with_workloads,
)
from engine.core.codec import Malformed, encode
from engine.core.types import Policy
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.candidates import candidates_in
from engine.integrations.kubernetes.inventory import services
from engine.observe.fleet.manifest import decode_fleet, read_manifest
from engine.observe.platforms.discovery_options import KubeContext

LISTED = """
[[service]]
name = "orders"
resource = { type = "kubernetes", context = "prod", namespace = "shop", deployment = "orders" }
[[service]]
name = "mail"
resource = { type = "kubernetes", context = "prod", namespace = "shop", deployment = "mailer", max_replicas = 3 }
"""
WATCH = '[[kubernetes]]\ncontext = "prod"\nnamespaces = ["shop", "team"]\n'


def workload(name: str, kind: str = "Deployment", namespace: str = "shop", **labels: str) -> Any:
    template = {"spec": {"containers": [{"image": f"{name}:1"}]}}
    metadata = {"name": name, "namespace": namespace, "labels": labels}
    return {"kind": kind, "metadata": metadata, "spec": {"template": template}}


class Site:
    """Settings, a cluster's workloads, and the fleet that follows them."""

    def __init__(self, directory: Path, more: str = "") -> None:
        self.file = directory / "shop.toml"
        self.configure(more)
        self.base, self.changes = self.listed, WorkloadAmendments()
        self.objects = [workload("orders"), workload("mailer")]
        self.differences, self.now_s = WorkloadDifferences(), 0.0

    def configure(self, more: str) -> None:
        self.file.write_text(f"{WATCH}{more}\n{LISTED}")
        self.settings, manifest, _ = read_settings(self.file)
        self.listed = with_bindings(manifest, self.settings)

    @property
    def fleet(self):
        return with_workloads(self.base, self.changes)

    @property
    def resources(self):
        return with_discovered_workloads(self.settings, self.fleet).resources

    def after(self, seconds: float, *, is_visible: bool = True) -> set[str]:
        (config,) = self.settings.kubernetes
        found = {}
        for name in config.namespaces:
            items = [it for it in self.objects if it["metadata"]["namespace"] == name]
            here = candidates_in(json.dumps({"items": items}), config, name)
            found |= {key_of(it.binding): it for it in here}
        for step_s in (0.0, seconds):
            self.now_s += step_s
            for report in self.differences.due(
                self.settings, self.fleet, found, lambda _: is_visible, self.now_s
            ):
                assert not objection_to_report(report, self.changes)
                self.changes = self.changes.after(report)
        return {it.name for it in self.fleet.service}


def test_new_workloads_get_a_free_name_and_a_pinned_resource(tmp_path: Path) -> None:
    site = Site(tmp_path)
    site.objects += [workload("orders", namespace="team"), workload("db", "StatefulSet")]
    site.objects += [workload("migrate", "Job"), workload("incident-commander")]

    assert site.after(ADD_AFTER_S - 1) == {"orders", "mail"}
    assert site.after(1) == {"orders", "mail", "orders-team", "db"}
    assert site.resources["orders-team"] == Kubernetes("prod", "team", "orders")
    assert site.fleet.spec("db").stateful
    settings = with_discovered_workloads(site.settings, site.fleet)
    assert services_with_unapplied_bindings(site.fleet, settings) == []


def test_a_workload_is_dropped_only_after_it_is_seen_to_be_gone(tmp_path: Path) -> None:
    site = Site(tmp_path)
    mailer = site.objects.pop()

    assert "mail" in site.after(10 * REMOVE_AFTER_S, is_visible=False)
    assert "mail" in site.after(REMOVE_AFTER_S - 1)
    assert site.after(1) == set(site.resources) == {"orders"}

    site.objects.append(mailer)
    site.after(ADD_AFTER_S)
    assert site.fleet == site.listed
    assert site.resources["mail"].max_replicas == 3


@pytest.mark.parametrize(
    ("selectors", "added"),
    [
        ("", "a b preview-1"),
        ('include = ["team=shop"]', "a preview-1"),
        ('include = ["team in (shop, data),tier!=test", "tier"]', "a b preview-1"),
        ('include = ["team notin (shop)"]', "b"),
        ('exclude = ["tier==test"]\nexclude_names = ["preview-*"]', "a"),
        ('exclude = ["!tier"]', "b"),
    ],
)
def test_selectors_choose_new_workloads_but_not_listed_ones(
    selectors: str, added: str, tmp_path: Path
) -> None:
    site = Site(tmp_path, selectors)
    site.objects += [workload("a", team="shop"), workload("b", team="data", tier="test")]
    site.objects += [workload("preview-1", team="shop")]
    site.objects += [workload("quiet", **{"team": "shop", "incident-commander/ignore": "true"})]

    assert site.after(REMOVE_AFTER_S) == {"orders", "mail", *added.split()}


def test_applying_new_selectors_keeps_the_workloads_that_still_match(tmp_path: Path) -> None:
    site = Site(tmp_path)
    site.objects += [workload("a"), workload("b")]
    site.after(ADD_AFTER_S)

    site.configure('exclude_names = ["b"]')
    site.base = merge_discovered_services(site.listed, site.fleet)
    site.changes = WorkloadAmendments()

    assert site.after(0) == {"orders", "mail", "a", "b"}
    assert site.after(REMOVE_AFTER_S) == {"orders", "mail", "a"}


def test_a_workload_whose_table_is_deleted_is_only_observed(tmp_path: Path) -> None:
    site = Site(tmp_path)
    before = site.fleet

    site.file.write_text(WATCH + LISTED[LISTED.rindex("[[service]]") :])
    site.settings, manifest, _ = read_settings(site.file)
    site.base = merge_discovered_services(with_bindings(manifest, site.settings), before)
    site.after(0)

    assert site.after(ADD_AFTER_S) == {"orders", "mail"}
    assert site.fleet.spec("orders").modes == {"*": Policy.OBSERVE}


def test_a_discovered_service_is_not_bound_to_another_cluster(tmp_path: Path) -> None:
    site = Site(tmp_path)
    site.objects.append(workload("a"))
    site.after(ADD_AFTER_S)

    site.file.write_text(WATCH.replace("prod", "staging") + LISTED)
    site.settings = read_settings(site.file)[0]

    assert "a" not in site.resources


def test_workloads_that_do_not_fit_in_the_fleet_are_counted(tmp_path: Path) -> None:
    site = Site(tmp_path)
    site.objects += [workload(f"service-{it}") for it in range(520)]

    for _ in range(3):
        site.after(ADD_AFTER_S)

    assert 380 < len(decode_fleet(encode(site.fleet)).service) < 512
    assert len(site.differences.left_out) + len(site.fleet.service) == 522


@pytest.mark.parametrize(
    ("setting", "error"),
    [
        ('exclude = ["tier ~ test"]', "'tier ~ test' is not a label selector"),
        ('mode = "auto"', "mode"),
        (WATCH, "namespace 'shop' is listed twice"),
        (WATCH.replace('"shop", "team"', '"--all"'), "namespace"),
    ],
)
def test_invalid_settings_are_rejected(setting: str, error: str, tmp_path: Path) -> None:
    with pytest.raises(Malformed, match=error):
        Site(tmp_path, setting)


def test_connect_watches_the_namespaces_and_binds_a_rollout(tmp_path: Path) -> None:
    rollout = workload("web", "Rollout")
    rollout["spec"] = {"workloadRef": {"kind": "Deployment", "name": "web-template"}}
    listed = {"items": [workload("orders"), rollout, workload("web-template")]}
    found = services(listed, KubeContext("prod", "shop", "localhost", "me", ""))
    file = tmp_path / "shop.toml"
    file.write_text(new_settings_text("shop", "auto", 4318, found, (), Metrics(""), None, ["team"]))

    settings, manifest, _ = read_settings(file)

    assert [(it.namespaces, it.mode) for it in settings.kubernetes] == [
        (("shop", "team"), "observe")
    ]
    assert {name: it.kind for name, it in settings.resources.items()} == {
        "orders": "Deployment",
        "web": "Rollout",
    }
    file.write_text(manifest_text(with_bindings(manifest, settings)))
    assert read_manifest(file) == with_bindings(manifest, settings)
