"""Containers that are OOM-killed."""

from typing import Any

from tests.reported_clusters.objects import (
    Thing,
    claim,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.admission import admission_hook, quota
from tests.reported_clusters.parts.changes import filled, marked
from tests.reported_clusters.parts.nodes import LOST
from tests.reported_clusters.parts.pods import (
    BACK_OFF,
    BACKED_OFF,
    TRY_AGAIN,
    beside,
    crashes,
    left_behind,
    long_looping,
)
from tests.reported_clusters.parts.storage import bound, keeps, mounts, stores
from tests.reported_clusters.parts.workloads import (
    acts_as,
    equipped,
    healthy,
    mounted,
    probed,
    variable,
    with_container_fields,
)

KILLED = (137, "OOMKilled")
UNKNOWN_AUTHORITY = (
    "Helm install failed for release shop/site with chart site@1.4.0: Internal error occurred: failed calling webhook "
    '"gate.example.com": failed to call webhook: Post "https://gate.shop.svc:443/networking/v1/ingresses?timeout=10s": '
    "tls: failed to verify certificate: x509: certificate signed by unknown authority"
)


def too_small(name: str) -> list[Thing]:
    """Return a web server with enough memory to start but not to do its work."""
    return with_container_fields(
        workload(
            name,
            *(crashes(12, KILLED, on=f"node-{on}") for on in "aaaabbbb"),
            *(left_behind(f"node-{on}") for on in "cd"),
            replicas=8,
        ),
        resources={"limits": {"memory": "32Mi"}, "requests": {"memory": "32Mi"}},
    )


def killed(restarts: int, on: str = "node-a") -> Thing:
    """Return a pod that has restarted after an OOM kill."""
    return pod(container(restarts=restarts, last=(137, "OOMKilled")), node=on)


def backups(restarts: int, limit: str) -> list[Thing]:
    """Return a cluster backup tool that has exceeded its memory limit."""
    made = mounts(
        acts_as(workload("backups", killed(restarts)), "backups"), "Secret cloud-credentials"
    )
    return with_container_fields(
        made,
        resources={
            "limits": {"cpu": "1", "memory": limit},
            "requests": {"cpu": "500m", "memory": "128Mi"},
        },
        volumeMounts=mounted(cloud_credentials="/credentials"),
    )


def injector(restarts: int) -> list[Thing]:
    """Return a certificate injector whose memory limit is too low."""
    memory = {"memory": "128Mi"}
    made = acts_as(workload("injector", crashes(restarts, KILLED)), "injector")
    return with_container_fields(made, resources={"requests": memory, "limits": memory})


def limited(memory: str, requested: str) -> dict[str, Any]:
    """Return the container fields for a memory limit and a lower request."""
    return {"limits": {"memory": memory}, "requests": {"memory": requested}}


def operator(name: str, memory: str, restarts: int, *others: Thing) -> list[Thing]:
    """Return an operator that has been OOM-killed ``restarts`` times."""
    made = workload(name, pod(container(restarts=restarts, last=KILLED), *others))
    return acts_as(with_container_fields(made, resources=limited(memory, "20Mi")), name)


REPORTS = (
    Collection.FIRST.report(
        "AliyunContainerService/kube-eventer/issues/285",
        "Deployment report",
        workload("report", long_looping(3, (1, "OOMKilled"))),
    ),
    Collection.FIRST.report(
        "k8sgpt-ai/k8sgpt/pull/792",
        "Deployment policy",
        workload(
            "policy",
            pod(
                container("CrashLoopBackOff", "back-off 5m0s", restarts=9, last=KILLED),
                container("CrashLoopBackOff", "back-off 5m0s", restarts=9, last=KILLED),
                events=(BACKED_OFF,),
            ),
        ),
    ),
    Collection.FIRST.report(
        "gimlet-io/gimlet/issues/649",
        "Deployment board",
        workload("board", pod(container(restarts=1, last=KILLED))),
    ),
    Collection.LATER.report(
        "Kong/gateway-operator/issues/285",
        "Deployment gateways",
        workload(
            "gateways",
            pod(container(restarts=2, last=KILLED, ended=KILLED), container()),
        ),
        workload(
            "unpack",
            pod(container(ended=(0, "Completed")), status={"phase": "Succeeded"}),
            kind="Job",
        ),
    ),
    Collection.LATER.report(
        "operator-framework/operator-sdk-samples/issues/156",
        "Deployment caches",
        workload("caches", pod(container(restarts=1, last=KILLED))),
    ),
    Collection.NEWEST.report(
        "hmcts/cnp-flux-config/pull/28772",
        "Deployment appeals",
        workload("appeals", pod(container(restarts=4, last=KILLED, ended=KILLED))),
    ),
    Collection.NEWEST.report(
        "Azure/azure-service-operator/issues/298",
        "Deployment clouds",
        workload("clouds", pod(container(restarts=1, last=KILLED))),
    ),
    Collection.NEWEST.report(
        "google/osv.dev/pull/5056",
        "StatefulSet states",
        workload("states", pod(container(restarts=1, last=KILLED)), kind="StatefulSet"),
    ),
    Collection.WORKDAY_KNOWN.report(
        "redhat-developer/rh-che/pull/954",
        "Deployment workshops",
        workload("workshops", pod(container(restarts=2, last=KILLED))),
    ),
    Collection.WORKDAY_JUDGES.report(
        "medik8s/poison-pill/pull/35",
        "DaemonSet watcher",
        workload(
            "watcher",
            pod(
                container("CrashLoopBackOff", "back-off", restarts=1, last=KILLED),
                events=(TRY_AGAIN,),
            ),
            kind="DaemonSet",
        ),
    ),
    Collection.WORKDAY_JUDGES.report(
        "coreos/coreos-kubernetes/issues/358",
        ("Deployment meter", "Deployment measures"),
        workload("meter", pod(container(restarts=40, last=KILLED))),
        workload("measures", pod(container(restarts=40, last=KILLED))),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "kyma-project/kyma/pull/12919",
        ("Deployment states", "Deployment measures-operator"),
        workload("states", crashes(6, KILLED)),
        workload("measures-operator", crashes(6, KILLED)),
    ),
    Collection.MORNINGS.report(
        "starburstdata/starburst-terraform/pull/1",
        "Deployment scaler",
        equipped(
            workload("scaler", pod(container(restarts=5, last=KILLED, ended=KILLED))),
            runs={
                "resources": {
                    "limits": {"cpu": "100m", "memory": "300Mi"},
                    "requests": {"cpu": "100m", "memory": "300Mi"},
                },
                "livenessProbe": probed("/health-check", 8085),
            },
            serviceAccountName="scaler",
        ),
        other("ServiceAccount", "scaler"),
    ),
    Collection.MORNINGS.report(
        "Azure/azure-databricks-operator/issues/62",
        "Deployment notebooks-operator",
        workload("notebooks-operator", pod(container(restarts=1, last=KILLED))),
    ),
    Collection.EVENINGS.report(
        "alexjustesen/speedtest-tracker/issues/2249",
        "Deployment speeds",
        filled(
            keeps(
                with_container_fields(
                    workload("speeds", pod(container(restarts=9, last=KILLED))),
                    resources={"limits": {"memory": "128Mi"}},
                ),
                "speeds",
            ),
            "spec",
            strategy={"type": "Recreate"},
        ),
        bound("speeds"),
    ),
    Collection.EVENINGS.report(
        "elastisys/compliantkubernetes-apps/issues/454",
        "StatefulSet measures",
        with_container_fields(
            mounts(
                workload(
                    "measures",
                    pod(
                        container("CrashLoopBackOff", "back-off", restarts=7, last=KILLED),
                        volumes=(claim("data-measures-0"),),
                        events=(make_event("BackOff", "Back-off restarting failed container", 30),),
                    ),
                    kind="StatefulSet",
                ),
                "Secret measures",
                "ConfigMap measures-rules",
            ),
            resources={"limits": {"memory": "2Gi"}},
        ),
        bound("data-measures-0"),
        workload("certificates", pod(container(), node="node-b")),
        workload("injector", pod(container(restarts=1), node="node-b")),
        workload("review", pod(container(), node="node-c")),
        *(node(name) for name in ("master", "node-a", "node-b", "node-c")),
    ),
    Collection.WEEKDAYS.report(
        "ManageIQ/manageiq/pull/21174",
        "Deployment worker",
        with_container_fields(
            workload("worker", pod(container(restarts=1, last=KILLED))),
            env=[
                variable("DATABASE_PASSWORD", "secretKeyRef", "rows", "password"),
                variable("ENCRYPTION_KEY", "secretKeyRef", "keys", "encryption-key"),
            ],
            resources={"limits": {"memory": "500Mi"}},
        ),
        healthy("planner", "rows"),
        mounts([], "Secret rows", "Secret keys"),
    ),
    Collection.WEEKDAYS.report(
        "samba-in-kubernetes/samba-operator/issues/56",
        "Deployment shares",
        equipped(
            workload(
                "shares",
                pod(
                    container(restarts=2, last=KILLED, ended=KILLED),
                    beside("proxy"),
                    events=(make_event("BackOff", BACK_OFF, 4),),
                ),
            ),
            {"name": "proxy", "image": "proxy:1"},
            runs={
                "resources": {
                    "limits": {"cpu": "100m", "memory": "30Mi"},
                    "requests": {"cpu": "100m", "memory": "20Mi"},
                }
            },
        ),
    ),
    Collection.AUTUMN.report(
        "GoogleCloudPlatform/click-to-deploy/issues/265",
        "StatefulSet measures",
        with_container_fields(
            mounts(
                acts_as(
                    stores(
                        workload(
                            "measures",
                            pod(container(restarts=5, last=KILLED, ended=KILLED)),
                            crashes(5, KILLED),
                            kind="StatefulSet",
                        )
                    ),
                    "measures",
                ),
                "ConfigMap measures",
            ),
            resources={
                "limits": {"cpu": "200m", "memory": "1000Mi"},
                "requests": {"cpu": "100m", "memory": "500Mi"},
            },
        ),
        bound("data-measures-0"),
        bound("data-measures-1"),
        service("measures", {"app": "measures"}),
        healthy("objects"),
        healthy("alerts", "charts", kind="StatefulSet"),
        healthy("node-measures", kind="DaemonSet"),
    ),
    Collection.AUTUMN.report(
        "kubernetes/kubernetes/issues/24276",
        ("Deployment pages", "Deployment forms"),
        too_small("pages"),
        too_small("forms"),
        quota("space", {"limits.memory": "1Gi"}, {"limits.memory": "512Mi"}),
        node("node-a"),
        node("node-b"),
        node("node-c", **LOST),
        node("node-d", **LOST),
    ),
    Collection.SOLSTICE.report(
        "hwameistor/hwameistor-operator/issues/229",
        "Deployment disks-operator",
        with_container_fields(
            acts_as(workload("disks-operator", crashes(8, KILLED)), "disks-operator"),
            resources=limited("100Mi", "100Mi"),
        ),
    ),
    Collection.SOLSTICE.report(
        "mariadb-operator/mariadb-operator-helm/issues/6",
        ("Deployment rows-manager", "Subscription rows"),
        with_container_fields(
            acts_as(
                workload(
                    "rows-manager",
                    pod(
                        container("CrashLoopBackOff", "back-off", restarts=6, last=KILLED),
                        container() | {"name": "proxy"},
                        events=(make_event("BackOff", "Back-off restarting failed container", 12),),
                    ),
                ),
                "rows-manager",
            ),
            resources=limited("128Mi", "64Mi"),
        ),
        other(
            "Subscription",
            "rows",
            apiVersion="operators.coreos.com/v1alpha1",
            spec={"name": "rows", "channel": "alpha", "source": "community-operators"},
        ),
    ),
    Collection.MIDNIGHT.report(
        "sentry-kubernetes/charts/issues/1351",
        "StatefulSet topics",
        with_container_fields(
            stores(
                mounts(
                    acts_as(
                        workload("topics", *(killed(3) for _ in range(3)), kind="StatefulSet"),
                        "topics",
                    ),
                    "ConfigMap topics",
                )
            ),
            env=[{"name": "KAFKA_HEAP_OPTS", "value": "-Xmx1024m -Xms1024m"}],
            resources={
                "limits": {"cpu": "750m", "memory": "768Mi"},
                "requests": {"cpu": "500m", "memory": "512Mi"},
            },
        ),
        *(bound(f"data-topics-{number}") for number in range(3)),
        service("topics", {"app": "topics"}, 3),
        healthy("site", "worker"),
    ),
    Collection.MIDNIGHT.report(
        "aws-samples/appmod-blueprints/pull/663",
        "Deployment injector",
        injector(6),
        healthy("certificates", "certificate-judge"),
    ),
    Collection.MIDNIGHT.report(
        "cozystack/cozystack/pull/3199",
        "Deployment injector",
        injector(9),
        healthy("certificates", "certificate-judge", "gate"),
        service("gate", {"app": "gate"}, 1),
        other("Secret", "gate-certificate"),
        marked(
            admission_hook(
                "ValidatingWebhookConfiguration",
                "gate",
                "gate",
                "/networking/v1/ingresses",
                rules=[
                    {
                        "apiGroups": ["networking.k8s.io"],
                        "operations": ["CREATE", "UPDATE"],
                        "resources": ["ingresses"],
                    }
                ],
            ),
            annotations={"cert-manager.io/inject-ca-from": "shop/gate-certificate"},
        ),
        other("HelmRelease", "site", make_event("InstallFailed", UNKNOWN_AUTHORITY, 4)),
    ),
    Collection.TUESDAY.report(
        "openshift-kni/cluster-group-upgrades-operator/pull/71",
        "Deployment upgrades-operator",
        operator("upgrades-operator", "30Mi", 4, beside("proxy")),
    ),
    Collection.TUESDAY.report(
        "vertica/vertica-kubernetes/pull/58",
        "Deployment rows-operator",
        operator("rows-operator", "250Mi", 1),
        healthy("rows", kind="StatefulSet", pods=3),
    ),
    Collection.FRIDAY.report(
        "velero-io/velero/issues/6455",
        "Deployment backups",
        backups(3, "512Mi"),
    ),
    Collection.FRIDAY.report(
        "openshift/oadp-operator/pull/88",
        "Deployment backups",
        backups(4, "256Mi"),
        healthy("backup-operator"),
        healthy("volume-backups", kind="DaemonSet"),
    ),
)
