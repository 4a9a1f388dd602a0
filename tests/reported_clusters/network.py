"""Pods without a network: plugins, sandboxes and policies."""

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
from tests.reported_clusters.parts.admission import lets_in
from tests.reported_clusters.parts.changes import calmly, filled, no_warning, upgraded
from tests.reported_clusters.parts.nodes import tainted_node, without_network
from tests.reported_clusters.parts.pods import crashes, too_slow
from tests.reported_clusters.parts.storage import mounts
from tests.reported_clusters.parts.workloads import (
    acts_as,
    healthy,
    placed,
    probed,
    with_container_fields,
)

NO_AGENT = (
    'plugin type="istio-cni" name="istio-cni" failed (add): unable to push CNI event: Post '
    '"http://pluginevent.sock/cmdadd": dial unix /var/run/istio-cni/pluginevent.sock: connect: connection refused'
)
TIMED_OUT = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"


def unreached(name: str) -> list[Thing]:
    """Return a controller that its probes cannot reach."""
    failed = (
        f'{probe} probe failed: Get "http://10.0.0.9:9440/{path}": {TIMED_OUT}'
        for probe, path in (("Liveness", "healthz"), ("Readiness", "readyz"))
    )
    made = with_container_fields(
        workload(name, too_slow(9, *failed)),
        livenessProbe=probed("/healthz", 9440),
        readinessProbe=probed("/readyz", 9440),
    )
    return calmly(acts_as(made, name), "Killing")


def no_network(pod_name: str, why: str, count: int) -> dict[str, object]:
    message = f'networkPlugin cni failed to set up pod "{pod_name}_shop" network: {why}'
    return make_event("FailedCreatePodSandBox", f"Failed to create pod sandbox: {message}", count)


def no_sandbox(why: str, count: int) -> Thing:
    """Return a pod whose network sandbox cannot be created."""
    message = f"Failed to create pod sandbox: rpc error: code = Unknown desc = {why}"
    return waits(make_event("FailedCreatePodSandBox", message, count))


def no_nodename(name: str) -> Thing:
    """Return a pod whose network setup calls a plugin that the cluster does not use."""
    return no_sandbox(
        f'failed to set up sandbox container "9efe64985e3a" network for pod "{name}": networkPlugin cni failed to set '
        f'up pod "{name}_shop" network: stat /var/lib/calico/nodename: no such file or directory: check that the '
        "calico/node container is running and has mounted /var/lib/calico/",
        9,
    )


def plugin_unauthorized(name: str, count: int) -> Thing:
    """Return a pod whose network plugin is not authorised by the API server."""
    return no_sandbox(
        f"failed to create pod network sandbox k8s_{name}_shop_19f66e13_0(d62b74d28a2d): error adding pod "
        f'shop_{name} to CNI network "k8s-pod-network": plugin type="calico" failed (add): error getting '
        "ClusterInformation: connection is unauthorized: Unauthorized",
        count,
    )


REPORTS = (
    Collection.FIRST.report(
        "networkop/meshnet-cni/issues/19",
        "Node node-b",
        workload("left", pod(container())),
        workload("right", waits(no_network("right", "failed to Statfs", 14), node="node-b")),
    ),
    Collection.FIRST.report(
        "containernetworking/cni/issues/777",
        "Node node-a",
        workload(
            "queue",
            waits(
                no_network("queue-0", "netplugin failed with no error message", 10),
                make_event(
                    "SandboxChanged", "Pod sandbox changed, it will be killed and re-created.", 10
                ),
            ),
            kind="StatefulSet",
        ),
    ),
    Collection.FIRST.report(
        "apecloud/kubeblocks/issues/619",
        "Node node-a",
        workload(
            "rows",
            waits(no_network("rows-0", "add cmd: failed to assign an IP address to container", 16)),
            kind="StatefulSet",
        ),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "projectcalico/calico/issues/2841",
        "Node node-a",
        workload(
            "web",
            waits(
                no_network(
                    "web-2-0",
                    "stat /var/lib/calico/nodename: no such file or directory: check that the calico/node container "
                    "is running and has mounted /var/lib/calico/",
                    1,
                ),
                make_event(
                    "SandboxChanged", "Pod sandbox changed, it will be killed and re-created."
                ),
            ),
        ),
        upgraded(workload("bridge", pod(container(), container()), kind="DaemonSet")),
        node("node-a"),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "NVIDIA/k8s-device-plugin/issues/26",
        "Node node-a",
        workload(
            "pixels",
            waits(make_event("FailedCreatePodSandBox", "Failed create pod sandbox.", 12)),
            kind="DaemonSet",
        ),
        node("master"),
        node("node-a"),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "coredns/deployment/issues/87",
        "Node master",
        workload(
            "names",
            *(
                waits(
                    no_network(
                        f"names-2-{number}",
                        'failed to find plugin "loopback" in path [/opt/cni/bin]',
                        20,
                    ),
                    node="master",
                )
                for number in range(2)
            ),
        ),
        workload("proxy", pod(container(), node="master"), kind="DaemonSet"),
        workload("bridge", pod(container(), container(), node="master"), kind="DaemonSet"),
        node("master"),
    ),
    Collection.AFTERNOONS.report(
        "kubernetes/minikube/issues/3142",
        "Node minikube",
        workload(
            "greetings",
            waits(
                make_event("FailedCreatePodSandBox", "Failed create pod sandbox."), node="minikube"
            ),
        ),
        node("minikube"),
    ),
    Collection.EVENINGS.report(
        "mojaloop/project/issues/4355",
        ("DaemonSet bridge", "DaemonSet tunnel"),
        *(
            workload(
                name,
                *(pod(container(), node=f"master-{number}") for number in range(1, 4)),
                kind="DaemonSet",
            )
            for name in ("bridge", "tunnel")
        ),
        placed(
            workload(
                "ledger",
                *(
                    waits(
                        no_network(f"ledger-2-{number}", NO_AGENT, 20), node=f"master-{number + 4}"
                    )
                    for number in range(3)
                ),
            ),
            tolerations=[{"key": "infra-workload", "value": "true", "effect": "NoSchedule"}],
        ),
        *(node(f"master-{number}") for number in range(1, 4)),
        *(tainted_node(f"master-{number}", "infra-workload") for number in range(4, 7)),
    ),
    Collection.WEEKENDS.report(
        "mmumshad/kubernetes-the-hard-way/issues/119",
        ("Node worker-1", "Node worker-2", "DaemonSet bridge"),
        acts_as(
            workload(
                "bridge",
                *(
                    pod(
                        container("CrashLoopBackOff", "back-off", restarts=9, last=(1, "Error")),
                        container(),
                        node=on,
                        events=(make_event("BackOff", "Back-off restarting failed container", 60),),
                    )
                    for on in ("worker-1", "worker-2")
                ),
                kind="DaemonSet",
            ),
            "bridge",
        ),
        without_network("worker-1"),
        without_network("worker-2"),
    ),
    Collection.WEEKENDS.report(
        "cloudnativelabs/kube-router/issues/360",
        ("Node master-c", "Pod controllers-master-a"),
        mounts(
            acts_as(
                workload(
                    "router",
                    pod(container(), node="master-a"),
                    crashes(1, on="master-c"),
                    kind="DaemonSet",
                ),
                "router",
            ),
            "ConfigMap router",
        ),
        other(
            "Pod",
            "controllers-master-a",
            spec={
                "nodeName": "master-a",
                "containers": [
                    {
                        "name": "app",
                        "command": [
                            "kube-controller-manager",
                            "--allocate-node-cidrs=true",
                            "--cluster-cidr=192.168.0.0/24",
                            "--node-cidr-mask-size=24",
                        ],
                    }
                ],
            },
            status=pod(container())["status"],
        ),
        filled(node("master-a"), "spec", podCIDR="192.168.0.0/24"),
        no_warning(
            node(
                "master-c",
                make_event("CIDRNotAvailable", "Node master-c status is now: CIDRNotAvailable", 20),
            )
        ),
    ),
    Collection.HOLIDAYS.report(
        "fluxcd/flux2/issues/5218",
        (
            "NetworkPolicy allow-egress",
            "NetworkPolicy allow-scraping",
            "NetworkPolicy allow-webhooks",
        ),
        *(unreached(name) for name in ("charts", "layers", "notices", "sources")),
        filled(
            lets_in("allow-egress", {}, {"podSelector": {}}),
            "spec",
            policyTypes=["Ingress", "Egress"],
            egress=[{}],
        ),
        lets_in("allow-scraping", {}, {"namespaceSelector": {}}, 8080),
        lets_in("allow-webhooks", {"app": "notices"}, {"namespaceSelector": {}}),
        service("notices", {"app": "notices"}),
        service("sources", {"app": "sources"}),
        node("node-a"),
    ),
    Collection.WINTER.report(
        "coredns/coredns/issues/3681",
        "Node node-a",
        mounts(
            acts_as(workload("names", no_nodename("names-2-0"), no_nodename("names-2-1")), "names"),
            "ConfigMap names",
        ),
        service("names", {"app": "names"}),
        mounts(
            acts_as(workload("bridge", pod(container()), kind="DaemonSet"), "bridge"),
            "ConfigMap bridge",
        ),
        healthy("proxy", kind="DaemonSet"),
        node("node-a"),
    ),
    Collection.WINTER.report(
        "projectcalico/calico/issues/6546",
        ("DaemonSet bridge", "Installation default"),
        mounts(
            acts_as(
                workload(
                    "names",
                    plugin_unauthorized("names-2-0", 60),
                    plugin_unauthorized("names-2-1", 60),
                ),
                "names",
            ),
            "ConfigMap names",
        ),
        service("names", {"app": "names"}),
        workload("site", plugin_unauthorized("site-2-0", 90)),
        with_container_fields(
            acts_as(workload("bridge", pod(container(restarts=1)), kind="DaemonSet"), "bridge"),
            env=[{"name": "IP_AUTODETECTION_METHOD", "value": "first-found"}],
        ),
        other(
            "Installation",
            "default",
            apiVersion="operator.tigera.io/v1",
            spec={"calicoNetwork": {"nodeAddressAutodetectionV4": {"firstFound": True}}},
        ),
        workload("bridge-operator", pod(container(restarts=1))),
        node("node-a"),
    ),
)
