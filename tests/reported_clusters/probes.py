"""Failing probes: wrong paths or ports, short timeouts, and programs that never become ready."""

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
from tests.reported_clusters.parts.changes import aged, calmly, filled, long_running, marked
from tests.reported_clusters.parts.pods import (
    BACK_OFF,
    BACKED_OFF,
    FAILED,
    TRY_AGAIN,
    beside,
    long_looping,
    not_ready,
    too_slow,
    unready,
)
from tests.reported_clusters.parts.storage import bound, keeps, mounts, stores
from tests.reported_clusters.parts.workloads import (
    acts_as,
    equipped,
    from_object,
    healthy,
    login,
    overdue,
    placed,
    probed,
    reads,
    replaces,
    variable,
    with_container_fields,
)

LIVENESS_REFUSED = (
    "Liveness probe failed: Get http://10.0.0.9:3000/healthcheck: dial tcp 10.0.0.9:3000: connect: "
    "connection refused"
)
ALARMED = ("Readiness probe failed: ", "Liveness probe failed: ")
CHECK = (
    'wget -O - -q --header "Authorization: Basic `echo -n \\"$RABBIT_MANAGEMENT_USER:$RABBIT_MANAGEMENT_PASSWORD\\" | '
    """base64`" http://127.0.0.1:15672/api/healthchecks/node | grep -qF '{"status":"ok"}'"""
)
HEALTHY = {
    "exec": {
        "command": [
            "/bin/sh",
            "-c",
            CHECK,
        ]
    },
    "timeoutSeconds": 3,
    "periodSeconds": 5,
}
REFUSED = "dial tcp 10.0.0.9:{port}: connect: connection refused"
NOT_FOUND = "HTTP probe failed with statuscode: 404"
HEALTH_LATE = (
    "Get http://10.0.0.9:8000/healthz: net/http: request canceled (Client.Timeout exceeded while awaiting "
    "headers)"
)
STATUS = "HTTP probe failed with statuscode: "
NO_PORT = 'strconv.Atoi: parsing "http-wh-metrics": invalid syntax'
NO_LEADER = "stat: cannot stat '/tmp/operator-sdk-ready': No such file or directory"
UNDELAYED_PROBE = {
    "httpGet": {"path": "/", "port": "http", "scheme": "HTTP"},
    "failureThreshold": 3,
    "periodSeconds": 10,
    "successThreshold": 1,
    "timeoutSeconds": 1,
}
SLOW = {"front": 14, "contacts": 3, "people": 5, "balances": 8, "ledger": 6, "history": 9}
READY_LATE = (
    "Readiness probe failed: Get http://10.0.0.9:8080/ready: net/http: request canceled "
    "(Client.Timeout exceeded while awaiting headers)"
)
SYMLINK = (
    "Failed to start container with id 0d47047e with error: rpc error: code = 2 desc = failed to create symbolic "
    'link "/var/log/pods/a913f25b/app_23.log" to the container log file'
)


def visits() -> Thing:
    """Return a pod whose web server is repeatedly killed while two other containers run."""
    state = container(restarts=4, last=(137, "Error"), ready=False)
    killed = make_event("Killing", "Container app failed liveness probe, will be restarted", 4)
    return pod(
        state,
        beside("worker"),
        beside("measures"),
        events=(make_event("Unhealthy", LIVENESS_REFUSED, 12), killed),
    )


def brokers(*pods: Thing) -> list[Thing]:
    """Return a message queue that stores its messages on disk."""
    made = acts_as(workload("messages", *pods, kind="StatefulSet"), "messages")
    return stores(mounts(made, "ConfigMap messages", "Secret messages-login"))


def meter(made: Thing, port: int) -> list[Thing]:
    """Return a metrics server."""
    return with_container_fields(
        acts_as(workload("meter", made), "meter"),
        args=[
            "--cert-dir=/tmp",
            f"--secure-port={port}",
            "--kubelet-preferred-address-types=InternalIP,ExternalIP,Hostname",
            "--kubelet-use-node-status-port",
        ],
        ports=[{"name": "https", "containerPort": port}],
        livenessProbe=probed("/livez", "https", periodSeconds=10, failureThreshold=3),
        readinessProbe=probed("/readyz", "https", initialDelaySeconds=20, periodSeconds=10),
        resources={"requests": {"cpu": "100m", "memory": "200Mi"}},
    )


def served(name: str) -> list[Thing]:
    """Return the API server's route to the metrics server while none of its pods is ready."""
    why = f'endpoints for service/{name} in "shop" have no addresses with port name "https"'
    missing = {"type": "Available", "status": "False", "reason": "MissingEndpoints", "message": why}
    found = service(name, {"app": name})
    found[0]["spec"]["ports"] = [{"name": "https", "port": 443, "targetPort": "https"}]
    return found + other(
        "APIService",
        "v1beta1.metrics.k8s.io",
        spec={"service": {"name": name, "namespace": "shop"}, "group": "metrics.k8s.io"},
        status={"conditions": [missing]},
    )


def slow(restarts: int, *failed: str, beside: tuple[str, ...] = ()) -> Thing:
    """Return a pod in which these failing probes repeatedly kill one container while the others run."""
    state = container(restarts=restarts, last=(137, "Error"), ready=False)
    killed = make_event(
        "Killing", "Container app failed liveness probe, will be restarted", restarts
    )
    probes = (make_event("Unhealthy", it, 3 * restarts) for it in failed)
    return pod(state, *(container() | {"name": it} for it in beside), events=(*probes, killed))


def too_late(restarts: int, failed: str) -> Thing:
    """Return a pod that is repeatedly killed during startup and is now in back-off."""
    return pod(
        container("CrashLoopBackOff", "back-off", restarts=restarts, last=(137, "Error")),
        events=(
            make_event("Unhealthy", f"Liveness probe failed: {failed}", 3 * restarts),
            make_event(
                "Killing", "Container app failed liveness probe, will be restarted", restarts
            ),
            make_event("BackOff", "Back-off restarting failed container", 2 * restarts),
        ),
    )


def sends_to(name: str, target: int | str) -> list[Thing]:
    """Return a Service on port 80 without any ready pod."""
    found = service(name, {"app": name})
    found[0]["spec"]["ports"] = [{"port": 80, "targetPort": target, "protocol": "TCP"}]
    return found


def checked_at_80(name: str, path: str, where: str, restarts: int) -> list[Thing]:
    """Return a workload that declares port 80 but does not listen on it."""
    refused = f"probe failed: Get {where}: dial tcp 10.0.0.9:80: connect: connection refused"
    failed = (f"Readiness {refused}", f"Liveness {refused}")
    return with_container_fields(
        workload(name, unready(3 * restarts, *failed, restarts=restarts)),
        ports=[{"name": "http", "containerPort": 80, "protocol": "TCP"}],
        readinessProbe=probed(path, "http"),
        livenessProbe=probed(path, "http"),
    )


def answers_late(name: str, count: int) -> list[Thing]:
    """Return a running workload with a probe that fails intermittently."""
    made = workload(name, pod(container(), events=(make_event("Unhealthy", READY_LATE, count),)))
    probe = probed("/ready", 8080, initialDelaySeconds=10, periodSeconds=5, timeoutSeconds=1)
    with_container_fields(
        made, readinessProbe=probe, envFrom=[{"configMapRef": {"name": "addresses"}}]
    )
    return placed(made, volumes=[from_object("Secret", "signing-key")])


def once_too_slow(message: str) -> Thing:
    """Return a pod that has restarted after a probe timeout."""
    failed = make_event("Unhealthy", f"Liveness probe failed: {message}", 3)
    killed = make_event("Killing", "Container app failed liveness probe, will be restarted")
    return pod(container(restarts=1, last=(137, "Error")), events=(failed, killed))


REPORTS = (
    Collection.FIRST.report(
        "KBVE/kbve/pull/12574",
        "Deployment jobs",
        workload(
            "jobs",
            pod(
                container(ready=False),
                events=(
                    make_event(
                        "Unhealthy",
                        "Readiness probe failed: HTTP probe failed with statuscode: 503",
                        2160,
                    ),
                ),
            ),
        ),
        service("jobs", {"app": "jobs"}),
        workload("web", pod(container())),
        service("web", {"app": "web"}, 1),
    ),
    Collection.FIRST.report(
        "antrea-io/antrea/issues/833",
        "DaemonSet switch",
        workload(
            "switch",
            pod(
                container(restarts=7, last=(137, "Error")),
                events=(
                    make_event("Unhealthy", "Liveness probe failed: ", 21),
                    make_event(
                        "Killing", "Container switch failed liveness probe, will be restarted", 7
                    ),
                ),
            ),
            pod(container(), node="node-b"),
            kind="DaemonSet",
        ),
    ),
    Collection.FIRST.report(
        "helm/charts/issues/16155",
        "StatefulSet documents",
        workload(
            "documents",
            *(
                long_looping(
                    5,
                    FAILED,
                    make_event(
                        "Unhealthy",
                        "Readiness probe failed: dial tcp 10.0.0.9:5984: connection refused",
                        3,
                    ),
                )
                for _ in range(3)
            ),
            kind="StatefulSet",
        ),
    ),
    Collection.FIRST.report(
        "rosskukulinski/kubernetes-rethinkdb-cluster/issues/32",
        ("Deployment replica", "Deployment admin", "Deployment proxy"),
        *(
            workload(
                name,
                long_looping(
                    8,
                    (137, "Error"),
                    make_event("Unhealthy", "Readiness probe failed: Wrong password", 30),
                    make_event("Unhealthy", "Liveness probe failed: Wrong password", 24),
                ),
            )
            for name in ("replica", "admin", "proxy")
        ),
    ),
    Collection.FIRST.report(
        "knative/serving/issues/2804",
        "Deployment hello",
        workload(
            "hello",
            pod(
                container("CrashLoopBackOff", restarts=1, last=FAILED),
                container(ready=False),
                events=(
                    make_event(
                        "Unhealthy",
                        "Readiness probe failed: dial tcp 10.0.0.9:8022: connection refused",
                        2,
                    ),
                    BACKED_OFF,
                ),
            ),
        ),
    ),
    Collection.FIRST.report(
        "zalando/postgres-operator/issues/1974",
        "StatefulSet rows",
        workload(
            "rows",
            pod(
                container(ready=False),
                events=(
                    make_event(
                        "Unhealthy",
                        "Readiness probe failed: HTTP probe failed with statuscode: 503",
                        13,
                    ),
                ),
            ),
            kind="StatefulSet",
        ),
    ),
    Collection.LATER.report(
        "treeverse/charts/issues/143",
        "Deployment lake",
        workload(
            "lake",
            pod(
                container("CrashLoopBackOff", restarts=1, last=(137, "Error")),
                events=(
                    make_event("Unhealthy", "Liveness probe failed: connection refused", 3),
                    make_event("Unhealthy", "Readiness probe failed: connection refused", 3),
                    make_event("Killing", "Container app failed liveness probe, will be restarted"),
                ),
            ),
        ),
    ),
    Collection.LATER.report(
        "gitpod-io/gitpod/issues/4382",
        "Deployment board",
        workload(
            "board",
            pod(
                container(ready=False),
                events=(
                    make_event(
                        "Unhealthy",
                        'Readiness probe failed: Get "http://10.42.1.48:8080/ready": dial tcp '
                        "10.42.1.48:8080: connect: connection refused",
                    ),
                ),
            ),
        ),
    ),
    Collection.NEWEST.report(
        "nextcloud/helm/issues/328",
        "Deployment files",
        workload(
            "files",
            unready(1, "Startup probe failed: dial tcp 10.0.0.9:8080: connect: connection refused"),
        ),
    ),
    Collection.NEWEST.report(
        "apache/apisix-helm-chart/issues/741",
        "Deployment gate",
        workload(
            "gate",
            unready(
                1, "Readiness probe failed: dial tcp 10.0.0.9:9080: connect: connection refused"
            ),
        ),
    ),
    Collection.NEWEST.report(
        "homarr-labs/homarr/issues/5145",
        "Deployment board",
        workload(
            "board",
            unready(
                1,
                'Readiness probe failed: Get "http://10.0.0.9:7575/api/health/ready": context deadline exceeded '
                "(Client.Timeout exceeded while awaiting headers)",
            ),
        ),
    ),
    Collection.NEWEST.report(
        "kubernetes/kubernetes/issues/78290",
        ("StatefulSet search", "Service search"),
        workload(
            "search",
            *(
                unready(1, "Readiness probe failed: HTTP probe failed with statuscode: 503")
                for _ in range(3)
            ),
            kind="StatefulSet",
            labels={"app": "search", "role": "master"},
        ),
        service("search", {"app": "search", "role": "master"}),
    ),
    Collection.NEWEST.report(
        "kubernetes/kubernetes/issues/61223",
        "Deployment site",
        workload(
            "site",
            unready(1, "Readiness probe failed: HTTP probe failed with statuscode: 502"),
            old=(pod(container()), pod(container()), pod(container())),
            replicas=3,
        ),
        service("site", {"app": "site"}, 1),
    ),
    Collection.WORKDAY_KNOWN.report(
        "kubernetes/kubernetes/issues/62594",
        "Deployment site",
        workload(
            "site",
            pod(container()),
            pod(container()),
            pod(
                container("CrashLoopBackOff", "Back-off 5m0s", restarts=23, last=(137, "Error")),
                events=(
                    TRY_AGAIN,
                    make_event(
                        "Unhealthy",
                        "Liveness probe failed: Get http://10.0.0.9:5000/: dial tcp 10.0.0.9:5000: getsockopt: "
                        "connection refused",
                        69,
                    ),
                    make_event("Failed", SYMLINK),
                ),
            ),
        ),
    ),
    Collection.WORKDAY_JUDGES.report(
        "gitpod-io/gitpod/issues/5250",
        "DaemonSet workspaces",
        workload(
            "workspaces",
            once_too_slow(
                'Get "http://10.0.0.9:9999/live": context deadline exceeded (Client.Timeout exceeded while '
                "awaiting headers)"
            ),
            kind="DaemonSet",
        ),
        node("node-a"),
    ),
    Collection.WORKDAY_JUDGES.report(
        "mumoshu/prometheus-process-exporter/pull/5",
        "DaemonSet processes",
        workload(
            "processes",
            once_too_slow(
                "Get http://10.0.0.9:9256/: dial tcp 10.0.0.9:9256: connect: connection refused"
            ),
            kind="DaemonSet",
        ),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "CloudPirates-io/helm-charts/issues/985",
        "StatefulSet queue",
        filled(
            workload(
                "queue",
                pod(
                    container(restarts=5, last=(137, "Error"), ready=False),
                    volumes=(claim("data-queue-0"),),
                    events=(
                        make_event("Unhealthy", "Liveness probe failed: ", 15),
                        make_event(
                            "Killing", "Container app failed liveness probe, will be restarted", 5
                        ),
                    ),
                ),
                kind="StatefulSet",
                replicas=3,
            ),
            "spec",
            podManagementPolicy="OrderedReady",
        ),
        *(bound(f"data-queue-{number}") for number in range(3)),
    ),
    Collection.MORNINGS.report(
        "mconfalonieri/external-dns-hetzner-webhook/issues/33",
        "Deployment names",
        equipped(
            workload(
                "names",
                pod(
                    container(),
                    container(ready=False) | {"name": "provider"},
                    events=(
                        make_event("Unhealthy", f"Readiness probe errored: {NO_PORT}", 13),
                        make_event("Unhealthy", f"Liveness probe errored: {NO_PORT}", 12),
                    ),
                ),
            ),
            {
                "name": "provider",
                "image": "provider:0.7.0",
                "env": [variable("API_KEY", "secretKeyRef", "cloud", "api-key")],
                "ports": [{"name": "http-webhook", "containerPort": 8080}],
                "livenessProbe": probed("/health", "http-wh-metrics"),
                "readinessProbe": probed("/ready", "http-wh-metrics"),
            },
            serviceAccountName="names",
        ),
        other("Secret", "cloud"),
        other("ServiceAccount", "names"),
    ),
    Collection.MORNINGS.report(
        "helm/charts/issues/19714",
        "Deployment flows-web",
        equipped(
            workload(
                "flows-web",
                pod(
                    container(restarts=4, last=(137, "Error"), ready=False),
                    events=(
                        make_event("Unhealthy", f"Readiness probe failed: {NOT_FOUND}", 30),
                        make_event("Unhealthy", f"Liveness probe failed: {NOT_FOUND}", 15),
                        make_event(
                            "Killing", "Container app failed liveness probe, will be restarted", 4
                        ),
                    ),
                ),
            ),
            runs={
                "envFrom": [{"configMapRef": {"name": "flows"}}],
                "livenessProbe": probed("/flows/health", 8080),
                "readinessProbe": probed("/flows/health", 8080),
            },
        ),
        other("ConfigMap", "flows"),
        service("flows-web", {"app": "flows-web"}),
        other(
            "Ingress",
            "flows-web",
            spec={
                "rules": [
                    {
                        "http": {
                            "paths": [{"path": "/flows", "backend": {"serviceName": "flows-web"}}]
                        }
                    }
                ]
            },
        ),
        healthy("flows-scheduler"),
        healthy("flows-worker", "rows", "cache", kind="StatefulSet"),
    ),
    Collection.MORNINGS.report(
        "mittwald/kubernetes-secret-generator/pull/49",
        "Deployment passwords",
        overdue(
            replaces(
                equipped(
                    workload(
                        "passwords",
                        unready(
                            1,
                            'Readiness probe failed: Get "http://10.0.0.9:8080/readyz": dial tcp 10.0.0.9:8080: connect: connection refused',
                        ),
                        old=(pod(container()),),
                    ),
                    serviceAccountName="passwords",
                )
            )
        ),
        other("ServiceAccount", "passwords"),
    ),
    Collection.AFTERNOONS.report(
        "CrunchyData/postgres-operator/issues/3023",
        ("StatefulSet rows", "Deployment rows-operator"),
        placed(
            workload(
                "rows",
                pod(
                    container(ready=False),
                    container(),
                    events=(
                        make_event(
                            "Unhealthy",
                            "Readiness probe failed: HTTP probe failed with statuscode: 503",
                            60,
                        ),
                    ),
                ),
                kind="StatefulSet",
            ),
            securityContext={"fsGroup": 26, "runAsNonRoot": True},
            volumes=[
                claim("rows"),
                from_object("Secret", "rows-certificates"),
                from_object("ConfigMap", "rows-settings"),
            ],
        ),
        aged(bound("rows")),
        aged(other("Secret", "rows-certificates")),
        aged(other("ConfigMap", "rows-settings")),
        workload("rows-operator", pod(container())),
        service("rows", {"app": "rows"}),
    ),
    Collection.EVENINGS.report(
        "helm/helm/issues/1764",
        "Deployment packages",
        with_container_fields(
            workload(
                "packages",
                too_slow(
                    4,
                    "Liveness probe failed: Get http://10.0.0.9:44135/liveness: dial tcp 10.0.0.9:44135: getsockopt: "
                    "connection refused",
                    "Readiness probe failed: Get http://10.0.0.9:44135/readiness: dial tcp 10.0.0.9:44135: "
                    "getsockopt: connection refused",
                ),
            ),
            livenessProbe={
                "httpGet": {"path": "/liveness", "port": 44135},
                "initialDelaySeconds": 1,
                "timeoutSeconds": 1,
            },
        ),
    ),
    Collection.EVENINGS.report(
        "cloudfoundry-incubator/kubecf/issues/1128",
        "StatefulSet rows",
        reads(
            mounts(
                workload(
                    "rows",
                    too_slow(
                        6,
                        "Liveness probe failed: mysqladmin: connect to server at 'localhost' failed",
                        "Readiness probe failed: ERROR 2003 (HY000): Can't connect to MySQL server on '127.0.0.1' "
                        "(111)",
                        volumes=(claim("data-rows-0"),),
                    ),
                    kind="StatefulSet",
                ),
                "ConfigMap rows-config",
                "ConfigMap rows-scripts",
                "Secret rows-tls",
            ),
            "Secret rows-password",
        ),
        bound("data-rows-0"),
        service("rows", {"app": "rows"}),
        with_container_fields(
            workload("seed-rows", pod(container()), kind="Job"),
            envFrom=[{"secretRef": {"name": "rows-password"}}],
        ),
        node("node-a"),
    ),
    Collection.EVENINGS.report(
        "coder/coder/pull/21789",
        "Deployment workspaces",
        acts_as(
            reads(
                workload(
                    "workspaces",
                    too_slow(
                        3,
                        'Liveness probe failed: Get "http://10.0.0.9:8080/healthz": dial tcp 10.0.0.9:8080: connect: '
                        "connection refused",
                    ),
                    old=(pod(container()),),
                ),
                "Secret workspaces-rows",
            ),
            "workspaces",
        ),
        service("workspaces", {"app": "workspaces"}, 1),
    ),
    Collection.EVENINGS.report(
        "openshift/release/pull/12639",
        "Deployment hook",
        acts_as(
            mounts(
                workload(
                    "hook",
                    too_slow(
                        4,
                        "Liveness probe failed: Get http://10.0.0.9:8081/healthz: dial tcp 10.0.0.9:8081: connect: "
                        "connection refused",
                    ),
                    old=(pod(container()),),
                ),
                "ConfigMap config",
                "ConfigMap job-config",
                "ConfigMap plugins",
                "Secret hook-token",
            ),
            "hook",
        ),
        service("hook", {"app": "hook"}, 1),
    ),
    Collection.EVENINGS.report(
        "zalando/postgres-operator/issues/1911",
        "StatefulSet rows",
        acts_as(
            keeps(
                reads(
                    with_container_fields(
                        workload(
                            "rows",
                            unready(
                                1, "Readiness probe failed: HTTP probe failed with statuscode: 503"
                            ),
                            kind="StatefulSet",
                            replicas=2,
                        ),
                        ports=[{"containerPort": port} for port in (8008, 5432, 8080)],
                        readinessProbe={"httpGet": {"path": "/readiness", "port": 8008}},
                    ),
                    "Secret rows-owner",
                    "Secret rows-standby",
                ),
                "rows-0",
            ),
            "rows",
        ),
        bound("rows-0"),
        service("rows", {"app": "rows"}),
        workload("operator", pod(container())),
    ),
    Collection.WEEKDAYS.report(
        "GoogleCloudPlatform/bank-of-anthos/issues/265",
        tuple(f"Deployment {name}" for name in SLOW),
        *(answers_late(name, count) for name, count in SLOW.items()),
        *(service(name, {"app": name}, 1) for name in SLOW),
        healthy("load"),
        healthy("people-rows", "ledger-rows", kind="StatefulSet"),
        mounts([], "ConfigMap addresses", "Secret signing-key"),
    ),
    Collection.WEEKDAYS.report(
        "helm/charts/issues/14976",
        ("Deployment office", "Service office"),
        with_container_fields(
            checked_at_80("office", "/", "http://10.0.0.9:80/", 4),
            env=[
                variable("domain", "configMapKeyRef", "office", "domain"),
                variable("server_name", "configMapKeyRef", "office", "server_name"),
                variable("username", "secretKeyRef", "office", "username"),
                variable("password", "secretKeyRef", "office", "password"),
            ],
        ),
        other("ConfigMap", "office", data={"domain": "files.example.com", "server_name": ""}),
        other("Secret", "office"),
        sends_to("office", 80),
    ),
    Collection.WEEKDAYS.report(
        "inngest/inngest-helm/issues/4",
        "Deployment steps",
        acts_as(
            reads(
                checked_at_80("steps", "/health", '"http://10.0.0.9:80/health"', 4),
                "ConfigMap steps",
                "Secret steps",
            ),
            "steps",
        ),
        sends_to("steps", "http"),
        keeps(healthy("rows"), "rows"),
        bound("rows"),
        keeps(healthy("queue"), "queue"),
        bound("queue"),
        service("rows", {"app": "rows"}, 1),
        service("queue", {"app": "queue"}, 1),
    ),
    Collection.HOLIDAYS.report(
        "keycloak/keycloak-quickstarts/issues/698",
        "StatefulSet accounts",
        calmly(
            with_container_fields(
                workload(
                    "accounts",
                    pod(
                        container(restarts=3, last=(143, "Error"), ready=False),
                        events=(
                            make_event(
                                "Unhealthy",
                                'Startup probe failed: Get "http://10.0.0.9:9000/health/started": dial tcp '
                                "10.0.0.9:9000: connect: connection refused",
                                10,
                            ),
                            make_event(
                                "Killing",
                                "Container app failed startup probe, will be restarted",
                                3,
                            ),
                        ),
                    ),
                    kind="StatefulSet",
                    replicas=2,
                ),
                args=["start"],
                startupProbe=probed("/health/started", 9000),
                readinessProbe=probed("/health/ready", 9000),
                livenessProbe=probed("/health/live", 9000),
                resources={
                    "limits": {"cpu": "2000m", "memory": "2000Mi"},
                    "requests": {"cpu": "500m", "memory": "1700Mi"},
                },
            ),
            "Killing",
        ),
        service("accounts", {"app": "accounts"}),
        healthy("rows"),
        service("rows", {"app": "rows"}, 1),
    ),
    Collection.AUTUMN.report(
        "ministryofjustice/prison-visits-2/pull/2356",
        "Deployment visits",
        replaces(
            with_container_fields(
                reads(
                    workload(
                        "visits",
                        *(visits() for _ in range(3)),
                        old=(pod(container(), beside("worker"), beside("measures")),),
                        replicas=3,
                    ),
                    "ConfigMap environment",
                    "Secret environment",
                ),
                livenessProbe={
                    "httpGet": {
                        "path": "/healthcheck",
                        "port": 3000,
                        "httpHeaders": [{"name": "Host", "value": "visits.example.com"}],
                    },
                    "initialDelaySeconds": 10,
                    "periodSeconds": 60,
                },
                readinessProbe=probed("/healthcheck", 3000, initialDelaySeconds=10),
            ),
            1,
            2,
        ),
        service("visits", {"app": "visits"}, 1),
    ),
    Collection.AUTUMN.report(
        "kubeflow/kubeflow/issues/4718",
        ("Service profiles", "Deployment profiles", "Deployment overview"),
        with_container_fields(
            acts_as(
                workload(
                    "overview",
                    pod(
                        container("CrashLoopBackOff", "back-off", restarts=9, last=(137, "Error")),
                        events=(
                            make_event(
                                "Unhealthy",
                                "Liveness probe failed: HTTP probe failed with statuscode: 500",
                                27,
                            ),
                            make_event("BackOff", BACK_OFF, 40),
                        ),
                    ),
                ),
                "overview",
            ),
            env=[{"name": "PROFILES_SERVICE_HOST", "value": "profiles.shop"}],
            livenessProbe=probed("/api/environment", 8082, initialDelaySeconds=30),
        ),
        service("overview", {"app": "overview"}),
        service("profiles", {"app": "profiles"}),
        healthy("admission", "workflows", "addresses", "notebooks"),
    ),
    Collection.SOLSTICE.report(
        "pravega/zookeeper-operator/pull/152",
        "Deployment keeper-operator",
        with_container_fields(
            acts_as(
                workload("keeper-operator", not_ready(NO_LEADER, 60), old=(pod(container()),)),
                "keeper-operator",
            ),
            readinessProbe={"exec": {"command": ["stat", "/tmp/operator-sdk-ready"]}},
        ),
        other("ConfigMap", "keeper-operator-lock"),
        healthy("keeper", kind="StatefulSet", pods=3),
    ),
    Collection.MONDAY.report(
        "akvo/akvo-rsr/pull/3477",
        "Deployment results",
        calmly(
            mounts(
                with_container_fields(
                    workload(
                        "results",
                        slow(
                            4,
                            f"Liveness probe failed: {HEALTH_LATE}",
                            f"Readiness probe failed: {HEALTH_LATE}",
                            beside=("web", "reports", "worker", "counts", "rows-proxy"),
                        ),
                    ),
                    livenessProbe=probed(
                        "/healthz", 8000, initialDelaySeconds=30, timeoutSeconds=1
                    ),
                    readinessProbe=probed(
                        "/healthz", 8000, initialDelaySeconds=30, timeoutSeconds=1
                    ),
                    resources={"requests": {"cpu": "1"}, "limits": {"cpu": "4"}},
                    env=login("sentry-dsn", "django-secret-key", of="results"),
                ),
                "Secret results",
            ),
            "Killing",
        ),
        other("ConfigMap", "results"),
        service("results", {"app": "results"}),
    ),
    Collection.MONDAY.report(
        "sapcc/helm-charts/pull/11365",
        "Deployment net-agent-a",
        calmly(
            mounts(
                with_container_fields(
                    workload("net-agent-a", slow(7, "Liveness probe failed: ")),
                    livenessProbe={
                        "exec": {"command": ["agent-liveness"]},
                        "initialDelaySeconds": 120,
                        "periodSeconds": 30,
                    },
                ),
                "ConfigMap net-agent",
                "Secret net-agent",
            ),
            "Killing",
        ),
        healthy("net-agent-b", "net-agent-c", "net-server"),
    ),
    Collection.MONDAY.report(
        "zalando/spilo/issues/892",
        "StatefulSet rows",
        stores(
            acts_as(
                with_container_fields(
                    workload(
                        "rows",
                        not_ready(f"{STATUS}503", 40),
                        not_ready(f"{STATUS}503", 40, "node-b"),
                        kind="StatefulSet",
                    ),
                    image="rows-12:1.6-p3",
                    ports=[{"containerPort": it} for it in (8008, 5432, 8080)],
                    readinessProbe=probed("/readiness", 8008, initialDelaySeconds=6),
                    env=login("password", of="rows-login"),
                ),
                "rows",
            ),
            "pgdata",
        ),
        *(bound(f"pgdata-rows-{it}") for it in range(2)),
        other("Secret", "rows-login"),
        service("rows", {"app": "rows"}),
        acts_as(healthy("rows-operator"), "rows-operator"),
    ),
    Collection.MONDAY.report(
        "helm/charts/pull/10708",
        "Deployment alert-board",
        acts_as(
            with_container_fields(
                workload("alert-board", not_ready(f"{STATUS}404", 30)),
                ports=[{"name": "http", "containerPort": 8080}],
                livenessProbe=probed("/alerts/", "http", initialDelaySeconds=5),
                readinessProbe=probed("/", "http", initialDelaySeconds=5),
                env=[{"name": "LISTEN_PREFIX", "value": "/alerts/"}],
            ),
            "alert-board",
        ),
        service("alert-board", {"app": "alert-board"}),
    ),
    Collection.TUESDAY.report(
        "kubevious/kubevious/issues/79",
        "Deployment collector",
        acts_as(
            with_container_fields(
                workload(
                    "collector",
                    too_late(
                        6,
                        'Get "http://10.0.0.9:4002/": dial tcp 10.0.0.9:4002: connect: connection refused',
                    ),
                ),
                env=[variable("ROWS_PASSWORD", "secretKeyRef", "rows", "password")],
                ports=[{"name": "http", "containerPort": 4002}],
                livenessProbe=UNDELAYED_PROBE,
                readinessProbe=UNDELAYED_PROBE,
            ),
            "collector",
        ),
        other("Secret", "rows"),
        healthy("backend", "parser", "front"),
        healthy("rows", kind="StatefulSet"),
        service("collector", {"app": "collector"}),
        service("rows", {"app": "rows"}, 1),
    ),
    Collection.TUESDAY.report(
        "akash-network/helm-charts/pull/272",
        "StatefulSet offers",
        stores(
            acts_as(
                mounts(
                    reads(
                        with_container_fields(
                            workload(
                                "offers",
                                pod(
                                    container(restarts=4, last=(137, "Error")),
                                    events=(
                                        make_event(
                                            "Unhealthy",
                                            'Liveness probe failed: command "sh -c /scripts/liveness_checks.sh" timed '
                                            "out",
                                            4,
                                        ),
                                        make_event(
                                            "Killing",
                                            "Container app failed liveness probe, will be restarted",
                                            4,
                                        ),
                                    ),
                                ),
                                kind="StatefulSet",
                            ),
                            livenessProbe={
                                "exec": {"command": ["sh", "-c", "/scripts/liveness_checks.sh"]},
                                "initialDelaySeconds": 120,
                                "periodSeconds": 10,
                                "failureThreshold": 1,
                                "timeoutSeconds": 10,
                            },
                        ),
                        "ConfigMap offers-main",
                    ),
                    "ConfigMap offers-scripts",
                    "Secret offers-keys",
                ),
                "offers",
            ),
            "home",
        ),
        bound("home-offers-0"),
        service("offers", {"app": "offers"}, 1),
    ),
    Collection.FRIDAY.report(
        "helm/charts/issues/23095",
        "StatefulSet messages",
        with_container_fields(
            long_running(brokers(*(too_slow(6, *ALARMED) for _ in range(3)))),
            livenessProbe=HEALTHY | {"initialDelaySeconds": 120, "failureThreshold": 6},
            readinessProbe=HEALTHY | {"initialDelaySeconds": 20, "failureThreshold": 6},
        ),
        *(aged(bound(f"data-messages-{number}")) for number in range(3)),
        aged(service("messages", {"app": "messages"})),
    ),
    Collection.FRIDAY.report(
        "codecentric/helm-charts/issues/266",
        "StatefulSet logins",
        with_container_fields(
            mounts(
                acts_as(
                    workload(
                        "logins",
                        pod(
                            container(restarts=9, last=(143, "Error")),
                            events=(
                                make_event(
                                    "Unhealthy",
                                    "Liveness probe failed: Get http://10.0.0.9:9990/health/live: "
                                    + REFUSED.format(port=9990),
                                    27,
                                ),
                                make_event(
                                    "Killing",
                                    "Container app failed liveness probe, will be restarted",
                                    9,
                                ),
                            ),
                        ),
                        kind="StatefulSet",
                    ),
                    "logins",
                ),
                "ConfigMap logins-startup",
            ),
            ports=[
                {"name": "http", "containerPort": 8080},
                {"name": "http-management", "containerPort": 9990},
            ],
            livenessProbe=probed("/health/live", "http-management", initialDelaySeconds=300),
            readinessProbe=probed("/auth/realms/master", "http", initialDelaySeconds=30),
        ),
        service("logins", {"app": "logins"}, 1),
        healthy("rows", kind="StatefulSet"),
        service("rows", {"app": "rows"}, 1),
    ),
    Collection.FRIDAY.report(
        "keycloak/keycloak/issues/17388",
        ("StatefulSet logins", "Keycloak logins"),
        with_container_fields(
            marked(
                workload(
                    "logins",
                    too_slow(
                        5,
                        f"Readiness probe failed: {NOT_FOUND}",
                        f"Liveness probe failed: {NOT_FOUND}",
                    ),
                    kind="StatefulSet",
                ),
                ownerReferences=[{"kind": "Keycloak", "name": "logins", "uid": "Keycloak/logins"}],
            ),
            env=[variable("KC_DB_PASSWORD", "secretKeyRef", "rows", "password")],
            ports=[{"containerPort": 8080}],
            livenessProbe=probed(
                "//health/live", 8080, initialDelaySeconds=20, periodSeconds=2, failureThreshold=150
            ),
            readinessProbe=probed(
                "//health/ready",
                8080,
                initialDelaySeconds=20,
                periodSeconds=2,
                failureThreshold=250,
            ),
        ),
        other(
            "Keycloak",
            "logins",
            apiVersion="k8s.keycloak.org/v2alpha1",
            spec={
                "instances": 1,
                "additionalOptions": [
                    {"name": "health-enabled", "value": "true"},
                    {"name": "metrics-enabled", "value": "true"},
                ],
            },
        ),
        other("Secret", "rows"),
        service("logins", {"app": "logins"}),
        healthy("login-operator"),
    ),
    Collection.FRIDAY.report(
        "kubernetes-sigs/metrics-server/issues/917",
        "Deployment meter",
        meter(unready(10, "Readiness probe failed: HTTP probe failed with statuscode: 500"), 4443),
        served("meter"),
    ),
    Collection.FRIDAY.report(
        "kubernetes-sigs/metrics-server/issues/812",
        "Deployment meter",
        meter(
            too_slow(
                4,
                f'Readiness probe failed: Get "https://10.0.0.9:443/readyz": {REFUSED.format(port=443)}',
                f'Liveness probe failed: Get "https://10.0.0.9:443/livez": {REFUSED.format(port=443)}',
            ),
            443,
        ),
        served("meter"),
    ),
)
