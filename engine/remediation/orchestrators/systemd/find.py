"""Discovery of the systemd services that users have added."""

import os
from collections.abc import Awaitable, Callable
from pathlib import Path

from engine.remediation.orchestrators.discovered import Looked, counted
from engine.remediation.orchestrators.discovery_options import Where
from engine.remediation.orchestrators.systemd import inventory as listed
from engine.remediation.orchestrators.tool_query import Silent, ask

__all__ = ["questions"]


def questions(_where: Where, _tell: Callable[[Looked], None]) -> list[Awaitable[Looked]]:
    """Return the discovery queries: one for the system's systemd, and one for the user's if any."""
    has_own = Path(os.environ.get("XDG_RUNTIME_DIR", "/nowhere"), "systemd", "private").exists()
    return [_units(), _units(of_user=True)] if has_own else [_units()]


async def _units(*, of_user: bool = False) -> Looked:
    """Discover the units of the system's systemd, or with ``of_user`` those of the user's."""
    tool = ("systemctl", "--user") if of_user else ("systemctl",)
    properties = f"--property={','.join(listed.PROPERTIES)}"
    try:
        answer = await ask(*tool, "show", "--all", properties, "*.service")
    except FileNotFoundError:
        return Looked("systemd", False, "there is no systemctl here")
    except Silent as error:
        return Looked("systemd", False, str(error), f"{' '.join(tool)} status")
    if answer.code or not answer.text.strip():
        if not Path("/run/systemd/system").is_dir():
            return Looked("systemd", False, "it does not run this machine")
        return Looked("systemd", False, "it does not answer this user", f"{' '.join(tool)} status")
    services = listed.services(answer.text, of_user=of_user)
    whose = "of your own" if of_user else "that people added"
    return Looked(
        "systemd", True, f"{counted(len(services), 'service')} {whose}", services=services
    )
