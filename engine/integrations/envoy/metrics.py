"""How Envoy appears in metrics. No I/O."""

from engine.observe.telemetry.metric_conventions import MetricConventions, RequestFamily, Viewpoint

METRICS = MetricConventions(
    rank=90,  # Meshes and gateways that are built on Envoy have better metrics of their own.
    families=(
        RequestFamily(
            Viewpoint.INGRESS,
            "envoy_cluster_upstream_rq_xx",
            "envoy_cluster_upstream_rq_time",
            0.001,
            subject=("envoy_cluster_name",),
        ),
    ),
    failures={"envoy_response_code_class": "5"},
    own_metrics="envoy_",
    library_prefix="envoy",
    sidecars="envoy",
)
