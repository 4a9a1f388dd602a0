"""Pods that are blocked by a security policy or by their own security context."""

from tests.reported_clusters.objects import (
    Thing,
    container,
    make_event,
    other,
    pod,
    service,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.admission import (
    constraint,
    grants,
    no_policy,
    not_created,
    rbac_role,
    refused,
)
from tests.reported_clusters.parts.changes import marked
from tests.reported_clusters.parts.pods import crashes, unconfigured
from tests.reported_clusters.parts.storage import bound, mounts, stores
from tests.reported_clusters.parts.workloads import (
    acts_as,
    completed,
    configured,
    equipped,
    healthy,
    placed,
    variable,
    with_container_fields,
)

AS_ROOT = "container has runAsNonRoot and image will run as root"
NO_GROUP = (
    'create Pod names-0 in StatefulSet names failed error: pods "names-0" is forbidden: SecurityContext.FSGroup is '
    "forbidden"
)
NO_VOLUMES = (
    'create Pod streams-server-0 in StatefulSet streams-server failed error: pods "streams-server-0" is forbidden: '
    "unable to validate against any security context constraint: [spec.volumes[0]: Invalid value: "
    '"persistentVolumeClaim": persistentVolumeClaim volumes are not allowed to be used spec.volumes[1]: Invalid value: '
    '"configMap": configMap volumes are not allowed to be used]'
)


def admitted(things: list[Thing], constraint: str) -> list[Thing]:
    """Record the security context constraint under which OpenShift admitted each pod."""
    for thing in things:
        if thing["kind"] == "Pod":
            thing["metadata"]["annotations"] = {"openshift.io/scc": constraint}
    return things


def unsafe(name: str) -> str:
    """Return the message with which the namespace rejects a pod of this Deployment."""
    return (
        f'pods "{name}-2-m7mh8" is forbidden: violates PodSecurity "restricted:latest": allowPrivilegeEscalation != '
        'false (container "app" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities '
        '(container "app" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container '
        '"app" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "app" must set '
        'securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")'
    )


def insecure(pod_name: str, of: str) -> str:
    """Return the message with which the namespace rejects a pod with this container."""
    named = f'container "{of}" must set securityContext'
    return (
        f'pods "{pod_name}" is forbidden: violates PodSecurity "restricted:latest": allowPrivilegeEscalation != false '
        f"({named}.allowPrivilegeEscalation=false), unrestricted capabilities ({named}.capabilities.drop="
        f'["ALL"]), runAsNonRoot != true (pod or {named}.runAsNonRoot=true), seccompProfile (pod or '
        f'{named}.seccompProfile.type to "RuntimeDefault" or "Localhost")'
    )


REPORTS = (
    Collection.LATER.report(
        "rancher/k3k/issues/578",
        ("StatefulSet server", "Namespace shop"),
        workload(
            "server",
            kind="StatefulSet",
            events=not_created(
                'create Pod server-0 in StatefulSet server failed error: pods "server-0" is forbidden: violates '
                'PodSecurity "restricted:latest": allowPrivilegeEscalation != false (container "server" must set '
                "securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "
                '"server" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or '
                'container "server" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "server" '
                'must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")'
            ),
        ),
        marked(
            other("Namespace", "shop"),
            labels={"pod-security.kubernetes.io/enforce": "restricted"},
        ),
    ),
    Collection.MORNINGS.report(
        "kubernetes/kubernetes/issues/67828",
        "Job greeting",
        equipped(
            workload(
                "greeting",
                pod(
                    container("CreateContainerConfigError", AS_ROOT),
                    events=(make_event("Failed", f"Error: {AS_ROOT}", 8),),
                ),
                kind="Job",
            ),
            securityContext={"runAsNonRoot": True},
        ),
    ),
    Collection.HOLIDAYS.report(
        "jenkins-x/jx/issues/6627",
        ("Role gate", "ClusterRole gate", "ServiceAccount gate", "ServiceAccount gate-default"),
        *(
            acts_as(workload(name, events=(no_policy(f"{name}-2", 15),)), name)
            for name in ("gate", "gate-default")
        ),
        rbac_role(
            "Role", "gate", "", ["configmaps", "pods", "secrets", "endpoints"], "get", "list"
        ),
        rbac_role("ClusterRole", "gate", "", ["configmaps", "nodes", "services"], "list", "watch"),
        grants("RoleBinding", "gate", "gate", "gate"),
        grants("ClusterRoleBinding", "gate", "gate", "gate"),
        other("PodSecurityPolicy", "privileged"),
        service("gate", {"app": "gate"}),
        service("gate-default", {"app": "gate-default"}),
    ),
    Collection.AUTUMN.report(
        "redhat-scholars/istio-tutorial/issues/220",
        ("SecurityContextConstraints anyuid", "ServiceAccount judge", "ServiceAccount way-out"),
        admitted(
            mounts(
                acts_as(workload("judge", crashes(6)), "judge"),
                "Secret judge-certificates",
                "ConfigMap judge",
                "ConfigMap mesh",
            ),
            "restricted",
        ),
        admitted(
            mounts(
                acts_as(workload("way-out", crashes(6)), "way-out"), "Secret way-out-certificates"
            ),
            "restricted",
        ),
        service("judge", {"app": "judge"}),
        service("way-out", {"app": "way-out"}),
        constraint("anyuid", "RunAsAny", "system:cluster-admins"),
        constraint("restricted", "MustRunAsRange", "system:authenticated"),
    ),
    Collection.SOLSTICE.report(
        "kelseyhightower/consul-on-kubernetes/issues/33",
        "StatefulSet names",
        stores(
            placed(
                workload(
                    "names",
                    kind="StatefulSet",
                    events=(make_event("FailedCreate", NO_GROUP, 15),),
                    replicas=3,
                ),
                securityContext={"fsGroup": 1000},
            )
        ),
        bound("data-names-0"),
        service("names", {"app": "names"}),
    ),
    Collection.SOLSTICE.report(
        "rabbitmq/cluster-operator/issues/435",
        ("ServiceAccount streams-server", "SecurityContextConstraints streams"),
        mounts(
            stores(
                acts_as(
                    placed(
                        workload(
                            "streams-server",
                            kind="StatefulSet",
                            events=(make_event("FailedCreate", NO_VOLUMES, 15),),
                        ),
                        securityContext={"fsGroup": 999, "runAsUser": 999},
                    ),
                    "streams-server",
                )
            ),
            "ConfigMap streams-server",
            "ConfigMap streams-plugins",
            "Secret streams-cookie",
        ),
        bound("data-streams-server-0"),
        healthy("streams-operator"),
        constraint("restricted", "MustRunAsRange", "system:authenticated"),
        constraint("anyuid", "RunAsAny", "system:cluster-admins"),
        service("streams", {"app": "streams-server"}),
    ),
    Collection.EQUINOX.report(
        "tektoncd/results/issues/271",
        ("Deployment results-api", "Deployment results-watcher"),
        acts_as(
            mounts(
                with_container_fields(
                    refused("results-api", unsafe("results-api"), 7),
                    env=[
                        variable("DB_USER", "secretKeyRef", "results-rows", "user"),
                        variable("DB_PASSWORD", "secretKeyRef", "results-rows", "password"),
                    ],
                ),
                "ConfigMap results-api-config",
                "Secret results-tls",
            ),
            "results-api",
        ),
        acts_as(refused("results-watcher", unsafe("results-watcher"), 7), "results-watcher"),
        other("Secret", "results-rows"),
        marked(
            other("Namespace", "shop"),
            labels={"pod-security.kubernetes.io/enforce": "restricted"},
        ),
    ),
    Collection.EQUINOX.report(
        "tigera/operator/issues/2996",
        "Namespace shop",
        acts_as(
            placed(
                refused(
                    "bridge-operator",
                    'pods "bridge-operator-2-wl988" is forbidden: violates PodSecurity "baseline:latest": host '
                    'namespaces (hostNetwork=true), hostPath volumes (volume "var-lib-bridge")',
                    15,
                ),
                hostNetwork=True,
                volumes=[{"name": "var-lib-bridge", "hostPath": {"path": "/var/lib/bridge"}}],
            ),
            "bridge-operator",
        ),
        marked(other("Namespace", "shop"), labels={"name": "shop"}),
    ),
    Collection.MONDAY.report(
        "kubernetes/ingress-nginx/issues/6969",
        "Job gate-admission-patch",
        acts_as(
            placed(
                with_container_fields(
                    workload("gate-admission-patch", unconfigured(AS_ROOT, 12), kind="Job"),
                    image="gate-certificates:v1.5.1",
                ),
                securityContext={"runAsNonRoot": True},
            ),
            "gate-admission",
        ),
        completed("gate-admission-create"),
        mounts(healthy("gate"), "Secret gate-admission"),
        configured(other("ConfigMap", "gate"), "gate", **{"use-gzip": "true"}),
        service("gate", {"app": "gate"}, 1),
    ),
    Collection.TUESDAY.report(
        "pulp/pulp-operator/issues/1315",
        ("Job reset-password", "Deployment web", "Namespace shop"),
        mounts(
            acts_as(
                workload(
                    "reset-password",
                    kind="Job",
                    events=(
                        make_event(
                            "FailedCreate",
                            "(combined from similar events): Error creating: "
                            + insecure("reset-password-7jfr2", "reset-password"),
                            34,
                        ),
                    ),
                ),
                "packages",
            ),
            "Secret admin-password",
            "Secret server",
        ),
        mounts(
            refused("web", insecure("web-2-x6k2p", "web"), 12, pod(container())), "ConfigMap web"
        ),
        healthy("api", "content", "workers", "packages-operator"),
        service("web", {"app": "web"}, 1),
        marked(
            other("Namespace", "shop"), labels={"pod-security.kubernetes.io/enforce": "restricted"}
        ),
    ),
    Collection.TUESDAY.report(
        "openshift/sandboxed-containers-operator/pull/220",
        ("Deployment sandbox-operator", "Namespace shop"),
        acts_as(
            refused("sandbox-operator", insecure("sandbox-operator-2-m2twk", "manager"), 15),
            "sandbox-operator",
        ),
        marked(other("Namespace", "shop"), labels={"kubernetes.io/metadata.name": "shop"}),
    ),
)
