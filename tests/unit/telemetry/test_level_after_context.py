"""A log level is detected after context fields of any usual length, but not inside a sentence."""

import pytest

from engine.observe.telemetry.adapters.log_lines import LogFormat, read

LINES = """
warning 2026-12-22T03:20:01.123Z pid=12 tid=gnqk class=ReportWorker jid=4f9d2c1e8b7a6d5c4b3a2f1e elapsed=0.31 WARN: the report could not be sent
warning 2026-12-22T03:20:01.123Z 12 TID-ovtz8rk1c Billing::MonthlyInvoiceReminderWorker JID-4f9d2c1e8b7a6d5c4b3a2f1e WARN: slow
warning 2026-12-22T03:20:01.123Z 12 TID-ovtz8rk1c MonthlyInvoiceReminderWorker JID-4f9d2c1e8b7a6d5c4b3a2f1e BID-abc123 WARN: slow
info 2026-12-22T03:20:01.123Z pid=12 tid=gnqk class=Billing::PaymentErrorNotificationWorker jid=4f9d2c1e8b7a6d5c4b3a2f1e INFO: fail
warning 2026-12-22 03:20:01,123 - shop.billing.invoices.reminders.monthly_invoice_reminder_task_runner - WARNING - slow
error 2026-12-22 03:20:01,123 | MainProcess | ThreadPoolExecutor-0_1 | shop.billing.invoices.reminders.monthly | ERROR | lost
warning 2026-12-22 03:20:01.123 [http-nio-8080-exec-12] com.example.shop.billing.invoices.MonthlyReminderService WARN slow
warning 2026-12-22 03:20:01.123 UTC [123] user=shop_application,db=shop_production,app=puma,client=10.0.0.12 WARNING:  slow
error 2026-12-22 03:20:01 UTC [123]: [4-1] user=shop_application,db=shop_production,app=[unknown],client=10.0.0.12 ERROR:  lost
critical 2026-12-22 03:20:01 UTC:ip-10-0-0-12.eu-central-1.compute.internal(51234):shop_application@shop_production:[123]:FATAL:  lost
warning 03:20:01.123 request_id=F5x8a9c0d1e2f3g4h5i6 trace_id=4bf92f3577b34da6a3ce929d0e0e4736 user_id=12 [warning] slow
warning ts=2026-12-22T03:20:01Z app=shop component=billing level=warn msg="slow"
error time="2026-12-22T03:20:01Z" service=shop request_id=abc level=error msg="lost"
info level=info msg="hello" q="a level=error b"
info GET /search q=x level=error
warning [2026-12-22 03:20:01] my-long.channel.WARNING: slow [] []
warning [2026-12-22T03:20:01.123+0000] {scheduler_job_runner_with_a_long_name_for_this_module_here.py:1234} WARNING - slow
warning Dec 22 03:20:01 ip-10-0-0-12.eu-central-1.compute.internal shop-billing-worker-production: WARNING slow
warning Dec 22, 2026 3:20:01 AM org.apache.catalina.loader.WebappClassLoaderBase clearReferences WARNING: slow
warning [Worker(host:ip-10-0-0-12.eu-central-1.compute.internal pid:12345 queue:mail)] WARN slow
info 2026-12-22 03:20:01 the nightly report of all the customers who had asked for one was sent with subject WARN
""".strip().splitlines()


@pytest.mark.parametrize("case", LINES)
def test_a_line_has_its_level(case: str) -> None:
    level, _, line = case.partition(" ")
    record = read(line.encode(), LogFormat.PLAIN, "web", 1.0)

    assert record is not None
    assert record.severity == level
