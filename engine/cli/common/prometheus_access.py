"""The flags for the tenant and the credentials of a Prometheus server."""

import argparse
import re
from pathlib import Path
from typing import TYPE_CHECKING

from engine.cli import CommandError

if TYPE_CHECKING:
    from engine.observe.platforms.discovery_options import PrometheusAccess

_HELP = {
    "tenant": (
        "ID",
        (
            "send this tenant to Prometheus as X-Scope-OrgID, which Mimir and Cortex require "
            "(default: none)"
        ),
    ),
    "token-file": (
        "FILE",
        (
            "read the bearer token or the password for Prometheus from FILE, which must have mode "
            "0600 (default: none)"
        ),
    ),
    "username": (
        "NAME",
        "log in to Prometheus as this user, with the password in the token file (default: none)",
    ),
}


def add_access_arguments(parser: argparse._ActionsContainer, prefix: str = "") -> None:
    """Add ``--tenant``, ``--token-file`` and ``--username``, each with ``prefix`` after the dashes."""
    for name, (metavar, text) in _HELP.items():
        parser.add_argument(f"--{prefix}{name}", default="", metavar=metavar, help=text)


def prometheus_access(args: argparse.Namespace, prefix: str = "") -> PrometheusAccess:
    """Return the values of the flags, with an absolute path for use in a settings file.

    Raises:
        CommandError: A value is invalid.
    """
    from engine.observe.platforms.discovery_options import PrometheusAccess
    from engine.observe.telemetry.adapters.prometheus_settings import (
        TENANT_PATTERN,
        USERNAME_PATTERN,
    )

    tenant, token_file, username = (
        getattr(args, f"{prefix}{it}".replace("-", "_"), "") for it in _HELP
    )
    error = ""
    if not re.match(TENANT_PATTERN, tenant):
        error = f"tenant: {tenant[:80]!r} is not a tenant ID. Use ASCII without spaces."
    elif not re.match(USERNAME_PATTERN, username):
        error = (
            f"username must be a name without a colon. Put the password in --{prefix}token-file."
        )
    elif username and not token_file:
        error = f"username: {username!r} has no password. Put it in --{prefix}token-file."
    if error:
        raise CommandError(f"--{prefix}{error}", exit_code=2)
    return PrometheusAccess(
        tenant, username, str(Path(token_file).absolute()) if token_file else ""
    )
