"""Admission webhooks that do not respond, or that reject pods."""

from tests.reported_clusters.objects import (
    Thing,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    unplaced,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.admission import admission_hook, not_created, refused, webhook
from tests.reported_clusters.parts.changes import DAY_BEFORE, aged, marked, renewed, since
from tests.reported_clusters.parts.nodes import NOT_READY, without_network
from tests.reported_clusters.parts.pods import crashes
from tests.reported_clusters.parts.storage import keeps, mounts, pending
from tests.reported_clusters.parts.workloads import (
    acts_as,
    equipped,
    from_object,
    healthy,
    named,
    placed,
    registry_login,
    with_container_fields,
)

NO_WATCHER = (
    'admission webhook "watcher-webhook.example.com" denied the request: no DynaKube instance set for '
    "namespace: shop"
)
YEAR_BEFORE = "2025-12-20T06:30:00Z"
MONTH_BEFORE = "2026-11-20T06:30:00Z"
NO_INJECTOR = make_event(
    "FailedCreate",
    'Error creating: Internal error occurred: failed calling webhook "injector.example.com": Post '
    '"https://injector.shop.svc:443/review?timeout=10s": no endpoints available for service "injector"',
    25,
)
IDENTITY = {
    "name": "identity.example.com",
    "clientConfig": {"url": "https://127.0.0.1:23443/mutate"},
    "rules": [{"apiGroups": [""], "operations": ["CREATE"], "resources": ["pods"]}],
    "failurePolicy": "Ignore",
}
UNANSWERED = (
    'Internal error occurred: failed calling webhook "judge.example.com": Post '
    'https://judge.shop.svc:443/mutate-pods?timeout=30s: no endpoints available for service "judge"'
)
NO_JUDGE = (
    'Internal error occurred: failed calling webhook "judge.example.com": Post '
    'https://judge.shop.svc:443/mutate-pods?timeout=30s: service "judge" not found'
)
NO_BATCHES = (
    'Error creating: Internal error occurred: failed calling webhook "batches.example.com": failed to call webhook: '
    'Post "https://batches.shop.svc:443/mutate--v1-pod?timeout=10s": no endpoints available for service "batches"'
)


def unanswered(hook: str, count: int) -> Thing:
    """Return the event for pods not created because a webhook does not respond."""
    message = (
        f'Error creating: Internal error occurred: failed calling webhook "{hook}.example.com": Post '
        f'"https://{hook}.shop.svc:443/review?timeout=30s": dial tcp 10.0.0.9:443: connect: connection refused'
    )
    return make_event("FailedCreate", message, count)


def call_failed(hook: str, of: str, path: str, why: str) -> str:
    """Return the API server's message for an admission webhook that does not respond."""
    return (
        f'Internal error occurred: failed calling webhook "{hook}.example.com": failed to call webhook: Post '
        f'"https://{of}.shop.svc:443/{path}?timeout=10s": {why}'
    )


def refused_by_webhook(name: str) -> list[Thing]:
    """Return a Deployment whose pods are blocked by a webhook."""
    return workload(name, events=(make_event("FailedCreate", f"Error creating: {UNANSWERED}", 13),))


def unjudged(name: str, count: int) -> list[Thing]:
    """Return a Deployment whose pods are blocked by a webhook."""
    return workload(
        name, events=(make_event("FailedCreate", f"Error creating: {NO_JUDGE}", count),)
    )


REPORTS = (
    Collection.LATER.report(
        "notmattlucas/auto-tracing-webhook/issues/1",
        (
            "MutatingWebhookConfiguration tracing",
            "Deployment tracing",
            "Service tracing",
        ),
        workload(
            "buck",
            events=not_created(
                'Error creating: Internal error occurred: failed calling webhook "tracing.shop.svc.cluster.local": '
                "Post https://tracing.shop.svc:443/decorate?timeout=30s: x509: certificate has expired or is "
                "not yet valid",
                17,
            ),
        ),
        other("MutatingWebhookConfiguration", "tracing"),
        workload("tracing", pod(container())),
        service("tracing", {"app": "tracing"}, 1),
    ),
    Collection.LATER.report(
        "gopaddle-io/configurator/issues/74",
        (
            "Deployment settings",
            "Service settings",
            "ValidatingWebhookConfiguration settings",
        ),
        workload(
            "nightly",
            kind="Job",
            events=not_created(
                'Error creating: Internal error occurred: failed calling webhook "pods.settings.io": Post '
                '"https://settings.shop.svc:443/podcontroller?timeout=10s": no endpoints available for '
                'service "settings"',
                5,
            ),
        ),
        other("ValidatingWebhookConfiguration", "settings"),
        workload("settings"),
        service("settings", {"app": "settings"}),
        node("node-a"),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "kubernetes/kubernetes/issues/92699",
        ("MutatingWebhookConfiguration labels", "Deployment labels"),
        workload(
            "agent",
            kind="DaemonSet",
            events=(
                make_event(
                    "FailedCreate",
                    "Error creating: Timeout: request did not complete within requested timeout",
                    21,
                ),
            ),
        ),
        webhook("labels"),
        service("labels", {"app": "labels"}, 1),
        workload("labels", pod(container())),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "bank-vaults/bank-vaults/issues/286",
        ("MutatingWebhookConfiguration secrets", "Deployment secrets"),
        workload(
            "orders",
            events=(
                make_event(
                    "FailedCreate",
                    'Error creating: Internal error occurred: failed calling admission webhook "secrets.example.com": '
                    "the server could not find the requested resource",
                    14,
                ),
            ),
        ),
        webhook("secrets"),
        service("secrets", {"app": "secrets"}, 1),
        workload("secrets", pod(container())),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "hashicorp/consul-k8s/issues/715",
        ("MutatingWebhookConfiguration injector", "MutatingWebhookConfiguration intentions"),
        workload("bridge", kind="DaemonSet", events=(NO_INJECTOR,)),
        workload("injector", unplaced(NOT_READY)),
        workload("intentions", unplaced(NOT_READY)),
        webhook("injector"),
        webhook("intentions", "example.com", "intentions"),
        other("MutatingWebhookConfiguration", "identity", webhooks=[IDENTITY]),
        service("injector", {"app": "injector"}),
        service("intentions", {"app": "intentions"}),
        node("node-a", Ready="False"),
        node("node-b", Ready="False"),
    ),
    Collection.MORNINGS.report(
        "tektoncd/pipeline/issues/3367",
        ("ValidatingWebhookConfiguration config.pipes.example.com", "ConfigMap pipes-defaults"),
        equipped(
            workload("pipes-controller", crashes(5)),
            runs=named(CONFIG_DEFAULTS_NAME="pipes-defaults", CONFIG_LOGGING_NAME="pipes-logging"),
        ),
        equipped(
            workload("pipes-webhook", crashes(5)),
            runs=named(CONFIG_DEFAULTS_NAME="pipes-defaults", CONFIG_LOGGING_NAME="pipes-logging"),
        ),
        other("ConfigMap", "pipes-logging"),
        service("pipes-webhook", {"app": "pipes-webhook"}),
        *(
            aged(
                other(
                    kind,
                    name,
                    webhooks=[
                        {
                            "name": name,
                            "clientConfig": {
                                "service": {
                                    "name": "pipes-webhook",
                                    "namespace": "shop",
                                    "path": path,
                                }
                            },
                            "rules": [
                                {
                                    "apiGroups": [group],
                                    "operations": ["CREATE", "UPDATE"],
                                    "resources": [resource],
                                }
                            ],
                            "failurePolicy": "Fail",
                        }
                    ],
                )
            )
            for kind, name, path, group, resource in (
                (
                    "ValidatingWebhookConfiguration",
                    "config.pipes.example.com",
                    "/config-validation",
                    "",
                    "configmaps",
                ),
                (
                    "MutatingWebhookConfiguration",
                    "pipes.example.com",
                    "/defaulting",
                    "pipes.example.com",
                    "tasks",
                ),
            )
        ),
    ),
    Collection.AFTERNOONS.report(
        "notmattlucas/auto-tracing-webhook/issues/5",
        ("MutatingWebhookConfiguration traces", "Deployment traces"),
        placed(
            workload("traces", events=(unanswered("traces", 15),)),
            volumes=[from_object("Secret", "traces")],
        ),
        other("Secret", "traces"),
        service("traces", {"app": "traces"}),
        webhook("traces"),
        workload("orders", events=(unanswered("traces", 15),)),
        workload("stock", events=(unanswered("traces", 15),)),
    ),
    Collection.AFTERNOONS.report(
        "szlabs/harbor-automation-4k8s/issues/14",
        "MutatingWebhookConfiguration images",
        workload("images", events=(unanswered("images", 12),)),
        service("images", {"app": "images"}),
        webhook("images"),
    ),
    Collection.WEEKENDS.report(
        "kubeflow/kubeflow/issues/4511",
        ("MutatingWebhookConfiguration judge", "Namespace shop"),
        mounts(
            workload(
                "judge",
                kind="StatefulSet",
                events=(
                    make_event(
                        "FailedCreate",
                        f"create Pod judge-0 in StatefulSet judge failed error: {UNANSWERED}",
                        14,
                    ),
                ),
            ),
            "Secret judge",
        ),
        refused_by_webhook("dashboard"),
        refused_by_webhook("notebooks"),
        refused_by_webhook("pipelines"),
        service("judge", {"app": "judge"}),
        admission_hook(
            "MutatingWebhookConfiguration",
            "judge",
            "judge",
            "/mutate-pods",
            namespaceSelector={
                "matchExpressions": [{"key": "control-plane", "operator": "DoesNotExist"}]
            },
        ),
        other("Namespace", "shop"),
        node("node-a"),
    ),
    Collection.WEEKENDS.report(
        "kubewarden/adm-controller/pull/338",
        "ValidatingWebhookConfiguration no-host-paths",
        mounts(
            acts_as(
                workload(
                    "policies",
                    events=(
                        make_event(
                            "FailedCreate",
                            "Error creating: Internal error occurred: failed calling webhook "
                            '"no-host-paths.example.com": failed to call webhook: Post '
                            '"https://policies.shop.svc:8443/validate/no-host-paths?timeout=10s": dial tcp '
                            "10.0.0.9:8443: connect: connection refused",
                            14,
                        ),
                    ),
                ),
                "policies",
            ),
            "ConfigMap policies",
            "Secret policies",
        ),
        service("policies", {"app": "policies"}),
        healthy("policy-controller"),
        admission_hook(
            "ValidatingWebhookConfiguration",
            "no-host-paths",
            "policies",
            "/validate/no-host-paths",
            8443,
        ),
    ),
    Collection.WINTER.report(
        "kserve/kserve/issues/580",
        ("MutatingWebhookConfiguration judge", "Service judge"),
        unjudged("pipelines", 17),
        unjudged("pipeline-viewer", 17),
        keeps(unjudged("rows", 17), "rows"),
        pending("rows", "ProvisioningFailed", "no volume plugin matched"),
        workload(
            "applications",
            kind="StatefulSet",
            events=(
                make_event(
                    "FailedCreate",
                    f"create Pod applications-0 in StatefulSet applications failed error: {NO_JUDGE}",
                    17,
                ),
            ),
        ),
        admission_hook(
            "MutatingWebhookConfiguration",
            "judge",
            "judge",
            "/mutate-pods",
            namespaceSelector={
                "matchExpressions": [{"key": "control-plane", "operator": "DoesNotExist"}]
            },
        ),
    ),
    Collection.WINTER.report(
        "kubernetes-sigs/jobset/issues/361",
        "MutatingWebhookConfiguration batches",
        mounts(
            acts_as(
                workload("batches", events=(make_event("FailedCreate", NO_BATCHES, 47),)),
                "batches",
            ),
            "Secret batches-certificate",
        ),
        workload("training", kind="Job", events=(make_event("FailedCreate", NO_BATCHES, 9),)),
        service("batches", {"app": "batches"}),
        service("training", {"job-name": "training"}),
        admission_hook("MutatingWebhookConfiguration", "batches", "batches", "/mutate--v1-pod"),
        node("node-a"),
    ),
    Collection.EQUINOX.report(
        "sagikazarmark/helm-charts/issues/154",
        "MutatingWebhookConfiguration injector",
        acts_as(
            workload(
                "bridge",
                kind="DaemonSet",
                events=(
                    make_event(
                        "FailedCreate",
                        'Error creating: Internal error occurred: failed calling webhook "injector.example.com": '
                        'failed to call webhook: Post "https://injector.shop.svc:443/pods?timeout=10s": no endpoints '
                        'available for service "injector"',
                        25,
                    ),
                ),
            ),
            "bridge",
        ),
        acts_as(
            mounts(
                workload(
                    "injector",
                    unplaced(
                        "0/2 nodes are available: 2 node(s) had taint {node.kubernetes.io/not-ready: }, that the pod "
                        "didn't tolerate.",
                        7,
                    ),
                ),
                "Secret injector-tls",
            ),
            "injector",
        ),
        service("injector", {"app": "injector"}),
        admission_hook("MutatingWebhookConfiguration", "injector", "injector", "/pods"),
        without_network("node-a"),
        without_network("node-b"),
    ),
    Collection.EQUINOX.report(
        "Dynatrace/dynatrace-operator/issues/576",
        ("MutatingWebhookConfiguration watcher-webhook", "Deployment watcher-webhook"),
        refused("cart", NO_WATCHER, 14, pod(container())),
        refused("mail", NO_WATCHER, 12),
        acts_as(workload("watcher-operator", pod(container())), "watcher-operator"),
        acts_as(workload("watcher-webhook", pod(container())), "watcher-webhook"),
        service("watcher-webhook", {"app": "watcher-webhook"}, 1),
        admission_hook(
            "MutatingWebhookConfiguration",
            "watcher-webhook",
            "watcher-webhook",
            "/inject",
            failurePolicy="Ignore",
        ),
    ),
    Collection.EQUINOX.report(
        "cozystack/cozystack/pull/3557",
        "Deployment addresses",
        refused(
            "cart",
            'Internal error occurred: failed calling webhook "addresses.example.com": failed to call webhook: Post '
            '"https://addresses.shop.svc:443/pod-ip-mutating?timeout=10s": tls: failed to verify certificate: x509: '
            "certificate has expired or is not yet valid: current time 2026-12-20T07:05:00Z is after "
            "2026-12-20T06:30:12Z",
            15,
        ),
        since(
            acts_as(
                placed(
                    workload("addresses", pod(container())),
                    volumes=[{"name": "cert", "secret": {"secretName": "addresses-tls"}}],
                ),
                "addresses",
            ),
            YEAR_BEFORE,
        ),
        renewed(
            other("Secret", "addresses-tls", type="kubernetes.io/tls"),
            "cert-manager-certificates-issuing",
            YEAR_BEFORE,
            "2026-12-19T06:30:12Z",
        ),
        since(service("addresses", {"app": "addresses"}, 1), YEAR_BEFORE),
        since(
            admission_hook(
                "MutatingWebhookConfiguration", "addresses", "addresses", "/pod-ip-mutating"
            ),
            YEAR_BEFORE,
        ),
    ),
    Collection.EQUINOX.report(
        "notmattlucas/auto-tracing-webhook/issues/2",
        ("Deployment tracing", "MutatingWebhookConfiguration tracing"),
        refused(
            "cart",
            'Internal error occurred: failed calling webhook "tracing.example.com": Post '
            "https://tracing.shop.svc:443/decorate?timeout=30s: x509: certificate has expired or is not yet valid",
            16,
        ),
        since(
            placed(
                with_container_fields(
                    workload("tracing", pod(container())),
                    env=[{"name": "AGENT_HOST", "value": "traces.shop.svc"}],
                ),
                imagePullSecrets=[{"name": "registry"}],
            ),
            MONTH_BEFORE,
        ),
        since(registry_login("registry"), MONTH_BEFORE),
        since(service("tracing", {"app": "tracing"}, 1), MONTH_BEFORE),
        since(
            admission_hook(
                "MutatingWebhookConfiguration",
                "tracing",
                "tracing",
                "/decorate",
                namespaceSelector={"matchLabels": {"trace": "enabled"}},
            ),
            MONTH_BEFORE,
        ),
        marked(other("Namespace", "shop"), labels={"trace": "enabled"}),
    ),
    Collection.TUESDAY.report(
        "DataDog/helm-charts/issues/1452",
        "MutatingWebhookConfiguration watcher-webhook",
        refused(
            "cart",
            call_failed(
                "watcher-webhook",
                "watcher-admission",
                "injectconfig",
                'service "watcher-admission" not found',
            ),
            14,
        ),
        since(healthy("mail"), DAY_BEFORE),
        aged(
            admission_hook(
                "MutatingWebhookConfiguration",
                "watcher-webhook",
                "watcher-admission",
                "/injectconfig",
            )
        ),
    ),
    Collection.TUESDAY.report(
        "kai-scheduler/KAI-Scheduler/issues/751",
        ("MutatingWebhookConfiguration admission", "ValidatingWebhookConfiguration admission"),
        refused(
            "cart",
            call_failed(
                "admission",
                "admission",
                "mutate--v1-pod",
                "dial tcp 10.96.3.36:443: connect: connection refused",
            ),
            13,
        ),
        admission_hook("MutatingWebhookConfiguration", "admission", "admission", "/mutate--v1-pod"),
        admission_hook(
            "ValidatingWebhookConfiguration", "admission", "admission", "/validate--v1-pod"
        ),
        service("admission", {"app": "admission"}),
        node("node-a"),
    ),
)
