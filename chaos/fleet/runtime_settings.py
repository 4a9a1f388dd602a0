"""The runtime settings of a shop service, which it reads at startup and on SIGHUP.

Like releases (``chaos.fleet.releases``), configurations come from a small named set. The name of
the live configuration is public. Its defect is not published and must be found from the symptoms.
"""

from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType

import msgspec

from engine.core.codec import Malformed
from engine.core.io.files import replace_file

ADMIT_ALL = 1_000
"""The admission rate that accepts all requests, in requests per thousand."""
INITIAL_CONFIGURATION = "r1"
"""The configuration that every service starts with."""


class ShopConfiguration(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One named configuration of a service. Unset fields use the service's defaults."""

    call_timeout_ms: int = 0
    """Timeout for calls to other services."""
    database: str = ""
    """The database that the service uses on its PostgreSQL or Redis server."""


CONFIGURATIONS: Mapping[str, Mapping[str, ShopConfiguration]] = MappingProxyType(
    {
        "gateway": {
            INITIAL_CONFIGURATION: ShopConfiguration(),
            "r2": ShopConfiguration(call_timeout_ms=2_400),
            # Meant as two seconds by someone who mistook the unit.
            "r3": ShopConfiguration(call_timeout_ms=2),
        },
        "catalog": {
            INITIAL_CONFIGURATION: ShopConfiguration(),
            "r2": ShopConfiguration(database="catalogue"),
            "r3": ShopConfiguration(database="shop"),
        },
        "cart": {
            INITIAL_CONFIGURATION: ShopConfiguration(),
            "r2": ShopConfiguration(database="0"),
            "r3": ShopConfiguration(database="64"),
        },
        "orders": {
            INITIAL_CONFIGURATION: ShopConfiguration(),
            "r2": ShopConfiguration(database="sales"),
            "r3": ShopConfiguration(call_timeout_ms=1_100),
        },
        "payments": {
            INITIAL_CONFIGURATION: ShopConfiguration(),
            "r2": ShopConfiguration(database="shop"),
            "r3": ShopConfiguration(database="payments"),
        },
        "inventory": {
            INITIAL_CONFIGURATION: ShopConfiguration(),
            "r2": ShopConfiguration(database="stock"),
            "r3": ShopConfiguration(database="shop"),
        },
    }
)


class ShopRuntimeSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The current runtime settings of one service."""

    settings: str = INITIAL_CONFIGURATION
    """The name of the live configuration."""
    retries: int = 0
    """Number of retries after a failed call to another service."""
    admitted: int = ADMIT_ALL
    """Number of requests per thousand that the service accepts."""
    standby: tuple[str, ...] = ()
    """The services that this service reaches through their standby route."""
    has_provider: bool = False
    """Whether each request involves a call to the external provider."""
    revision: int = 0
    """A counter that increases with every change."""

    def of(self, service: str) -> ShopConfiguration:
        """Return the values of the live configuration for ``service``."""
        return CONFIGURATIONS.get(service, {}).get(self.settings, ShopConfiguration())


def configuration_exists(service: str, name: str) -> bool:
    """Check whether ``service`` has a configuration called ``name``."""
    return name in CONFIGURATIONS.get(service, {})


def runtime_settings_path(fleet: Path, service: str) -> Path:
    """Return the path of a service's runtime settings file in the fleet's scratch directory."""
    return fleet / "tuning" / f"{service}.json"


def write_runtime_settings(fleet: Path, service: str, tuning: ShopRuntimeSettings) -> None:
    """Write the runtime settings that the service reads at its next start or reload."""
    path = runtime_settings_path(fleet, service)
    path.parent.mkdir(exist_ok=True)
    replace_file(path, msgspec.json.encode(tuning))


def read_runtime_settings(fleet: Path, service: str) -> ShopRuntimeSettings:
    """Read a service's runtime settings, or return the defaults if there is no file.

    Raises:
        Malformed: The file is invalid.
    """
    path = runtime_settings_path(fleet, service)
    try:
        return msgspec.json.decode(path.read_bytes(), type=ShopRuntimeSettings)
    except FileNotFoundError:
        return ShopRuntimeSettings()
    except msgspec.DecodeError as error:
        raise Malformed(f"{path}: {error}; restart the fleet") from None
