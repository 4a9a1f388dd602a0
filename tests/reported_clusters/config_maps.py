"""ConfigMaps that are missing, lack a key or have wrong settings."""

from tests.reported_clusters.objects import (
    Thing,
    claim,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    waits,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.admission import grants, rbac_role
from tests.reported_clusters.parts.changes import (
    DAY_BEFORE,
    aged,
    changed,
    long_running,
    marked,
    renewed,
    upgraded,
)
from tests.reported_clusters.parts.pods import (
    BACK_OFF,
    TRY_AGAIN,
    begins,
    beside,
    crashes,
    not_ready,
    unready,
)
from tests.reported_clusters.parts.storage import bound, keeps, mounts, stores
from tests.reported_clusters.parts.workloads import (
    acts_as,
    completed,
    configured,
    detailed,
    equipped,
    from_object,
    healthy,
    named,
    overdue,
    placed,
    probed,
    reading,
    reads,
    variable,
    with_container_fields,
)

DASHBOARDS = {"name": "config-volume", "configMap": {"name": "import-dashboards"}}
UNREADY_ROWS = (
    '{"timestamp": "2026-12-20T07:04:00+00:00", "message": "readiness probe failed",  "status": "401", '
    '"version":"7.5.0" }'
)
ROOT = "policy.runs_as_root_user.rego"
LATEST = "policy.uses_image_tag_latest.rego"


def source(name: str) -> str:
    """Return the configuration of a default data source for dashboards."""
    return f"datasources:\n- name: {name}\n  type: prometheus\n  isDefault: true\n"


def no_key(volume: str, key: str, count: int) -> Thing:
    """Return the event for a volume that needs a key that its ConfigMap lacks."""
    message = (
        f'MountVolume.SetUp failed for volume "{volume}" : configmap references non-existent config '
        f"key: {key}"
    )
    return make_event("FailedMount", message, count)


def files(name: str, kind: str, of: str, *keys: str) -> Thing:
    """Return a volume with these keys of a ConfigMap or Secret as files."""
    items = [{"key": it, "path": it.removeprefix("policy.")} for it in keys]
    if kind == "Secret":
        return {"name": name, "secret": {"secretName": of, "items": items}}
    return {"name": name, "configMap": {"name": of, "items": items}}


def lacks(kind: str, name: str, message: str, count: int = 1) -> Thing:
    """Return a pod whose containers are not created, because a volume's source is missing."""
    volume = from_object(kind, name)
    return pod(
        container("ContainerCreating"),
        volumes=(volume,),
        events=(make_event("FailedMount", message, count),),
    )


REPORTS = (
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/41573",
        "ConfigMap settings",
        workload(
            "forms",
            waits(
                make_event(
                    "FailedMount",
                    'MountVolume.SetUp failed for volume "kubernetes.io/configmap/b690-config" '
                    '(spec.Name: "config") pod "b690" (UID: "b690") with: references non-existent config key',
                    20,
                ),
                volumes=({"name": "config", "configMap": {"name": "settings"}},),
            ),
        ),
    ),
    Collection.LATER.report(
        "istio/istio.io/issues/4715",
        "ConfigMap names",
        workload(
            "names",
            crashes(volumes=(from_object("ConfigMap", "names"),)),
            crashes(volumes=(from_object("ConfigMap", "names"),)),
        ),
        changed("ConfigMap", "names", data={"Corefile": "global:53 { proxy . 10.0.0.7 }"}),
        service("names", {"app": "names"}),
    ),
    Collection.LATER.report(
        "Consensys-Incorporated/quorum-kubernetes/issues/240",
        ("ConfigMap peers", "ConfigMap genesis"),
        workload(
            "first-node",
            waits(
                make_event(
                    "FailedMount",
                    'MountVolume.SetUp failed for volume "peers" : configmap "peers" not found',
                    9,
                ),
                make_event(
                    "FailedMount",
                    'MountVolume.SetUp failed for volume "genesis" : configmap "genesis" not found',
                    9,
                ),
                volumes=(from_object("ConfigMap", "peers"), from_object("ConfigMap", "genesis")),
            ),
            kind="StatefulSet",
        ),
    ),
    Collection.NEWEST.report(
        "kubernetes/kubernetes/issues/31768",
        "ConfigMap warehouse",
        workload(
            "collector",
            waits(
                make_event(
                    "FailedMount",
                    'Unable to mount volumes for pod "collector-2-0_shop(9565)": timeout expired waiting for '
                    'volumes to attach/mount for pod "collector-2-0"/"shop". list of unattached/unmounted '
                    "volumes=[warehouse]",
                    2,
                ),
                make_event(
                    "FailedSync",
                    "Error syncing pod, skipping: timeout expired waiting for volumes to attach/mount for pod "
                    '"collector-2-0"/"shop". list of unattached/unmounted volumes=[warehouse]',
                    2,
                ),
                volumes=(from_object("ConfigMap", "warehouse"),),
            ),
        ),
    ),
    Collection.WORKDAY_KNOWN.report(
        "cloudogu/gitops-playground/issues/32",
        "ConfigMap index",
        workload(
            "site",
            lacks(
                "ConfigMap",
                "index",
                'MountVolume.SetUp failed for volume "index" : configmap "index" not found',
            ),
        ),
    ),
    Collection.WORKDAY_JUDGES.report(
        "stackanetes/stackanetes/issues/48",
        "ConfigMap search-init",
        workload(
            "search-init",
            lacks(
                "ConfigMap",
                "search-init",
                'Unable to mount volumes for pod "search-init-0_shop(0731e1f9)": configmaps "search-init" not found',
                90,
            ),
            kind="Job",
        ),
        marked(other("ConfigMap", "search-init"), namespace="default"),
    ),
    Collection.WORKDAY_JUDGES.report(
        "nginx/kubernetes-ingress/issues/1094",
        "ConfigMap gate",
        detailed(
            workload(
                "gate",
                *(
                    pod(
                        container("CrashLoopBackOff", "back-off", restarts=9, last=(255, "Error")),
                        node=on,
                        events=(TRY_AGAIN,),
                    )
                    for on in ("node-a", "node-b")
                ),
                kind="DaemonSet",
            ),
            args=["-nginx-configmaps=$(POD_NAMESPACE)/gate"],
        ),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "streamnative/charts/issues/111",
        "ConfigMap manager",
        placed(
            workload("manager", crashes(5)),
            containers=reading("manager:2", "configMapRef", "manager"),
        ),
        other("ConfigMap", "manager", data={"REDIRECT_HOST": "", "REDIRECT_PORT": "80"}),
        workload("keeper", pod(container()), kind="StatefulSet"),
        workload("ledgers", pod(container()), kind="StatefulSet"),
        workload("broker", pod(container()), kind="StatefulSet"),
    ),
    Collection.MORNINGS.report(
        "helm/charts/pull/6420",
        "ConfigMap happenings",
        equipped(
            workload("happenings", crashes(2)),
            serviceAccountName="happenings",
            volumes=[from_object("ConfigMap", "happenings")],
        ),
        other("ConfigMap", "happenings", data={"config.json": '{\n  "sink": glog\n}\n'}),
        other("ServiceAccount", "happenings"),
    ),
    Collection.MORNINGS.report(
        "elixir-cloud-aai/cwl-WES/issues/214",
        "ConfigMap runs-settings",
        equipped(
            upgraded(workload("runs", crashes(5))),
            runs={"env": [variable("MONGO_PASSWORD", "secretKeyRef", "documents", "password")]},
            volumes=[
                claim("runs"),
                from_object("Secret", "logins"),
                from_object("ConfigMap", "runs-settings"),
            ],
        ),
        changed("ConfigMap", "runs-settings", data={}),
        aged(other("Secret", "documents")),
        aged(other("Secret", "logins")),
        aged(bound("runs")),
        aged(completed("runs-settings-writer")),
        aged(healthy("documents", "queue")),
    ),
    Collection.MORNINGS.report(
        "knative/eventing-operator/issues/29",
        ("ConfigMap brokers-logging", "ConfigMap brokers-observability"),
        equipped(
            workload("brokers-operator", crashes(5)),
            runs=named(
                CONFIG_LOGGING_NAME="brokers-logging",
                CONFIG_OBSERVABILITY_NAME="brokers-observability",
            ),
            serviceAccountName="brokers-operator",
        ),
        other("ServiceAccount", "brokers-operator"),
    ),
    Collection.MORNINGS.report(
        "bakins/minikube-prometheus-demo/issues/1",
        "ConfigMap measures-settings",
        equipped(
            workload(
                "measures",
                lacks(
                    "ConfigMap",
                    "measures-settings",
                    'MountVolume.SetUp failed for volume "measures-settings" : configmaps "measures-settings" not found',
                    9,
                ),
            ),
            volumes=[
                {"name": "data", "emptyDir": {}},
                from_object("ConfigMap", "measures-settings"),
            ],
        ),
        service("measures", {"app": "measures"}),
        node("node-a"),
    ),
    Collection.EVENINGS.report(
        "k8ssandra/k8ssandra/issues/65",
        "ConfigMap chart-sources",
        configured(
            mounts(workload("charts", crashes(5)), "ConfigMap charts", "ConfigMap chart-sources"),
            "chart-sources",
            **{"shop_first.yaml": source("first"), "shop_second.yaml": source("second")},
        ),
        workload("charts-operator", pod(container())),
        workload("rows-operator", pod(container())),
        workload("repairs", pod(container())),
        workload("repairs-operator", pod(container())),
        completed("repairs-schema"),
        workload("rows", pod(container(), container()), kind="StatefulSet"),
        workload("measures-operator", pod(container())),
        workload("measures", pod(container(), container(restarts=1)), kind="StatefulSet"),
    ),
    Collection.EVENINGS.report(
        "mvisonneau/gitlab-ci-pipelines-exporter/issues/393",
        "ConfigMap pipelines",
        configured(
            reads(
                mounts(
                    workload(
                        "pipelines",
                        unready(
                            1, "Readiness probe failed: HTTP probe failed with statuscode: 503"
                        ),
                    ),
                    "ConfigMap pipelines",
                ),
                "Secret pipelines",
            ),
            "pipelines",
            **{"config.yml": "gitlab:\n  url: https://git.example.com\n"},
        ),
        service("pipelines", {"app": "pipelines"}),
        workload("cache", pod(container()), kind="StatefulSet"),
    ),
    Collection.WEEKDAYS.report(
        "helm/charts/issues/5423",
        "ConfigMap measures",
        configured(
            acts_as(
                mounts(
                    keeps(
                        equipped(
                            workload(
                                "measures",
                                pod(
                                    container(
                                        "CrashLoopBackOff",
                                        "back-off",
                                        restarts=5,
                                        last=(1, "Error"),
                                    ),
                                    beside("reload"),
                                    events=(make_event("BackOff", BACK_OFF, 5),),
                                ),
                            ),
                            {"name": "reload", "image": "reload:1"},
                        ),
                        "measures",
                    ),
                    "ConfigMap measures",
                ),
                "measures",
            ),
            "measures",
            **{
                "prometheus.yml": "scrape_configs:\n- job_name: pods\n  relabel_configs:\n"
                "  - action: replace\n    source_labels:\n    - __meta_kubernetes_pod_name\n"
                "    target_label: kubernetes_pod_namealerting:\n  alertmanagers:\n"
                "  - kubernetes_sd_configs:\n    - role: pod\n",
                "rules": "{}\n",
                "alerts": "{}\n",
            },
        ),
        bound("measures"),
        service("measures", {"app": "measures"}),
    ),
    Collection.WEEKDAYS.report(
        "openshift/managed-cluster-config/pull/1427",
        ("PrometheusRule notices", "ConfigMap measures-rules-0"),
        aged(
            placed(
                workload("measures", crashes(9), crashes(9, on="node-b"), kind="StatefulSet"),
                volumes=[
                    from_object("Secret", "measures"),
                    from_object("ConfigMap", "measures-rules-0"),
                ],
            )
        ),
        changed(
            "PrometheusRule",
            "notices",
            spec={"groups": [{"name": "notices", "rules": []}, {"name": "notices", "rules": []}]},
        ),
        changed(
            "ConfigMap",
            "measures-rules-0",
            data={
                "shop-notices.yaml": "groups:\n- name: notices\n  rules: []\n- name: notices\n  rules: []\n"
            },
        ),
        aged(mounts([], "Secret measures")),
        aged(healthy("upgrades")),
    ),
    Collection.WEEKDAYS.report(
        "mvisonneau/gitlab-ci-pipelines-exporter/issues/238",
        "ConfigMap pipelines",
        configured(
            mounts(
                with_container_fields(
                    workload(
                        "pipelines",
                        unready(
                            12, "Readiness probe failed: HTTP probe failed with statuscode: 503"
                        ),
                    ),
                    args=["--config", "/etc/config.yml"],
                    env=[variable("TOKEN", "secretKeyRef", "pipelines", "token")],
                    livenessProbe=probed("/health/live", 8080),
                    readinessProbe=probed(
                        "/health/ready", 8080, initialDelaySeconds=5, periodSeconds=30
                    ),
                ),
                "ConfigMap pipelines",
            ),
            "pipelines",
            **{
                "config.yml": "gitlab:\n  url: https://code.example.com\nprojects:\n- name: shop/orders\n"
            },
        ),
        mounts([], "Secret pipelines"),
        service("pipelines", {"app": "pipelines"}),
    ),
    Collection.WEEKDAYS.report(
        "jenkinsci/helm-charts/issues/389",
        "ConfigMap builds",
        long_running(
            configured(
                acts_as(
                    mounts(
                        keeps(
                            placed(
                                workload("builds", begins("init", 6), kind="StatefulSet"),
                                initContainers=[
                                    {
                                        "name": "init",
                                        "image": "builds:2",
                                        "command": ["sh", "/var/builds_config/apply_config.sh"],
                                    }
                                ],
                            ),
                            "builds",
                        ),
                        "ConfigMap builds",
                        "Secret builds-login",
                    ),
                    "builds",
                ),
                "builds",
                **{
                    "apply_config.sh": 'echo "download plugins"\nplugin-cli --plugin-file plugins.txt\n',
                    "plugins.txt": "kubernetes:1.29.2\nworkflow-aggregator:2.6\ngit:4.7.1\n"
                    "configuration-as-code:1.47\n",
                },
            )
        ),
        aged(bound("builds")),
        aged(service("builds", {"app": "builds"})),
    ),
    Collection.AUTUMN.report(
        "cuishuaigit/k8s-monitor/issues/2",
        "ConfigMap import-dashboards",
        placed(
            workload(
                "import-dashboards",
                waits(
                    make_event(
                        "FailedMount",
                        'MountVolume.SetUp failed for volume "config-volume" : configmap "import-dashboards" not '
                        "found",
                        9,
                    ),
                ),
                kind="Job",
            ),
            volumes=[DASHBOARDS],
        ),
        keeps(mounts(workload("charts", pod(container())), "ConfigMap charts"), "charts"),
        bound("charts"),
        service("charts", {"app": "charts"}, 1),
    ),
    Collection.AUTUMN.report(
        "haproxytech/kubernetes-ingress/issues/289",
        ("DaemonSet gate", "ConfigMap gate-settings"),
        with_container_fields(
            acts_as(workload("gate", crashes(5), kind="DaemonSet"), "gate"),
            args=["--configmap=shop/gate-settings", "--default-backend-service=shop/not-found"],
            livenessProbe=probed("/healthz", 1042),
            resources={"requests": {"cpu": "500m", "memory": "50Mi"}},
        ),
        rbac_role(
            "ClusterRole", "gate", "", ["configmaps", "services", "pods"], "get", "list", "watch"
        ),
        grants("ClusterRoleBinding", "gate", "gate", "gate"),
        other("ConfigMap", "gate"),
        healthy("not-found"),
        service("not-found", {"app": "not-found"}, 1),
        service("gate", {"app": "gate"}),
    ),
    Collection.SOLSTICE.report(
        "elastic/cloud-on-k8s/pull/2208",
        ("ConfigMap search-scripts", "StatefulSet search-operator"),
        aged(
            mounts(
                stores(
                    with_container_fields(
                        placed(
                            workload(
                                "search",
                                *(not_ready(UNREADY_ROWS, 30, f"node-{it}") for it in "abc"),
                                kind="StatefulSet",
                            ),
                            volumes=[from_object("ConfigMap", "search-scripts")],
                        ),
                        readinessProbe={"exec": {"command": ["bash", "-c", "/scripts/ready.sh"]}},
                    )
                ),
                "Secret search-config",
                "Secret search-certificates",
                "Secret search-users",
                "ConfigMap search-hosts",
            )
        ),
        *(aged(bound(f"data-search-{it}")) for it in range(3)),
        changed("ConfigMap", "search-scripts"),
        upgraded(healthy("search-operator", kind="StatefulSet")),
        service("search", {"app": "search"}),
    ),
    Collection.TUESDAY.report(
        "aquasecurity/starboard/issues/509",
        ("ConfigMap policies", "Job scan"),
        acts_as(
            placed(
                workload("scan", waits(no_key("policies", ROOT, 8)), kind="Job"),
                volumes=[files("policies", "ConfigMap", "policies", LATEST, ROOT)],
            ),
            "scan-operator",
        ),
        renewed(
            other("ConfigMap", "policies", data={LATEST: "package main"}),
            "kubectl-edit",
            DAY_BEFORE,
            "2026-12-20T07:00:03Z",
        ),
        healthy("scan-operator"),
    ),
    Collection.TUESDAY.report(
        "JiRaska/open-bank-oss/pull/4580",
        "Deployment papers",
        overdue(
            placed(
                workload(
                    "papers",
                    pod(
                        container("ContainerCreating"),
                        container("ContainerCreating") | {"name": "proxy"},
                        events=(no_key("message-override", "keystore.p12", 173),),
                    ),
                ),
                volumes=[
                    files("signing-keystore", "Secret", "papers-signing", "keystore.p12"),
                    files(
                        "message-override", "ConfigMap", "papers-message-override", "keystore.p12"
                    ),
                ],
            )
        ),
        other("Secret", "papers-signing", data={"keystore.p12": ""}),
        other(
            "ConfigMap",
            "papers-message-override",
            data={"override.properties": "mp.messaging.incoming.group.id=papers"},
        ),
        healthy("payments", "accounts"),
        service("papers", {"app": "papers"}),
    ),
)
