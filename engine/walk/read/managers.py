"""Finds the process managers that have failed. Discovery lists only the services that they run."""

import shlex
from collections.abc import Mapping

from engine.walk.model import WalkedService
from engine.walk.read.logs import tool_output

_UNITS = ("docker.service", "containerd.service", "supervisor*.service", "pm2-*.service")


def failed_managers() -> list[WalkedService]:
    """Return the managers whose systemd units have failed, or start again after a failure."""
    properties = "--property=Id,ActiveState,Result,NRestarts"
    shown = tool_output("systemctl", "show", properties, "--", *_UNITS)
    rows = ((it.partition("=") for it in block.splitlines()) for block in shown.split("\n\n"))
    units = ({name: value for name, _, value in it} for it in rows)
    return [
        WalkedService(
            name=it["Id"].removesuffix(".service"),
            is_running=False,
            exit=reason,
            unit=it["Id"],
            log_command=f"journalctl --unit={shlex.quote(it['Id'])} --lines=50",
        )
        for it in units
        if (reason := _failure(it))
    ]


def _failure(unit: Mapping[str, str]) -> str:
    if unit.get("ActiveState") not in ("failed", "activating"):
        return ""
    if (result := unit.get("Result", "success")) != "success":
        return result
    return "it keeps restarting" if unit.get("NRestarts", "0") != "0" else ""
