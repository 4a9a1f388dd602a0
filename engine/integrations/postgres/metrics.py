"""How PostgreSQL appears in metrics. No I/O."""

from engine.observe.telemetry.metric_conventions import SQL_POOL_METRICS, MetricConventions

METRICS = MetricConventions(
    rank=10,
    own_metrics="pg_",
    store_words=r"postgres(?:ql)?|pg(?:sql|data)?",
    client_metrics=SQL_POOL_METRICS,
    db_systems=("postgresql", "postgres"),
)
