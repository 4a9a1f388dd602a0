"""The Helm chart, rendered by Helm with typical values and compared with what ``connect`` applies."""

import json
import os
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest
import yaml

from engine.config.discovery.container_files import (
    PROJECT,
    KubernetesInstall,
    claim_text,
    manifest_text,
)
from engine.config.loader import read_settings
from engine.integrations.kubernetes.binding import Kubernetes
from tests.helm import CHART, Refused, has_helm, objects, rendered

pytestmark = pytest.mark.skipif(not has_helm(), reason="Helm's renderer is missing here: make venv")
ROOT = CHART.parents[1]
IMAGE = {"repository": "registry.test:5000/watcher", "tag": "1"}
WORKLOADS = (
    Kubernetes("prod", "shop", "orders"),
    Kubernetes("prod", "shop", "pricing"),
    Kubernetes("prod", "data", "db", kind="StatefulSet"),
    Kubernetes("prod", "data", "agents", kind="DaemonSet"),
    Kubernetes("prod", "data", "nightly", kind="CronJob"),
)
SERVICES = "\n".join(
    f"""
[[service]]
name = "{it.deployment}"
resource = {{ type = "kubernetes", context = "prod", namespace = "{it.namespace}", deployment = "{it.deployment}", kind = "{it.kind}" }}"""
    for it in WORKLOADS
)
SETTINGS = f"""\
name = "shop"

[doors]                 # send traces here
port = 4320
{SERVICES}
"""
GIVEN = {"settings": SETTINGS, "image": IMAGE}


def pod(**values):
    made = rendered({**GIVEN, **values})
    return made["Deployment", PROJECT, "shop"]["spec"]["template"]["spec"]


def sorted_rules(found):
    """Return the rules sorted, because their order does not matter."""
    rules = found.get("rules")
    return {**found, "rules": sorted(rules, key=json.dumps)} if rules else found


def test_the_chart_has_the_same_objects_and_permissions_as_connect() -> None:
    cluster = KubernetesInstall("prod", "shop", (), "registry.test:5000/watcher:1", WORKLOADS)
    applied = objects(f"{claim_text('shop')}---\n{manifest_text(cluster, SETTINGS, PROJECT)}")

    made = rendered(GIVEN)

    # Two Helm releases cannot own the same object, so cluster-scoped objects are named after the
    # release's namespace.
    own = f"{PROJECT}-of-shop"
    role = made.pop(("ClusterRole", own, None))
    made["ClusterRole", PROJECT, None] = {**role, "metadata": {"name": PROJECT}}
    made["ClusterRoleBinding", own, None]["roleRef"]["name"] = PROJECT
    claim = made["PersistentVolumeClaim", PROJECT, "shop"]["metadata"]
    assert claim.pop("annotations") == {"helm.sh/resource-policy": "keep"}
    for container in (
        *made["Deployment", PROJECT, "shop"]["spec"]["template"]["spec"]["initContainers"],
        *made["Deployment", PROJECT, "shop"]["spec"]["template"]["spec"]["containers"],
    ):
        assert container.pop("imagePullPolicy") == "IfNotPresent"
    assert made.keys() == applied.keys()
    for key, expected in applied.items():
        assert sorted_rules(made[key]) == sorted_rules(expected), key


@pytest.mark.parametrize("mode", ["observe", "policy"])
def test_watched_namespaces_are_readable_and_writable_only_if_the_policy_applies(
    mode: str, tmp_path: Path
) -> None:
    text = f'{SETTINGS}[[kubernetes]]\ncontext = "prod"\nnamespaces = ["shop", "new"]\nmode = "{mode}"\n'
    (tmp_path / "settings.toml").write_text(text)
    watched = read_settings(tmp_path / "settings.toml")[0].kubernetes
    cluster = KubernetesInstall("prod", "shop", (), "image", WORKLOADS, watched)
    applied = objects(manifest_text(cluster, text, PROJECT))

    made = rendered({**GIVEN, "settings": text})

    for namespace in ("shop", "new", "data"):
        key = ("Role", PROJECT, namespace)
        assert sorted_rules(made[key]) == sorted_rules(applied[key])
        rules = [it for it in made[key]["rules"] if "resourceNames" not in it]
        may_patch_all = any("patch" in it["verbs"] for it in rules)
        assert may_patch_all == (mode == "policy" and namespace != "data")
        assert any("rollouts" in it["resources"] and "watch" in it["verbs"] for it in rules)


def test_the_pod_meets_the_restricted_pod_security_standard() -> None:
    spec = pod()

    assert spec["securityContext"]["runAsNonRoot"]
    assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    for container in (*spec["initContainers"], *spec["containers"]):
        assert container["securityContext"] == {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        }
    watch, actuator = spec["containers"]
    assert "token" not in str(watch["volumeMounts"])
    assert "token" in str(actuator["volumeMounts"])


def test_the_chart_applies_user_supplied_values() -> None:
    tolerations = [{"key": "dedicated", "operator": "Exists", "effect": "NoSchedule"}]
    digest = f"sha256:{'ab' * 32}"
    made = rendered(
        {
            **GIVEN,
            "image": {**IMAGE, "tag": digest},
            "persistence": {"size": "20Gi", "storageClass": "fast"},
            "clusterRights": False,
        },
        name="watch",
        namespace="ops",
    )
    claim = made["PersistentVolumeClaim", "watch", "ops"]["spec"]
    assert claim["storageClassName"] == "fast"
    assert claim["resources"] == {"requests": {"storage": "20Gi"}}
    assert not [it for it in made if it[0].startswith("Cluster")]
    assert {it[2] for it in made if it[0] == "Role"} == {"shop", "data"}
    assert made["RoleBinding", "watch", "data"]["subjects"][0]["namespace"] == "ops"

    spec = pod(
        tolerations=tolerations,
        nodeSelector={"disk": "ssd"},
        resources={"engine": {"limits": {"memory": "3Gi"}}},
        persistence={"existingClaim": "mine"},
        envFrom=[{"secretRef": {"name": "pager"}}],
    )
    assert (spec["tolerations"], spec["nodeSelector"]) == (tolerations, {"disk": "ssd"})
    assert spec["containers"][0]["resources"]["limits"] == {"memory": "3Gi"}
    assert spec["containers"][0]["envFrom"] == [{"secretRef": {"name": "pager"}}]
    assert "envFrom" not in spec["containers"][1]
    assert spec["volumes"][1]["persistentVolumeClaim"] == {"claimName": "mine"}
    kinds = {it[0] for it in rendered({**GIVEN, "persistence": {"existingClaim": "mine"}})}
    assert "PersistentVolumeClaim" not in kinds


@pytest.mark.parametrize(
    "settings",
    [
        SETTINGS,
        SETTINGS.replace("[doors]", "[ingest]"),
        SETTINGS.replace("[doors]                 # send traces here\nport = 4320", ""),
    ],
)
def test_with_a_certificate_other_pods_can_reach_the_ingest_endpoints(
    settings: str, tmp_path: Path
) -> None:
    made = rendered({**GIVEN, "settings": settings, "telemetry": {"tlsSecret": "door"}})

    written = made["ConfigMap", PROJECT, "shop"]["data"][f"{PROJECT}.toml"]
    file = tmp_path / "shop.toml"
    file.write_text(written)
    ingest = read_settings(file)[0].ingest
    assert ingest is not None
    assert (ingest.host, ingest.certificate) == ("0.0.0.0", "/tls/tls.crt")
    assert f"{PROJECT}.shop.svc" in ingest.names
    port = made["Service", PROJECT, "shop"]["spec"]["ports"][0]
    assert (port["port"], port["targetPort"]) == (4318, ingest.port)


def test_a_user_defined_ingest_section_is_left_unchanged() -> None:
    own = SETTINGS.replace("port = 4320", 'host = "10.0.0.1"\ncertificate = "/a"\nkey = "/b"')

    made = rendered({**GIVEN, "settings": own, "telemetry": {"tlsSecret": "door"}})

    written = made["ConfigMap", PROJECT, "shop"]["data"][f"{PROJECT}.toml"]
    assert written == own.replace('"prod"', '""')


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"settings": ""}, "--set-file settings=incident-commander.toml"),
        ({"settings": "name = "}, "settings: invalid TOML: toml: line 1"),
        ({"settings": SETTINGS.replace("prod", "test", 1)}, "in several clusters (prod, test)"),
        (
            {"settings": f'policy = "a.toml"\n{SETTINGS}'},
            'policy = "a.toml" refers to another file',
        ),
        ({"image": {}}, "--set image.repository=REGISTRY/incident-commander"),
        ({"image": {"repository": "registry.test/a:1"}}, "at '/image/repository'"),
        ({"imgae": {}}, "additional properties 'imgae' not allowed"),
        ({"persistence": {"size": "2 GB"}}, "at '/persistence/size': '2 GB' does not match"),
        ({"tolerations": {"key": "a"}}, "at '/tolerations': got object, want array"),
    ],
)
def test_invalid_values_are_rejected_with_their_path(
    values: dict[str, object], expected: str
) -> None:
    with pytest.raises(Refused) as refused:
        rendered({**GIVEN, **values})

    assert expected in str(refused.value)


def test_the_chart_has_the_version_of_the_program() -> None:
    program = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]

    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())

    assert (chart["version"], chart["appVersion"]) == (program, program)


def test_a_release_names_its_own_image(tmp_path: Path) -> None:
    workflow = yaml.safe_load((ROOT / ".github" / "workflows" / "release.yml").read_text())
    steps = "\n".join(it.get("run", "") for it in workflow["jobs"]["publish-chart"]["steps"])
    [line] = [it for it in steps.splitlines() if it.startswith("sed -i")]
    chart = shutil.copytree(CHART, tmp_path / "chart")
    named = {"PATH": os.environ["PATH"], "GITHUB_REPOSITORY": "Some/Owner", "folder": str(chart)}

    subprocess.run(["bash", "-c", line], env=named, check=True)

    made = rendered({"settings": SETTINGS}, chart=chart)
    containers = made["Deployment", PROJECT, "shop"]["spec"]["template"]["spec"]["containers"]
    version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
    assert {it["image"] for it in containers} == {f"ghcr.io/some/owner:{version}"}


def test_each_job_that_attests_to_a_registry_logs_in_with_docker() -> None:
    workflow = yaml.safe_load((ROOT / ".github" / "workflows" / "release.yml").read_text())
    attesting = [
        job["steps"]
        for job in workflow["jobs"].values()
        if any(step.get("with", {}).get("push-to-registry") for step in job["steps"])
    ]

    assert len(attesting) == 2
    assert all(any("docker login" in it.get("run", "") for it in steps) for steps in attesting)
