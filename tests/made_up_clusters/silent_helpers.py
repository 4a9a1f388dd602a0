"""Clusters with a missing permission or intermittent failure, each paired with one without it."""

from tests.reported_clusters.objects import (
    LATER,
    MADE,
    Thing,
    container,
    make_event,
    other,
    pod,
    report,
    service,
    workload,
)
from tests.reported_clusters.parts.admission import grants, lets_in, no_policy, rbac_role
from tests.reported_clusters.parts.pods import crashes
from tests.reported_clusters.parts.workloads import placed

POLICY = other("PodSecurityPolicy", "small")
FAILS = make_event("Unhealthy", "Readiness probe failed: context deadline exceeded", 14)


def acts_as(account: str, things: list[Thing]) -> list[Thing]:
    """Make the pods run as ``account``."""
    return [*placed(things, serviceAccountName=account), *other("ServiceAccount", account)]


def ready_since(moment: str) -> list[Thing]:
    """Return a working workload whose probe has failed for minutes."""
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": moment}
    return workload("orders", pod(container(), events=(FAILS,), status={"conditions": [ready]}))


OPERATOR = acts_as("keeper", workload("keeper", crashes(5)))
WATCHES = ("list", "watch")
PERMISSION_CASES = (
    report(
        "an account may use no policy, though there is one",
        "ServiceAccount orders",
        *(acts_as("orders", workload("orders", events=(no_policy("orders-2", 9),))), POLICY),
    ),
    report(
        "a program that names no account may use no policy",
        "ServiceAccount default",
        *(workload("orders", events=(no_policy("orders-2", 9),)), POLICY),
    ),
    report(
        "an account may use a policy, which does not allow what is asked for",
        "PodSecurityPolicy small",
        acts_as(
            "orders",
            workload(
                "orders",
                events=(
                    make_event(
                        "FailedCreate",
                        'Error creating: pods "orders-2-" is forbidden: unable to validate against any pod security '
                        "policy: [spec.containers[0].securityContext.privileged: Invalid value: true]",
                        9,
                    ),
                ),
            ),
        ),
        POLICY,
    ),
    report(
        "a binding names a role of the wrong kind",
        "RoleBinding keeper",
        OPERATOR,
        rbac_role("Role", "keeper", "", ["pods"], *WATCHES),
        grants("RoleBinding", "keeper", "keeper", "keeper", to="ClusterRole"),
    ),
    report(
        "two bindings name roles of one name, of which the cluster's may not be read",
        "Deployment keeper",
        OPERATOR,
        rbac_role("Role", "keeper", "", ["pods"], *WATCHES),
        grants("RoleBinding", "keeper", "keeper", "keeper"),
        grants("RoleBinding", "keeper-nodes", "keeper", "keeper", to="ClusterRole"),
    ),
)
PLAIN_WORDS = (
    report(
        "a program works, and fails its probe again and again",
        "Deployment orders",
        ready_since(MADE),
    ),
    report(
        "one of two containers has not begun",
        "Deployment orders",
        workload("orders", pod(container(), container("PodInitializing"))),
    ),
)


def switched_off(name: str) -> list[Thing]:
    """Return a workload that has a Service and is scaled to zero."""
    made = workload(name)
    for it in made:
        it["spec"] = it["spec"] | {"replicas": 0}
    return [*made, *service(name, {"app": name})]


SWITCHED_OFF = (
    report(
        "nothing works, and one thing that could be called was scaled to nothing",
        "Deployment names",
        *(workload("orders", crashes(5)), workload("carts", crashes(5)), switched_off("names")),
    ),
    report(
        "something works without what was scaled to nothing",
        ("Deployment orders", "Deployment carts"),
        *(workload("orders", crashes(5)), workload("carts", crashes(5)), switched_off("names")),
        workload("front", pod(container())),
    ),
    report(
        "two things were scaled to nothing, and either may be why",
        ("Deployment orders", "Deployment carts"),
        *(workload("orders", crashes(5)), workload("carts", crashes(5))),
        *(switched_off("names"), switched_off("rows")),
    ),
)


def never_answers(name: str, since: str = MADE) -> list[Thing]:
    """Return a running workload whose probes time out."""
    message = 'Readiness probe failed: Get "http://10.0.0.9/ready": context deadline exceeded'
    unready = {"type": "Ready", "status": "False", "lastTransitionTime": since}
    runs = pod(
        container(ready=False),
        events=(make_event("Unhealthy", message, 9),),
        status={"conditions": [unready]},
    )
    return workload(name, runs)


ONLY_PODS = lets_in("friends", {}, {"podSelector": {}})
SILENT = (
    report(
        "a program under the same policy answers its node",
        ("Deployment orders", "Deployment carts"),
        *(never_answers("orders"), never_answers("carts"), ONLY_PODS),
        workload("front", pod(container())),
    ),
    report(
        "the programs have answered before, and wait for somebody from outside now",
        ("Deployment orders", "Deployment carts"),
        *(never_answers("orders", LATER), never_answers("carts", LATER), ONLY_PODS),
    ),
    report(
        "a policy lets machines in, too",
        ("Deployment orders", "Deployment carts"),
        *(never_answers("orders"), never_answers("carts"), ONLY_PODS),
        lets_in("machines", {}, {"ipBlock": {"cidr": "10.0.0.0/8"}}),
    ),
)
HELPERS = PERMISSION_CASES + PLAIN_WORDS + SWITCHED_OFF + SILENT
SLOW_START = report("", "", ready_since(LATER))
"""A workload whose probe failed only until it was ready."""
