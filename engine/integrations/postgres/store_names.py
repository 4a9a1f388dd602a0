"""The names of PostgreSQL in images, packages and units."""

from engine.observe.platforms.discovered import StoreNames

STORE_NAMES = StoreNames(("postgres", "postgresql", "postgis", "timescaledb"), "postgres")
