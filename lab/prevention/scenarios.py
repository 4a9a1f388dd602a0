"""The slow faults and harmless trends of a fleet, from ``lab/fleets/NAME/trends.toml``."""

from typing import Literal

import msgspec

from engine.core.codec import Malformed
from engine.core.io.toml_files import read_toml
from lab.harness.fleets import FLEETS_DIR, Name

FILE = "trends.toml"
Resource = Literal["memory", "descriptors", "disk", "inodes", "connections", "cache", "certificate"]


class Scenario(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One service whose use of a resource grows. Commands run as root on the fleet's server."""

    name: Name
    """The name of the service."""
    resource: Resource
    summary: str
    is_harmless: bool = False
    also_named: str = ""
    """A regular expression for the scenario's other services in pages and actions."""
    workload: dict[str, str | bool | int | float] = {}
    """The fields of ``Workload`` in ``workload.py``."""
    script: str = ""
    """A Node.js command that replaces the workload."""
    ulimits: dict[Literal["data", "nofile"], int] = {}
    mount: str = ""
    mount_options: str = "size=200m"
    docker_options: str = ""
    certificate_for: str = ""
    """A host name. ``setup`` gets ``$KEY``, ``$EXPIRING`` and ``$RENEWED``, and requests use TLS."""
    expendable: str = ""
    """A directory that the user lists under ``expendable``."""
    setup: str = ""
    start: str = ""
    """A command that runs when the growth begins."""
    intact: str = ""
    """A command that fails if the user's data has been deleted."""

    @property
    def pattern(self) -> str:
        """The regular expression that assigns a page or an action to this scenario."""
        return "|".join(filter(None, (rf"\b{self.name}\b", self.also_named)))


class Trends(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The scenarios of one fleet, which all run at the same time."""

    hostname: str
    scenario: tuple[Scenario, ...]
    image: str = ""
    """The Docker image of the services. Without one, they are systemd units."""


def fleets_with_trends() -> list[str]:
    """Return the names of the fleets that have slow faults."""
    return sorted(it.parent.name for it in FLEETS_DIR.glob(f"*/{FILE}"))


def load_trends(fleet: str) -> Trends:
    """Read the scenarios of ``fleet``.

    Raises:
        Malformed: the file is invalid.
    """
    path = FLEETS_DIR / fleet / FILE
    try:
        return msgspec.convert(read_toml(path), Trends)
    except msgspec.ValidationError as error:
        raise Malformed(f"{path}: {error}; see lab/prevention/scenarios.py") from None
