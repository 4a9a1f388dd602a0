"""How Redis appears in metrics. No I/O."""

from engine.observe.telemetry.metric_conventions import MetricConventions

METRICS = MetricConventions(
    own_metrics="redis_",
    store_words=r"redis|valkey",
    client_metrics="lettuce_command_completion_seconds_count",
    db_systems=("redis", "valkey"),
)
