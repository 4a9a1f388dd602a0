"""Kubernetes messages for rejected pods, each with the object that needs changing.

All rows and answers were written from Kubernetes' own messages, before any rule was run on them.
"""

from tests.reported_clusters.objects import (
    Report,
    Thing,
    claim,
    container,
    make_event,
    node,
    other,
    pod,
    report,
    service,
    workload,
)
from tests.reported_clusters.parts.admission import webhook
from tests.reported_clusters.parts.storage import bound
from tests.reported_clusters.parts.workloads import from_object, placed

REFUSED = r"""
Deployment orders | CreateContainerConfigError | Error: container has runAsNonRoot and image has non-numeric user (app), cannot verify user is non-root (pod: "orders-2-0_shop(1)", container: app)
Deployment orders | CreateContainerConfigError | Error: container's runAsUser breaks non-root policy (pod: "orders-2-0_shop(1)", container: app)
PersistentVolumeClaim data, PersistentVolume pv-data, Deployment orders | CreateContainerConfigError | Error: failed to create subPath directory for volumeMount "data-volume" of container "app"
Deployment orders, ConfigMap settings | CreateContainerConfigError | Error: failed to prepare subPath for volumeMount "settings" of container "app"
Node node-a | CreateContainerConfigError | services have not yet been read at least once, cannot construct envvars
Node node-a | CreateContainerConfigError | host IP unknown; known addresses: []
Node node-a | CreateContainerConfigError | failed to sync secret cache: timed out waiting for the condition
Node node-a | CreateContainerError | Error: failed to generate container "7f" spec: failed to generate spec: path "/sys/fs/bpf" is mounted on "/sys" but it is not a shared mount
Node node-a | CreateContainerError | Error response from daemon: Conflict. The container name "/k8s_app_orders-2-0_shop_1_0" is already in use by container "7f". You have to remove (or rename) that container to be able to reuse that name.
Deployment orders | CreateContainerError | Error: failed to generate container "7f" spec: unable to find user app: no matching entries in passwd file
Deployment orders | CreateContainerError | Error response from daemon: No command specified
Deployment orders | CreateContainerError | Error: failed to generate container "7f" spec: failed to generate spec: no command specified
Deployment orders | CreateContainerError | Error: failed to create containerd container: error unpacking image: unknown capability "CAP_BPF"
Deployment orders | RunContainerError | Error: failed to create containerd task: OCI runtime create failed: container_linux.go:380: starting container process caused: exec: "./start.sh": permission denied: unknown
Node node-a | RunContainerError | Error: failed to create containerd task: failed to create shim task: OCI runtime create failed: runc create failed: unable to start container process: error during container init: error running hook #0: exit status 1, stderr: nvidia-container-cli: initialization error: load library failed: libnvidia-ml.so.1: cannot open shared object file
Node node-a | RunContainerError | OCI runtime create failed: container_linux.go:367: starting container process caused: process_linux.go:340: applying cgroup configuration for process caused: mountpoint for devices not found
Deployment orders | PostStartHookError | Exec lifecycle hook ([/bin/sh -c cp /a /b]) for Container "app" in Pod "orders-2-0_shop(1)" failed - error: command exited with 1
Deployment orders | CreateContainerError | Error: Error response from daemon: invalid mount config for type "bind": bind source path does not exist: /srv/data
Deployment orders | CreateContainerError | Error: failed to create containerd container: get apparmor_parser version: apparmor profile not found orders-profile
ServiceAccount orders | FailedMount | MountVolume.SetUp failed for volume "secrets-store" : rpc error: code = Unknown desc = failed to mount secrets store objects for pod shop/orders-2-0, err: rpc error: code = Unknown desc = us-east-1: An IAM role must be associated with service account orders (namespace: shop)
SecretProviderClass vault | FailedMount | MountVolume.SetUp failed for volume "secrets-store" : rpc error: code = Unknown desc = failed to mount secrets store objects for pod shop/orders-2-0, err: rpc error: code = Unknown desc = error making mount request: couldn't read secret "db": Error making API request. URL: GET http://vault:8200/v1/secret/data/db Code: 403. Errors: * permission denied
SecretProviderClass vault | FailedMount | MountVolume.SetUp failed for volume "secrets-store" : rpc error: code = Unknown desc = failed to get secretproviderclass shop/vault, error: SecretProviderClass.secrets-store.csi.x-k8s.io "vault" not found
SecretProviderClass vault | FailedMount | MountVolume.SetUp failed for volume "secrets-store" : rpc error: code = Unknown desc = failed to mount secrets store objects for pod shop/orders-2-0, err: rpc error: code = Unknown desc = Failed to fetch secret from all regions: prod/db
ConfigMap kube-root-ca.crt | FailedMount | MountVolume.SetUp failed for volume "kube-api-access-x7k2p" : configmap "kube-root-ca.crt" not found
ServiceAccount orders | FailedMount | MountVolume.SetUp failed for volume "kube-api-access-x7k2p" : failed to fetch token: serviceaccounts "orders" not found
ServiceAccount orders | FailedMount | MountVolume.SetUp failed for volume "token" : failed to fetch token: serviceaccounts "orders" is forbidden: User "system:serviceaccount:shop:orders" cannot create resource "serviceaccounts/token" in API group "" in the namespace "shop"
Secret orders-tls | FailedMount | MountVolume.SetUp failed for volume "tls" : secret "orders-tls" not found
Deployment orders | FailedCreate | Error creating: Pod "orders-2-x" is invalid: spec.containers[0].resources.requests: Invalid value: "2": must be less than or equal to cpu limit
Deployment orders | FailedCreate | Error creating: Pod "orders-2-x" is invalid: [spec.volumes[0].name: Duplicate value: "data", spec.containers[0].volumeMounts[1].mountPath: Invalid value: "/data": must be unique]
Deployment orders | FailedCreate | Error creating: pods "orders-2-x" is forbidden: pods with system-cluster-critical priorityClass is not permitted in shop namespace
Deployment orders, Namespace shop | FailedCreate | Error creating: insufficient quota to match these scopes: [{PriorityClass In [system-node-critical system-cluster-critical]}]
Deployment orders, Namespace shop | FailedCreate | Error creating: pods "orders-2-x" is forbidden: pod node label selector conflicts with its namespace node label selector
RuntimeClass gvisor | FailedCreate | Error creating: pods "orders-2-x" is forbidden: pod rejected: RuntimeClass "gvisor" not found
Deployment orders, ValidatingAdmissionPolicy replicas | FailedCreate | Error creating: pods "orders-2-x" is forbidden: ValidatingAdmissionPolicy 'replicas' with binding 'replicas' denied request: failed expression: object.spec.replicas <= 5
ValidatingAdmissionPolicy replicas | FailedCreate | Error creating: pods "orders-2-x" is forbidden: ValidatingAdmissionPolicy 'replicas' with binding 'replicas' denied request: expression 'object.spec.x' resulted in error: no such key: x
Deployment orders | FailedCreate | Error creating: pods "orders-2-x" is forbidden: image policy webhook backend denied one or more images: orders:2 is not signed
LimitRange sizes | FailedCreate | Error creating: pods "orders-2-x" is forbidden: [maximum cpu usage per Container is 1, but limit is 2, maximum memory usage per Container is 1Gi, but limit is 2Gi]
LimitRange sizes | FailedCreate | Error creating: pods "orders-2-x" is forbidden: cpu max limit to request ratio per Container is 2, but provided ratio is 4.000000
ResourceQuota space | FailedCreate | Error creating: pods "orders-2-x" is forbidden: exceeded quota: space, requested: requests.nvidia.com/gpu=1, used: requests.nvidia.com/gpu=4, limited: requests.nvidia.com/gpu=4
ResourceQuota space | ReplicaSetCreateError | Failed to create new replica set "orders-2": replicasets.apps "orders-2" is forbidden: exceeded quota: space, requested: count/replicasets.apps=1, used: count/replicasets.apps=10, limited: count/replicasets.apps=10
Namespace shop | ReplicaSetCreateError | Failed to create new replica set "orders-2": replicasets.apps "orders-2" is forbidden: unable to create new content in namespace shop because it is being terminated
Namespace shop | FailedCreate | Error creating: pods "orders-2-x" is forbidden: unable to create new content in namespace shop because it is being terminated
Namespace shop | FailedCreate | Error creating: pods "orders-2-x" is forbidden: violates PodSecurity "baseline:latest": privileged (container "app" must not set securityContext.privileged=true)
Namespace shop | FailedCreate | Error creating: pods "orders-2-x" is forbidden: violates PodSecurity "restricted:v1.29": host namespaces (hostNetwork=true, hostPID=true), hostPort (container "app" uses hostPort 9100), allowPrivilegeEscalation != false (container "app" must set securityContext.allowPrivilegeEscalation=false)
Deployment orders, Namespace shop | FailedCreate | Error creating: pods "orders-2-x" is forbidden: violates PodSecurity "restricted:v1.29": runAsUser=0 (pod must not set runAsUser=0)
ServiceAccount orders | FailedCreate | Error creating: pods "orders-2-x" is forbidden: unable to validate against any security context constraint: [provider "anyuid": Forbidden: not usable by user or serviceaccount, provider restricted-v2: .containers[0].runAsUser: Invalid value: 1000: must be in the ranges: [1000650000, 1000659999], provider "privileged": Forbidden: not usable by user or serviceaccount]
ServiceAccount orders | FailedCreate | Error creating: pods "orders-2-x" is forbidden: unable to validate against any security context constraint: []
ServiceAccount orders | FailedCreate | Error creating: pods "orders-2-x" is forbidden: error fetching namespace "shop": User "system:serviceaccount:shop:orders" cannot get resource "namespaces"
MutatingWebhookConfiguration injector | FailedCreate | Error creating: Internal error occurred: failed calling webhook "injector.example.com": failed to call webhook: Post "https://injector.shop.svc:443/review?timeout=10s": x509: certificate signed by unknown authority
MutatingWebhookConfiguration injector | FailedCreate | Error creating: Internal error occurred: failed calling webhook "injector.example.com": failed to call webhook: Post "https://injector.shop.svc:443/review?timeout=10s": context deadline exceeded
MutatingWebhookConfiguration injector | FailedCreate | Error creating: Internal error occurred: failed calling webhook "injector.example.com": expected webhook response of admission.k8s.io/v1, Kind=AdmissionReview, got /, Kind=
MutatingWebhookConfiguration injector | FailedCreate | Error creating: Internal error occurred: admission webhook "injector.example.com" attempted to modify the object, which is not supported for this kind of request
MutatingWebhookConfiguration injector | FailedCreate | Error creating: Internal error occurred: add operation does not apply: doc is missing path: "/spec/volumes/-": missing value
MutatingWebhookConfiguration injector | FailedCreate | Error creating: admission webhook "injector.example.com" denied the request: template: inject:443: function "indentWith" not defined
MutatingWebhookConfiguration injector | FailedCreate | Error creating: Internal error occurred: jsonpatch replace operation does not apply: doc is missing key: /spec/containers/0/resources/limits: missing value
Deployment orders | FailedCreate | Error creating: admission webhook "validate.kyverno.svc-fail" denied the request: resource Pod/shop/orders-2-x was blocked due to the following policies
"""
"""The cases, each with the faulty object, the event reason and its message."""
FROM_STORE = {
    "driver": "secrets-store.csi.k8s.io",
    "volumeAttributes": {"secretProviderClass": "vault"},
}
VOLUMES = [
    claim("data"),
    from_object("ConfigMap", "settings"),
    {"name": "secrets-store", "csi": FROM_STORE},
]
BESIDE = (
    ("ServiceAccount", "orders"),
    ("SecretProviderClass", "vault"),
    ("LimitRange", "sizes"),
    ("ResourceQuota", "space"),
    ("ValidatingAdmissionPolicy", "replicas"),
)


def refused(row: str) -> Report:
    """Return pods with this failure, a healthy workload and a healthy webhook."""
    at_fault, reason, message = row.split(" | ", 2)
    event = make_event(reason, message, 9)
    if reason in ("FailedCreate", "ReplicaSetCreateError"):
        orders = workload("orders", events=(event,))
    else:
        waiting = ("ContainerCreating", "") if reason == "FailedMount" else (reason, message)
        why = event if reason == "FailedMount" else event | {"reason": "Failed"}
        orders = workload("orders", pod(container(*waiting), events=(why,)))
    named: Thing = {"containers": [{"name": "app", "image": "orders:2"}], "volumes": VOLUMES}
    there = (other(*it) for it in BESIDE if f'"{it[1]}" not found' not in message)
    return report(
        row,
        tuple(at_fault.split(", ")),
        placed(orders, serviceAccountName="orders", **named),
        *(it for one in ("web", "injector") for it in _working(one)),
        *(webhook("injector"), bound("data"), other("ConfigMap", "settings")),
        *there,
        *(node(f"node-{letter}") for letter in "abc"),
    )


def _working(name: str) -> tuple[list[Thing], list[Thing]]:
    return workload(name, pod(container())), service(name, {"app": name}, 1)
