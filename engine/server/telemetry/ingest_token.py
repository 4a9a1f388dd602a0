"""The token that the ingest endpoint requires, which may come from ``[secrets]``."""

from collections.abc import Callable

import structlog

from engine.config.loader import EngineSettings, IngestConfig
from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.observe.telemetry.sender_token import checked_token, sender_token

log = structlog.get_logger()


async def ingest_token(paths: DataPaths, settings: EngineSettings) -> str | Callable[[], str]:
    """Return the token or, for a reference, a function for its value, which is empty while unusable.

    Raises:
        Malformed: A token without a reference is missing or invalid.
    """
    ingest = settings.ingest or IngestConfig()
    variable, reported = ingest.token_variable, ""
    if not (references := settings.secret_references("ingest")):
        return sender_token(paths, ingest.token_file, variable)

    def current() -> str:
        nonlocal reported
        try:
            return checked_token(variable, AWS_SECRETS.read(variable))
        except Malformed as error:
            if reported != str(error):
                reported = str(error)
                log.warning("secret_not_used", why=reported)
            return ""

    AWS_SECRETS.add(references)
    await AWS_SECRETS.prefetch(variable)
    current()  # Report a problem before the first request.
    return current
