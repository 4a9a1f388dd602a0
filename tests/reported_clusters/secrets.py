"""Secrets that are missing, lack a key or have a wrong value."""

from tests.reported_clusters.objects import (
    MADE,
    Thing,
    claim,
    container,
    make_event,
    other,
    pod,
    service,
    waits,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.admission import grants
from tests.reported_clusters.parts.changes import (
    DAY_BEFORE,
    aged,
    changed,
    marked,
    renewed,
    since,
    upgraded,
)
from tests.reported_clusters.parts.pods import crashes, starting, unconfigured
from tests.reported_clusters.parts.storage import bound, keeps, mounts, stores
from tests.reported_clusters.parts.workloads import (
    acts_as,
    completed,
    from_object,
    healthy,
    login,
    newly,
    placed,
    reading,
    reads,
    variable,
    with_container_fields,
)

KEPT = ("datadir-rows-primary-0", "datadir-rows-secondary-0", "datadir-rows-secondary-1")
NO_LICENSE = waits(
    make_event(
        "FailedMount", 'MountVolume.SetUp failed for volume "secrets" : secret "gate" not found', 12
    )
)
NO_KEYTAB = 'MountVolume.SetUp failed for volume "secrets" : references non-existent secret key: registry.keytab'
NO_PASSWORD = "couldn't find key postgresql-password in Secret shop/rows"
NO_SECRET = 'secrets "scans" not found'
BEFORE = "2026-12-20T06:45:00Z"
NO_KEY = "couldn't find key SECURE_DATA in Secret shop/parameters"


def needs_login(things: list[Thing]) -> list[Thing]:
    """Make the workload read the cache's password from a Secret."""
    login = variable("REDIS_PASSWORD", "secretKeyRef", "cache-login", "auth")
    return with_container_fields(things, env=[login])


def no_login(name: str, kind: str = "Deployment") -> list[Thing]:
    waiting = unconfigured('secret "cache-login" not found', 11)
    return needs_login(acts_as(workload(name, waiting, kind=kind), name))


def documents(part: str, *pods: Thing) -> list[Thing]:
    """Return one of the three server roles of a document database."""
    made = workload(f"rows-{part}", *pods, kind="StatefulSet")
    login = variable("MONGODB_ROOT_PASSWORD", "secretKeyRef", "rows", "mongodb-root-password")
    mode = {"name": "MONGODB_REPLICA_SET_MODE", "value": part}
    return with_container_fields(made, env=[mode, login])


def for_issues(name: str) -> list[Thing]:
    """Return a component that needs its database password."""
    password = variable("POSTGRES_PASSWORD", "secretKeyRef", "rows", "postgresql-password")
    made = with_container_fields(
        workload(f"issues-{name}", unconfigured(NO_PASSWORD, 6)), env=[password]
    )
    return placed(made, volumes=[{"name": "config", "configMap": {"name": "issues"}}])


def earlier(things: list[Thing]) -> list[Thing]:
    """Move the objects and their events 15 minutes into the past."""
    for thing in things:
        thing["metadata"]["creationTimestamp"] = BEFORE
        if thing["kind"] == "Event":
            thing |= {"firstTimestamp": BEFORE, "lastTimestamp": BEFORE}
    return things


def came_late(name: str) -> list[Thing]:
    """Return a component whose variables were missing at first."""
    late = make_event("Failed", 'Error: secret "issues-events" not found', 3)
    made = workload(f"issues-{name}", pod(container(), events=(late,)))
    return earlier(with_container_fields(made, envFrom=[{"secretRef": {"name": "issues-events"}}]))


def secret_missing(volume: str, secret: str, count: int) -> dict[str, object]:
    message = f'MountVolume.SetUp failed for volume "{volume}" : secret "{secret}" not found'
    return make_event("FailedMount", message, count)


def lacks_secret(name: str, volume: str, secret: str, count: int) -> list[Thing]:
    """Return a Deployment whose containers are not created, because a volume's Secret is missing."""
    message = f'MountVolume.SetUp failed for volume "{volume}" : secret "{secret}" not found'
    source = {"name": volume, "secret": {"secretName": secret}}
    return placed(
        workload(name, waits(make_event("FailedMount", message, count))), volumes=[source]
    )


REPORTS = (
    Collection.FIRST.report(
        "shieldworks/aegis/issues/293",
        "Secret demo-token",
        workload(
            "demo",
            pod(
                container(
                    "CreateContainerConfigError",
                    "couldn't find key VALUE in Secret shop/demo-token",
                ),
                events=(
                    make_event(
                        "Failed", "Error: couldn't find key VALUE in Secret shop/demo-token", 5
                    ),
                ),
            ),
            old=(pod(container(), container()),),
        ),
    ),
    Collection.FIRST.report(
        "piraeusdatastore/piraeus-operator/issues/761",
        "Secret webhook-certificate",
        workload("storage-operator", waits(secret_missing("cert", "webhook-certificate", 12))),
        service("storage-operator", {"app": "storage-operator"}),
    ),
    Collection.FIRST.report(
        "netbox-community/netbox-chart/issues/256",
        "Secret superuser",
        workload("inventory", waits(secret_missing("secrets", "superuser", 7))),
    ),
    Collection.FIRST.report(
        "projectcontour/contour/issues/3548",
        "Secret gate-certificate",
        workload(
            "gate",
            waits(secret_missing("gate-certificate", "gate-certificate", 4)),
            waits(secret_missing("gate-certificate", "gate-certificate", 7)),
        ),
    ),
    Collection.FIRST.report(
        "hetznercloud/csi-driver/issues/1389",
        "Secret cloud",
        workload(
            "cloud-manager",
            pod(
                container(
                    "CreateContainerConfigError", "couldn't find key network in Secret shop/cloud"
                ),
                events=(
                    make_event(
                        "Failed", "Error: couldn't find key network in Secret shop/cloud", 50
                    ),
                ),
            ),
            kind="DaemonSet",
        ),
    ),
    Collection.FIRST.report(
        "matt-deboer/kuill/issues/83",
        "Secret proxy-certificates",
        workload(
            "panel",
            waits(
                make_event(
                    "FailedMount",
                    'MountVolume.SetUp failed for volume "proxy" : secrets "proxy-certificates" not found',
                    8,
                )
            ),
        ),
    ),
    Collection.FIRST.report(
        "Substra/hlf-k8s/issues/150",
        ("Secret member-key", "Secret authority", "Secret admin-key", "Secret member-tls"),
        workload(
            "toolbox",
            waits(
                secret_missing("key", "member-key", 2),
                secret_missing("authority", "authority", 2),
                secret_missing("admin", "admin-key", 2),
                secret_missing("tls", "member-tls", 2),
            ),
        ),
        workload("couch", pod(container())),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/80466",
        "Secret batch-47",
        workload(
            "batch",
            pod(
                container("CreateContainerConfigError", 'secrets "batch-47" not found'),
                events=(make_event("Failed", 'Error: secrets "batch-47" not found'),),
            ),
            kind="Job",
        ),
    ),
    Collection.FIRST.report(
        "cloudfoundry/eirini-release/issues/111",
        "Secret secrets-1",
        *(
            workload(
                name,
                pod(
                    container("CreateContainerConfigError", 'secrets "secrets-1" not found'),
                    events=(make_event("Failed", 'Error: secrets "secrets-1" not found', 6),),
                ),
            )
            for name in ("api", "router", "bits")
        ),
    ),
    Collection.LATER.report(
        "EclipseFdn/open-vsx.org/pull/11244",
        ("Secret rows", "Secret rows-pool", "PersistentVolumeClaim data-rows-0"),
        workload(
            "rows",
            crashes(
                volumes=(
                    claim("data-rows-0"),
                    from_object("Secret", "rows"),
                    from_object("Secret", "rows-pool"),
                )
            ),
            kind="StatefulSet",
        ),
        other("Secret", "rows"),
        other("Secret", "rows-pool"),
        marked(bound("data-rows-0"), creationTimestamp=DAY_BEFORE),
        service("rows", {"app": "rows"}),
    ),
    Collection.LATER.report(
        "karmada-io/karmada/issues/4787",
        ("Secret certificates", "StatefulSet keys"),
        workload(
            "keys",
            pod(container(restarts=22688), volumes=(from_object("Secret", "certificates"),)),
            kind="StatefulSet",
        ),
        workload("front", crashes(62176, volumes=(from_object("Secret", "certificates"),))),
        workload("manager", crashes(57450)),
        workload("inner-manager", crashes(57286)),
        workload("scheduler", pod(container(restarts=1))),
        workload("admission", pod(container())),
        marked(other("Secret", "certificates"), creationTimestamp="2025-05-30T07:00:00Z"),
        service("keys", {"app": "keys"}, 1),
        service("front", {"app": "front"}),
    ),
    Collection.LATER.report(
        "newrelic/infrastructure-bundle/issues/119",
        "Secret cluster-secrets",
        workload(
            "pixels",
            pod(
                container("CreateContainerConfigError", 'secret "cluster-secrets" not found'),
                events=(make_event("Failed", 'Error: secret "cluster-secrets" not found', 30842),),
            ),
            kind="Job",
        ),
    ),
    Collection.WORKDAY_JUDGES.report(
        "ibm-cloud-labs/iks-handson/issues/7",
        "Secret my-password",
        workload(
            "site",
            starting(
                container("CreateContainerConfigError", 'secrets "my-password" not found'),
                make_event("Failed", 'Error: secrets "my-password" not found', 9),
            ),
        ),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "helm/charts/issues/6859",
        "Secret rows",
        placed(
            upgraded(workload("orders", crashes(5))),
            containers=reading("orders:2", "secretRef", "rows"),
        ),
        placed(
            aged(workload("rows", pod(container(), volumes=(claim("rows"),)))),
            containers=reading("rows:2", "secretRef", "rows"),
        ),
        changed("Secret", "rows"),
        aged(bound("rows")),
        service("rows", {"app": "rows"}, 1),
    ),
    Collection.WEEKDAYS.report(
        "keptn/lifecycle-toolkit/issues/588",
        "Secret parameters",
        mounts(
            with_container_fields(
                workload("after-release", unconfigured(NO_KEY, 12), kind="Job"),
                env=[variable("SECURE_DATA", "secretKeyRef", "parameters", "SECURE_DATA")],
            ),
            "ConfigMap after-release",
        ),
        other("Secret", "parameters", type="Opaque", data={"foo": "YmFyCg=="}),
        healthy("greetings"),
    ),
    Collection.WEEKDAYS.report(
        "infrahq/infra/issues/1730",
        ("Deployment access-connector", "Secret access-key"),
        acts_as(
            mounts(
                with_container_fields(
                    workload("access-connector", unconfigured('secret "access-key" not found', 12)),
                    env=[variable("ACCESS_KEY", "secretKeyRef", "access-key", "access-key")],
                ),
                "ConfigMap access-connector",
                "Secret access-connector-ca",
            ),
            "access-connector",
        ),
        healthy("access-server"),
        service("access-server", {"app": "access-server"}, 1),
    ),
    Collection.WINTER.report(
        "jaconi-io/helm-charts/issues/50",
        ("Secret turn", "Certificate turn"),
        mounts(acts_as(lacks_secret("turn", "certs", "turn", 1198), "turn"), "ConfigMap turn"),
        other(
            "Certificate",
            "turn",
            apiVersion="cert-manager.io/v1",
            spec={"secretName": "turn", "issuerRef": {"kind": "ClusterIssuer", "name": "letters"}},
            status={
                "conditions": [
                    {
                        "type": "Ready",
                        "status": "False",
                        "reason": "DoesNotExist",
                        "message": "Issuing certificate as Secret does not exist",
                    }
                ]
            },
        ),
    ),
    Collection.WINTER.report(
        "netbox-community/netbox-chart/issues/13",
        ("Deployment racks", "Secret racks"),
        keeps(
            mounts(
                acts_as(lacks_secret("racks", "secrets", "racks", 9), "racks"),
                "ConfigMap racks",
            ),
            "racks-media",
        ),
        bound("racks-media"),
        other("Secret", "racks-passwords"),
        healthy("rows", "cache", kind="StatefulSet"),
    ),
    Collection.SOLSTICE.report(
        "datawire/edge-stack/issues/65",
        ("Secret gate", "Deployment gate"),
        acts_as(
            placed(
                workload("gate", *(NO_LICENSE for _ in range(6))),
                volumes=[{"name": "secrets", "secret": {"secretName": "gate"}}],
            ),
            "gate",
        ),
        other("Secret", "gate-license"),
        healthy("gate-agent", "gate-cache"),
        service("gate", {"app": "gate"}),
    ),
    Collection.SOLSTICE.report(
        "lensesio/lenses-helm-charts/issues/9",
        ("Deployment streams-view", "Secret streams-view"),
        keeps(
            acts_as(
                placed(
                    workload("streams-view", waits(make_event("FailedMount", NO_KEYTAB, 9))),
                    volumes=[
                        {
                            "name": "secrets",
                            "secret": {
                                "secretName": "streams-view",
                                "items": [
                                    {"key": it, "path": it}
                                    for it in ("security.conf", "streams.keytab", "registry.keytab")
                                ],
                            },
                        },
                        from_object("ConfigMap", "streams-view"),
                    ],
                ),
                "default",
            ),
            "streams-view",
        ),
        other("ConfigMap", "streams-view"),
        other("Secret", "streams-view", data={"security.conf": "", "streams.keytab": ""}),
        bound("streams-view"),
    ),
    Collection.SOLSTICE.report(
        "sentry-kubernetes/charts/issues/1433",
        (
            "Secret rows",
            "Deployment issues-cron",
            "Deployment issues-web",
            "Deployment issues-worker",
        ),
        *(for_issues(it) for it in ("cron", "web", "worker")),
        other("ConfigMap", "issues"),
        other("Secret", "rows", data={"password": "", "postgres-password": ""}),
        *(came_late(it) for it in ("outcomes", "transactions")),
        earlier(other("Secret", "issues-events")),
        earlier(
            workload(
                "issues-queue",
                pod(
                    container(),
                    events=(make_event("Unhealthy", "Readiness probe failed: Error:..."),),
                ),
                kind="StatefulSet",
            )
        ),
    ),
    Collection.SOLSTICE.report(
        "helm/charts/issues/21763",
        ("Secret scans", "Deployment scans-api"),
        with_container_fields(
            reads(workload("scans-api", unconfigured(NO_SECRET, 12)), "Secret scans-passwords"),
            env=[variable("CLI_PASSWORD", "secretKeyRef", "scans", "adminPassword")],
        ),
        *(
            with_container_fields(
                healthy(f"scans-{it}"), envFrom=[{"secretRef": {"name": "scans-passwords"}}]
            )
            for it in ("analyzer", "catalog", "policy", "queue")
        ),
        healthy("scans-rows"),
    ),
    Collection.EQUINOX.report(
        "gravitational/teleport/issues/20761",
        "Secret agent-join-token",
        upgraded(
            stores(
                acts_as(
                    placed(
                        workload(
                            "agent",
                            waits(
                                make_event(
                                    "FailedMount",
                                    'MountVolume.SetUp failed for volume "auth-token" : secret "agent-join-token" not '
                                    "found",
                                    9,
                                )
                            ),
                            kind="StatefulSet",
                        ),
                        volumes=[
                            {"name": "config", "configMap": {"name": "agent"}},
                            {"name": "auth-token", "secret": {"secretName": "agent-join-token"}},
                        ],
                    ),
                    "agent",
                ),
                "agent-data",
            )
        ),
        other("ConfigMap", "agent"),
        bound("agent-data-agent-0"),
    ),
    Collection.EQUINOX.report(
        "goharbor/harbor-helm/issues/947",
        ("Secret core", "Deployment core"),
        renewed(
            since(
                with_container_fields(
                    mounts(workload("core", pod(container())), "ConfigMap core"),
                    env=[variable("CORE_SECRET", "secretKeyRef", "core", "secret")],
                ),
                "2026-12-20T06:59:40Z",
            ),
            "helm",
            DAY_BEFORE,
            "2026-12-20T06:59:39Z",
        ),
        renewed(other("Secret", "core"), "helm", DAY_BEFORE, MADE),
        upgraded(
            with_container_fields(
                mounts(workload("jobs", crashes(5), old=(pod(container()),)), "ConfigMap jobs"),
                env=[variable("CORE_SECRET", "secretKeyRef", "core", "secret")],
            )
        ),
        service("core", {"app": "core"}, 1),
    ),
    Collection.MIDNIGHT.report(
        "hetznercloud/hcloud-cloud-controller-manager/issues/30",
        ("Secret clouds", "Deployment clouds"),
        with_container_fields(
            acts_as(
                workload(
                    "clouds",
                    unconfigured("couldn't find key network in Secret shop/clouds", 12),
                ),
                "clouds",
            ),
            env=[
                variable("HCLOUD_TOKEN", "secretKeyRef", "clouds", "token"),
                variable("HCLOUD_NETWORK", "secretKeyRef", "clouds", "network"),
            ],
        ),
        other("Secret", "clouds", data={"token": "eHh4eA=="}),
        grants("ClusterRoleBinding", "clouds", "cluster-admin", "clouds"),
    ),
    Collection.MIDNIGHT.report(
        "elastic/cloud-on-k8s/issues/545",
        "Secret board-search-user",
        with_container_fields(
            workload("board", unconfigured('secrets "board-search-user" not found', 8)),
            env=[variable("ELASTICSEARCH_PASSWORD", "secretKeyRef", "board-search-user", "board")],
        ),
        service("board", {"app": "board"}),
        healthy("search", "search-operator", kind="StatefulSet"),
        service("search", {"app": "search"}, 1),
    ),
    Collection.MONDAY.report(
        "portainer/portainer-docs/pull/224",
        "Secret panel-tls",
        keeps(
            acts_as(
                placed(
                    workload(
                        "panel",
                        waits(
                            make_event(
                                "FailedMount",
                                'MountVolume.SetUp failed for volume "certs" : secret "panel-tls" not found',
                                7,
                            )
                        ),
                    ),
                    volumes=[{"name": "certs", "secret": {"secretName": "panel-tls"}}],
                ),
                "panel",
            ),
            "panel",
        ),
        marked(other("Secret", "panel-tls", type="kubernetes.io/tls"), namespace="default"),
        bound("panel"),
        service("panel", {"app": "panel"}),
    ),
    Collection.MONDAY.report(
        "Azure/kubernetes-volume-drivers/issues/11",
        ("Secret blobs-login", "Deployment study"),
        placed(
            workload(
                "study",
                waits(
                    make_event(
                        "FailedMount",
                        'MountVolume.SetUp failed for volume "blob" : Couldn\'t get secret shop/blobs-login err: secrets '
                        '"blobs-login" not found',
                        23,
                    )
                ),
            ),
            volumes=[
                {
                    "name": "blob",
                    "flexVolume": {
                        "driver": "example.com/blobs",
                        "secretRef": {"name": "blobs-login"},
                        "options": {"container": "study"},
                    },
                }
            ],
        ),
        marked(other("Secret", "blobs-login", type="example.com/blobs"), namespace="default"),
        healthy("blobs-installer", kind="DaemonSet"),
    ),
    Collection.MONDAY.report(
        "carlosedp/cluster-monitoring/issues/21",
        "Secret relay-login",
        with_container_fields(
            workload("relay", unconfigured('secret "relay-login" not found', 12279)),
            env=login("username", "password", of="relay-login"),
        ),
        service("relay", {"app": "relay"}),
    ),
    Collection.TUESDAY.report(
        "fission/fission/issues/2690",
        "Secret entry",
        upgraded(
            acts_as(
                mounts(
                    newly(
                        workload(
                            "entry",
                            unconfigured('secret "entry" not found', 66),
                            old=(pod(container()),),
                        ),
                        env=[
                            variable("AUTH_USERNAME", "secretKeyRef", "entry", "username"),
                            variable("AUTH_PASSWORD", "secretKeyRef", "entry", "password"),
                            variable("JWT_SIGNING_KEY", "secretKeyRef", "entry", "jwtSigningKey"),
                        ],
                    ),
                    "ConfigMap features",
                ),
                "entry",
            )
        ),
        since(healthy("executor", "builds", "webhook"), DAY_BEFORE),
        aged(other("Secret", "webhook-certificates")),
        service("entry", {"app": "entry"}, 1),
    ),
    Collection.FRIDAY.report(
        "flux-subsystem-argo/flamingo/issues/69",
        ("Secret cache-login", "Job make-cache-login"),
        no_login("cache"),
        no_login("sources"),
        no_login("delivery"),
        no_login("delivery-controller", "StatefulSet"),
        with_container_fields(
            acts_as(completed("make-cache-login"), "make-cache-login"),
            image="delivery:v2.10.2",
            command=["argocd", "admin", "redis-initial-password"],
        ),
        service("cache", {"app": "cache"}),
    ),
    Collection.FRIDAY.report(
        "streamnative/charts/pull/402",
        ("Secret keys-token", "Deployment detector", "StatefulSet console"),
        *(
            with_container_fields(
                workload(name, unconfigured('secret "keys-token" not found', 12), kind=kind),
                env=[variable("brokerClientAuthenticationParameters", "secretKeyRef", *token)],
            )
            for name, kind, token in (
                ("detector", "Deployment", ("keys-token", "brokerClientAuthenticationParameters")),
                ("console", "StatefulSet", ("keys-token", "brokerClientAuthenticationParameters")),
            )
        ),
        healthy("keepers", "ledgers", "broker", kind="StatefulSet"),
        service("broker", {"app": "broker"}, 1),
    ),
    Collection.FRIDAY.report(
        "helm/charts/issues/15244",
        ("Secret rows", *(f"PersistentVolumeClaim {name}" for name in KEPT)),
        documents("arbiter", crashes(5)),
        stores(documents("primary", pod(container())), "datadir"),
        stores(documents("secondary", pod(container()), pod(container())), "datadir"),
        other("Secret", "rows"),
        *(aged(bound(name)) for name in KEPT),
        service("rows", {"app": "rows-primary"}, 1),
    ),
)
