"""How Traefik appears in metrics. No I/O."""

from engine.observe.telemetry.metric_conventions import (
    BACKEND_LABELS,
    MetricConventions,
    RequestFamily,
    Viewpoint,
)

METRICS = MetricConventions(
    rank=20,
    families=(
        RequestFamily(
            Viewpoint.INGRESS,
            "traefik_service_requests_total",
            "traefik_service_request_duration_seconds",
            subject=BACKEND_LABELS,
        ),
        RequestFamily(
            Viewpoint.INGRESS,
            "traefik_backend_requests_total",
            "traefik_backend_request_duration_seconds",
            subject=("backend",),
        ),
    ),
    own_metrics="traefik_",
    library_prefix="traefik",
    infrastructure="traefik",
    namespace="traefik",
    qualified_backends=r"[^@]*@kubernetes",
)
