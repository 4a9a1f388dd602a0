"""HTTP sessions that verify certificates like every other client here. aiohttp is slow to import."""

from typing import Any

import aiohttp

from engine.core.net.tls_client import system_context


def http_session(**options: Any) -> aiohttp.ClientSession:  # noqa: ANN401 - Passed on.
    """Return a session with these options of ``aiohttp.ClientSession``."""
    return aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=system_context()), **options)
