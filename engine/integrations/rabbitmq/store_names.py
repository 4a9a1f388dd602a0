"""The names of RabbitMQ in images, packages and units."""

from engine.observe.platforms.discovered import StoreNames

STORE_NAMES = StoreNames(("rabbitmq",), "http", has_queues=True)
