"""Least privilege: permissions cover only named units, named Deployments and the reads they require."""

from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.permissions import role, role_for
from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.systemd.binding import Systemd
from engine.integrations.systemd.permissions import polkit_rule, sudoers_line
from engine.remediation.resources.permissions import (
    required_permissions,
)

if TYPE_CHECKING:
    from engine.remediation.resources.bindings import Binding


def test_permissions_are_per_orchestrator_and_only_for_bound_services() -> None:
    resources: dict[str, Binding] = {
        "a": Systemd("a.service"),
        "b": Kubernetes("prod", "shop", "b"),
        "c": Kubernetes("prod", "shop", "c"),
        "d": Kubernetes("test", "shop", "b"),
        "e": Compose("shop", "e"),
    }
    destinations = [it.destination for it in required_permissions(resources, "ic")]

    assert destinations == [
        "/etc/polkit-1/rules.d/50-incident-commander.rules",
        "/etc/sudoers.d/incident-commander",
        "",
        "",
        "kubectl --context prod --namespace shop apply -f -",
        "kubectl --context test --namespace shop apply -f -",
    ]
    assert required_permissions({"a": Systemd("a.service")}, "root") == []
    assert required_permissions({"a": Systemd("a.service", user=True)}, "ic") == []
    (socket,) = required_permissions({it: Supervisord("/run/s.sock", it) for it in "ab"}, "ic")
    assert (socket.destination, "chown=ic" in socket.text) == ("supervisord.conf", True)
    assert len(required_permissions({"a": Docker("a")}, "ic")) == 1


def test_a_role_changes_named_deployments_only() -> None:
    _, allowed, binding, *_ = yaml.safe_load_all(role("shop", ["orders", "cart", "orders"]))

    assert binding["roleRef"]["name"] == allowed["metadata"]["name"]
    changing = [
        it for it in allowed["rules"] if not {"get", "list", "watch"}.issuperset(it["verbs"])
    ]
    assert changing == [
        {
            "apiGroups": ["apps"],
            "resources": ["deployments"],
            "resourceNames": ["cart", "orders"],
            "verbs": ["patch"],
        }
    ]


def test_units_are_named_as_systemd_and_sudo_call_them() -> None:
    rule = polkit_rule(["orders", "a@1.service", r"a\x2db.socket"], 'i"c')
    assert '["a@1.service", "a\\\\x2db.socket", "orders.service"].indexOf' in rule
    assert r'subject.user == "i\"c"' in rule
    assert sudoers_line(["a:b"], "ic") == (
        "ic ALL=(root) NOPASSWD: "
        r"/usr/bin/systemctl restart a\:b, /usr/bin/systemctl reset-failed a\:b" + "\n"
    )


def test_the_documentation_names_all_that_may_be_read_or_changed() -> None:
    page = (Path(__file__).parents[4] / "docs/reference/orchestrators.md").read_text()
    workloads = [Kubernetes("", "shop", "orders"), Kubernetes("", "shop", "db", kind="StatefulSet")]
    rules = [rule for it in yaml.safe_load_all(role_for(workloads)) for rule in it.get("rules", ())]

    assert len(rules) > 10
    assert [it for rule in rules for it in rule["resources"] if f"`{it}`" not in page] == []


def test_each_kind_of_workload_gets_its_permissions_by_name() -> None:
    text = role_for(
        [Kubernetes("", "shop", "orders"), Kubernetes("", "shop", "db", kind="StatefulSet")]
    )
    _, allowed, *_ = yaml.safe_load_all(text)
    changes = {
        (it["resources"][0], verb): it.get("resourceNames")
        for it in allowed["rules"]
        for verb in it["verbs"]
        if verb not in {"get", "list", "watch"}
    }
    assert changes == {
        ("deployments", "patch"): ["orders"],
        ("statefulsets", "patch"): ["db"],
        ("pods", "delete"): [f"db-{number}" for number in range(10)],
    }


def test_one_service_account_covers_all_namespaces_with_one_applicable_file() -> None:
    resources: dict[str, Binding] = {
        "invoices": Kubernetes("prod", "billing", "invoices"),
        "store": Kubernetes("prod", "books", "store"),
    }
    (right,) = required_permissions(resources, "ic")
    assert (
        right.destination == "kubectl --context prod apply -f -"
    )  # The file covers more than one namespace, so the command names none.
    assert right.what.endswith("in billing and books")

    objects = list(yaml.safe_load_all(right.text))
    kinds = [it["kind"] for it in objects]
    assert kinds.count("ServiceAccount") == 1
    roles, bindings = ([it for it in objects if it["kind"] == of] for of in ("Role", "RoleBinding"))
    for found in (roles, bindings):
        assert [it["metadata"]["namespace"] for it in found] == ["billing", "books"]
    assert {it["subjects"][0]["namespace"] for it in bindings} == {"billing"}
    assert [it["rules"][1]["resourceNames"] for it in roles] == [["invoices"], ["store"]]
