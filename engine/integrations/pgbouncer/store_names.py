"""The names of PgBouncer in images, packages and units."""

from engine.observe.platforms.discovered import StoreNames

# A pooler has the kind of the database whose protocol it speaks. The checks tell the two apart.
STORE_NAMES = StoreNames(("pgbouncer",), "postgres")
