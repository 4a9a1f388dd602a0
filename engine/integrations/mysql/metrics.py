"""How MySQL appears in metrics. No I/O."""

from engine.observe.telemetry.metric_conventions import SQL_POOL_METRICS, MetricConventions

METRICS = MetricConventions(
    own_metrics="mysql_", store_words=r"mysqld?|mariadb", client_metrics=SQL_POOL_METRICS
)
