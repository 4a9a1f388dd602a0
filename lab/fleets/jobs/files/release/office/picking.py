import logging
import os

import pika

from office.api import call, handling

log = logging.getLogger("picking")


def on_message(channel, method, _properties, body):
    event = body.decode()
    try:
        with handling(event) as order:
            call("warehouse", f"/documents/{event}", order["lines"])
        log.info("Sent %s to the warehouse", event)
    except Exception:
        log.exception("Could not send %s", event)
    channel.basic_ack(method.delivery_tag)


logging.basicConfig(format="%(levelname)s %(message)s")
log.setLevel(logging.INFO)
connection = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = connection.channel()
channel.queue_declare("picking", durable=True)
channel.basic_qos(prefetch_count=1)
channel.basic_consume("picking", on_message)
while True:
    connection.process_data_events(30)
