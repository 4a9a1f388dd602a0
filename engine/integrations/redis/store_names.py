"""The names of Redis and the servers with its protocol in images, packages and units."""

from engine.observe.platforms.discovered import StoreNames

STORE_NAMES = StoreNames(("redis", "valkey", "keydb", "dragonfly"), "redis", has_queues=True)
