"""A shop that exists as counters only, for tests of pure brains."""

from lab.bench.simulated_shop import (
    CATALOG,
    GATEWAY,
    MOST_FILES,
    SHOP,
    START_MS,
    Harm,
    Ill,
    ShopStream,
    renamed,
)

__all__ = [
    "CATALOG",
    "GATEWAY",
    "MOST_FILES",
    "SHOP",
    "START_MS",
    "Harm",
    "Ill",
    "ShopStream",
    "renamed",
]
