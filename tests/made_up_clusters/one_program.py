"""Ordinary failures as Kubernetes reports them, each with the object that needs fixing.

All cases and answers were written from knowledge of Kubernetes, before any rule was run on them.
"""

from tests.reported_clusters.objects import (
    Report,
    Thing,
    claim,
    container,
    evicted,
    make_event,
    node,
    pod,
    report,
    workload,
)
from tests.reported_clusters.parts.storage import bound
from tests.reported_clusters.parts.workloads import from_object

VOLUMES = (claim("data"), from_object("ConfigMap", "settings"), from_object("Secret", "login"))
ONE_PROGRAM = """
Nodes | FailedScheduling | 0/3 nodes are available: 3 Insufficient memory. preemption: 0/3 nodes are available: 3 No preemption victims.
Nodes | FailedScheduling | 0/3 nodes are available: 1 node(s) had untolerated taint {node-role.kubernetes.io/control-plane: }, 2 Insufficient cpu.
Nodes | FailedScheduling | 0/3 nodes are available: 3 Too many pods.
Nodes | FailedScheduling | pod (x) failed to fit in any node fit failure summary on nodes : Insufficient memory (3), PodToleratesNodeTaints (1)
Deployment orders | FailedScheduling | 0/3 nodes are available: 3 node(s) didn't match Pod's node affinity/selector.
Deployment orders | FailedScheduling | No nodes are available that match all of the following predicates:: MatchNodeSelector (3).
Deployment orders | FailedScheduling | 0/3 nodes are available: 3 node(s) didn't match pod anti-affinity rules.
Deployment orders | FailedScheduling | 0/3 nodes are available: 3 node(s) didn't have free ports for the requested pod ports.
Deployment orders | FailedScheduling | 0/3 nodes are available: 3 node(s) had untolerated taint {dedicated: pixels}.
PersistentVolumeClaim data | FailedScheduling | 0/3 nodes are available: 3 node(s) had volume node affinity conflict.
PersistentVolumeClaim more | FailedScheduling | 0/3 nodes are available: persistentvolumeclaim "more" not found.
PersistentVolumeClaim data | FailedScheduling | persistentvolumeclaim "data" is being deleted
Secret keys | FailedMount | MountVolume.SetUp failed for volume "keys" : secret "keys" not found
Secret login | FailedMount | MountVolume.SetUp failed for volume "login" : references non-existent secret key: tls.crt
ConfigMap settings | FailedMount | MountVolume.SetUp failed for volume "settings" : configmap references non-existent config key: app.yaml
PersistentVolumeClaim data | FailedMount | MountVolume.SetUp failed for volume "pv-data" : mount failed: exit status 32 Output: mount.nfs: access denied by server
PersistentVolumeClaim data | FailedMount | MountVolume.MountDevice failed for volume "pv-data" : rpc error: code = Internal desc = 'fsck' found errors on device /dev/sdb
PersistentVolume pv-data | FailedAttachVolume | AttachVolume.Attach failed for volume "pv-data" : rpc error: code = Aborted desc = volume pv-data is not ready for workloads
PersistentVolume pv-data | FailedAttachVolume | AttachVolume.Attach failed for volume "pv-data" : rpc error: code = NotFound desc = InvalidVolume.NotFound: The volume 'vol-07' does not exist.
PersistentVolumeClaim data | FailedAttachVolume | AttachVolume.Attach failed for volume "pv-data" : rpc error: code = Internal desc = could not attach: quota of disks reached
Node node-a | FailedMount | MountVolume.MountDevice failed for volume "pv-data" : mount failed: exit status 32 Output: mount: /dev/blocks/pv-data already mounted or mount point busy.
PersistentVolume pv-data | FailedMount | MountVolume.NewMounter initialization failed for volume "pv-data" : path "/mnt/disks/ssd1" does not exist
Node node-a | FailedMount | MountVolume.SetUp failed for volume "pv-data" : dial unix /var/lib/kubelet/plugins/files/csi.sock: connect: connection refused
Node node-a | FailedMount | MountVolume.SetUp failed for volume "kube-api-access-x" : failed to fetch token: Post "https://10.0.0.1:6443": i/o timeout
Node node-a | FailedAttachVolume | AttachVolume.Attach failed for volume "pv-data" : rpc error: code = DeadlineExceeded desc = volume pv-data failed to attach to node node-a
Node node-a | FailedCreatePodSandBox | Failed to create pod sandbox: mkdir /run/containerd/x: no space left on device
Node node-a | FailedCreatePodSandBox | Failed to create pod sandbox: plugin type="aws-cni" failed (add): failed to assign an IP address to container
Node node-a | Evicted | The node was low on resource: memory.
Node node-a | Evicted | The node had condition: [DiskPressure].
Deployment orders | Evicted | Usage of EmptyDir volume "scratch" exceeds the limit "1Gi".
Deployment orders | ImagePullBackOff | Failed to pull image "orders:2": no matching manifest for linux/arm64/v8 in the manifest list entries
Deployment orders | ImagePullBackOff | Failed to pull image "orders:2": toomanyrequests: You have reached your pull rate limit.
Node node-a | ImagePullBackOff | Failed to pull image "orders:2": write /var/lib/containerd/io.containerd.content.v1.content/ingest/1/data: no space left on device
Node node-a | ImagePullBackOff | Failed to pull image "orders:2": dial tcp: lookup registry.example.com on 127.0.0.53:53: server misbehaving
Deployment orders | ImagePullBackOff | Failed to pull image "orders:2": dial tcp: lookup registry.example.net on 127.0.0.53:53: no such host
Secret keys | CreateContainerConfigError | Error: secret "keys" not found
Secret login | CreateContainerConfigError | Error: couldn't find key password in Secret shop/login
Deployment orders | CreateContainerConfigError | Error: container has runAsNonRoot and image will run as root
Node node-a | CreateContainerError | Error: failed to reserve container name "app_orders": name "app_orders" is reserved for "7f"
Node node-a | CreateContainerError | Error: mkdir /var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots/new: read-only file system
Node node-a | CreateContainerError | Error response from daemon: devmapper: Thin Pool has 163 free data blocks which is less than minimum required
Node node-a | RunContainerError | Error: mkdir /sys/fs/cgroup/memory/kubepods/burstable/pod1: no space left on device
Node node-a | RunContainerError | Error: runc create failed: unable to start container process: unable to apply cgroup configuration: mkdir failed
Node node-a | FailedMount | MountVolume.SetUp failed for volume "settings" : mkdir /var/lib/kubelet/pods/1/volumes: read-only file system
Node node-a | FailedMount | MountVolume.MountDevice failed for volume "pv-data" : rpc error: code = Internal desc = modprobe: FATAL: Module rbd not found in directory /lib/modules/5.4
Node node-a | FailedMount | MountVolume.SetUp failed for volume "pv-data" : mount failed: exit status 32 Output: mount.nfs: rpc.statd is not running but is required for remote locking.
Node node-a | FailedSync | error determining status: rpc error: code = DeadlineExceeded desc = context deadline exceeded
Node node-a | FailedMount | MountVolume.MountDevice failed for volume "pv-data" : rpc error: code = Internal desc = format of disk "/dev/blocks/pv-data" failed: /dev/blocks/pv-data is apparently in use by the system
Node node-a | FailedMount | MountVolume.MountDevice failed for volume "pv-data" : rpc error: code = Internal desc = no device path for device "/dev/xvdba" volume "vol-1" found
Node node-a | FailedMount | MountVolume.MountDevice failed for volume "pv-data" : rpc error: code = Aborted desc = an operation with the given Volume ID 0001 already exists
Node node-a | FailedAttachVolume | AttachVolume.Attach failed for volume "pv-data" : rpc error: code = ResourceExhausted desc = volume limit reached: 16 are attached to the node
ServiceAccount lanes | FailedCreatePodSandBox | plugin type="lanes" failed (add): pods "x" is forbidden: User "system:serviceaccount:kube-system:lanes" cannot get resource "pods"
Nodes | FailedScheduling | pod (x) failed to fit in any node fit failure on node (node-a): Insufficient CPU fit failure on node (node-b): Insufficient CPU
Node node-a | RunContainerError | Error response from daemon: cgroups: cgroup mountpoint does not exist: unknown
Node node-a | RunContainerError | OCI runtime create failed: runc did not terminate successfully: exit status 127: runc: symbol lookup error: runc: undefined symbol: seccomp
Node node-a | ImageInspectError | Failed to inspect image "orders:2": Error response from daemon: readlink /var/lib/docker/overlay2: invalid argument
Node node-a | ErrImagePull | failed to extract layer: failed to get reader from content store: content digest sha256:1: not found
Deployment orders | RunContainerError | Error: runc create failed: unable to start container process: exec: "/app/serve": stat /app/serve: no such file or directory
Deployment orders | FailedCreatePodSandBox | Failed to create pod sandbox: runc create failed: container init was OOM-killed (memory limit too low?)
Deployment orders | RunContainerError | Error: runc create failed: unable to start container process: container init was OOM-killed (memory limit too low?)
Deployment orders | RunContainerError | Error: not a directory: unknown: Are you trying to mount a directory onto a file (or vice-versa)?
PriorityClass urgent | FailedCreate | Error creating: pods "orders-2-" is forbidden: no PriorityClass with name urgent was found
ServiceAccount orders | FailedCreate | Error creating: pods "orders-2-" is forbidden: error looking up service account shop/orders: serviceaccount "orders" not found
ServiceAccount default | FailedCreate | Error creating: No API token found for service account "default", retry after the token is automatically created
ResourceQuota space | FailedCreate | Error creating: pods "orders-2-x" is forbidden: exceeded quota: space, requested: pods=1, used: pods=10, limited: pods=10
Deployment orders | FailedCreate | Error creating: Pod "orders-2-x" is invalid: spec.containers[0].volumeMounts[0].name: Not found: "data"
Deployment orders | FailedCreate | Error creating: pods "orders-2-x" is forbidden: violates PodSecurity "restricted:latest": allowPrivilegeEscalation != false
Deployment orders | FailedCreate | Error creating: admission webhook "validation.gatekeeper.sh" denied the request: [must-have-owner] you must provide labels: {"owner"}
"""
"""The cases, each with the faulty object, the event reason and its message."""


def one_program(row: str) -> Report:
    """Return a Deployment with this failure, three healthy nodes and a bound claim."""
    at_fault, reason, message = row.split(" | ")
    event = make_event(reason, message, 9)
    if reason == "FailedCreate":
        orders = workload("orders", events=(event,))
    else:
        orders = workload("orders", failing_pod(reason, event))
    nodes = [it for letter in "abc" for it in node(f"node-{letter}")]
    return report(row, at_fault, orders, nodes, bound("data"))


def failing_pod(reason: str, event: Thing) -> Thing:
    if reason == "Evicted":
        return evicted(event["message"])
    if reason == "FailedScheduling":
        return pod(node="", volumes=VOLUMES, events=(event,))
    if reason.startswith("Failed"):
        return pod(container("ContainerCreating"), volumes=VOLUMES, events=(event,))
    return pod(
        container(reason, event["message"]),
        volumes=VOLUMES,
        events=(event | {"reason": "Failed"},),
    )
