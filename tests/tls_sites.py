"""A private certificate authority and small web sites on loopback, for tests of probes and of discovery."""

import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

from aiohttp import web
from aiohttp.test_utils import TestServer
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

NAME = "www.shop.invalid"
"""A reserved name that never resolves, so only the local listener can serve the site."""
Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]
_PEM = serialization.Encoding.PEM


class Authority:
    """A CA that writes ``ca.crt`` into a directory and issues ``site.crt`` next to it."""

    def __init__(self, directory: Path) -> None:
        self._key = ec.generate_private_key(ec.SECP256R1())
        self.ca_file, self.site_file = directory / "ca.crt", directory / "site.crt"
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        constraints = x509.BasicConstraints(ca=True, path_length=None)
        self.ca_file.write_bytes(self._signed("authority", self._key, 90, constraints))
        self.issue()

    def issue(self, name: str = NAME, days_left: int = 30) -> None:
        """Serve a new certificate from now on."""
        key = ec.generate_private_key(ec.SECP256R1())
        names = x509.SubjectAlternativeName([x509.DNSName(name)])
        self.site_file.write_bytes(self._signed(name, key, days_left, names))
        key_file = self.site_file.with_suffix(".key")
        form = serialization.PrivateFormat.PKCS8
        key_file.write_bytes(key.private_bytes(_PEM, form, serialization.NoEncryption()))
        self.context.load_cert_chain(self.site_file, key_file)

    def _signed(
        self, name: str, key: ec.EllipticCurvePrivateKey, days: int, extension: x509.ExtensionType
    ) -> bytes:
        issuer, subject = (x509.Name.from_rfc4514_string(f"CN={it}") for it in ("authority", name))
        now = datetime.now(UTC)
        dates = now - timedelta(days=90), now + timedelta(days=days)
        builder = x509.CertificateBuilder(
            issuer, subject, key.public_key(), x509.random_serial_number(), *dates
        ).add_extension(extension, critical=False)
        return builder.sign(self._key, hashes.SHA256()).public_bytes(_PEM)


@asynccontextmanager
async def site(
    handler: Handler, tls: ssl.SSLContext | None = None, address: str = "127.0.0.1"
) -> AsyncIterator[int]:
    """Serve every path with ``handler``, and yield the port."""
    application = web.Application()
    application.router.add_get("/{path:.*}", handler)
    server = TestServer(application, host=address)
    await server.start_server(ssl=tls)
    try:
        yield server.port or 0
    finally:
        await server.close()


def responds(status: int = 200, text: str = "", kind: str = "text/html", **headers: str) -> Handler:
    """Return a handler with one response for every path."""

    async def handler(_request: web.Request) -> web.Response:
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        return web.Response(status=status, text=text, content_type=kind, headers=named)

    return handler


def redirects_to_https(port: int) -> Handler:
    """Return a handler like nginx's ``return 301 https://$host$request_uri``."""

    async def handler(request: web.Request) -> web.Response:
        location = f"https://{request.url.host}:{port}{request.path_qs}"
        return web.Response(status=301, headers={"Location": location})

    return handler


class Application:
    """An application that, like Django, rejects any other host name."""

    def __init__(self) -> None:
        self.status = 200

    async def handle(self, request: web.Request) -> web.Response:
        status = self.status if request.url.host == NAME else 400
        return web.Response(status=status, text="<title>Shop</title>", content_type="text/html")
