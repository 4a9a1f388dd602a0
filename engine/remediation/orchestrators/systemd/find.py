"""Discovery of the systemd services that users have added."""

import os
from collections.abc import Awaitable, Callable
from pathlib import Path

from engine.remediation.orchestrators.discovered import DiscoveryResult, pluralize
from engine.remediation.orchestrators.discovery_options import DiscoveryOptions
from engine.remediation.orchestrators.systemd import inventory
from engine.remediation.orchestrators.tool_query import ToolQueryError, query_tool

__all__ = ["questions"]


def questions(
    _where: DiscoveryOptions, _tell: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return the discovery queries: one for the system's systemd, and one for the user's if any."""
    has_own = Path(os.environ.get("XDG_RUNTIME_DIR", "/nowhere"), "systemd", "private").exists()
    return [_units(), _units(of_user=True)] if has_own else [_units()]


async def _units(*, of_user: bool = False) -> DiscoveryResult:
    """Discover systemd's system services, or the current user's services if ``of_user`` is set."""
    tool = ("systemctl", "--user") if of_user else ("systemctl",)
    properties = f"--property={','.join(inventory.PROPERTIES)}"
    try:
        answer = await query_tool(*tool, "show", "--all", properties, "*.service")
    except FileNotFoundError:
        return DiscoveryResult("systemd", False, "systemctl is not installed")
    except ToolQueryError as error:
        return DiscoveryResult("systemd", False, str(error), f"{' '.join(tool)} status")
    if answer.code or not answer.text.strip():
        if not Path("/run/systemd/system").is_dir():
            return DiscoveryResult("systemd", False, "not running on this machine")
        return DiscoveryResult(
            "systemd", False, "not accessible to this user", f"{' '.join(tool)} status"
        )
    services = inventory.services(answer.text, of_user=of_user)
    whose = "of this user" if of_user else "added by users"
    return DiscoveryResult(
        "systemd", True, f"{pluralize(len(services), 'service')} {whose}", services=services
    )
