import json
import os
import smtplib
import sqlite3
import sys
import time
from contextlib import closing
from email.message import EmailMessage

from celery import Celery

from office.api import call, handling

sys.setrecursionlimit(1_000_000)  # Bundles can contain bundles.

app = Celery("office", broker=os.environ["REDIS_URL"])
app.conf.update(
    worker_prefetch_multiplier=1,
    task_routes={"office.tasks.build_statement": {"queue": "reports"}},
    beat_schedule={"sync-stock": {"task": "office.tasks.sync_stock", "schedule": 10}},
)


@app.task(acks_late=True, reject_on_worker_lost=True)
def send_invoice(event, customer):
    with handling(event) as order:
        message = EmailMessage()
        message["From"], message["To"] = "billing@office.example.test", customer
        message["Subject"] = f"Your {event}"
        message.set_content(f"Total: {order['total']}\nBundles: {json.loads(order['bundles'])}")
        with closing(sqlite3.connect(os.environ["DATABASE"])) as database, database:
            database.execute("replace into invoices values (?, ?)", (event, order["total"]))
        with smtplib.SMTP("localhost") as smtp:
            smtp.send_message(message)


@app.task
def build_statement(event):
    with handling(event) as order:
        total = 0
        for page in range(order["pages"]):
            total += sum(call("bank", f"/payments/{page}"))
            time.sleep(5)  # The bank's rate limit.
        call("marketplace", f"/documents/{event}", {"total": total})


@app.task
def sync_stock():
    call("marketplace", "/uploads/stock", call("warehouse", "/stock/all"))
