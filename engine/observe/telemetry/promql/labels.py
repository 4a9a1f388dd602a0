"""The labels that name services, callees and machines on a Prometheus server. No I/O."""

from engine.observe.telemetry.metric_conventions import all_of

SERVICE = (
    "service_name", "service", "app", "app_kubernetes_io_name", "exported_job", "exported_service",
    "job", "application", "k8s_deployment_name", "deployment", "workload", "k8s_app",
    "container",
)  # fmt: skip
"""Labels that may name the service that reports a series, most reliable first."""
POD = ("exported_pod", "pod", "pod_name", "kubernetes_pod_name", "k8s_pod_name")
REPLICA = (*POD, "instance")
NAMESPACE = ("exported_namespace", "namespace", "k8s_namespace_name", "kubernetes_namespace")
ENVIRONMENT = (
    "deployment_environment_name", "deployment_environment", "exported_environment",
    "exported_env", "environment", "env", "cluster", "cluster_name", "k8s_cluster_name",
)  # fmt: skip
SCOPE = (*NAMESPACE, *ENVIRONMENT)
"""Labels that separate production from other copies of a service."""
CONTAINER = ("exported_container", "container", "container_name")
CONTAINER_SERVICE = all_of(lambda it: it.container_labels)
"""Labels that name the service of a container that is in no pod."""
WORKLOAD = ("deployment", "statefulset", "daemonset")
NODE = ("node", "nodename", "kubernetes_node", "kubernetes_io_hostname")
PEER = (
    "peer_service", "service_peer_name", "server_address", "net_peer_name", "client_name",
    "clientName", "peer", "callee", "upstream", "target_service", "destination_service",
    "target_host", "http_host", "host", "target", "server", "rpc_service", "grpc_service",
    "db_system_name", "db_system",
)  # fmt: skip
"""Labels that may name the callee of a client's metric, most reliable first."""
