"""A shop simulated only as counters, for tests of the I/O-free agent logic."""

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
