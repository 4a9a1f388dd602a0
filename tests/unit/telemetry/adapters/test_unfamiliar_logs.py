"""Level detection on a collection of lines from uncommon loggers.

The formats come from lnav's log format samples and from logs in public reports. The message text is our own.
"""

import pytest

from engine.observe.telemetry.adapters.log_lines import LogFormat, LogReader, read

LINES = {
    # Servers and tools with their own format.
    "[12:00:00] [Server thread/WARN] [mekanism/]: cannot keep up": "warning",
    "2026/12/20 12:00:00 kid1| ERROR: cannot accept a connection": "error",
    "20-Dec-2026 12:00:00.896 general: error: /etc/bind/db.local: permission denied": "error",
    "[2026-12-20 12:00:00.884003 +0000] W [MSGID: 114031] [client.c:466:open] 0-home: slow": "warning",
    "2026-12-20T12:00:00Z E! [outputs.influxdb] cannot write": "error",
    "2026-12-20 12:00:00.123456 W | etcdserver: cannot read in time": "warning",
    "Dec 20 12:00:00 mail dovecot: imap(ann)<12><x>: Error: cannot open index": "error",
    "Dec 20 12:00:00 mail postfix/smtpd[16906]: fatal: unknown argument": "critical",
    "E [20/Dec/2026:12:00:00 -0700] Unknown directive on line 22": "error",
    "Feb 28 12:00:00 gate daemon.err mcad: mcad[2910]: no contact": "error",
    "2026/12/20 12:00:00 cmd/web.go:223:runWeb() [E] cannot bind": "error",
    "[AAAAA] 2026/12/20 12:00:00.078070 local.go:203: WARNING: no announcement": "warning",
    "[UTC Dec 20 12:00:00] error    : 'orders' is not running": "error",
    "[12/20/26 12:00:00:123 UTC] 00000001 webapp        E com.shop.WebApp SRVE0293E: [shop]: cannot serve": "error",
    "[AUDIT   ] CWWKF0011I: The server is ready.": "info",
    "ORA-00600: internal code, arguments: [12]": "error",
    # Frameworks, collectors and wrappers.
    "[Nest] 69516  - 20/12/2026, 12:00:00 PM    WARN [Router] slow answer": "warning",
    "[W 261220 12:00:00 web:2239] 404 GET /x (10.0.0.7) 0.5ms": "warning",
    "[2026-12-20 12:00:00,050 E 31652 31652] worker.cc:179: cannot register": "error",
    "2026-12-20T12:00:00.123Z pid=12 tid=abc class=Job jid=1 WARN: cannot reach the store": "warning",
    "2026-12-20 12:00:00 +0000 [warn]: #0 cannot flush": "warning",
    "INFO   | jvm 1    | 2026/12/20 12:00:00 | 2026-12-20 12:00:00,077 [Worker-8] ERROR com.shop.Job - no": "error",
    "Thread-1950::ERROR::2026-12-20 12:00:00,018::dispatcher::94::Storage::(run) cannot run": "error",
    "[2026-12-20 12:00:00][ThreadId 7][one.two][Warn] slow": "warning",
    "   0.402490833s ERROR main:exec: gc: cannot clean": "error",
    "\u26a0 Fast Refresh had to reload": "warning",
    'at=error code=H12 desc="Request timeout" method=GET path="/"': "error",
    '2026-12-20 12:00:00.123 UTC,"ann","shop",7,"10.0.0.7:5",639b.7,1,"SELECT",2026-12-20 12:00:00 UTC,3/7,0,ERROR,53100,"no room"': "error",
    "[Dec 20 12:00:00] WARNING[1234][C-00000001]: app_dial.c:2 dial: no answer": "warning",
    "ERROR[1234]: cannot bind": "error",
    "[1766232000] unbound[7:0] error: cannot bind": "error",
    "[2026-12-20 12:00:00,123] host/WARNING/locust.main: slow": "warning",
    "2026-12-20T12:00:00.123Z | error    | cannot save": "error",
    "Sun Dec 20 12:00:00 2026 -> WARNING: slow": "warning",
    "WARN   |zellij_server::pty       | 2026-12-20 12:00:00.123 [main      ] [src/pty.rs:12]: slow": "warning",
    # Log collectors: stern, aws logs tail, Docker Swarm, logspout.
    'orders-7d9f6c5b8-x2x4z app {"level":"error","msg":"disk is full"}': "error",
    '2026-12-20T12:00:00.123000+00:00 ecs/orders/abc123 {"level":"error","msg":"disk is full"}': "error",
    'shop_orders.1.x2x4zabc@node1    | {"level":"error","msg":"disk is full"}': "error",
    'orders-1|{"level":"error","msg":"disk is full"}': "error",
    # JSON objects.
    '{"reqId":"x","level":3,"remoteAddr":"","user":"--","app":"core","message":"cannot open"}': "error",
    '{"jsonPayload":{"message":"cannot save"},"severity":"CRITICAL"}': "critical",
    # Lines that only appear to have a level.
    "2026-12-20 12:00:00 fetched 12 error reports from the archive": "info",
    "2026-12-20 12:00:00 loaded texts auth.error and mail.warning": "info",
    "checked 12 orders: 0 errors, 0 warnings": "info",
    "Alert rule saved for customer 12": "info",
    "INFO Fatal errors are sent to people": "info",
    "[info] Warning: this is a demonstration": "info",
}  # fmt: skip


@pytest.mark.parametrize("line", LINES)
def test_the_level_of_an_uncommon_logger_is_detected(line: str) -> None:
    record = read(line.encode(), LogFormat.PLAIN, "orders", 1.0)

    assert record is not None
    assert record.severity == LINES[line]


DUMPS = {
    "Go": """SIGQUIT: quit
PC=0x46b1c1 m=0 sigcode=0
goroutine 0 [idle]:
runtime.futex(0x5a3b28, 0x80, 0x0, 0x0, 0x0, 0x0)
\t/usr/local/go/src/runtime/sys_linux_amd64.s:557 +0x21
goroutine 1 [chan receive, 5 minutes]:
created by net/http.(*Server).Serve in goroutine 1""",
    "Python's faulthandler": """Current thread 0x00007f (most recent call first):
  File "/usr/lib/python3.11/selectors.py", line 415 in select
  File "/app/main.py", line 3 in <module>""",
    "PHP-FPM's slow log": """[20-Dec-2026 12:00:00]  [pool www] pid 12
script_filename = /srv/index.php
[0x00007f] sleep() /srv/index.php:3""",
    "a JVM": """Full thread dump OpenJDK 64-Bit Server VM (17.0.9+9 mixed mode, sharing):
"ErrorReporter" #12 daemon prio=5 waiting on condition
   java.lang.Thread.State: TIMED_WAITING (sleeping)
\tat java.lang.Thread.sleep(java.base@17.0.9/Native Method)
\t- locked <0x000000> (a java.lang.Object)""",
}


@pytest.mark.parametrize("runtime", DUMPS)
def test_a_requested_dump_is_not_an_error(runtime: str) -> None:
    reader = LogReader(LogFormat.PLAIN, "orders")
    records = [reader.read(line.encode(), 1.0) for line in DUMPS[runtime].splitlines()]

    assert {it.severity for it in records if it is not None} == {"info"}


def test_a_missing_time_zone_is_inferred_from_a_line_that_was_just_written() -> None:
    now_s = 1_766_232_002.0  # 12:00:02 UTC
    for written in ("2025-12-20 13:00:00", "2025-12-20 17:45:00 +0545", "2025-12-20 06:30:00"):
        record = read(f"{written} ERROR no".encode(), LogFormat.PLAIN, "orders", now_s)
        assert record is not None
        assert record.t == now_s - 2.0

    old = read(b"2025-12-20 11:52:00 ERROR no", LogFormat.PLAIN, "orders", now_s)
    assert old is not None
    assert old.t == now_s - 482.0
