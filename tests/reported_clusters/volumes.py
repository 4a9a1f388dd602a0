"""Volumes that cannot be attached or mounted, are full, or hold old data."""

from typing import Any

from tests.reported_clusters.objects import (
    Thing,
    claim,
    container,
    evicted,
    make_event,
    node,
    other,
    pod,
    service,
    waits,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.changes import DAY_BEFORE, aged, filled, marked, upgraded
from tests.reported_clusters.parts.nodes import LOST, tainted
from tests.reported_clusters.parts.pods import begins, crashes, stranded, unplugged
from tests.reported_clusters.parts.storage import (
    bound,
    for_one_node,
    keeps,
    mounts,
    stores,
    volume,
    volume_of,
)
from tests.reported_clusters.parts.workloads import (
    acts_as,
    by_default,
    equipped,
    from_node,
    from_object,
    healthy,
    mounted,
    overdue,
    placed,
    reads,
    replaces,
    run_by,
    scheduled,
    variable,
    with_container_fields,
)

NO_HELPER = (
    'MountVolume.SetUp failed for volume "root" : mount failed: exit status 32\nMounting command: mount\n'
    "Mounting arguments: -t nfs files:/shares /var/lib/kubelet/pods/8696/volumes/kubernetes.io~nfs/root\n"
    "Output: mount: bad option; for several filesystems (e.g. nfs, cifs) you might need a /sbin/mount.<type> "
    "helper program."
)
NO_VAULT = (
    '(combined from similar events): MountVolume.SetUp failed for volume "vault" : rpc error: code = Unknown desc = '
    'error mounting secret time="2026-12-20T07:04:10Z" level=fatal msg="[error] : failed to get objectType:secret, '
    "objectName:InstrumentationKey, objectVersion:: keyvault.BaseClient#GetSecret: Failure sending request: "
    'StatusCode=0 -- Original Error: Get \\"https://cases-.vault.example.com/secrets/InstrumentationKey/\\": dial '
    'tcp: lookup cases-.vault.example.com: no such host"'
)
ANY = [{"operator": "Exists"}]
UNWRITTEN = (
    'MountVolume.SetUp failed for volume "site-keys" : rpc error: code = Unknown desc = failed to mount secrets store '
    "objects for pod shop/site-2-0, err: rpc error: code = Unknown desc = error making mount request: secrets-store "
    "csi driver failed to write site-password at /var/data/kubelet/pods/a9493f5e/volumes/kubernetes.io~csi/site-keys/"
    "mount: open /var/data/kubelet/pods/a9493f5e/volumes/kubernetes.io~csi/site-keys/mount/site-password: no such file "
    "or directory"
)
NO_MOUNT_HELPER = (
    'MountVolume.SetUp failed for volume "pv-notes" : mount failed: exit status 32\nMounting command: mount\n'
    "Mounting arguments: -t nfs 10.0.0.7:/export/pv-notes /var/lib/kubelet/pods/ee57/volumes/kubernetes.io~nfs/pv-notes\n"
    "Output: mount: /var/lib/kubelet/pods/ee57/volumes/kubernetes.io~nfs/pv-notes: bad option; for several filesystems "
    "(e.g. nfs, cifs) you might need a /sbin/mount.<type> helper program."
)
BUSY = (
    'MountVolume.MountDevice failed for volume "pv-wiki" : rpc error: code = Internal desc = mount failed: exit status '
    "32 Mounting command: mount Mounting arguments: -t ext4 -o defaults /dev/blocks/pv-wiki "
    "/var/lib/kubelet/plugins/kubernetes.io/csi/pv/pv-wiki/globalmount Output: mount: "
    "/var/lib/kubelet/plugins/kubernetes.io/csi/pv/pv-wiki/globalmount: /dev/blocks/pv-wiki already mounted or mount "
    "point busy."
)
MOUNT_TIMED_OUT = (
    "Unable to attach or mount volumes: unmounted volumes=[panels-volume], unattached volumes=[panels-volume panels]: "
    "timed out waiting for the condition"
)
IN_USE = "Volume is already exclusively attached to one node and can't be attached to another"
ATTACHED_LATE = (
    'AttachVolume.Attach failed for volume "pv-storage-logs-0" : rpc error: code = DeadlineExceeded desc = volume '
    "pv-storage-logs-0 failed to attach to node node-a with attachmentID csi-d6e162b1"
)


def from_vault(provider: str) -> Thing:
    """Return a volume whose content comes from outside the cluster through a SecretProviderClass."""
    attributes = {"secretProviderClass": provider}
    driver = "secrets-store.csi.k8s.io"
    return {"name": "vault", "csi": {"driver": driver, "volumeAttributes": attributes}}


def no_driver(step: str, name: str, why: str, driver: str, count: int) -> Thing:
    """Return the event for a pod on a node that lacks its volume's storage driver."""
    message = (
        f'MountVolume.{step} failed for volume "pv-{name}" : kubernetes.io/csi: {why}: driver name {driver} not found '
        "in the list of registered CSI drivers"
    )
    return make_event("FailedMount", message, count)


def held(name: str, by: str) -> Thing:
    """Return the event for a pod whose volume is still attached to another pod."""
    message = f'Multi-Attach error for volume "pv-{name}" Volume is already used by pod(s) {by}'
    return make_event("FailedAttachVolume", message)


def taking_over(name: str, disk: str = "") -> list[Thing]:
    """Return a Deployment whose new pod waits on another node for the old pod's volume."""
    disk = disk or name
    waiting = waits(held(disk, f"{name}-1-0"), node="node-b")
    return replaces(keeps(workload(name, waiting, old=(pod(container()),)), disk))


def on_nodes(name: str, letters: str, **status: Any) -> list[Thing]:
    """Return a DaemonSet with a running pod on each of these nodes."""
    made = (pod(container(), node=f"node-{it}") for it in letters)
    return filled(workload(name, *made, kind="DaemonSet"), "status", **status)


def dashboard(name: str, *events: Thing, containers: int) -> list[Thing]:
    """Return a dashboard server whose new pod waits on another node for the old pod's volume."""
    new = pod(
        *(container("PodInitializing") for _ in range(containers)),
        first=container("PodInitializing"),
        node="node-b",
        events=events,
    )
    runs = pod(*(container() for _ in range(containers)))
    made = acts_as(replaces(workload(name, new, old=(runs,))), name)
    return mounts(keeps(made, name), f"ConfigMap {name}") + for_one_node(name)


def refused_share(path: str, count: int = 1) -> Thing:
    """Return a pod whose volume the file server refuses to export."""
    message = (
        'MountVolume.SetUp failed for volume "root" : mount failed: exit status 32\nMounting command: mount\n'
        f"Mounting arguments: -t nfs files:{path} /var/lib/kubelet/pods/c876/volumes/kubernetes.io~nfs/root\n"
        f"Output: mount.nfs: access denied by server while mounting files:{path}"
    )
    volume = {"name": "root", "nfs": {"server": "files", "path": path}}
    return waits(make_event("FailedMount", message, count), volumes=(volume,))


def stored_blocks(name: str, node_name: str, **status: str) -> list[Thing]:
    """Return a storage system's own status objects for a volume and its target node."""
    kind = {"apiVersion": "longhorn.io/v1beta2"}
    return other("Volume", name, spec={"nodeID": node_name}, status=status, **kind)


REPORTS = (
    Collection.FIRST.report(
        "vmware-archive/cloud-director-named-disk-csi-driver/issues/245",
        "PersistentVolumeClaim pages",
        workload(
            "pages",
            waits(
                make_event(
                    "FailedAttachVolume",
                    'Multi-Attach error for volume "pvc-81" Volume is already exclusively attached to one '
                    "node and can't be attached to another",
                ),
                volumes=(claim("pages"),),
            ),
        ),
        other(
            "PersistentVolumeClaim",
            "pages",
            spec={"volumeName": "pvc-81"},
            status={"phase": "Bound"},
        ),
    ),
    Collection.FIRST.report(
        "longhorn/longhorn/issues/5345",
        "PersistentVolumeClaim data",
        workload(
            "ledger",
            waits(
                make_event(
                    "FailedAttachVolume",
                    'Multi-Attach error for volume "pvc-80" Volume is already exclusively attached to one '
                    "node and can't be attached to another",
                ),
                volumes=(claim("data"),),
            ),
            kind="StatefulSet",
        ),
        other(
            "PersistentVolumeClaim",
            "data",
            spec={"volumeName": "pvc-80"},
            status={"phase": "Bound"},
        ),
    ),
    Collection.LATER.report(
        "kubernetes-sigs/nfs-subdir-external-provisioner/issues/120",
        ("Node node-a", "Node node-b", "Node node-c"),
        workload(
            "shares",
            waits(
                make_event(
                    "FailedMount",
                    'MountVolume.SetUp failed for volume "root" : mount failed: exit status 32\n'
                    "Mounting command: mount\nOutput: mount: bad option; for several filesystems (e.g. nfs, cifs) "
                    "you might need a /sbin/mount.<type> helper program.",
                    8,
                ),
                volumes=({"name": "root", "nfs": {"server": "files", "path": "/root"}},),
            ),
        ),
        node("node-a"),
        node("node-b"),
        node("node-c"),
    ),
    Collection.LATER.report(
        "ceph/ceph-csi/issues/1105",
        ("DaemonSet blocks", "Node node-a"),
        workload(
            "batch",
            waits(
                make_event(
                    "FailedMount",
                    'MountVolume.MountDevice failed for volume "pv-batch" : kubernetes.io/csi: '
                    "attacher.MountDevice failed to create newCsiDriverClient: driver name blocks.example.com "
                    "not found in the list of registered CSI drivers",
                ),
                volumes=(claim("batch"),),
            ),
            kind="Job",
        ),
        bound("batch"),
        workload("blocks", pod(container(), container()), kind="DaemonSet"),
        node("node-a"),
    ),
    Collection.LATER.report(
        "sentry-kubernetes/charts/issues/112",
        ("PersistentVolumeClaim data-rows-0", "Secret rows"),
        workload(
            "first-rows",
            *(pod(container(ended=(1, "Error")), status={"phase": "Failed"}) for _ in range(3)),
            kind="Job",
        ),
        workload(
            "rows",
            pod(container(), volumes=(claim("data-rows-0"),)),
            kind="StatefulSet",
        ),
        other("Secret", "rows"),
        marked(bound("data-rows-0"), creationTimestamp=DAY_BEFORE),
        service("rows", {"app": "rows"}, 1),
    ),
    Collection.LATER.report(
        "OpenShiftDemos/gogs-openshift-docker/issues/3",
        ("ConfigMap config-volume", "Deployment sources"),
        workload(
            "sources",
            waits(
                make_event(
                    "FailedMount",
                    'Unable to mount volumes for pod "sources-2-0_shop(3c2d)": configmaps "config-volume" not '
                    "found",
                ),
                volumes=(from_object("ConfigMap", "config-volume"),),
            ),
            old=(pod(container()),),
        ),
        other("ConfigMap", "sources"),
        workload("rows", pod(container(restarts=3))),
    ),
    Collection.NEWEST.report(
        "kubernetes-sigs/nfs-subdir-external-provisioner/issues/188",
        "Deployment shares",
        workload("shares", refused_share("/shares", 7)),
    ),
    Collection.NEWEST.report(
        "kubernetes-sigs/nfs-subdir-external-provisioner/issues/262",
        "Deployment shares",
        workload("shares", refused_share("/mnt/nfs_clientshare")),
        node("node-a"),
        node("node-b"),
        node("master"),
    ),
    Collection.WORKDAY_JUDGES.report(
        "longhorn/longhorn/issues/30",
        "Deployment rows",
        replaces(
            workload(
                "rows",
                unplugged(
                    make_event(
                        "FailedMount",
                        'MountVolume.SetUp failed for volume "rows" : mount command failed, status: Failure, '
                        "reason: rows is existed and is attached",
                    ),
                    volume={"name": "rows", "flexVolume": {"driver": "example.com/blocks"}},
                ),
                old=(pod(container()),),
            )
        ),
    ),
    Collection.WORKDAY_JUDGES.report(
        "harvester/vm-import-controller/issues/23",
        "Deployment imports",
        replaces(
            workload(
                "imports",
                unplugged(
                    make_event(
                        "FailedAttachVolume",
                        'Multi-Attach error for volume "pv-imports" Volume is already used by pod(s) imports-1-0',
                    ),
                    volume=claim("imports"),
                ),
                old=(pod(container()),),
            )
        ),
        for_one_node("imports"),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "hpe-storage/csi-driver/issues/68",
        ("VolumeAttachment csi-ledger", "Node node-a"),
        workload(
            "ledger",
            stranded("node-a", claim("ledger")),
            waits(
                make_event(
                    "FailedAttachVolume", f'Multi-Attach error for volume "pv-ledger" {IN_USE}'
                ),
                node="node-b",
                volumes=(claim("ledger"),),
            ),
            replicas=1,
        ),
        bound("ledger"),
        other(
            "VolumeAttachment",
            "csi-ledger",
            spec={"nodeName": "node-a", "source": {"persistentVolumeName": "pv-ledger"}},
            status={"attached": True},
        ),
        node("node-a", **LOST),
        node("node-b"),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "helm/charts/issues/7518",
        "Node node-a",
        workload(
            "documents",
            waits(
                make_event(
                    "FailedMount",
                    'Unable to mount volumes for pod "documents-2-0_shop(c47e)": timeout expired waiting for volumes '
                    'to attach/mount for pod "shop"/"documents-2-0". list of unattached/unmounted volumes=[data]',
                    5,
                ),
                volumes=(claim("documents"),),
            ),
        ),
        bound("documents"),
        marked(node("node-a"), labels={"beta.kubernetes.io/instance-type": "m5.large"}),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "SREGym/SREGym/issues/537",
        ("StatefulSet logs", "PersistentVolumeClaim storage-logs-0"),
        *(
            workload(
                name,
                evicted("The node was low on resource: ephemeral-storage. ", "node-b"),
                pod(node=""),
                replicas=1,
            )
            for name in ("timeline", "posts")
        ),
        workload(
            "logs",
            pod(container(), node="node-b", volumes=(claim("storage-logs-0"),)),
            kind="StatefulSet",
        ),
        filled(
            aged(bound("storage-logs-0")),
            "spec",
            storageClassName="node-folder",
            resources={"requests": {"storage": "10Gi"}},
        ),
        node("node-a"),
        node(
            "node-b",
            make_event("NodeHasDiskPressure", "Node node-b status is now: NodeHasDiskPressure", 11),
            make_event("EvictionThresholdMet", "Attempting to reclaim ephemeral-storage", 12),
            DiskPressure="True",
        ),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "helm/charts/issues/14840",
        "PersistentVolumeClaim data-copies-0",
        workload("rows", pod(container(), volumes=(claim("data-rows-0"),)), kind="StatefulSet"),
        workload("copies", crashes(6, volumes=(claim("data-copies-0"),)), kind="StatefulSet"),
        aged(bound("data-rows-0")),
        aged(bound("data-copies-0")),
    ),
    Collection.MORNINGS.report(
        "mattermost/mattermost-helm/issues/283",
        "Deployment chat",
        overdue(
            replaces(
                equipped(
                    workload(
                        "chat",
                        pod(
                            container("ContainerCreating"),
                            node="node-b",
                            events=(
                                make_event(
                                    "FailedAttachVolume",
                                    'Multi-Attach error for volume "pv-chat" Volume is already used by pod(s) chat-1-0',
                                ),
                            ),
                        ),
                        old=(pod(container()),),
                    ),
                    runs={"envFrom": [{"secretRef": {"name": "chat"}}]},
                    volumes=[claim("chat"), claim("chat-plugins")],
                )
            )
        ),
        for_one_node("chat"),
        for_one_node("chat-plugins"),
        other("Secret", "chat"),
        healthy("rows"),
        node("node-a"),
        node("node-b"),
    ),
    Collection.MORNINGS.report(
        "jenkinsci/helm-charts/issues/210",
        ("StatefulSet builds", "PersistentVolume pv-builds"),
        equipped(
            workload("builds", begins("init", 5, 2), kind="StatefulSet"),
            initContainers=[{"name": "init", "image": "builds:2"}],
            securityContext={"runAsUser": 1000, "fsGroup": 1000},
            serviceAccountName="builds",
            volumes=[
                claim("builds"),
                from_object("ConfigMap", "builds"),
                from_object("Secret", "builds"),
            ],
        ),
        bound("builds"),
        other(
            "PersistentVolume",
            "pv-builds",
            spec={
                "hostPath": {"path": "/data/builds"},
                "claimRef": {"kind": "PersistentVolumeClaim", "name": "builds"},
            },
            status={"phase": "Bound"},
        ),
        other("ConfigMap", "builds"),
        other("Secret", "builds"),
        other("ServiceAccount", "builds"),
        node("node-a"),
    ),
    Collection.AFTERNOONS.report(
        "kubernetes/kubernetes/issues/82526",
        "Deployment pages",
        placed(
            workload(
                "pages",
                waits(
                    make_event(
                        "FailedMount",
                        'Unable to mount volumes for pod "pages-2-0_shop(f95cfe95)": timeout expired waiting for '
                        'volumes to attach or mount for pod "shop"/"pages-2-0". list of unmounted volumes=[texts]. '
                        "list of unattached volumes=[texts pictures]",
                        7,
                    ),
                ),
            ),
            containers=run_by(
                "pages",
                volumeMounts=[
                    {"name": "texts", "mountPath": "/texts"},
                    {"name": "pictures", "mountPath": "/pictures"},
                ],
            ),
            volumes=[
                {"name": name, "persistentVolumeClaim": {"claimName": "shared"}}
                for name in ("texts", "pictures")
            ],
        ),
        filled(bound("shared"), "spec", accessModes=["ReadWriteMany"]),
        other(
            "PersistentVolume",
            "pv-shared",
            spec={"accessModes": ["ReadWriteMany"], "nfs": {"server": "files", "path": "/"}},
            status={"phase": "Bound"},
        ),
        workload("files", pod(container())),
        service("files", {"app": "files"}, 1),
    ),
    Collection.AFTERNOONS.report(
        "kubernetes-sigs/nfs-subdir-external-provisioner/issues/203",
        "Node node-a",
        placed(
            workload(
                "shares",
                pod(container(), node="master"),
                waits(make_event("FailedMount", NO_HELPER, 9)),
            ),
            volumes=[{"name": "root", "nfs": {"server": "files", "path": "/shares"}}],
        ),
        node("master"),
        node("node-a"),
    ),
    Collection.WEEKDAYS.report(
        "kubestellar/console/pull/41",
        "Deployment desk",
        replaces(
            keeps(
                workload(
                    "desk",
                    waits(
                        make_event(
                            "FailedAttachVolume",
                            'Multi-Attach error for volume "pv-desk" Volume is already used by pod(s) desk-1-0',
                        ),
                        node="node-b",
                    ),
                    old=(pod(container()),),
                ),
                "desk",
            )
        ),
        for_one_node("desk"),
        service("desk", {"app": "desk"}, 1),
        node("node-a"),
        node("node-b"),
    ),
    Collection.WEEKENDS.report(
        "siutsin/otaru/pull/3222",
        "Node node-a",
        upgraded(
            mounts(
                stores(
                    workload(
                        "logs",
                        waits(make_event("FailedAttachVolume", ATTACHED_LATE, 52)),
                        kind="StatefulSet",
                    ),
                    "storage",
                ),
                "ConfigMap logs",
            )
        ),
        bound("storage-logs-0"),
        volume("storage-logs-0", csi={"driver": "driver.longhorn.io"}),
        other(
            "VolumeAttachment",
            "csi-d6e162b1",
            spec={
                "nodeName": "node-a",
                "source": {"persistentVolumeName": "pv-storage-logs-0"},
            },
            status={
                "attached": False,
                "attachError": {"message": ATTACHED_LATE.partition(" : ")[2]},
            },
        ),
        stored_blocks("pv-storage-logs-0", "node-a", state="attaching", robustness="unknown"),
        workload("photos", pod(container(), volumes=(claim("photos"),))),
        bound("photos"),
        stored_blocks("pv-photos", "node-a", state="attached", robustness="healthy"),
        node("node-a"),
        node("node-b"),
        node("node-c"),
    ),
    Collection.WEEKENDS.report(
        "longhorn/longhorn/issues/5346",
        ("Volume pv-rows", "PersistentVolume pv-rows"),
        workload(
            "rows",
            pod(
                container("PodInitializing"),
                first=container("PodInitializing"),
                node="worker-2",
                volumes=(claim("rows"),),
                events=(
                    make_event(
                        "FailedAttachVolume",
                        'AttachVolume.Attach failed for volume "pv-rows" : rpc error: code = Aborted desc = volume '
                        "pv-rows is not ready for workloads",
                        9,
                    ),
                ),
            ),
        ),
        bound("rows"),
        volume("rows", csi={"driver": "driver.longhorn.io"}),
        stored_blocks(
            "pv-rows", "", state="detached", ownerID="worker-2", pendingNodeID="worker-1"
        ),
        node("worker-2"),
    ),
    Collection.WEEKENDS.report(
        "goharbor/harbor/issues/19286",
        ("PersistentVolumeClaim data-rows-0", "StatefulSet rows"),
        upgraded(
            reads(
                stores(
                    with_container_fields(
                        workload("rows", crashes(1), kind="StatefulSet"), image="rows:2.6"
                    )
                ),
                "Secret rows",
            )
        ),
        marked(bound("data-rows-0"), creationTimestamp=DAY_BEFORE),
        service("rows", {"app": "rows"}),
    ),
    Collection.WEEKENDS.report(
        "bitnami/charts/issues/9288",
        ("StatefulSet rows", "PersistentVolumeClaim data-rows-0"),
        reads(
            stores(
                with_container_fields(
                    workload("rows", crashes(1), kind="StatefulSet"), image="postgresql:14"
                )
            ),
            "Secret rows",
        ),
        marked(bound("data-rows-0"), creationTimestamp=DAY_BEFORE),
        service("rows", {"app": "rows"}),
        upgraded(
            with_container_fields(
                workload("accounts", crashes(1), kind="StatefulSet"),
                env=[variable("PASSWORD", "secretKeyRef", "rows", "password")],
            )
        ),
        service("accounts", {"app": "accounts"}),
    ),
    Collection.HOLIDAYS.report(
        "GoogleCloudPlatform/click-to-deploy/issues/609",
        tuple(f"PersistentVolumeClaim data-queue-{number}" for number in range(3)),
        acts_as(
            reads(
                mounts(
                    keeps(
                        workload("queue", crashes(8), kind="StatefulSet", replicas=3),
                        "data-queue-0",
                    ),
                    "ConfigMap queue",
                ),
                "Secret queue",
            ),
            "queue",
        ),
        *(
            marked(bound(f"data-queue-{number}"), creationTimestamp=DAY_BEFORE)
            for number in range(3)
        ),
        service("queue", {"app": "queue"}),
    ),
    Collection.HOLIDAYS.report(
        "longhorn/longhorn/issues/1799",
        ("Node node-a", "Nodes"),
        keeps(workload("notes", waits(make_event("FailedMount", NO_MOUNT_HELPER, 9))), "notes"),
        bound("notes"),
        volume_of("notes", nfs={"server": "10.0.0.7", "path": "/export/pv-notes"}),
        acts_as(keeps(workload("shares", pod(container(), node="node-b")), "shares"), "shares"),
        bound("shares"),
        service("shares", {"app": "shares"}, 1),
        node("node-a"),
        node("node-b"),
        node("node-c"),
    ),
    Collection.HOLIDAYS.report(
        "longhorn/longhorn/issues/1819",
        "Node node-b",
        keeps(
            workload(
                "wiki",
                waits(
                    make_event("FailedMount", BUSY, 9),
                    make_event(
                        "FailedMount",
                        "Unable to attach or mount volumes: unmounted volumes=[wiki-volume], unattached "
                        "volumes=[wiki-volume kube-api-access-sjb84]: timed out waiting for the condition",
                        4,
                    ),
                    node="node-b",
                ),
            ),
            "wiki",
        ),
        bound("wiki"),
        volume_of("wiki", csi={"driver": "blocks.example.com", "volumeHandle": "pv-wiki"}),
        mounts(
            workload(
                "blocks",
                *(pod(container(), node=on) for on in ("node-a", "node-b")),
                kind="DaemonSet",
            ),
            "ConfigMap blocks",
        ),
        keeps(workload("rows", pod(container())), "rows"),
        bound("rows"),
        node("node-a"),
        node("node-b"),
    ),
    Collection.AUTUMN.report(
        "hmcts/cnp-flux-config/pull/12662",
        ("CronJob remove-cases", "SecretProviderClass remove-cases"),
        placed(
            scheduled(
                "remove-cases",
                "remove-cases-1636647600",
                waits(make_event("FailedMount", NO_VAULT, 501)),
            ),
            volumes=[from_vault("remove-cases")],
        ),
        other(
            "SecretProviderClass", "remove-cases", spec={"parameters": {"keyvaultName": "cases-"}}
        ),
        placed(workload("cases", pod(container())), volumes=[from_vault("cases")]),
        other("SecretProviderClass", "cases", spec={"parameters": {"keyvaultName": "cases-prod"}}),
    ),
    Collection.EQUINOX.report(
        "AMD-AGI/Primus-SaFE/pull/730",
        "DaemonSet blocks",
        placed(
            stores(
                workload(
                    "letters",
                    pod(container()),
                    pod(
                        container("ContainerCreating"),
                        node="node-c",
                        events=(
                            no_driver(
                                "MountDevice",
                                "data-letters-1",
                                "attacher.MountDevice failed to create newCsiDriverClient",
                                "blocks.example.com",
                                9870,
                            ),
                        ),
                    ),
                    pod(container(), node="node-b"),
                    kind="StatefulSet",
                )
            ),
            tolerations=ANY,
        ),
        *(
            bound(f"data-letters-{it}")
            + volume_of(f"data-letters-{it}", csi={"driver": "blocks.example.com"})
            for it in range(3)
        ),
        acts_as(
            on_nodes(
                "blocks",
                "ab",
                desiredNumberScheduled=1,
                currentNumberScheduled=1,
                numberMisscheduled=1,
                numberReady=1,
            ),
            "blocks",
        ),
        *(
            other("CSINode", f"node-{it}", spec={"drivers": [{"name": "blocks.example.com"}]})
            for it in "abc"
        ),
        node("node-a"),
        tainted(node("node-b"), "example.com/hold", value="absent"),
        tainted(node("node-c"), "example.com/hold", value="absent"),
    ),
    Collection.EQUINOX.report(
        "kubernetes-sigs/aws-efs-csi-driver/issues/122",
        "DaemonSet files",
        placed(
            keeps(
                workload(
                    "reports",
                    waits(
                        no_driver(
                            "SetUp",
                            "shared",
                            "mounter.SetUpAt failed to get CSI client",
                            "files.example.com",
                            11,
                        ),
                        node="node-f",
                    ),
                ),
                "shared",
            ),
            tolerations=[{"key": "dedicated", "operator": "Exists", "effect": "NoSchedule"}],
        ),
        bound("shared"),
        volume_of("shared", csi={"driver": "files.example.com", "volumeHandle": "fs-1"}),
        placed(on_nodes("bridge", "abcdefg"), tolerations=ANY),
        placed(on_nodes("blocks", "abcdefg"), tolerations=ANY),
        on_nodes("files", "abcde"),
        on_nodes("logs", "abcde"),
        *(node(f"node-{it}") for it in "abcde"),
        *(tainted(node(f"node-{it}"), "dedicated", value="reports") for it in "fg"),
    ),
    Collection.EQUINOX.report(
        "Azure/AKS/issues/477",
        "Deployment data",
        taking_over("data", "data-disk"),
        for_one_node("data-disk"),
        node("node-a"),
        node("node-b"),
    ),
    Collection.EQUINOX.report(
        "goharbor/harbor-helm/issues/224",
        ("Deployment jobs", "Deployment images"),
        *(one for it in ("jobs", "images") for one in (taking_over(it), for_one_node(it))),
        healthy("core", "entry"),
        node("node-a"),
        node("node-b"),
    ),
    Collection.MIDNIGHT.report(
        "allenporter/k8s-gitops/issues/213",
        "Deployment panels",
        dashboard("panels", make_event("FailedMount", MOUNT_TIMED_OUT, 4100), containers=2),
        node("node-a"),
        node("node-b"),
    ),
    Collection.MIDNIGHT.report(
        "prometheus-community/helm-charts/issues/3612",
        "Deployment charts",
        dashboard(
            "charts",
            make_event(
                "FailedAttachVolume",
                'Multi-Attach error for volume "pv-charts" Volume is already used by pod(s) charts-1-0',
            ),
            containers=3,
        ),
        healthy("states", "meter-operator"),
        healthy("meter", kind="StatefulSet"),
        node("node-a"),
        node("node-b"),
    ),
    Collection.TUESDAY.report(
        "suxess-it/kubriX/pull/1260",
        "Deployment row-admin",
        upgraded(
            with_container_fields(
                mounts(taking_over("row-admin"), "Secret row-admin"),
                env=[variable("DEFAULT_PASSWORD", "secretKeyRef", "row-admin", "password")],
            )
        ),
        for_one_node("row-admin"),
        upgraded(healthy("row-operator")),
        node("node-a"),
        node("node-b"),
    ),
    Collection.TUESDAY.report(
        "valkey-io/valkey-helm/issues/28",
        "Deployment keys",
        upgraded(acts_as(mounts(taking_over("keys"), "ConfigMap keys-init-scripts"), "keys")),
        for_one_node("keys"),
        service("keys", {"app": "keys"}, 1),
        node("node-a"),
        node("node-b"),
    ),
    Collection.FRIDAY.report(
        "hashicorp/vault-helm/pull/628",
        "DaemonSet keys-provider",
        placed(
            by_default(workload("site", waits(make_event("FailedMount", UNWRITTEN, 94)))),
            volumes=[
                {
                    "name": "site-keys",
                    "csi": {
                        "driver": "secrets-store.csi.k8s.io",
                        "readOnly": True,
                        "volumeAttributes": {"secretProviderClass": "site-keys"},
                    },
                }
            ],
        ),
        other("SecretProviderClass", "site-keys", spec={"provider": "vault"}),
        with_container_fields(
            placed(
                acts_as(
                    workload("keys-provider", pod(container()), kind="DaemonSet"), "keys-provider"
                ),
                volumes=from_node(
                    providers="/etc/kubernetes/secrets-store-csi-providers",
                    pods="/var/data/kubelet/pods",
                ),
            ),
            volumeMounts=mounted(providers="/provider", pods="/var/lib/kubelet/pods"),
        ),
        healthy("secrets-driver", kind="DaemonSet"),
        healthy("keys", kind="StatefulSet"),
        service("keys", {"app": "keys"}, 1),
    ),
)
