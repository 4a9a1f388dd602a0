"""Clusters in which a workload fails because of a dependency or the dependency's creator.

Each is paired with a similar cluster in which the dependency is not the cause.
"""

from tests.made_up_clusters.silent_helpers import OPERATOR, WATCHES, acts_as
from tests.reported_clusters.objects import (
    Thing,
    container,
    make_event,
    other,
    pod,
    report,
    service,
    waits,
    workload,
)
from tests.reported_clusters.parts.admission import rbac_role, webhook
from tests.reported_clusters.parts.changes import DAY_BEFORE, aged, calmly, long_running
from tests.reported_clusters.parts.pods import crashes
from tests.reported_clusters.parts.storage import bound, keeps
from tests.reported_clusters.parts.workloads import stopped, with_container_fields

KEEPER = rbac_role("ClusterRole", "keeper", "", ["pods"], *WATCHES)


def binds(**subject: str) -> list[Thing]:
    """Return a ClusterRoleBinding for ``subject``."""
    to = {"kind": "ClusterRole", "name": "keeper"}
    return other("ClusterRoleBinding", "keeper", roleRef=to, subjects=[subject])


PERMISSION_CASES = (
    report(
        "a binding for the whole cluster names an account of no namespace",
        "ClusterRoleBinding keeper",
        *(OPERATOR, KEEPER, binds(kind="ServiceAccount", name="keeper")),
    ),
    report(
        "a binding names a group that the account is in",
        "Deployment keeper",
        *(OPERATOR, KEEPER, binds(kind="Group", name="system:serviceaccounts:shop")),
    ),
)
UNANSWERED = make_event(
    "FailedCreate",
    'Internal error occurred: failed calling webhook "gate.example.com": failed to call webhook: Post '
    '"https://gate.shop.svc:443/review?timeout=10s": no endpoints available for service "gate"',
    9,
)
NO_ACCOUNT = make_event(
    "FailedCreate",
    'pods "gate-2-" is forbidden: error looking up service account shop/gate: serviceaccount "gate" not found',
    9,
)


def asks(*gate: list[Thing]) -> tuple[list[Thing], ...]:
    """Return a workload whose pods must pass an admission webhook."""
    hook = (*service("gate", {"app": "gate"}), *webhook("gate"))
    return (workload("orders", events=(UNANSWERED,)), list(hook), *gate)


WEBHOOKS = (
    report(
        "who has to be asked was scaled to nothing",
        "Deployment gate",
        *asks(stopped("gate")),
    ),
    report(
        "who has to be asked has no account",
        "ServiceAccount gate",
        *asks(workload("gate", events=(NO_ACCOUNT,))),
    ),
    report(
        "who has to be asked would have to be asked for his own pods",
        "MutatingWebhookConfiguration gate",
        *asks(workload("gate", events=(UNANSWERED,))),
    ),
)


def asks_rows() -> list[Thing]:
    """Return a crashing workload that refers to its database by name."""
    variables = [{"name": "STORE", "value": "rows:5432"}]
    made = with_container_fields(workload("orders", crashes(9)), env=variables)
    return [*made, *service("rows", {"app": "rows"}, 1)]


def stores(*, lasts: bool, image: str = "postgres:16") -> list[Thing]:
    """Return a day-old database with a new pod."""
    made = long_running(with_container_fields(workload("rows", pod(container())), image=image))
    return [*keeps(made, "data"), *aged(bound("data"))] if lasts else made


def installed_over(settings: list[Thing]) -> tuple[list[Thing], ...]:
    """Return a workload and its database, reinstalled over the previous day's data."""
    made = keeps(workload("rows", pod(container()), kind="StatefulSet"), "data")
    word = {"name": "WORD", "valueFrom": {"secretKeyRef": {"name": "rows", "key": "word"}}}
    return asks_rows(), with_container_fields(made, env=[word]), aged(bound("data")), settings


STORES = (
    report(
        "a password is new, and the data of its database old",
        "PersistentVolumeClaim data",
        *installed_over(other("Secret", "rows")),
    ),
    report(
        "a password is as old as the data of its database",
        "Deployment orders",
        *installed_over(aged(other("Secret", "rows"))),
    ),
    report(
        "a database has lost its data with its last pod",
        "Deployment rows",
        *(long_running(asks_rows()), stores(lasts=False)),
    ),
    report(
        "a database has a new pod, and its old data",
        "Deployment orders",
        *(long_running(asks_rows()), stores(lasts=True)),
    ),
    report(
        "a cache has a new pod",
        "Deployment orders",
        *(long_running(asks_rows()), stores(lasts=False, image="redis:7")),
    ),
)


def by_somebody_else(kind: str) -> list[Thing]:
    """Return a crash-looping pod that is owned by a custom resource."""
    made = workload("rows", crashes(9), kind=kind)
    return [it for it in made if it["kind"] == "Pod"]


GATED = pod(
    container(),
    status={
        "conditions": [{"type": "Ready", "status": "False", "reason": "ReadinessGatesNotReady"}]
    },
)
MAKERS = (
    report(
        "a program calls a pod that an operator has made",
        "Cluster rows",
        *(asks_rows()[:-2], service("rows", {"app": "rows"}), by_somebody_else("Cluster")),
    ),
    report(
        "a pod works, and waits for a balancer to say so",
        "Deployment orders",
        *(workload("orders", GATED), service("orders", {"app": "orders"})),
    ),
)
ENDS = [*workload("orders", crashes(9)), *service("orders", {"app": "orders"})]
FAILED = pod(container(ended=(1, "Error")), status={"phase": "Failed"})


def long_ago(made: list[Thing]) -> list[Thing]:
    """Return the remains of a Job that failed the day before."""
    end = {"exitCode": 1, "reason": "Error", "startedAt": DAY_BEFORE, "finishedAt": DAY_BEFORE}
    gone = container() | {"state": {"terminated": end}, "ready": False}
    for it in aged(made):
        if it["kind"] == "Pod":
            it["status"] = it["status"] | {"containerStatuses": [gone]}
    return made


JOBS = (
    report(
        "a program ends, and a Job that should have made its tables has failed",
        "Job orders-migrate",
        *(ENDS, workload("orders-migrate", FAILED, kind="Job")),
    ),
    report(
        "a program ends, and such a Job failed the day before",
        "Deployment orders",
        *(ENDS, long_ago(workload("orders-migrate", FAILED, kind="Job"))),
    ),
    report(
        "a new release has no image, and any Job failed the day before",
        "Deployment orders",
        workload("orders", pod(container("ImagePullBackOff")), old=(pod(container()),)),
        long_ago(workload("words", FAILED, kind="Job")),
    ),
    report(
        "a program ends, and a Job that tries it fails, too",
        "Deployment orders",
        *(ENDS, workload("orders-test", FAILED, kind="Job")),
    ),
)


def topics(status: str) -> list[Thing]:
    """Return a custom resource."""
    condition = {"type": "NotReady", "status": status, "reason": "UnsupportedVersion"}
    return other("Kafka", "topics", status={"conditions": [condition]})


READS_TOPICS = with_container_fields(
    workload("orders", crashes(9)), env=[{"name": "TOPICS", "value": "topics-kafka:9092"}]
)
CUSTOMS = (
    report(
        "the Service is there",
        "Deployment orders",
        *(READS_TOPICS, topics("True"), service("topics-kafka", {}, 1)),
    ),
    report(
        "a Service is missing, and an operator ends",
        "Deployment topics-operator",
        *(READS_TOPICS, topics("False"), workload("topics-operator", crashes(9))),
    ),
)
NO_METRICS = other(
    "HorizontalPodAutoscaler",
    "keeper",
    make_event("FailedGetResourceMetric", "no metrics returned from resource metrics API", 60),
    spec={"scaleTargetRef": {"kind": "Deployment", "name": "keeper"}},
    status={"conditions": [{"type": "ScalingActive", "status": "False"}]},
)
NO_SECRET = make_event(
    "FailedMount", 'MountVolume.SetUp failed for volume "x" : secret "keeper" not found', 9
)
BESIDE = (
    report(
        "an autoscaler without metrics has the name of a Secret that is missing",
        "Secret keeper",
        *(workload("keeper", waits(NO_SECRET)), NO_METRICS),
    ),
    report(
        "an autoscaler has no metrics, and a binding gives nothing to a program that runs",
        "ClusterRoleBinding keeper",
        acts_as("keeper", workload("keeper", pod(container()))),
        *(KEEPER, binds(kind="ServiceAccount", name="keeper"), NO_METRICS),
    ),
    report(
        "an Ingress leads to a Service that looks for what nothing has",
        "Service entry",
        *(workload("orders", pod(container())), workload("carts", pod(container()))),
        service("entry", {"app": "orders-web"}),
        other("Ingress", "orders", spec={"rules": [{"backend": {"serviceName": "entry"}}]}),
    ),
)
CALLERS = PERMISSION_CASES + WEBHOOKS + STORES + MAKERS + JOBS + CUSTOMS + BESIDE
CALM = report(
    "",
    "",
    workload("orders", pod(container())),
    calmly(other("Ingress", "orders", make_event("Sync", "Scheduled for sync", 5)), "Sync"),
)
"""The object that routes to the pods repeatedly reports normal events."""
