"""How Docker appears in metrics. No I/O."""

from engine.observe.telemetry.metric_conventions import MetricConventions

METRICS = MetricConventions(
    generic_names="docker",
    container_labels=(
        "container_label_com_docker_compose_service",
        "container_label_com_docker_swarm_service_name",
    ),
    shared_paths="/var/lib/docker",
)
