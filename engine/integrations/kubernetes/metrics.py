"""How Kubernetes appears in metrics. No I/O."""

from engine.observe.telemetry.metric_conventions import MetricConventions

PODS, RESTARTS = "kube_pod_info", "kube_pod_container_status_restarts_total"

METRICS = MetricConventions(
    own_metrics="kube|apiserver_",
    library_prefix="kube|apiserver",
    infrastructure=r"kubelet|kube-|\Aapiserver\Z",
    generic_names=r"kubernetes(?:-[\w-]+)?",
    sidecars="kube-rbac-proxy",
    image_metrics=("kube_pod_container_info",),
    placement_metrics=(PODS,),
    restart_metrics=(RESTARTS,),
    replica_metrics=("kube_deployment_spec_replicas", "kube_statefulset_replicas"),
    node_ready_metrics={"kube_node_status_condition": 'condition="Ready",status="true"'},
    shared_paths="/var/lib/kubelet",
)
