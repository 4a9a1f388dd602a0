"""Validation of resource names, so that no tool misinterprets one. No I/O."""

import ipaddress
import re
from typing import Annotated

import msgspec

MaxReplicas = Annotated[int, msgspec.Meta(ge=0, le=1_000)]
"""The maximum number of replicas under overload. 0 disables scaling."""
USER_NAME = re.compile(r"\w[\w.$-]{0,63}")


def check_name(name: str, value: str, pattern: re.Pattern[str], example: str) -> None:
    """Raise ``ValueError`` unless the resource name ``value`` matches ``pattern``.

    This rejects names that are empty or that a tool would read as an option or a wildcard.
    """
    if not pattern.fullmatch(value):
        raise ValueError(
            f"{name} is {value!r}, which is not a valid name; use the name that the "
            f"orchestrator shows, such as {example!r}"
        )


def is_local_host(host: str) -> bool:
    """Check whether ``host`` is this machine."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host in {"", "localhost"}
