"""Images that cannot be pulled: wrong names or tags, and registries that require a login."""

from tests.reported_clusters.objects import (
    Thing,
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
from tests.reported_clusters.parts.changes import calmly, upgraded
from tests.reported_clusters.parts.nodes import LINUX, labelled
from tests.reported_clusters.parts.storage import bound, keeps, mounts, stores
from tests.reported_clusters.parts.workloads import (
    acts_as,
    by_default,
    detailed,
    equipped,
    from_object,
    healthy,
    newly,
    overdue,
    placed,
    reads,
    registry_login,
    scheduled,
    variable,
    with_container_fields,
)

LOST_IMAGE = "registry.example.com/core/base-debug:12"
PRIVATE_IMAGE = "example/site"
RELEASE = "registry.example.com/releases:2.11.2"
NO_STORE_IMAGE = (
    'failed to pull and unpack image "docker.io/store:6.2.7-debian-11-r3": failed to resolve reference '
    '"docker.io/store:6.2.7-debian-11-r3": docker.io/store:6.2.7-debian-11-r3: not found'
)
MESSAGES_IMAGE = "registry.example.com/messages:ocata-unstable"
NO_MESSAGES_IMAGE = (
    'Error syncing pod, skipping: failed to "StartContainer" for "app" with ErrImagePull: "image pull failed for '
    f"{MESSAGES_IMAGE}, this may be because there are no credentials on this request.  details: (Error: image "
    'messages:ocata-unstable not found)"'
)
BUILDS = "builds/builds:8.4.1"
UNKNOWN = (
    "Error reading manifest 8.4.1 in docker.io/builds/builds: manifest unknown: manifest unknown"
)
MAIL = ("front", "admin", "boxes", "sender", "filter", "scanner", "web")
NO_LOGIN = (
    'Failed to pull image "registry.example.com/{0}": rpc error: code = Unknown desc = Error response from daemon: '
    "Get https://registry.example.com/v2/{0}/manifests/latest: unauthorized: authentication required"
)
REPORTS_IMAGE = "registry.example.com/reports:9"
WEB_IMAGE = "flows/web:1.10.1"
NO_TAG = f"Error response from daemon: manifest for {WEB_IMAGE} not found: manifest unknown: manifest unknown"
LOGS_IMAGE = "logs/logs-daemonset:v1.11.5-debian-search"
EXTRAS = "registry.example.com/flows-extra:1.796.0"
VOTES = "registry.example.com/docs/votes-front:v1"
LATEST_LESSONS = "shop/lessons:latest"
NOTES = "registry.example.com/shop/notes:latest"
MODELS = "registry.example.com/models:main-1.86.2"
LESSONS = "docker.io/lessons:0.0.1-dev"
PULL_REFUSED = (
    "rpc error: code = Unknown desc = failed to pull and unpack image: failed to resolve reference: failed to "
    "authorize: failed to fetch anonymous token: unexpected status: 401 Unauthorized"
)


def unfetched(image: str, why: str, count: int, code: str = "Unknown") -> Thing:
    """Return a pod whose image pull has just failed again."""
    message = f'Failed to pull image "{image}": rpc error: code = {code} desc = {why}'
    return pod(
        container("ErrImagePull", f"rpc error: code = {code} desc = {why}"),
        events=(
            make_event("Failed", message, count),
            make_event("Failed", "Error: ErrImagePull", count),
        ),
    )


def pull_backs_off(image: str, *events: Thing) -> Thing:
    message = f'Back-off pulling image "{image}"'
    return pod(
        container("ImagePullBackOff", message),
        events=(*events, make_event("Failed", "Error: ErrImagePull")),
    )


def missing_image(image: str) -> Thing:
    return pull_backs_off(
        image,
        make_event(
            "Failed",
            f'Failed to pull image "{image}": rpc error: code = Unknown desc = Error response from daemon: manifest '
            f"for {image} not found",
            4,
        ),
    )


def unpulled(image: str, why: str, count: int = 4) -> Thing:
    """Return a pod whose image the registry refuses to serve."""
    return pod(
        container("ImagePullBackOff", f'Back-off pulling image "{image}"'),
        events=(
            make_event(
                "Failed",
                f'Failed to pull image "{image}": rpc error: code = Unknown desc = {why}',
                count,
            ),
            make_event("Failed", "Error: ErrImagePull", count),
            make_event("Failed", "Error: ImagePullBackOff", count + 2),
        ),
    )


def moved_away(name: str, image: str, claim_name: str) -> list[Thing]:
    """Return a Deployment whose image has moved."""
    at = f"docker.io/{image}"
    why = f'failed to pull and unpack image "{at}": failed to resolve reference "{at}": {at}: not found'
    return keeps(
        with_container_fields(workload(name, unpulled(image, why)), image=image), claim_name
    )


def unauthorized(name: str) -> Thing:
    """Return a pod whose image requires a registry login."""
    image = f"registry.example.com/{name}"
    return pod(
        container("ImagePullBackOff", f'Back-off pulling image "{image}"'),
        events=(
            make_event("Failed", NO_LOGIN.format(name), 4),
            make_event("Failed", "Error: ErrImagePull", 4),
            make_event("Failed", "Error: ImagePullBackOff", 6),
        ),
    )


def private(name: str, kind: str = "Deployment", **spec: object) -> list[Thing]:
    """Return a workload whose image is in the private registry."""
    image = {"image": f"registry.example.com/{name}"}
    return equipped(workload(name, unauthorized(name), kind=kind), runs=image, **spec)


def unpublished(image: str, count: int) -> Thing:
    """Return a pod whose image is not in its registry."""
    missing = (
        f'Failed to pull image "{image}": rpc error: code = NotFound desc = failed to pull and unpack image "{image}": '
        f'failed to resolve reference "{image}": {image}: not found'
    )
    return pod(
        container("ImagePullBackOff", f'Back-off pulling image "{image}"'),
        events=(
            make_event("Failed", missing, count),
            make_event("Failed", "Error: ErrImagePull", count),
            make_event("Failed", "Error: ImagePullBackOff", count + 2),
        ),
    )


def missing(image: str) -> Thing:
    """Return the event for an image that is not in the registry."""
    message = (
        f'Failed to pull image "{image}": rpc error: code = NotFound desc = failed to pull and unpack image '
        f'"{image}": failed to resolve reference "{image}": {image}: not found'
    )
    return make_event("Failed", message, 4)


REPORTS = (
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/18435",
        "ReplicationController api",
        workload(
            "api",
            *(pod(container(), container(), container("PullImageError")) for _ in range(3)),
            kind="ReplicationController",
        ),
    ),
    Collection.FIRST.report(
        "mattmattox/drain-node-on-crash/issues/7",
        "Deployment leader",
        workload(
            "leader",
            pod(
                container("ImagePullBackOff", 'Back-off pulling image "leader:v1-rc9"'),
                events=(make_event("Failed", "Error: ErrImagePull", 4),),
            ),
        ),
    ),
    Collection.FIRST.report(
        "turbaszek/keda-example/issues/6",
        ("Deployment api", "Deployment server", "Deployment worker"),
        *(
            workload(
                name,
                pod(
                    container("ImagePullBackOff"),
                    events=(
                        make_event("Failed", f"Failed to pull image {name}: pull access denied", 4),
                    ),
                ),
            )
            for name in ("api", "server", "worker")
        ),
    ),
    Collection.FIRST.report(
        "aerokube/moon/issues/43",
        "Deployment browser",
        workload(
            "browser",
            pod(
                container("ImagePullBackOff"),
                container("ErrImagePull", "manifest unknown"),
                container("ImagePullBackOff"),
                events=(make_event("Failed", "Failed to pull image: manifest unknown", 3),),
            ),
        ),
    ),
    Collection.FIRST.report(
        "vanvalenlab/kiosk-console/issues/86",
        "Job training",
        workload(
            "training",
            pod(
                container("ImagePullBackOff"),
                events=(
                    make_event(
                        "SandboxChanged",
                        "Pod sandbox changed, it will be killed and re-created.",
                        4,
                    ),
                    make_event("Failed", "Error: ErrImagePull", 3),
                ),
            ),
            kind="Job",
        ),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/40207",
        "Deployment cannon",
        workload("cannon", pod(container("ImagePullBackOff")), old=(pod(container()),)),
    ),
    Collection.LATER.report(
        "portworx/helm/issues/28",
        "Job clean",
        workload(
            "clean",
            pod(
                container("ErrImagePull", "Tag v1.8.7-rancher1 not found in repository kubectl"),
                events=(
                    make_event(
                        "Failed",
                        'Failed to pull image "kubectl:v1.8.7-rancher1": rpc error: code = Unknown '
                        "desc = Tag v1.8.7-rancher1 not found in repository kubectl",
                    ),
                    make_event(
                        "SandboxChanged",
                        "Pod sandbox changed, it will be killed and re-created.",
                        18,
                    ),
                    make_event("FailedSync", "Error syncing pod", 43),
                ),
            ),
            kind="Job",
        ),
    ),
    Collection.LATER.report(
        "wiremind/wiremind-helm-charts/issues/27",
        "Deployment alerts",
        workload(
            "alerts",
            pod(
                container("ImagePullBackOff", 'Back-off pulling image "alerts:v0.83"'),
                events=(
                    make_event(
                        "Failed",
                        'Failed to pull image "alerts:v0.83": rpc error: code = Unknown desc = manifest unknown',
                        4,
                    ),
                    make_event("Failed", "Error: ErrImagePull", 4),
                    make_event("BackOff", 'Back-off pulling image "alerts:v0.83"', 130),
                    make_event("Failed", "Error: ImagePullBackOff", 151),
                ),
            ),
        ),
    ),
    Collection.LATER.report(
        "ansible/awx-operator/issues/777",
        "Deployment playbooks",
        workload(
            "playbooks",
            pod(
                container(),
                container("ImagePullBackOff", 'Back-off pulling image "playbooks:0.16.1-3"'),
                events=(
                    make_event(
                        "Failed",
                        'Failed to pull image "playbooks:0.16.1-3": rpc error: code = Unknown desc = Error '
                        "response from daemon: manifest for playbooks:0.16.1-3 not found: manifest unknown",
                        2,
                    ),
                    make_event("Failed", "Error: ErrImagePull", 2),
                    make_event("BackOff", 'Back-off pulling image "playbooks:0.16.1-3"', 2),
                    make_event("Failed", "Error: ImagePullBackOff", 2),
                ),
            ),
        ),
    ),
    Collection.LATER.report(
        "red-hat-storage/ocs-ci/issues/4494",
        "ReplicationController topics-1",
        workload(
            "topics-1",
            pod(
                container("ImagePullBackOff", 'Back-off pulling image "topics:latest"'),
                events=(
                    make_event(
                        "Failed",
                        'Failed to pull image "topics:latest": rpc error: code = Unknown desc = Error reading '
                        "manifest latest in docker.io/topics: toomanyrequests: You have reached your pull rate "
                        "limit.",
                        2,
                    ),
                    make_event("Failed", "Error: ErrImagePull", 2),
                    make_event("BackOff", 'Back-off pulling image "topics:latest"', 2),
                ),
            ),
            kind="ReplicationController",
        ),
    ),
    Collection.LATER.report(
        "vmware-tanzu/sonobuoy/issues/1038",
        "DaemonSet trial",
        workload(
            "trial",
            pod(container("ImagePullBackOff")),
            pod(container("ImagePullBackOff"), node="node-b"),
            kind="DaemonSet",
        ),
        workload("bridge", pod(container()), pod(container(), node="node-b"), kind="DaemonSet"),
    ),
    Collection.NEWEST.report(
        "DanWahlin/DockerAndKubernetesCourseCode/pull/26",
        "Deployment lessons",
        workload("lessons", pull_backs_off("lessons")),
        node("node-a"),
    ),
    Collection.NEWEST.report(
        "docker/for-mac/issues/3562",
        "Deployment composer",
        workload("composer", pull_backs_off("composer:v0.4.12")),
        node("node-a"),
    ),
    Collection.NEWEST.report(
        "Stirling-Tools/Stirling-PDF/issues/1209",
        "Deployment papers",
        workload(
            "papers",
            pod(
                container("ImagePullBackOff", 'Back-off pulling image "papers:0.23.2"'),
                events=(
                    make_event(
                        "Failed",
                        'Failed to pull image "papers:0.23.2": rpc error: code = NotFound desc = failed to pull '
                        'and unpack image "docker.io/papers:0.23.2": failed to resolve reference '
                        '"docker.io/papers:0.23.2": docker.io/papers:0.23.2: not found',
                        4,
                    ),
                    make_event("Failed", "Error: ErrImagePull", 4),
                    make_event("Failed", "Error: ImagePullBackOff", 6),
                    make_event("BackOff", 'Back-off pulling image "papers:0.23.2"', 7),
                ),
            ),
        ),
    ),
    Collection.WORKDAY_KNOWN.report(
        "BerriAI/litellm/issues/29348",
        ("Deployment models", "Job models-migrations"),
        detailed(workload("models", pull_backs_off(MODELS, missing(MODELS))), image=MODELS),
        detailed(
            workload("models-migrations", pull_backs_off(MODELS, missing(MODELS)), kind="Job"),
            image=MODELS,
        ),
    ),
    Collection.WORKDAY_KNOWN.report(
        "dagster-io/dagster/issues/5620",
        "Deployment lessons",
        detailed(workload("lessons", pull_backs_off(LESSONS, missing(LESSONS))), image=LESSONS),
    ),
    Collection.WORKDAY_KNOWN.report(
        "AMRC-FactoryPlus/amrc-connectivity-stack/pull/101",
        ("Deployment settings", "Deployment names"),
        *(
            workload(
                name,
                pull_backs_off(
                    f"{name}:2",
                    make_event("Failed", f'Failed to pull image "{name}:2": {PULL_REFUSED}'),
                ),
            )
            for name in ("settings", "names")
        ),
        detailed(
            workload("manager", pod(container())),
            template={"imagePullSecrets": [{"name": "registry"}]},
        ),
        other("Secret", "registry", type="kubernetes.io/dockerconfigjson"),
    ),
    Collection.MORNINGS.report(
        "wso2/kubernetes-sp/issues/47",
        "Deployment streams",
        private("streams"),
        registry_login("streams-login"),
    ),
    Collection.MORNINGS.report(
        "kubeshark/kubeshark/issues/1702",
        ("Deployment sniffer-hub", "Deployment sniffer-front", "DaemonSet sniffer-worker"),
        private("sniffer-hub", serviceAccountName="sniffer"),
        private(
            "sniffer-front",
            serviceAccountName="sniffer",
            volumes=[from_object("ConfigMap", "sniffer-proxy")],
        ),
        private("sniffer-worker", "DaemonSet", serviceAccountName="sniffer"),
        other("ConfigMap", "sniffer-proxy"),
        other("ServiceAccount", "sniffer"),
        registry_login("company-login"),
        equipped(healthy("orders"), imagePullSecrets=[{"name": "company-login"}]),
    ),
    Collection.MORNINGS.report(
        "kubernetes/kubernetes/issues/101584",
        ("CronJob reports", "Job reports-26991"),
        scheduled(
            "reports",
            "reports-26991",
            pod(
                container("ImagePullBackOff", f'Back-off pulling image "{REPORTS_IMAGE}"'),
                events=(
                    make_event("Failed", "Error: ImagePullBackOff", 439),
                    make_event("BackOff", f'Back-off pulling image "{REPORTS_IMAGE}"', 484),
                ),
            ),
            image=REPORTS_IMAGE,
        ),
    ),
    Collection.EVENINGS.report(
        "cert-manager/cert-manager/issues/1574",
        ("Deployment certificates", "Deployment injector", "Deployment review"),
        acts_as(
            workload("certificates", missing_image("example.com/certificates:v0.7.1")),
            "certificates",
        ),
        acts_as(workload("injector", missing_image("example.com/injector:v0.7.1")), "injector"),
        placed(
            workload(
                "review",
                waits(
                    make_event(
                        "FailedMount",
                        'MountVolume.SetUp failed for volume "certs" : secret "review-tls" not found',
                        9,
                    )
                ),
            ),
            volumes=[{"name": "certs", "secret": {"secretName": "review-tls"}}],
        ),
        service("review", {"app": "review"}),
    ),
    Collection.EVENINGS.report(
        "distr-sh/distr/issues/1868",
        "CronJob sweep",
        with_container_fields(
            reads(
                [
                    *scheduled(
                        "sweep",
                        "sweep-29524320",
                        pull_backs_off(
                            RELEASE,
                            make_event(
                                "Failed",
                                f'Failed to pull image "{RELEASE}": pull access denied, repository does not exist or '
                                "may require authorization: authorization failed: no basic auth credentials",
                                4,
                            ),
                        ),
                    ),
                    *placed(
                        workload("releases", pod(container(), node="node-b")),
                        imagePullSecrets=[{"name": "registry"}],
                    ),
                ],
                "Secret releases",
            ),
            image=RELEASE,
        ),
        other("Secret", "registry"),
        node("node-a"),
        node("node-b"),
    ),
    Collection.WEEKDAYS.report(
        "NileshGule/AKS-learning-series/issues/6",
        "Deployment lessons",
        with_container_fields(
            workload(
                "lessons",
                unpulled(
                    LATEST_LESSONS,
                    f"Error response from daemon: manifest for {LATEST_LESSONS} not found: manifest unknown: "
                    "manifest unknown",
                ),
            ),
            image=LATEST_LESSONS,
        ),
        node("node-a"),
    ),
    Collection.WEEKDAYS.report(
        "digitalocean/terraform-provider-digitalocean/issues/894",
        "Deployment notes",
        with_container_fields(
            workload(
                "notes",
                unpulled(
                    NOTES,
                    f'failed to pull and unpack image "{NOTES}": failed to resolve reference "{NOTES}": failed to '
                    "authorize: failed to fetch anonymous token: unexpected status: 401 Unauthorized",
                ),
            ),
            image=NOTES,
        ),
        registry_login("notes-registry"),
        node("node-a"),
    ),
    Collection.HOLIDAYS.report(
        "kubernetes/kubernetes/issues/66756",
        "Job install",
        with_container_fields(
            workload(
                "install",
                pull_backs_off(
                    "install:1.0",
                    make_event(
                        "Failed",
                        'Failed to pull image "install:1.0": rpc error: code = Unknown desc = Error response from '
                        "daemon: pull access denied for install, repository does not exist or may require 'docker login'",
                        4,
                    ),
                ),
                kind="Job",
            ),
            image="install:1.0",
        ),
    ),
    Collection.AUTUMN.report(
        "TIBCOSoftware/tp-helm-charts/issues/58",
        "Job recipes",
        with_container_fields(
            workload(
                "recipes",
                unfetched(
                    LOST_IMAGE,
                    f'failed to pull and unpack image "{LOST_IMAGE}": failed to resolve reference "{LOST_IMAGE}": '
                    f"{LOST_IMAGE}: not found",
                    3,
                    "NotFound",
                ),
                kind="Job",
            ),
            image=LOST_IMAGE,
        ),
    ),
    Collection.AUTUMN.report(
        "kubernetes/kubernetes/issues/57801",
        "Deployment site",
        with_container_fields(
            workload(
                "site",
                *(
                    unfetched(
                        PRIVATE_IMAGE,
                        f"Error response from daemon: pull access denied for {PRIVATE_IMAGE}, repository does not "
                        "exist or may require 'docker login'",
                        4,
                    )
                    for _ in range(3)
                ),
            ),
            image=PRIVATE_IMAGE,
        ),
        registry_login("registry"),
    ),
    Collection.SOLSTICE.report(
        "fluent/helm-charts/issues/73",
        "DaemonSet logs",
        calmly(
            mounts(
                acts_as(
                    with_container_fields(
                        workload(
                            "logs",
                            pod(
                                container(
                                    "ImagePullBackOff", f'Back-off pulling image "{LOGS_IMAGE}"'
                                ),
                                events=(
                                    make_event(
                                        "BackOff", f'Back-off pulling image "{LOGS_IMAGE}"', 617
                                    ),
                                ),
                            ),
                            kind="DaemonSet",
                        ),
                        image=LOGS_IMAGE,
                    ),
                    "logs",
                ),
                "ConfigMap logs-main",
                "ConfigMap logs-config",
            ),
            "BackOff",
        ),
    ),
    Collection.SOLSTICE.report(
        "temporalio/helm-charts/issues/208",
        "Deployment flows-web",
        mounts(
            with_container_fields(
                workload("flows-web", unpulled(WEB_IMAGE, NO_TAG)), image=WEB_IMAGE
            ),
            "ConfigMap flows-web",
        ),
        workload(
            "flows-rows",
            pod(container()),
            pod(container()),
            pod(container(ready=False)),
            kind="StatefulSet",
        ),
        workload("flows-front", pod(container(restarts=3))),
        workload("flows-history", pod(container(restarts=3))),
        workload("flows-matching", pod(container(restarts=3))),
        healthy("flows-tools"),
    ),
    Collection.MIDNIGHT.report(
        "hjacobs/kube-job-cleaner/pull/17",
        "CronJob cleaner",
        by_default(
            with_container_fields(
                scheduled(
                    "cleaner",
                    "cleaner-1543313820",
                    unpulled(
                        "cleaner",
                        "Error response from daemon: manifest for cleaner:latest not found",
                    ),
                ),
                image="cleaner",
                resources={
                    "limits": {"cpu": "200m", "memory": "100Mi"},
                    "requests": {"cpu": "50m", "memory": "50Mi"},
                },
            )
        ),
    ),
    Collection.MONDAY.report(
        "Mailu/helm-charts/issues/213",
        tuple(f"Deployment mail-{it}" for it in MAIL),
        *(moved_away(f"mail-{it}", f"mail/{it}:1.9.10", "mail") for it in MAIL),
        keeps(healthy("mail-cache"), "mail"),
        bound("mail"),
        other("Secret", "mail-certificates"),
        service("mail-front", {"app": "mail-front"}),
        service("mail-cache", {"app": "mail-cache"}, 1),
    ),
    Collection.MONDAY.report(
        "concourse/concourse-chart/issues/30",
        ("Deployment builds-web", "StatefulSet builds-worker"),
        mounts(
            acts_as(
                with_container_fields(
                    workload("builds-web", unpulled(BUILDS, UNKNOWN)), image=BUILDS
                ),
                "builds-web",
            ),
            "Secret builds-web",
        ),
        mounts(
            acts_as(
                stores(
                    with_container_fields(
                        workload(
                            "builds-worker",
                            unpulled(BUILDS, UNKNOWN),
                            unpulled(BUILDS, UNKNOWN),
                            kind="StatefulSet",
                        ),
                        image=BUILDS,
                    ),
                    "work",
                ),
                "builds-worker",
            ),
            "ConfigMap builds-worker",
            "Secret builds-worker",
        ),
        *(bound(f"work-builds-worker-{it}") for it in range(2)),
        healthy("builds-rows", kind="StatefulSet"),
        service("builds-web", {"app": "builds-web"}),
        service("builds-rows", {"app": "builds-rows"}, 1),
    ),
    Collection.TUESDAY.report(
        "Azure/AKS-Edge/pull/246",
        "Deployment votes-front",
        placed(
            with_container_fields(
                workload("votes-front", unpublished(VOTES, 4)),
                image=VOTES,
                env=[{"name": "REDIS", "value": "votes-back"}],
                resources={"requests": {"cpu": "250m"}, "limits": {"cpu": "500m"}},
            ),
            nodeSelector=LINUX,
        ),
        placed(healthy("votes-back"), nodeSelector=LINUX),
        service("votes-front", {"app": "votes-front"}),
        service("votes-back", {"app": "votes-back"}, 1),
        labelled("node-a", **LINUX),
    ),
    Collection.TUESDAY.report(
        "rwlove/home-ops/pull/13840",
        "Deployment flows-extra",
        upgraded(
            overdue(
                newly(
                    workload(
                        "flows-extra",
                        unpublished(EXTRAS, 360),
                        old=(pod(container()),),
                    ),
                    image=EXTRAS,
                )
            )
        ),
        upgraded(healthy("flows-app")),
        upgraded(healthy("flows-workers")),
        service("flows-extra", {"app": "flows-extra"}, 1),
    ),
    Collection.FRIDAY.report(
        "chatwoot/chatwoot/issues/12735",
        "StatefulSet store",
        with_container_fields(
            stores(
                mounts(
                    acts_as(
                        workload(
                            "store",
                            unpulled("docker.io/store:6.2.7-debian-11-r3", NO_STORE_IMAGE),
                            kind="StatefulSet",
                        ),
                        "store",
                    ),
                    "ConfigMap store-scripts",
                    "ConfigMap store-health",
                    "ConfigMap store",
                )
            ),
            image="docker.io/store:6.2.7-debian-11-r3",
            env=[variable("REDIS_PASSWORD", "secretKeyRef", "store", "redis-password")],
        ),
        other("Secret", "store"),
        bound("data-store-0"),
        service("store", {"app": "store"}),
    ),
    Collection.FRIDAY.report(
        "att-comdev/openstack-helm/issues/306",
        "Deployment messages",
        with_container_fields(
            mounts(
                by_default(
                    workload(
                        "messages",
                        pod(
                            container(
                                "ImagePullBackOff", f'Back-off pulling image "{MESSAGES_IMAGE}"'
                            ),
                            events=(make_event("FailedSync", NO_MESSAGES_IMAGE, 2),),
                        ),
                    )
                ),
                "ConfigMap messages-scripts",
                "ConfigMap messages",
            ),
            image=MESSAGES_IMAGE,
        ),
        service("messages", {"app": "messages"}),
        node("node-a"),
    ),
)
