import logging
import os

import pika
from kombu.exceptions import OperationalError
from redis import Redis, RedisError
from rq import Queue

from office.api import call
from office.tasks import build_statement, send_invoice

log = logging.getLogger("importer")
logging.basicConfig(format="%(levelname)s %(message)s")
log.setLevel(logging.INFO)
labels = Queue("labels", Redis.from_url(os.environ["REDIS_URL"]), default_timeout=3600)
rabbit = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = rabbit.channel()
channel.queue_declare("picking", durable=True)
channel.confirm_delivery()


def enqueue(event):
    match event["kind"]:
        case "invoice":
            send_invoice.delay(event["id"], event["customer"])
        case "statement":
            build_statement.delay(event["id"])
        case "label":
            labels.enqueue("office.labels.buy_label", event["id"])
        case "pick":
            persistent = pika.BasicProperties(delivery_mode=2)
            channel.basic_publish("", "picking", event["id"], persistent, mandatory=True)


while True:
    try:
        events = call("marketplace", "/events/new")
        for event in events:
            enqueue(event)
            call("marketplace", f"/accept/{event['id']}", {})
        log.info("Imported %d events", len(events))
    except (OSError, RedisError, OperationalError) as error:
        log.error("Import failed: %s", error)
    rabbit.sleep(3)
