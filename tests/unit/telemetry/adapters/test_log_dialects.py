"""Disk-full messages from widely used programs are parsed with the right level and intact text."""

import pytest

from engine.observe.telemetry.adapters.log_lines import LogFormat, read

WORDS = "disk is full"
LINES = [
    (
        LogFormat.JSON,
        '{"version":"1.1","host":"a","short_message":"disk is full","level":3,"timestamp":1766232000.1}',
        "error",
    ),
    (LogFormat.JSON, '{"level":"dpanic","ts":1.7e9,"msg":"disk is full"}', "critical"),
    (
        LogFormat.JSON,
        '{"time":"2026-12-20T12:00:00Z","level":"ERROR+2","msg":"disk is full"}',
        "error",
    ),
    (
        LogFormat.JSON,
        '{"log":"ERROR disk is full\\n","stream":"stderr","time":"2026-12-20T12:00:00Z"}',
        "error",
    ),
    (
        LogFormat.JSON,
        '{"type":"log","@timestamp":"2026-12-20T12:00:00Z","tags":["error","x"],"message":"disk is full"}',
        "error",
    ),
    (LogFormat.JSON, '{"severity":3,"message":"disk is full"}', "error"),
    (LogFormat.JSON, '{"priority":"3","message":"disk is full"}', "error"),
    (LogFormat.JSON, '{"SeverityText":"ERROR","Body":"disk is full"}', "error"),
    (LogFormat.JSON, '{"severityNumber":17,"body":{"stringValue":"disk is full"}}', "error"),
    (LogFormat.JSON, '{"status":"error","message":"disk is full"}', "error"),
    (LogFormat.JSON, '{"level":{"name":"error","value":50},"message":"disk is full"}', "error"),
    (LogFormat.JSON, '{"level":"Verbose","message":"disk is full"}', "debug"),
    (LogFormat.JSON, '{"level":"SEVERE","message":"disk is full"}', "error"),
    (LogFormat.PLAIN, "W1220 12:00:00.000000       1 store.go:123] disk is full", "warning"),
    (LogFormat.PLAIN, "I1220 12:00:00.000000       1 store.go:123] disk is full", "info"),
    (LogFormat.PLAIN, "F1220 12:00:00.000000       1 store.go:123] disk is full", "critical"),
    (LogFormat.PLAIN, "1:M 20 Dec 2026 12:00:00.000 # disk is full", "warning"),
    (LogFormat.PLAIN, "1:M 20 Dec 2026 12:00:00.000 * disk is full", "info"),
    (
        LogFormat.PLAIN,
        "\x1b[2m2026-12-20T12:00:00.123456Z\x1b[0m \x1b[31mERROR\x1b[0m \x1b[2morders\x1b[0m\x1b[2m:\x1b[0m disk is full",
        "error",
    ),
    (LogFormat.PLAIN, "\x1b[31merror\x1b[39m: disk is full", "error"),
    (LogFormat.PLAIN, "\x1b[K\x1b[31merror\x1b[39m: disk is full", "error"),
    (LogFormat.PLAIN, "<11>Dec 20 12:00:00 host orders[12]: disk is full", "error"),
    (LogFormat.PLAIN, "<11>1 2026-12-20T12:00:00Z host orders 12 - - disk is full", "error"),
    (LogFormat.PLAIN, "<3>disk is full", "error"),
    (LogFormat.PLAIN, "[12:00:00 FTL] disk is full", "critical"),
    (LogFormat.PLAIN, "[12:00:00 WRN] disk is full", "warning"),
    (LogFormat.PLAIN, "20-Dec-2026 12:00:00.123 SEVERE [main] org.apache.X disk is full", "error"),
    (LogFormat.PLAIN, "Dec 20, 2026 12:00:00 PM com.x.Y run SEVERE: disk is full", "error"),
    (LogFormat.PLAIN, "SEVERE: disk is full", "error"),
    (
        LogFormat.PLAIN,
        '[2026-12-20 12:00:00] production.ERROR: disk is full {"exception":"x"}',
        "error",
    ),
    (LogFormat.PLAIN, "2026-12-20T12:00:00Z stderr F ERROR disk is full", "error"),
    (LogFormat.PLAIN, '2026-12-20T12:00:00Z stderr F {"level":50,"msg":"disk is full"}', "error"),
    # Runtimes and frameworks: Celery, gunicorn, Django, uvicorn, Airflow, Odoo, loguru.
    (LogFormat.PLAIN, "[2026-12-20 12:00:00,123: ERROR/MainProcess] disk is full", "error"),
    (
        LogFormat.PLAIN,
        "[2026-12-20 12:00:00,123: WARNING/ForkPoolWorker-3] disk is full",
        "warning",
    ),
    (LogFormat.PLAIN, "[ERROR/Process-1] disk is full", "error"),
    (LogFormat.PLAIN, "[2026-12-20 12:00:00 +0000] [7] [CRITICAL] disk is full", "critical"),
    (LogFormat.PLAIN, "ERROR:django.request:disk is full", "error"),
    (LogFormat.PLAIN, "ERROR:    disk is full", "error"),
    (LogFormat.PLAIN, "[2026-12-20T12:00:00.123+0000] {job.py:18} ERROR - disk is full", "error"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00,123 7 ERROR shop odoo.http: disk is full", "error"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00.123 | ERROR    | shop:save:12 - disk is full", "error"),
    # The JVM: Spring Boot, logback, Kafka, ZooKeeper, Elasticsearch, Cassandra, WebLogic, GlassFish, Jenkins.
    (
        LogFormat.PLAIN,
        "2026-12-20T12:00:00.123Z ERROR 1 --- [shop] [main] c.shop.Store : disk is full",
        "error",
    ),
    (LogFormat.PLAIN, "12:00:00.123 [main] ERROR com.shop.Store -- disk is full", "error"),
    (
        LogFormat.PLAIN,
        "[2026-12-20 12:00:00,123] ERROR disk is full (kafka.server.LogDirFailureChannel)",
        "error",
    ),
    (
        LogFormat.PLAIN,
        "2026-12-20 12:00:00,123 [myid:1] - WARN  [main:Store@12] - disk is full",
        "warning",
    ),
    (
        LogFormat.PLAIN,
        "[2026-12-20T12:00:00,123][WARN ][o.e.c.Store] [node-1] disk is full",
        "warning",
    ),
    (
        LogFormat.PLAIN,
        "ERROR [MutationStage-1] 2026-12-20 12:00:00,123 Store.java:12 - disk is full",
        "error",
    ),
    (LogFormat.PLAIN, "####<Dec 20, 2026 12:00:00 PM UTC> <Error> <Store> disk is full", "error"),
    (
        LogFormat.PLAIN,
        "[2026-12-20T12:00:00.123+0000] [server 5.0] [SEVERE] [] [store] disk is full",
        "error",
    ),
    (
        LogFormat.PLAIN,
        "2026-12-20 12:00:00.123+0000 [id=12]\tSEVERE\tshop.Store#save: disk is full",
        "error",
    ),
    # Localised java.util.logging: German, French, Italian, Swedish, Korean, Japanese, Chinese.
    (
        LogFormat.PLAIN,
        "20-Dez-2026 12:00:00.123 SCHWERWIEGEND [main] shop.Store.save disk is full",
        "error",
    ),
    (LogFormat.PLAIN, "GRAVE: disk is full", "error"),
    (
        LogFormat.PLAIN,
        "20-dic-2026 12:00:00.123 AVVERTENZA [main] shop.Store.save disk is full",
        "warning",
    ),
    (LogFormat.PLAIN, "ALLVARLIG: disk is full", "error"),
    (
        LogFormat.PLAIN,
        "20-12월-2026 12:00:00.123 심각 [main] shop.Store.save disk is full",
        "error",
    ),
    (LogFormat.PLAIN, "重大: disk is full", "error"),
    (
        LogFormat.PLAIN,
        "20-12月-2026 12:00:00.123 严重 [main] shop.Store.save disk is full",
        "error",
    ),
    (
        LogFormat.PLAIN,
        "20-Dez-2026 12:00:00.123 INFORMATION [main] shop.Store.save disk is full",
        "info",
    ),
    # Localised PostgreSQL, and the lines that accompany an error.
    (LogFormat.PLAIN, "2026-12-20 12:00:00.123 UTC [7] FEHLER:  disk is full", "error"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00.123 UTC [7] ERREUR:  disk is full", "error"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00.123 UTC [7] ATTENTION:  disk is full", "warning"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00.123 UTC [7] ПРЕДУПРЕЖДЕНИЕ:  disk is full", "warning"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00.123 UTC [7] ВАЖНО:  disk is full", "critical"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00.123 UTC [7] 致命错误:  disk is full", "critical"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00.123 UTC [7] LOG:  disk is full", "info"),
    (
        LogFormat.PLAIN,
        "2026-12-20 12:00:00.123 UTC [7] STATEMENT:  SELECT ERROR, disk is full",
        "info",
    ),
    # Other databases, brokers and proxies: MySQL, MariaDB, MongoDB, ClickHouse, TiDB, CockroachDB, RabbitMQ.
    (
        LogFormat.PLAIN,
        "2026-12-20T12:00:00.123456Z 0 [ERROR] [MY-012592] [InnoDB] disk is full",
        "error",
    ),
    (LogFormat.PLAIN, "2026-12-20 12:00:00 0 [Warning] disk is full", "warning"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00 0 [Note] disk is full", "info"),
    (LogFormat.PLAIN, "2026-12-20T12:00:00.123+0000 E  STORAGE  [conn7] disk is full", "error"),
    (LogFormat.PLAIN, "2026.12.20 12:00:00.123456 [ 7 ] {} <Error> Store: disk is full", "error"),
    (
        LogFormat.PLAIN,
        "[2026/12/20 12:00:00.123 +00:00] [ERROR] [store.go:12] disk is full",
        "error",
    ),
    (LogFormat.PLAIN, "E261220 12:00:00.123456 7 storage/store.go:12 [n1] disk is full", "error"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00.123456+00:00 [error] <0.7.0> disk is full", "error"),
    (LogFormat.PLAIN, "[WARNING]  (7) : disk is full", "warning"),
    (
        LogFormat.PLAIN,
        "[2026-12-20 12:00:00.123][7][error][main] [source/store.cc:12] disk is full",
        "error",
    ),
    # PHP, direct or forwarded; Ruby, .NET, Rust, Go, Node, supervisord.
    (
        LogFormat.PLAIN,
        "[20-Dec-2026 12:00:00 UTC] PHP Fatal error:  disk is full in /srv/a.php on line 8",
        "error",
    ),
    (
        LogFormat.PLAIN,
        "[20-Dec-2026 12:00:00] NOTICE: PHP message: PHP Fatal error:  disk is full",
        "error",
    ),
    (LogFormat.PLAIN, "PHP Warning:  disk is full in /srv/a.php on line 8", "warning"),
    (LogFormat.PLAIN, "PHP Deprecated:  disk is full in /srv/a.php on line 8", "info"),
    (LogFormat.PLAIN, "E, [2026-12-20T12:00:00.123456 #7] ERROR -- : disk is full", "error"),
    (LogFormat.PLAIN, "fail: Shop.Store[0] disk is full", "error"),
    (LogFormat.PLAIN, "12:00:00 crit: Shop.Store[0] disk is full", "critical"),
    (LogFormat.PLAIN, "[2026-12-20T12:00:00Z ERROR shop::store] disk is full", "error"),
    (LogFormat.PLAIN, "2026/12/20 12:00:00 WARN disk is full", "warning"),
    (LogFormat.PLAIN, 'time=2026-12-20T12:00:00Z level=ERROR msg="disk is full"', "error"),
    (LogFormat.PLAIN, "FATA[0012] disk is full", "critical"),
    (LogFormat.PLAIN, "npm ERR! disk is full", "error"),
    (LogFormat.PLAIN, "2026-12-20 12:00:00,123 CRIT disk is full", "critical"),
    (LogFormat.PLAIN, "=ERROR REPORT==== 20-Dec-2026::12:00:00.123 === disk is full", "error"),
    # Tools that merge the output of several programs: Compose, foreman, kubectl, syslog.
    (LogFormat.PLAIN, 'orders-1  | {"level":"error","msg":"disk is full"}', "error"),
    (LogFormat.JSON, 'shop_orders_1   | {"level":50,"msg":"disk is full"}', "error"),
    (LogFormat.PLAIN, '12:00:00 web.1  | {"level":"error","msg":"disk is full"}', "error"),
    (
        LogFormat.PLAIN,
        '[pod/orders-7d9f6c5b8-x2x4z/app] {"level":"error","msg":"disk is full"}',
        "error",
    ),
    (
        LogFormat.PLAIN,
        'Dec 20 12:00:00 host orders[7]: {"level":"error","msg":"disk is full"}',
        "error",
    ),
    (
        LogFormat.PLAIN,
        "2026-12-20T12:00:00.123456+00:00 host orders[7]: ERROR disk is full",
        "error",
    ),
    (LogFormat.PLAIN, "ERROR | shop.store | disk is full", "error"),
    # Level names beside numbers on different scales: Monolog, logback, Python, PostgreSQL, Windows
    # events.
    (
        LogFormat.JSON,
        '{"message":"disk is full","level":100,"level_name":"DEBUG","channel":"app"}',
        "debug",
    ),
    (LogFormat.JSON, '{"message":"disk is full","level":400}', "error"),
    (LogFormat.JSON, '{"message":"disk is full","level":"WARN","level_value":30000}', "warning"),
    (LogFormat.JSON, '{"message":"disk is full","levelno":40}', "error"),
    (LogFormat.JSON, '{"msg":"disk is full","level":20}', "info"),
    (
        LogFormat.JSON,
        '{"timestamp":"2026-12-20 12:00:00.123 UTC","error_severity":"FATAL","message":"disk is full"}',
        "critical",
    ),
    (LogFormat.JSON, '{"LevelDisplayName":"Fehler","Message":"disk is full"}', "error"),
    (LogFormat.JSON, '{"EntryType":"FailureAudit","Message":"disk is full"}', "info"),
    (LogFormat.PLAIN, "no error found, disk is full", "info"),
    (
        LogFormat.PLAIN,
        '10.0.0.1 - - [20/Dec/2026:12:00:00 +0000] "GET /error HTTP/1.1" 200 12 "-" "disk is full"',
        "info",
    ),
]


@pytest.mark.parametrize(
    ("form", "line", "severity"), LINES, ids=[line[:40] for _, line, _ in LINES]
)
def test_a_line_gets_the_severity_that_its_program_gave_it(
    form: LogFormat, line: str, severity: str
) -> None:
    record = read(line.encode(), form, "orders", 0.0)

    assert record is not None
    assert record.severity == severity
    assert WORDS in record.body
