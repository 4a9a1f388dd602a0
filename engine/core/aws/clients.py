"""Factory for all AWS clients.

Credentials come only from the default chain (environment, profile, container and instance roles).
The standard environment variables set the region and endpoint. Clients retry only briefly, because
each caller has its own ``CircuitBreaker`` and decides what must be retried.
"""

import sys
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

CONNECT_TIMEOUT_S = 3
READ_TIMEOUT_S = 10
"""Longer than any call that we make, including a long poll of a queue (5 s)."""
AWS_ERRORS = (BotoCoreError, ClientError)
"""The exceptions that a call raises when AWS rejects it or does not respond."""
_PROCESSES = {
    **{it: it for it in ("engine", "agent", "actuator", "notifier", "llm")},
    **dict.fromkeys(("connect", "deploy", "doctor", "inspect"), "operator"),
}

Client = Any
"""boto3 creates its client classes at run time, so there is no static type."""


def client(
    service: str, read_timeout_s: int = READ_TIMEOUT_S, profile: str = "", attempts: int = 2
) -> Client:
    """Create a client for ``service`` with the account and region of the environment or ``profile``.

    Raises:
        BotoCoreError: The region or the credentials are missing.
    """
    return new_session(profile).client(service, config=client_config(read_timeout_s, attempts))


def new_session(profile: str = "", region: str = "") -> Any:  # noqa: ANN401 - See ``Client``.
    """Create a session, whose clients share their credentials."""
    return boto3.Session(profile_name=profile or None, region_name=region or None)


def client_config(read_timeout_s: int = READ_TIMEOUT_S, attempts: int = 2) -> Config:
    return Config(
        connect_timeout=CONNECT_TIMEOUT_S,
        read_timeout=read_timeout_s,
        retries={"mode": "standard", "total_max_attempts": attempts},
        user_agent_extra=f"incident-commander process/{_process_name()}",
    )


def _process_name() -> str:
    """Return the name by which CloudTrail tells apart the processes that share a role."""
    return next((_PROCESSES[it] for it in sys.argv[1:] if it in _PROCESSES), "other")


def region_of(profile: str = "") -> str:
    """Return the region of the environment or ``profile``, or an empty string if none is set."""
    try:
        return boto3.Session(profile_name=profile or None).region_name or ""
    except BotoCoreError:
        return ""


def error_code(error: Exception) -> str:
    """Return the AWS error code, such as ``ThrottlingException``, or else the exception's type name."""
    if isinstance(error, ClientError):
        return str(error.response.get("Error", {}).get("Code", "unknown"))
    return type(error).__name__
