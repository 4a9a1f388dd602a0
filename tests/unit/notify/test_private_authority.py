"""A page reaches a server whose certificate comes from a simple private authority."""

import pytest
from aiohttp import web

from engine.core.net.http_session import http_session
from engine.core.net.tls_client import system_context
from engine.outputs.notify.http import DeliveryError, send_http_request
from tests.tls_sites import Authority, site


@pytest.fixture
def authority(tmp_path, monkeypatch):
    found = Authority(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(found.ca_file))
    system_context.cache_clear()
    yield found
    system_context.cache_clear()


async def status_from(authority):
    async def accept(_):
        return web.Response(status=204)

    async with site(accept, authority.context) as port, http_session() as session:
        return (await send_http_request(session, "GET", f"https://localhost:{port}/")).status


async def test_an_authority_needs_no_key_identifiers(authority):
    authority.issue("localhost")

    assert await status_from(authority) == 204


@pytest.mark.parametrize(
    ("name", "days_left", "reason"),
    [("localhost", -1, "has expired"), ("other.invalid", 30, "mismatch")],
)
async def test_an_invalid_certificate_is_rejected_with_its_reason(
    authority, name, days_left, reason
):
    authority.issue(name, days_left)

    with pytest.raises(DeliveryError, match=f"certificate was rejected .*{reason}"):
        await status_from(authority)
