"""Workloads that crash or cannot start because of their own release or arguments."""

from typing import Any

from tests.reported_clusters.objects import (
    Thing,
    claim,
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
from tests.reported_clusters.parts.admission import bound_role
from tests.reported_clusters.parts.changes import (
    DAY_BEFORE,
    aged,
    changed,
    filled,
    marked,
    upgraded,
)
from tests.reported_clusters.parts.pods import (
    BACK_OFF,
    BACKED_OFF,
    FAILED,
    TRY_AGAIN,
    crashes,
    long_looping,
)
from tests.reported_clusters.parts.storage import bound, keeps, mounts, stores
from tests.reported_clusters.parts.workloads import (
    acts_as,
    by_default,
    collector,
    completed,
    equipped,
    healthy,
    mounted,
    placed,
    probed,
    reads,
    run_by,
    with_container_fields,
    with_limit,
)

NO_ENTRYPOINT = (
    "OCI runtime create failed: container_linux.go:380: starting container process caused: exec: "
    '"uid_entrypoint.sh": executable file not found in $PATH: unknown'
)
NO_COMMAND = (
    "Error: failed to create containerd task: failed to create shim task: OCI runtime create failed: runc create "
    'failed: unable to start container process: exec: "/metrics": stat /metrics: no such file or directory: unknown'
)
NO_DIRECTORY = (
    "Error: failed to create containerd task: failed to create shim task: OCI runtime create failed: runc create "
    "failed: unable to start container process: error during container init: error mounting "
    '"/var/lib/kubelet/pods/9fc835ca/volumes/kubernetes.io~csi/pv-data-rows-0/mount" to rootfs at '
    '"/var/lib/postgresql/data": change mount propagation through procfd: open o_path procfd: open '
    "/run/containerd/io.containerd.runtime.v2.task/k8s.io/rows/rootfs/var/lib/postgresql/data: no such file or "
    "directory: unknown"
)


def never_starts(why: str, exit_code: int, restarts: int) -> Thing:
    """Return a pod whose container the runtime cannot start."""
    state = container(
        "CrashLoopBackOff", "back-off", restarts=restarts, last=(exit_code, "ContainerCannotRun")
    )
    state["lastState"]["terminated"]["message"] = why
    failed = make_event("Failed", f"Error: failed to start container: {why}", restarts)
    return pod(state, events=(failed, make_event("BackOff", BACK_OFF, restarts + 3)))


def before(things: list[Thing], **container_fields: Any) -> list[Thing]:
    """Set the container fields that differed in the Deployment's previous release."""
    name = things[0]["metadata"]["name"]
    last = [it for it in things if it["metadata"]["name"].startswith(f"{name}-1")]
    with_container_fields(
        [it for it in last if it["kind"] in {"ReplicaSet", "Pod"}], **container_fields
    )
    return things


REPORTS = (
    Collection.FIRST.report(
        "k3s-io/helm-controller/issues/250",
        "Job install-proxy",
        workload(
            "install-proxy",
            pod(
                container(
                    "RunContainerError",
                    'failed to create containerd task: exec: "entry": executable file not found in $PATH',
                    restarts=6,
                    last=(128, "StartError"),
                ),
                events=(BACKED_OFF,),
            ),
            kind="Job",
        ),
    ),
    Collection.FIRST.report(
        "jordigilh/kubernaut/issues/121",
        "Deployment api",
        workload(
            "api",
            long_looping(5, FAILED),
            old=(pod(container()), pod(container()), pod(container())),
        ),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/35010",
        "Deployment store",
        workload(
            "store",
            pod(
                container("CrashLoopBackOff", restarts=4, last=(128, "ContainerCannotRun")),
                events=(
                    make_event("FailedSync", "Error syncing pod, skipping: RunContainerError", 9),
                ),
            ),
        ),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/17460",
        "ReplicationController search",
        workload(
            "search",
            long_looping(25, FAILED),
            long_looping(25, FAILED),
            kind="ReplicationController",
        ),
        workload("front", pod(container()), pod(container()), kind="ReplicationController"),
    ),
    Collection.LATER.report(
        "mvisonneau/gitlab-ci-pipelines-exporter/issues/109",
        "Deployment pipelines",
        workload("pipelines", crashes(4, backs_off=53)),
    ),
    Collection.LATER.report(
        "ory/k8s/issues/588",
        "StatefulSet letters",
        workload("identity", pod(container())),
        workload("letters", crashes(1), kind="StatefulSet"),
    ),
    Collection.LATER.report(
        "paulbouwer/hello-kubernetes/issues/16",
        "Deployment hello",
        workload("hello", crashes(7), crashes(7, on="node-b"), crashes(7, on="node-c")),
        workload("balancer", pod(node=""), pod(node=""), pod(node=""), kind="DaemonSet"),
        service("hello", {"app": "hello"}),
    ),
    Collection.LATER.report(
        "kubeflow/kubeflow/issues/4541",
        "Deployment rows",
        workload("studies", crashes(188)),
        workload("rows", crashes(187)),
        service("rows", {"app": "rows"}),
    ),
    Collection.LATER.report(
        "observatorium/observatorium/issues/410",
        (
            "StatefulSet compactor",
            "StatefulSet ingester",
            "StatefulSet querier",
            "Deployment login",
        ),
        *(
            workload(name, crashes(), kind="StatefulSet")
            for name in ("compactor", "ingester", "querier")
        ),
        workload("login", crashes()),
    ),
    Collection.LATER.report(
        "kubernetes/kubeadm/issues/1292",
        ("Deployment names", "ConfigMap names", "Node master"),
        workload("names", crashes(on="master"), crashes(on="master")),
        other("ConfigMap", "names"),
        service("names", {"app": "names"}),
        workload("proxy", pod(container(), node="master"), kind="DaemonSet"),
        workload("bridge", pod(container(), node="master"), kind="DaemonSet"),
        node("master"),
    ),
    Collection.NEWEST.report(
        "kubernetes-sigs/aws-load-balancer-controller/issues/3288",
        "Deployment balancer",
        workload("balancer", crashes(10), crashes(4), old=(pod(container()),), replicas=2),
    ),
    Collection.NEWEST.report(
        "aws/eks-charts/issues/629",
        ("CustomResourceDefinition targets.balancer.example.com", "Deployment balancer"),
        workload("balancer", crashes()),
        marked(
            other("CustomResourceDefinition", "targets.balancer.example.com"),
            creationTimestamp=DAY_BEFORE,
        ),
    ),
    Collection.WORKDAY_KNOWN.report(
        "OWASP/crAPI/pull/357",
        ("Deployment accounts", "Deployment posts", "Deployment garage"),
        workload("accounts", crashes()),
        workload("posts", crashes()),
        workload("garage", crashes()),
    ),
    Collection.WORKDAY_KNOWN.report(
        "DickChesterwood/k8s-fleetman/issues/53",
        "Deployment positions",
        workload("positions", crashes()),
    ),
    Collection.WORKDAY_KNOWN.report(
        "HashLoad/horse/issues/29",
        "Deployment greetings",
        workload(
            "greetings",
            pod(
                container("CrashLoopBackOff", "back-off", restarts=5, last=(0, "Completed")),
                events=(TRY_AGAIN,),
            ),
        ),
    ),
    Collection.WORKDAY_KNOWN.report(
        "TimeBye/kubeadm-ha/issues/106",
        ("Deployment gate", "Job gate-admission-create", "Job gate-admission-patch"),
        workload("gate", crashes()),
        workload("gate-admission-create", crashes(), kind="Job"),
        workload("gate-admission-patch", crashes(), kind="Job"),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "coredns/coredns/issues/4000",
        "Deployment names",
        workload("names", crashes(5)),
        changed(
            "ConfigMap",
            "names",
            data={
                "Corefile": "cluster.local { errors health acl { allow net 10.0.0.0/8 block } ready }"
            },
        ),
        service("names", {"app": "names"}),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "helm/charts/issues/20923",
        "StatefulSet rows",
        upgraded(workload("rows", crashes(5, volumes=(claim("data-rows-0"),)), kind="StatefulSet")),
        aged(bound("data-rows-0")),
        service("rows", {"app": "rows"}),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "kubernetes/kubernetes/issues/68340",
        "StatefulSet rows",
        filled(
            workload("rows", crashes(8), kind="StatefulSet"),
            "status",
            currentRevision="rows-5d4f",
            updateRevision="rows-7c9b",
        ),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "konpyutaika/nifikop/issues/231",
        "Deployment flows-operator",
        workload("flows-operator", crashes(5)),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "mongodb/mongodb-kubernetes-operator/issues/385",
        "Deployment documents-operator",
        workload("documents-operator", crashes(7, backs_off=48)),
    ),
    Collection.MORNINGS.report(
        "argoproj/argo-workflows/issues/13140",
        "Deployment flows-server",
        equipped(
            upgraded(
                workload(
                    "flows-server",
                    *(
                        pod(
                            container(
                                "CrashLoopBackOff", "back-off", restarts=5, last=(2, "Error")
                            ),
                            events=(
                                make_event("BackOff", "Back-off restarting failed container", 5),
                            ),
                        )
                        for _ in range(2)
                    ),
                )
            ),
            runs={"image": "flows-server:3.5.7"},
            serviceAccountName="flows-server",
        ),
        other("ServiceAccount", "flows-server"),
        upgraded(healthy("flows-controller")),
    ),
    Collection.AFTERNOONS.report(
        "dell/csi-baremetal/issues/417",
        "Deployment drives-operator",
        placed(
            workload(
                "drives-operator",
                waits(
                    make_event(
                        "Failed",
                        'Error: container create failed: level=error msg="container_linux.go:366: starting '
                        "container process caused: process_linux.go:382: sending config to init process caused: "
                        'write init-p: broken pipe"',
                    ),
                    make_event(
                        "FailedCreatePodSandBox",
                        "Failed to create pod sandbox: rpc error: code = Unknown desc = container create failed: "
                        'level=error msg="container_linux.go:366: starting container process caused: '
                        'process_linux.go:472: container init caused: "',
                    ),
                    make_event(
                        "FailedCreatePodSandBox",
                        "Failed to create pod sandbox: rpc error: code = Unknown desc = `/usr/bin/runc --root "
                        '/run/runc start 42b3383d` failed: level=error msg="cannot start a container that has '
                        'stopped"\n (exit status 1)',
                    ),
                    make_event(
                        "SandboxChanged",
                        "Pod sandbox changed, it will be killed and re-created.",
                        5,
                    ),
                ),
            ),
            containers=run_by("drives-operator", resources=with_limit("100Mi")),
        ),
        node("node-a"),
    ),
    Collection.EVENINGS.report(
        "kubernetes/minikube/issues/13754",
        "Deployment example",
        with_container_fields(
            workload("example", *(crashes(5, (0, "Completed"), on="minikube") for _ in range(4))),
            image="alpine",
        ),
        node("minikube"),
    ),
    Collection.EVENINGS.report(
        "openfaas/ingress-operator/issues/25",
        "Deployment gates",
        acts_as(
            with_container_fields(
                workload("gates", crashes(5, (2, "Error"))),
                command=["./gates", "-logtostderr", "-v=2"],
            ),
            "gates",
        ),
    ),
    Collection.HOLIDAYS.report(
        "argoproj-labs/argocd-operator/issues/834",
        "Deployment identity",
        acts_as(
            with_container_fields(
                workload("identity", crashes(7)), image="registry.example.com/community/identity"
            ),
            "identity",
        ),
        healthy("operator", "deliveries", "sources", "cache"),
        healthy("applications", kind="StatefulSet"),
    ),
    Collection.HOLIDAYS.report(
        "k3s-io/k3s/issues/408",
        "Deployment dashboard",
        acts_as(
            mounts(
                with_container_fields(
                    workload("dashboard", crashes(5)),
                    image="dashboard-amd64:v1.10.1",
                    args=["--auto-generate-certificates"],
                ),
                "Secret dashboard-certificates",
            ),
            "dashboard",
        ),
        healthy("names", "gate"),
        completed("install-gate"),
        filled(
            marked(
                node("node-a"), labels={"kubernetes.io/arch": "arm", "kubernetes.io/os": "linux"}
            ),
            "status",
            nodeInfo={"architecture": "arm", "operatingSystem": "linux"},
        ),
    ),
    Collection.HOLIDAYS.report(
        "Pelado-Nerdworks/peladonerd/pull/216",
        "Deployment measures",
        acts_as(
            with_container_fields(
                workload(
                    "measures",
                    pod(
                        container(
                            "CrashLoopBackOff", "back-off", restarts=4, last=(128, "StartError")
                        ),
                        events=(
                            make_event("Failed", NO_COMMAND, 5),
                            make_event("BackOff", BACK_OFF, 9),
                        ),
                    ),
                ),
                command=["/metrics", "--metric-resolution=30s", "--kubelet-insecure-tls"],
            ),
            "measures",
        ),
        service("measures", {"app": "measures"}),
        node("node-a"),
    ),
    Collection.HOLIDAYS.report(
        "thesandlord/mongo-k8s-sidecar/pull/4",
        "StatefulSet papers",
        keeps(
            equipped(
                workload(
                    "papers",
                    pod(
                        container("CrashLoopBackOff", "back-off", restarts=4, last=(2, "Error")),
                        container() | {"name": "sidecar"},
                        events=(make_event("BackOff", BACK_OFF, 9),),
                    ),
                    kind="StatefulSet",
                    replicas=3,
                ),
                {
                    "name": "sidecar",
                    "image": "sidecar",
                    "env": [{"name": "POD_LABELS", "value": "app=papers"}],
                },
                runs={
                    "image": "papers",
                    "command": ["mongod", "--replSet", "rs0", "--smallfiles", "--noprealloc"],
                },
            ),
            "data-papers-0",
        ),
        bound("data-papers-0"),
        other("StorageClass", "fast"),
        service("papers", {"app": "papers"}),
    ),
    Collection.AUTUMN.report(
        "vllm-project/aibrix/issues/668",
        "Deployment manager",
        with_container_fields(
            acts_as(workload("manager", crashes(6, (2, "Error"))), "manager"),
            args=[
                "--leader-elect",
                "--health-probe-bind-address=:8081",
                "--metrics-bind-address=0",
                "--enable-runtime-sidecar",
            ],
            livenessProbe=probed("/healthz", 8081, initialDelaySeconds=15, periodSeconds=20),
            readinessProbe=probed("/readyz", 8081, initialDelaySeconds=5, periodSeconds=10),
        ),
        healthy("gate-plugins", "optimizer", "clusters", "metadata", "cache"),
    ),
    Collection.MIDNIGHT.report(
        "tensorchord/envd-server/issues/250",
        "Deployment rows",
        with_container_fields(
            keeps(
                reads(
                    workload(
                        "rows",
                        pod(
                            container(restarts=1, last=(1, "Error"), ended=(1, "Error")),
                            events=(make_event("BackOff", BACK_OFF),),
                            status={"phase": "Running"},
                        ),
                    ),
                    "ConfigMap rows",
                ),
                "rows",
            ),
            volumeMounts=mounted(rows_volume="/var/lib/postgresql/data"),
        ),
        bound("rows"),
        service("rows", {"app": "rows"}),
        healthy("copies"),
    ),
    Collection.MIDNIGHT.report(
        "CloudPirates-io/helm-charts/issues/164",
        "StatefulSet rows",
        with_container_fields(
            stores(
                reads(
                    workload(
                        "rows",
                        pod(
                            container(
                                "CrashLoopBackOff",
                                "back-off",
                                restarts=4,
                                last=(128, "StartError"),
                            ),
                            events=(
                                make_event("Failed", NO_DIRECTORY, 5),
                                make_event("BackOff", BACK_OFF, 9),
                            ),
                        ),
                        kind="StatefulSet",
                    ),
                    "Secret rows",
                )
            ),
            image="rows:18",
            volumeMounts=mounted(data="/var/lib/postgresql/data"),
        ),
        bound("data-rows-0"),
        service("rows", {"app": "rows"}),
    ),
    Collection.MIDNIGHT.report(
        "wikibook/docker-kubernetes/pull/1",
        "DaemonSet collector",
        with_container_fields(
            collector(crashes(5)),
            env=[
                {"name": "FLUENT_ELASTICSEARCH_HOST", "value": "search"},
                {"name": "FLUENT_ELASTICSEARCH_PORT", "value": "9200"},
                {"name": "FLUENT_ELASTICSEARCH_SCHEME", "value": "http"},
            ],
        ),
        healthy("search", "board"),
        service("search", {"app": "search"}, 1),
        node("node-a"),
    ),
    Collection.MIDNIGHT.report(
        "kubernetes-sigs/external-dns/pull/1689",
        "Deployment addresses",
        by_default(workload("addresses", crashes(5))),
        bound_role(
            "addresses",
            [
                {
                    "apiGroups": [""],
                    "resources": ["services", "endpoints", "pods"],
                    "verbs": ["get", "watch", "list"],
                },
                {
                    "apiGroups": ["extensions"],
                    "resources": ["ingresses"],
                    "verbs": ["get", "watch", "list"],
                },
            ],
        ),
    ),
    Collection.FRIDAY.report(
        "argoproj/argo-cd/issues/7044",
        "Deployment sources",
        mounts(
            before(
                with_container_fields(
                    by_default(
                        workload(
                            "sources", never_starts(NO_ENTRYPOINT, 127, 6), old=(pod(container()),)
                        )
                    ),
                    image="delivery:v2.1.0",
                    command=["uid_entrypoint.sh", "argocd-repo-server"],
                ),
                image="delivery:v2.0.5",
            ),
            "ConfigMap known-hosts",
            "ConfigMap certificates",
            "ConfigMap signing-keys",
        ),
        service("sources", {"app": "sources"}, 1),
        healthy("delivery-controller", "delivery", "cache"),
    ),
    Collection.FRIDAY.report(
        "kubernetes/website/issues/14160",
        "Deployment store-copy",
        with_container_fields(
            by_default(
                workload("store-copy", *(crashes(restarts, (139, "Error")) for restarts in (5, 5)))
            ),
            image="store-copy:v1",
            env=[{"name": "GET_HOSTS_FROM", "value": "dns"}],
            resources={"requests": {"cpu": "100m", "memory": "100Mi"}},
        ),
        healthy("store"),
        service("store", {"app": "store"}, 1),
    ),
)
