"""The checks that integrations declare. No I/O."""

from engine.core.integrations import ExtensionPoint, Role, integrations
from engine.observe.checks.model import Check

INTEGRATION_CHECKS = ExtensionPoint[tuple[Check, ...]]("checks")
"""The checks of one technology. Its ``checks.py`` must not import the registry of all checks."""


def checks_of(*roles: Role) -> tuple[Check, ...]:
    """Return the checks of all integrations that have one of ``roles``."""
    found = INTEGRATION_CHECKS.all.items()
    return tuple(it for name, own in found if integrations()[name].role in roles for it in own)
