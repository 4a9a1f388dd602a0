"""How HAProxy appears in metrics. No I/O."""

from engine.observe.telemetry.metric_conventions import MetricConventions, RequestFamily, Viewpoint

METRICS = MetricConventions(
    rank=30,
    families=(
        RequestFamily(
            Viewpoint.INGRESS, "haproxy_backend_http_responses_total", subject=("proxy", "backend")
        ),
    ),
    own_metrics="haproxy_",
    library_prefix="haproxy",
)
