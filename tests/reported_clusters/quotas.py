"""Quotas and limit ranges that block the creation of pods."""

from tests.reported_clusters.objects import (
    Thing,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.admission import not_created, quota
from tests.reported_clusters.parts.changes import filled, upgraded
from tests.reported_clusters.parts.workloads import (
    acts_as,
    healthy,
    placed,
    replaces,
    run_by,
    with_container_fields,
)

BEYOND = (
    'persistentvolumeclaims "data-rows-0" is forbidden: exceeded quota: space, requested: requests.storage=8Gi, '
    "used: requests.storage=0, limited: requests.storage=5Gi"
)
NO_LIMITS = (
    'Error creating: pods "gate-types-1-6nxxb" is forbidden: failed quota: space: must specify limits.cpu for: types; '
    "limits.memory for: types; requests.cpu for: types; requests.memory for: types"
)
SIZE = {"cpu": "1", "memory": "1Gi"}
SPACE = {"limits.cpu": "4", "limits.memory": "8Gi", "requests.cpu": "4", "requests.memory": "8Gi"}
USED = {"limits.cpu": "1", "limits.memory": "1Gi", "requests.cpu": "1", "requests.memory": "1Gi"}


def beyond(name: str, requested: str, used: str, limited: str, count: int = 1) -> Thing:
    """Return the event for pods rejected because the quota is exhausted."""
    message = (
        f'Error creating: pods "{name}-2-w2tz8" is forbidden: exceeded quota: space, requested: {requested}, '
        f"used: {used}, limited: {limited}"
    )
    return make_event("FailedCreate", message, count)


def crowded(name: str, *old: Thing) -> list[Thing]:
    """Return a Deployment whose new release does not fit in the quota next to the old one."""
    requested = "limits.cpu=1,limits.memory=3840Mi"
    used = "limits.cpu=10300m,limits.memory=39552Mi"
    refused = beyond(name, requested, used, "limits.cpu=11,limits.memory=42240Mi", 15)
    made = replaces(workload(name, old=old, events=(refused,), replicas=len(old)))
    return with_container_fields(made, resources={"limits": {"cpu": "1", "memory": "3840Mi"}})


def held_up(name: str, *old: Thing) -> list[Thing]:
    """Return a Deployment whose first new pod is rejected, so the old pods stay."""
    refused = (
        f'Error creating: pods "{name}-2-x7k2p" is forbidden: exceeded quota: baseline, requested: pods=1, '
        "used: pods=12, limited: pods=12"
    )
    found = replaces(
        workload(name, old=old, events=(make_event("FailedCreate", refused, 9),)), 1, 0
    )
    overdue = {
        "type": "Progressing",
        "status": "False",
        "reason": "ProgressDeadlineExceeded",
        "message": f'ReplicaSet "{name}-2" has timed out progressing.',
    }
    found[0]["status"] = {"conditions": [overdue]}
    return found


REPORTS = (
    Collection.FIRST.report(
        "openshift/origin/issues/10407",
        "ResourceQuota compute",
        workload(
            "tests",
            pod(container()),
            kind="ReplicationController",
            replicas=2,
            events=(
                make_event(
                    "FailedCreate",
                    'Error creating: pods "tests-" is forbidden: Exceeded quota: compute, requested: '
                    "limits.cpu=384m, used: limits.cpu=384m, limited: limits.cpu=384m",
                    21384,
                ),
            ),
        ),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/96634",
        "Deployment web",
        workload(
            "web",
            replicas=3,
            events=(
                make_event(
                    "FailedCreate",
                    'Error creating: pods "web-2-x" is forbidden: failed quota: default: must specify '
                    "requests.cpu,requests.memory",
                    14,
                ),
            ),
        ),
        other("ResourceQuota", "default"),
    ),
    Collection.FIRST.report(
        "hmcts/cnp-flux-config/pull/13765",
        "StatefulSet search",
        workload(
            "search",
            kind="StatefulSet",
            events=(
                make_event(
                    "FailedCreate",
                    'create Pod search-0 in StatefulSet search failed error: pods "search-0" is forbidden: '
                    "failed quota: cases: must specify requests.cpu,requests.memory",
                    30,
                ),
            ),
        ),
    ),
    Collection.FIRST.report(
        "ministryofjustice/cloud-platform/issues/590",
        "ResourceQuota namespace",
        workload(
            "allocation",
            pod(container()),
            old=(pod(container()), pod(container())),
            replicas=3,
            events=(
                make_event(
                    "FailedCreate",
                    '(combined from similar events): Error creating: pods "allocation-2-x" is forbidden: '
                    "exceeded quota: namespace, requested: limits.cpu=1, used: limits.cpu=6, limited: limits.cpu=6",
                    124,
                ),
            ),
        ),
    ),
    Collection.LATER.report(
        "harn3ss/open-infra/issues/9",
        "LimitRange application",
        workload(
            "model",
            events=not_created(
                'Error creating: pods "model-2-" is forbidden: maximum memory usage per Container is 4Gi, but '
                "limit is 8Gi"
            ),
        ),
        other("LimitRange", "application"),
        workload("application", pod(container())),
    ),
    Collection.WORKDAY_KNOWN.report(
        "gke-labs/kube-agents/pull/977",
        ("ResourceQuota baseline", "Deployment models", "Deployment agents"),
        held_up("models", pod(container())),
        held_up("agents", pod(container()), pod(container())),
        other(
            "ResourceQuota",
            "baseline",
            spec={"hard": {"pods": "12"}},
            status={"hard": {"pods": "12"}, "used": {"pods": "12"}},
        ),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "veryfront/veryfront-code/issues/168",
        ("ResourceQuota space", "Deployment pages"),
        workload(
            "pages",
            old=tuple(pod(container()) for _ in range(4)),
            events=(
                make_event(
                    "FailedCreate",
                    'Error creating: pods "pages-2-0" is forbidden: exceeded quota: space, requested: limits.cpu=3, '
                    "used: limits.cpu=21500m, limited: limits.cpu=24",
                    12,
                ),
            ),
        ),
        quota("space", {"limits.cpu": "24"}, {"limits.cpu": "21500m"}),
        workload("api", pod(container())),
        workload("proxy", pod(container())),
        workload("studio", pod(container())),
        workload("logs", pod(container()), kind="DaemonSet"),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "reactive-tech/kubegres/issues/100",
        ("StatefulSet rows-2", "ResourceQuota space"),
        workload("rows-1", pod(container()), kind="StatefulSet"),
        workload(
            "rows-2",
            kind="StatefulSet",
            events=(
                make_event(
                    "FailedCreate",
                    'create Pod rows-2-0 in StatefulSet rows-2 failed error: pods "rows-2-0" is forbidden: failed '
                    "quota: space: must specify limits.memory,requests.cpu,requests.memory",
                    12,
                ),
            ),
        ),
        quota(
            "space",
            {"limits.memory": "16Gi", "requests.cpu": "4", "requests.memory": "8Gi"},
            {"limits.memory": "2Gi", "requests.cpu": "500m", "requests.memory": "1Gi"},
        ),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "ministryofjustice/cloud-platform/issues/534",
        "ResourceQuota space",
        workload(
            "trial",
            events=(
                make_event(
                    "FailedCreate",
                    '(combined from similar events): Error creating: pods "trial-2-0" is forbidden: exceeded quota: '
                    "space, requested: requests.memory=128Mi, used: requests.memory=8Gi, limited: requests.memory=8Gi",
                    9,
                ),
            ),
        ),
        quota("space", {"requests.memory": "8Gi"}, {"requests.memory": "8Gi"}),
        workload("forms", pod(container())),
        workload("surveys", pod(container())),
    ),
    Collection.AFTERNOONS.report(
        "ministryofjustice/cloud-platform-environments/pull/174",
        "ResourceQuota space",
        *(
            workload(
                name, events=(beyond(name, "limits.cpu=1", "limits.cpu=5426m", "limits.cpu=6"),)
            )
            for name in ("logs", "logs-proxy", "charts", "measures-operator")
        ),
        *(workload(name, pod(container())) for name in ("charts-proxy", "states", "identity")),
        quota("space", {"limits.cpu": "6"}, {"limits.cpu": "5426m"}),
    ),
    Collection.AFTERNOONS.report(
        "ministryofjustice/cloud-platform-environments/pull/1437",
        "ResourceQuota space",
        placed(
            workload(
                "moves",
                old=(pod(container()), pod(container())),
                events=(
                    beyond("moves", "requests.cpu=20m", "requests.cpu=40m", "requests.cpu=50m"),
                ),
            ),
            containers=run_by("moves", resources={"requests": {"cpu": "20m"}}),
        ),
        upgraded(quota("space", {"requests.cpu": "50m"}, {"requests.cpu": "40m"})),
    ),
    Collection.WEEKENDS.report(
        "ministryofjustice/cloud-platform-environments/pull/1462",
        ("ResourceQuota space", "Deployment visits"),
        with_container_fields(
            replaces(
                workload(
                    "visits",
                    old=(pod(container()), pod(container())),
                    events=(
                        make_event(
                            "FailedCreate",
                            'Error creating: pods "visits-2-z2x6r" is forbidden: exceeded quota: space, requested: '
                            "requests.memory=2Gi, used: requests.memory=5Gi, limited: requests.memory=6Gi",
                            9,
                        ),
                    ),
                )
            ),
            resources={"requests": {"memory": "2Gi"}},
        ),
        with_container_fields(
            workload("queue", pod(container())), resources={"requests": {"memory": "1Gi"}}
        ),
        quota("space", {"requests.memory": "6Gi"}, {"requests.memory": "5Gi"}),
    ),
    Collection.WEEKENDS.report(
        "m3o/backend/pull/378",
        "Deployment greetings",
        workload(
            "greetings",
            events=tuple(
                make_event(
                    "FailedCreate",
                    f'Error creating: pods "greetings-2-{made}" is forbidden: failed quota: space: must specify '
                    "limits.cpu,limits.memory,requests.cpu,requests.memory",
                )
                for made in ("mcpwh", "xng7m", "88q7g")
            ),
        ),
        quota(
            "space",
            {
                "limits.cpu": "8",
                "limits.memory": "8Gi",
                "requests.cpu": "8",
                "requests.memory": "8Gi",
            },
            {
                "limits.cpu": "0",
                "limits.memory": "0",
                "requests.cpu": "0",
                "requests.memory": "0",
            },
        ),
    ),
    Collection.AUTUMN.report(
        "helm/helm/issues/8121",
        ("ResourceQuota space", "StatefulSet rows"),
        filled(
            workload(
                "rows",
                kind="StatefulSet",
                events=(
                    make_event(
                        "FailedCreate",
                        f"create Pod rows-0 in StatefulSet rows failed error: Failed to create PVC data-rows-0: {BEYOND}",
                        12,
                    ),
                    make_event(
                        "FailedCreate",
                        f"create Claim data-rows-0 for Pod rows-0 in StatefulSet rows failed error: {BEYOND}",
                        12,
                    ),
                ),
            ),
            "spec",
            volumeClaimTemplates=[
                {
                    "metadata": {"name": "data"},
                    "spec": {"resources": {"requests": {"storage": "8Gi"}}},
                }
            ],
        ),
        service("rows", {"app": "rows"}),
        quota("space", {"requests.storage": "5Gi"}, {"requests.storage": "0"}),
        node("node-a"),
    ),
    Collection.WINTER.report(
        "astronomer/astronomer/issues/764",
        ("ResourceQuota space", "Deployment scheduler", "Deployment worker"),
        crowded("scheduler", pod(container())),
        crowded("worker", pod(container()), pod(container())),
        quota(
            "space",
            {"limits.cpu": "11", "limits.memory": "42240Mi", "pods": "16"},
            {"limits.cpu": "10300m", "limits.memory": "39552Mi", "pods": "8"},
        ),
        healthy("pages", "flowers", "pool", "counts"),
        healthy("cache", kind="StatefulSet"),
    ),
    Collection.WINTER.report(
        "kubernetes/kubernetes/issues/89209",
        ("ResourceQuota space", "Deployment site"),
        replaces(
            workload(
                "site",
                old=(pod(container()),),
                events=(beyond("site", "pods=1", "pods=1", "pods=1", 12),),
            )
        ),
        quota("space", {"pods": "1"}, {"pods": "1"}),
    ),
    Collection.MONDAY.report(
        "haproxytech/helm-charts/issues/236",
        ("Job gate-types-1", "ResourceQuota space"),
        acts_as(
            workload(
                "gate-types-1", kind="Job", events=(make_event("FailedCreate", NO_LIMITS, 5),)
            ),
            "gate",
        ),
        placed(
            with_container_fields(healthy("gate"), resources={"requests": SIZE, "limits": SIZE}),
            serviceAccountName="gate",
        ),
        quota("space", SPACE, USED),
        service("gate", {"app": "gate"}, 1),
    ),
)
