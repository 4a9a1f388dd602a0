"""A shop that exists as counters only, for tests of pure brains."""

from lab.bench.simulated_shop import (
    CATALOG,
    GATEWAY,
    MAX_FILES,
    SHOP,
    START_MS,
    LinkImpairment,
    ServiceImpairment,
    SimulatedShop,
    rename_services,
)

__all__ = [
    "CATALOG",
    "GATEWAY",
    "MAX_FILES",
    "SHOP",
    "START_MS",
    "LinkImpairment",
    "ServiceImpairment",
    "SimulatedShop",
    "rename_services",
]
