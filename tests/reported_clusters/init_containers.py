"""Init containers that fail or wait for ever."""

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
from tests.reported_clusters.parts.changes import aged, upgraded
from tests.reported_clusters.parts.pods import BACKED_OFF, FAILED, TRY_AGAIN, begins, starting
from tests.reported_clusters.parts.storage import bound, mounts
from tests.reported_clusters.parts.workloads import (
    acts_as,
    detailed,
    equipped,
    from_object,
    healthy,
    placed,
    run_by,
    stopped,
)

STARTING = container("PodInitializing")
RULED = container(ended=(0, "Completed")) | {"name": "rules"}
WAITS_FOR_SOLVER = "until nslookup solver.shop; do echo waiting for solver; sleep 1; done;"
WAITS_FOR_JOB = {"name": "await-migrations", "image": "await:2", "args": ["job", "migrations"]}
WAITS_FOR_GATE = "until nc -z gate-admin.entry.svc.cluster.local 9180 ; do echo waiting for gate-admin; sleep 2; done;"


def awaits_proxy(name: str, *secrets: str, beside: int = 1) -> list[Thing]:
    """Return a service mesh component whose proxy does not start and blocks later containers."""
    others = (STARTING | {"name": f"app-{number}"} for number in range(beside))
    made = workload(name, pod(STARTING | {"name": "proxy"}, *others, first=RULED))
    return acts_as(mounts(made, *(f"Secret {it}" for it in secrets)), name)


REPORTS = (
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/94216",
        "Deployment gateway",
        workload(
            "gateway",
            pod(
                container("PodInitializing"),
                first=container("CrashLoopBackOff", restarts=16, last=FAILED),
                events=(BACKED_OFF,),
            ),
        ),
    ),
    Collection.WORKDAY_KNOWN.report(
        "PrivateBin/helm-chart/issues/54",
        "StatefulSet notes",
        detailed(
            workload(
                "notes",
                starting(
                    container("CrashLoopBackOff", "back-off", restarts=1, last=(1, "Error")),
                    TRY_AGAIN,
                    volumes=(from_object("ConfigMap", "notes"),),
                ),
                kind="StatefulSet",
            ),
            template={
                "initContainers": [
                    {"name": "rights", "command": ["chown", "-R", "65534:82", "/srv/cfg"]}
                ]
            },
        ),
        other("ConfigMap", "notes"),
    ),
    Collection.WORKDAY_KNOWN.report(
        "GoogleCloudPlatform/cloud-sql-proxy/issues/146",
        "Deployment site",
        detailed(
            workload(
                "site",
                starting(container(ready=False), volumes=(from_object("Secret", "rows-login"),)),
            ),
            template={"initContainers": [{"name": "rows-proxy", "command": ["/rows_proxy"]}]},
        ),
        other("Secret", "rows-login"),
    ),
    Collection.WORKDAY_JUDGES.report(
        "orbstack/orbstack/issues/1520",
        "StatefulSet rows",
        detailed(
            workload(
                "rows",
                pod(
                    container("PodInitializing"),
                    container("PodInitializing"),
                    status={
                        "initContainerStatuses": [
                            container(ended=(0, "Completed"), ready=True),
                            container(ended=(0, "Completed"), ready=True),
                            container(ready=False),
                        ]
                    },
                ),
                kind="StatefulSet",
            ),
            template={
                "initContainers": [
                    {"name": "rights"},
                    {"name": "settings"},
                    {"name": "start", "resources": {"limits": {"cpu": "100m", "memory": "25Mi"}}},
                ]
            },
        ),
    ),
    Collection.MORNINGS.report(
        "rook/rook/issues/13137",
        tuple(f"Deployment blocks-{number}" for number in range(3)),
        *(
            equipped(
                upgraded(workload(f"blocks-{number}", begins("activate", 5))),
                initContainers=[{"name": "activate", "image": "blocks:17.2.7"}],
                runs={"image": "blocks:17.2.7"},
                serviceAccountName="blocks",
                volumes=[from_object("ConfigMap", "blocks-override")],
            )
            for number in range(3)
        ),
        other("ConfigMap", "blocks-override", data={"config": ""}),
        other("ServiceAccount", "blocks"),
        healthy("monitor-a", "monitor-b", "monitor-c", "blocks-manager", "blocks-operator"),
    ),
    Collection.MORNINGS.report(
        "reportportal/kubernetes/issues/539",
        ("Job migrations", "Deployment api", "Deployment accounts", "Deployment sweeps"),
        *(
            equipped(
                workload(name, begins("await-migrations", restarts)), initContainers=[WAITS_FOR_JOB]
            )
            for name, restarts in (("api", 30), ("accounts", 876), ("sweeps", 903))
        ),
        healthy("index", "panel"),
        healthy("analyzer", kind="StatefulSet"),
        healthy("search", kind="StatefulSet", pods=3),
    ),
    Collection.AFTERNOONS.report(
        "goharbor/harbor-helm/pull/974",
        "StatefulSet rows",
        placed(
            workload(
                "rows",
                pod(
                    container("CrashLoopBackOff", "back-off", restarts=6, last=(1, "Error")),
                    first=container(ended=(0, "Completed"), ready=True),
                    events=(make_event("BackOff", "Back-off restarting failed container", 6),),
                ),
                kind="StatefulSet",
            ),
            initContainers=[
                {"name": "rights", "args": ["-c", "chmod 700 /var/lib/postgresql/data/pgdata"]}
            ],
            containers=run_by("rows", envFrom=[{"secretRef": {"name": "rows"}}]),
            volumes=[claim("data-rows-0")],
        ),
        aged(other("Secret", "rows")),
        aged(bound("data-rows-0")),
        service("rows", {"app": "rows"}),
        node("node-a"),
    ),
    Collection.WEEKDAYS.report(
        "apache/apisix-helm-chart/issues/240",
        ("Deployment gate-controller", "Service gate-admin"),
        placed(
            acts_as(
                mounts(
                    workload(
                        "gate-controller",
                        starting(container(ready=False) | {"name": "wait-gate-admin"}),
                    ),
                    "ConfigMap gate-controller",
                ),
                "gate-controller",
            ),
            initContainers=[
                {
                    "name": "wait-gate-admin",
                    "image": "busybox:1.28",
                    "command": ["sh", "-c", WAITS_FOR_GATE],
                }
            ],
        ),
        service("gate-controller", {"app": "gate-controller"}),
    ),
    Collection.HOLIDAYS.report(
        "linkerd/linkerd2/issues/7251",
        "Deployment names",
        awaits_proxy("destinations", "profiles-tls", "policies-tls", beside=3),
        awaits_proxy("injector", "injector-tls"),
        acts_as(
            workload(
                "identities",
                pod(
                    container(),
                    STARTING | {"name": "proxy"},
                    first=RULED,
                    status={"phase": "Pending"},
                ),
            ),
            "identities",
        ),
        stopped("names"),
        service("names", {"app": "names"}),
        node("node-a"),
    ),
    Collection.MONDAY.report(
        "kubernetes-retired/poseidon/issues/125",
        "Deployment placer",
        acts_as(
            placed(
                workload("placer", starting(container(ready=False) | {"name": "wait-for-solver"})),
                initContainers=[
                    {"name": "wait-for-solver", "command": ["sh", "-c", WAITS_FOR_SOLVER]}
                ],
            ),
            "placer",
        ),
        healthy("solver", "names"),
        service("placer", {"app": "placer"}),
        service("solver", {"app": "solver"}, 1),
        service("names", {"app": "names"}, 1),
    ),
)
