"""How nginx's ingress controller appears in metrics. No I/O."""

from engine.observe.telemetry.metric_conventions import (
    BACKEND_LABELS,
    MetricConventions,
    RequestFamily,
    Viewpoint,
)

METRICS = MetricConventions(
    rank=10,
    families=(
        RequestFamily(
            Viewpoint.INGRESS,
            "nginx_ingress_controller_requests",
            "nginx_ingress_controller_request_duration_seconds",
            subject=BACKEND_LABELS,
        ),
    ),
    own_metrics="nginx_ingress_",
    library_prefix="nginx",
    infrastructure=r"ingress-?nginx|nginx-ingress",
)
