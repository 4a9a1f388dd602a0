"""Claims that get no volume, or one in the wrong zone."""

from typing import Any

from tests.reported_clusters.objects import (
    LATER,
    Thing,
    claim,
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
from tests.reported_clusters.parts.changes import aged, calmly, filled, marked, no_warning
from tests.reported_clusters.parts.nodes import LOST, NO_VICTIMS, tainted, tainted_node
from tests.reported_clusters.parts.storage import (
    bound,
    keeps,
    mounts,
    pending,
    stores,
    volume,
    volume_of,
)
from tests.reported_clusters.parts.workloads import (
    acts_as,
    by_default,
    healthy,
    placed,
    reads,
    variable,
    with_container_fields,
)

ZONE = "topology.kubernetes.io/zone"
UNCLAIMED = "pod has unbound PersistentVolumeClaims"
NO_ZONE = (
    "0/3 nodes are available: 1 node(s) had no available volume zone, 1 node(s) had taints that the pod didn't "
    "tolerate, 1 node(s) were not ready."
)
UNBOUND = "pod has unbound immediate PersistentVolumeClaims"
NO_CLASS = "no persistent volumes available for this claim and no storage class is set"
LOCATION = "csi.example.com/location"


def in_zone(things: list[Thing], zone: str) -> list[Thing]:
    """Put the first object, a node or a volume, into a cloud zone."""
    metadata = things[0]["metadata"]
    metadata["labels"] = metadata.get("labels", {}) | {
        "failure-domain.beta.kubernetes.io/zone": zone
    }
    return things


def unbound(name: str, count: int, **spec: Any) -> list[Thing]:
    """Return a claim that has neither a volume nor a storage class."""
    event = make_event("FailedBinding", NO_CLASS, count)
    return other("PersistentVolumeClaim", name, event, spec=spec or {}, status={"phase": "Pending"})


def unclaimed(name: str, count: int) -> list[Thing]:
    """Return a claim without a volume or storage class, reported without a warning."""
    return calmly(unbound(name, count), "FailedBinding")


def stores_all(things: list[Thing], *names: str) -> list[Thing]:
    """Give each pod of the StatefulSet several claims of its own."""
    for name in names:
        stores(things, name)
    return filled(things, "spec", volumeClaimTemplates=[{"metadata": {"name": it}} for it in names])


REPORTS = (
    Collection.FIRST.report(
        "kubernetes/website/issues/26943",
        "PersistentVolumeClaim hub-data",
        workload(
            "hub",
            unplaced(
                "0/3 nodes are available: 3 pod has unbound immediate PersistentVolumeClaims.",
                11,
                (claim("hub-data"),),
            ),
        ),
        other(
            "PersistentVolumeClaim",
            "hub-data",
            make_event(
                "FailedBinding",
                "no persistent volumes available for this claim and no storage class is set",
                40,
            ),
            status={"phase": "Pending"},
        ),
    ),
    Collection.FIRST.report(
        "kahootali/counter-app/issues/1",
        "PersistentVolumeClaim counter",
        workload(
            "counter",
            unplaced("pod has unbound immediate PersistentVolumeClaims", 9, (claim("counter"),)),
            kind="DaemonSet",
        ),
    ),
    Collection.FIRST.report(
        "CrunchyData/postgres-operator/issues/1490",
        ("StorageClass fast", "PersistentVolumeClaim elephant"),
        workload(
            "elephant",
            unplaced("pod has unbound immediate PersistentVolumeClaims", 4, (claim("elephant"),)),
        ),
        other(
            "PersistentVolumeClaim",
            "elephant",
            make_event("ProvisioningFailed", 'storageclass.storage.k8s.io "fast" not found', 17),
            status={"phase": "Pending"},
        ),
    ),
    Collection.LATER.report(
        "devopsjourney1/jenkins-101/issues/6",
        ("PersistentVolume pv-builds", "PersistentVolumeClaim builds"),
        workload(
            "builds",
            unplaced(
                "0/1 nodes are available: 1 node(s) had volume node affinity conflict.",
                volumes=(claim("builds"),),
            ),
        ),
        bound("builds"),
        other(
            "PersistentVolume",
            "pv-builds",
            spec={
                "claimRef": {"kind": "PersistentVolumeClaim", "name": "builds"},
                "nodeAffinity": {
                    "required": {
                        "nodeSelectorTerms": [
                            {
                                "matchExpressions": [
                                    {
                                        "key": "kubernetes.io/hostname",
                                        "operator": "In",
                                        "values": ["worker-node01"],
                                    }
                                ]
                            }
                        ]
                    }
                },
            },
            status={"phase": "Bound"},
        ),
        node("minikube"),
    ),
    Collection.NEWEST.report(
        "apache/openwhisk-deploy-kube/issues/647",
        ("PersistentVolumeClaim rows", "PersistentVolumeClaim topics"),
        workload("rows", unplaced(UNBOUND, volumes=(claim("rows"),))),
        workload("topics", unplaced(UNBOUND, volumes=(claim("topics"),)), kind="StatefulSet"),
        pending("rows", "FailedBinding", NO_CLASS),
        pending("topics", "FailedBinding", NO_CLASS),
    ),
    Collection.NEWEST.report(
        "Yolean/kubernetes-kafka/issues/268",
        (
            "StorageClass regional",
            "PersistentVolumeClaim data-keeper-0",
            "PersistentVolumeClaim data-keeper-1",
        ),
        workload(
            "keeper",
            *(unplaced(UNBOUND, volumes=(claim(f"data-keeper-{number}"),)) for number in range(2)),
            kind="StatefulSet",
        ),
        *(
            pending(
                f"data-keeper-{number}",
                "ProvisioningFailed",
                'storageclass.storage.k8s.io "regional" not found',
            )
            for number in range(2)
        ),
        other("StorageClass", "local"),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "opensearch-project/opensearch-k8s-operator/issues/440",
        ("PersistentVolumeClaim data-search-0", "StatefulSet search"),
        workload(
            "search",
            unplaced(
                "0/1 nodes are available: 1 pod has unbound immediate PersistentVolumeClaims. preemption: 0/1 nodes "
                "are available: 1 Preemption is not helpful for scheduling.",
                volumes=(claim("data-search-0"),),
            ),
            kind="StatefulSet",
            replicas=3,
        ),
        unbound("data-search-0", 12, storageClassName=""),
        marked(
            other("StorageClass", "standard"),
            annotations={"storageclass.kubernetes.io/is-default-class": "true"},
        ),
        workload("search-operator", pod(container(), container())),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "kubernetes/kubernetes/issues/67907",
        "PersistentVolumeClaim hub-rows",
        workload(
            "hub",
            unplaced("pod has unbound PersistentVolumeClaims", 27, volumes=(claim("hub-rows"),)),
        ),
        unbound("hub-rows", 303),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "hashicorp/consul-helm/issues/48",
        tuple(f"PersistentVolumeClaim data-catalog-{number}" for number in range(3)),
        workload(
            "catalog",
            *(unplaced(UNBOUND, 2, (claim(f"data-catalog-{number}"),)) for number in range(3)),
            kind="StatefulSet",
        ),
        *(unbound(f"data-catalog-{number}", 2) for number in range(3)),
    ),
    Collection.AFTERNOONS.report(
        "cdwv/bitwarden-k8s/issues/13",
        "PersistentVolumeClaim vault",
        workload("vault", unplaced(UNBOUND, 9, (claim("vault"),))),
        unbound("vault", 40, storageClassName=""),
        marked(
            other("StorageClass", "standard"),
            annotations={"storageclass.kubernetes.io/is-default-class": "true"},
        ),
        service("vault", {"app": "vault"}),
    ),
    Collection.AFTERNOONS.report(
        "jupyter-infra/jupyter-deploy/issues/321",
        ("StorageClass blocks", "PersistentVolumeClaim notes"),
        workload("notes", unplaced(UNBOUND, 9, (claim("notes"),))),
        unbound("notes", 40, resources={"requests": {"storage": "10Gi"}}),
        other("StorageClass", "blocks", provisioner="blocks.example.com"),
        other("StorageClass", "old-blocks", provisioner="kubernetes.io/aws-ebs"),
        service("notes", {"app": "notes"}),
    ),
    Collection.AFTERNOONS.report(
        "BeryJu/korb/issues/220",
        "Job copy-measures",
        workload(
            "copy-measures",
            pod(
                node="",
                volumes=(claim("measures"), claim("measures-copy")),
                events=(
                    make_event(
                        "FailedScheduling",
                        "0/4 nodes are available: 1 node(s) had volume node affinity conflict, 3 node(s) had "
                        "untolerated taint {example.com/type: true}. preemption: 0/4 nodes are available: 4 "
                        f"{NO_VICTIMS}.",
                    ),
                    make_event(
                        "FailedScheduling",
                        '0/4 nodes are available: persistentvolumeclaim "measures-copy" is being deleted. '
                        f"preemption: 0/4 nodes are available: 4 {NO_VICTIMS}.",
                    ),
                ),
            ),
            kind="Job",
        ),
        aged(bound("measures")),
        marked(
            other("PersistentVolumeClaim", "measures-copy", status={"phase": "Pending"}),
            deletionTimestamp=LATER,
        ),
        other(
            "PersistentVolume",
            "pv-measures",
            spec={
                "claimRef": {"kind": "PersistentVolumeClaim", "name": "measures"},
                "nodeAffinity": {
                    "required": {
                        "nodeSelectorTerms": [
                            {"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["a"]}]}
                        ]
                    }
                },
            },
            status={"phase": "Bound"},
        ),
        *(
            marked(tainted_node(f"node-{letter}", "example.com/type"), labels={ZONE: "a"})
            for letter in "abc"
        ),
        marked(node("node-d"), labels={ZONE: "b"}),
    ),
    Collection.EVENINGS.report(
        "giantswarm/kubernetes-elastic-stack/issues/45",
        "PersistentVolumeClaim search",
        acts_as(
            mounts(
                keeps(
                    workload(
                        "search", unplaced('PersistentVolumeClaim is not bound: "search"', 15)
                    ),
                    "search",
                ),
                "ConfigMap search",
            ),
            "search",
        ),
        unbound("search", 15, accessModes=["ReadWriteOnce"]),
        workload("logs", pod(container()), kind="DaemonSet"),
        workload("charts", pod(container())),
        workload("login", pod(container())),
    ),
    Collection.EVENINGS.report(
        "dapr/quickstarts/issues/352",
        ("PersistentVolumeClaim data-cache-0", "PersistentVolumeClaim data-cache-copy-0"),
        reads(
            mounts(
                [
                    thing
                    for name in ("cache", "cache-copy")
                    for thing in workload(
                        name,
                        unplaced(
                            f'running "VolumeBinding" filter plugin for pod "{name}-0": {UNBOUND}',
                            5,
                            (claim(f"data-{name}-0"),),
                        ),
                        kind="StatefulSet",
                    )
                ],
                "ConfigMap cache",
            ),
            "Secret cache",
        ),
        unbound("data-cache-0", 20),
        unbound("data-cache-copy-0", 20),
    ),
    Collection.WEEKENDS.report(
        "hashicorp/consul-helm/issues/237",
        (
            "StorageClass default",
            *(f"PersistentVolumeClaim data-catalog-{number}" for number in range(3)),
        ),
        mounts(
            acts_as(
                stores(
                    workload(
                        "catalog",
                        *(
                            unplaced(
                                "0/2 nodes are available: 2 node(s) didn't find available persistent volumes to bind.",
                                3,
                            )
                            for _ in range(3)
                        ),
                        kind="StatefulSet",
                    )
                ),
                "catalog",
            ),
            "ConfigMap catalog",
        ),
        mounts(
            acts_as(
                workload(
                    "catalog-client",
                    *(
                        pod(
                            container(ready=False),
                            node=on,
                            events=(make_event("Unhealthy", "Readiness probe failed: ", 20),),
                        )
                        for on in ("node-a", "node-b")
                    ),
                    kind="DaemonSet",
                ),
                "catalog-client",
            ),
            "ConfigMap catalog-client",
        ),
        *(
            no_warning(
                other(
                    "PersistentVolumeClaim",
                    f"data-catalog-{number}",
                    make_event(
                        "WaitForFirstConsumer",
                        "waiting for first consumer to be created before binding",
                        15,
                    ),
                    spec={"storageClassName": "default"},
                    status={"phase": "Pending"},
                )
            )
            for number in range(3)
        ),
        other(
            "StorageClass",
            "default",
            provisioner="kubernetes.io/no-provisioner",
            volumeBindingMode="WaitForFirstConsumer",
        ),
        node("node-a"),
        node("node-b"),
    ),
    Collection.WEEKENDS.report(
        "bitpoke/mysql-operator/issues/360",
        "PersistentVolumeClaim data-conductor-0",
        mounts(
            reads(
                stores(
                    workload(
                        "conductor",
                        unplaced("pod has unbound immediate PersistentVolumeClaims", 140),
                        kind="StatefulSet",
                    )
                ),
                "Secret conductor",
            ),
            "ConfigMap conductor",
        ),
        no_warning(
            other(
                "PersistentVolumeClaim",
                "data-conductor-0",
                make_event("FailedBinding", NO_CLASS, 803),
                status={"phase": "Pending"},
            )
        ),
    ),
    Collection.WEEKENDS.report(
        "hetznercloud/csi-driver/issues/119",
        "DaemonSet blocks",
        with_container_fields(
            workload(
                "blocks",
                *(pod(container(), container(), node=f"node-{letter}") for letter in "abc"),
                kind="DaemonSet",
            ),
            env=[variable("TOKEN", "secretKeyRef", "blocks", "token")],
        ),
        other("Secret", "blocks"),
        placed(
            stores(
                workload(
                    "rows",
                    unplaced(
                        "0/4 nodes are available: 1 node(s) had volume node affinity conflict, 3 node(s) didn't match "
                        "node selector.",
                        12,
                    ),
                    kind="StatefulSet",
                )
            ),
            nodeSelector={"dedicated": "rows"},
            tolerations=[{"key": "dedicated", "value": "rows", "effect": "NoSchedule"}],
        ),
        bound("data-rows-0"),
        volume(
            "data-rows-0",
            csi={"driver": "csi.example.com"},
            nodeAffinity={
                "required": {
                    "nodeSelectorTerms": [
                        {
                            "matchExpressions": [
                                {"key": LOCATION, "operator": "In", "values": ["north"]}
                            ]
                        }
                    ]
                }
            },
        ),
        *(marked(node(f"node-{letter}"), labels={LOCATION: "north"}) for letter in "abc"),
        tainted(marked(node("node-d"), labels={"dedicated": "rows"}), "dedicated", value="rows"),
    ),
    Collection.HOLIDAYS.report(
        "hashicorp/vault-helm/issues/139",
        "PersistentVolumeClaim data-keys-0",
        acts_as(
            mounts(
                keeps(workload("keys", unplaced(UNBOUND, 6), kind="StatefulSet"), "data-keys-0"),
                "ConfigMap keys-config",
            ),
            "keys",
        ),
        unbound("data-keys-0", 6, accessModes=["ReadWriteOnce"]),
        service("keys", {"app": "keys"}),
    ),
    Collection.HOLIDAYS.report(
        "kubernetes/kubernetes/issues/71265",
        (
            "Nodes",
            "Node node-b",
            "PersistentVolume pv-charts",
            "PersistentVolume pv-measures",
            "PersistentVolumeClaim charts",
            "PersistentVolumeClaim measures",
        ),
        *(keeps(workload(name, unplaced(NO_ZONE, 4)), name) for name in ("charts", "measures")),
        *(bound(name) + in_zone(volume_of(name), "south-1b") for name in ("charts", "measures")),
        healthy("alerts"),
        workload(
            "node-measures",
            pod(container()),
            pod(container(), node="master"),
            kind="DaemonSet",
        ),
        in_zone(tainted_node("master", "node-role.kubernetes.io/master"), "south-1a"),
        in_zone(node("node-a"), "south-1a"),
        in_zone(node("node-b", **LOST), "south-1b"),
    ),
    Collection.WINTER.report(
        "canonical/microk8s/issues/1485",
        "PersistentVolumeClaim store-streams-0",
        mounts(
            stores(
                workload(
                    "streams",
                    unplaced(
                        f'running "VolumeBinding" filter plugin for pod "streams-0": {UNBOUND}', 2
                    ),
                    kind="StatefulSet",
                ),
                "store",
            ),
            "ConfigMap streams",
        ),
        unclaimed("store-streams-0", 40),
        marked(
            other("StorageClass", "local", provisioner="example.com/hostpath"),
            creationTimestamp=LATER,
            annotations={"storageclass.kubernetes.io/is-default-class": "true"},
        ),
        healthy("local-provisioner"),
        healthy("messages", kind="StatefulSet"),
        node("node-a"),
    ),
    Collection.WINTER.report(
        "prometheus-community/helm-charts/issues/4946",
        (
            "PersistentVolumeClaim metrics",
            "PersistentVolumeClaim storage-alerts-0",
            "StorageClass blocks",
        ),
        mounts(
            acts_as(
                stores(
                    workload(
                        "alerts",
                        unplaced(f"0/3 nodes are available: {UNBOUND}.", 3),
                        kind="StatefulSet",
                    ),
                    "storage",
                ),
                "alerts",
            ),
            "ConfigMap alerts",
        ),
        keeps(
            mounts(
                acts_as(
                    workload("metrics", unplaced(f"0/3 nodes are available: {UNBOUND}.", 3)),
                    "metrics",
                ),
                "ConfigMap metrics",
            ),
            "metrics",
        ),
        unclaimed("metrics", 9),
        unclaimed("storage-alerts-0", 9),
        other("StorageClass", "blocks", provisioner="blocks.example.com"),
        healthy("states", "pushes"),
        healthy("node-metrics", kind="DaemonSet", pods=3),
    ),
    Collection.WINTER.report(
        "kubernetes/kubernetes/issues/89910",
        ("PersistentVolumeClaim logs-site-1", "PersistentVolumeClaim data-site-1"),
        stores_all(
            workload(
                "site",
                pod(container()),
                pod(
                    node="",
                    events=(
                        make_event(
                            "FailedScheduling",
                            'persistentvolumeclaim "logs-site-1" is being deleted',
                        ),
                        make_event(
                            "FailedScheduling", 'persistentvolumeclaim "logs-site-1" not found', 26
                        ),
                    ),
                ),
                kind="StatefulSet",
            ),
            "logs",
            "data",
        ),
        bound("logs-site-0"),
        bound("data-site-0"),
        node("node-a"),
    ),
    Collection.WINTER.report(
        "kubernetes/kubernetes/issues/113139",
        "PersistentVolumeClaim data-rows-1",
        stores(
            workload(
                "rows",
                pod(container()),
                pod(
                    node="",
                    events=(
                        make_event(
                            "FailedScheduling",
                            "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) had volume node "
                            "affinity conflict.",
                            3,
                        ),
                        make_event(
                            "FailedScheduling", 'persistentvolumeclaim "data-rows-1" not found', 9
                        ),
                    ),
                ),
                pod(container(), node="node-c"),
                kind="StatefulSet",
            )
        ),
        bound("data-rows-0"),
        bound("data-rows-2"),
        other("StorageClass", "local", provisioner="kubernetes.io/no-provisioner"),
        node("node-a"),
        node("node-c"),
    ),
    Collection.EQUINOX.report(
        "cetic/helm-fadi/issues/15",
        tuple(f"PersistentVolumeClaim {it}" for it in ("charts", "blobs", "data-rows-0")),
        keeps(workload("charts", unplaced(UNCLAIMED, 9)), "charts"),
        keeps(workload("blobs", unplaced(UNCLAIMED, 9)), "blobs"),
        stores(workload("rows", unplaced(UNCLAIMED, 9), kind="StatefulSet")),
        unclaimed("charts", 31),
        unclaimed("blobs", 31),
        unclaimed("data-rows-0", 31),
        healthy("admin"),
    ),
    Collection.EQUINOX.report(
        "shopware/helm-charts/issues/26",
        ("PersistentVolumeClaim data-blobs-0", "StorageClass standard"),
        stores(
            workload(
                "blobs",
                unplaced(
                    "0/3 nodes are available: pod has unbound immediate PersistentVolumeClaims. preemption: 0/3 nodes "
                    "are available: 3 Preemption is not helpful for scheduling.",
                    4,
                ),
                kind="StatefulSet",
            )
        ),
        other(
            "PersistentVolumeClaim",
            "data-blobs-0",
            make_event(
                "ProvisioningFailed", 'storageclass.storage.k8s.io "standard" not found', 26
            ),
            spec={"storageClassName": "standard", "accessModes": ["ReadWriteOnce"]},
            status={"phase": "Pending"},
        ),
        marked(
            other("StorageClass", "blocks", provisioner="blocks.example.com"),
            annotations={"storageclass.kubernetes.io/is-default-class": "true"},
        ),
    ),
    Collection.MIDNIGHT.report(
        "engapa/zookeeper-k8s-openshift/issues/13",
        (
            "StatefulSet keepers",
            *(f"PersistentVolumeClaim data-keepers-{number}" for number in range(3)),
            *(f"PersistentVolumeClaim logs-keepers-{number}" for number in range(3)),
        ),
        stores_all(
            with_container_fields(
                workload(
                    "keepers",
                    *(
                        pod(node="", events=(make_event("FailedScheduling", UNBOUND, 12),))
                        for _ in range(3)
                    ),
                    kind="StatefulSet",
                ),
                resources={"requests": {"cpu": "300m", "memory": "512M"}},
            ),
            "data",
            "logs",
        ),
        *(
            filled(unclaimed(f"{volume}-keepers-{number}", 40), "spec", selector={})
            for volume in ("data", "logs")
            for number in range(3)
        ),
        other("StorageClass", "disks", provisioner="disks.example.com"),
        service("keepers", {"app": "keepers"}),
    ),
    Collection.FRIDAY.report(
        "helm/charts/issues/21573",
        ("PersistentVolume disk", "PersistentVolumeClaim rows"),
        with_container_fields(
            keeps(by_default(workload("rows", unplaced(UNBOUND, 13))), "rows"),
            env=[
                variable("MONGODB_ROOT_PASSWORD", "secretKeyRef", "rows", "mongodb-root-password")
            ],
        ),
        other("Secret", "rows"),
        calmly(
            unbound(
                "rows",
                63,
                accessModes=["ReadWriteOnce"],
                resources={"requests": {"storage": "8Gi"}},
            ),
            "FailedBinding",
        ),
        other(
            "PersistentVolume",
            "disk",
            spec={
                "accessModes": ["ReadWriteOnce"],
                "capacity": {"storage": "5Gi"},
                "hostPath": {"path": "/mnt/data"},
            },
            status={"phase": "Available"},
        ),
        service("rows", {"app": "rows"}),
    ),
)
