"""HTTP and TLS requests for discovery: single pages, redirect chains and server certificates."""

import asyncio
import glob
import re
import ssl
from collections.abc import Iterable, Iterator
from http import HTTPStatus
from itertools import chain, islice
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urljoin, urlsplit

import aiohttp
from cryptography import x509

from engine.config.discovery.settings_files import (
    MAX_SITES,
    files_matching,
    is_host_name,
    lines_in,
)
from engine.core.net.host_names import is_address
from engine.observe.host import files as host_files
from engine.observe.host.effects import ConnectionTest
from engine.observe.host.local import HOST, Endpoint
from engine.observe.platforms.health_checks import PageResponse, is_same_page
from engine.observe.telemetry import probe_failures
from engine.observe.telemetry.adapters.health_http import classify, get, location_of, read_start
from engine.observe.telemetry.adapters.health_tls import DATES_ONLY, SYSTEM, Trust
from engine.observe.telemetry.redirects import MAX_REDIRECTS, RequestTarget, redirect_target

MAX_BYTES = 64 << 10
HANDSHAKE_TIMEOUT_S = 3.0
MAX_FILES = 64
"""Maximum number of files per directory to check for a certificate authority."""
MAX_AUTHORITIES = 8
MAX_HOSTS = 256
MAX_CANDIDATES = 16
"""Each candidate name costs a request on each port."""
HOSTS_FILE = Path("/etc/hosts")
_FILE_ETAG = re.compile(r'(?:W/)?"[0-9a-f]+-[0-9a-f]+(?:-\w+)?"')
"""nginx and Apache derive the ETag of a file from its size and modification time."""
_VARYING = re.compile(rb"[\w+/=-]{16,}|\d+")
_PEM_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")
_WRONG_DATES = (probe_failures.CERTIFICATE_EXPIRED, probe_failures.CERTIFICATE_NOT_YET_VALID)


async def fetch(
    session: aiohttp.ClientSession, target: RequestTarget, trust: Trust | None = SYSTEM
) -> PageResponse | None:
    """Return the response to one request, or None if there is none."""
    try:
        return await fetch_or_raise(session, target, trust)
    except aiohttp.ClientError, OSError, ValueError:
        return None


async def fetch_or_raise(
    session: aiohttp.ClientSession, target: RequestTarget, trust: Trust | None = SYSTEM
) -> PageResponse:
    """Send one GET request and return the response. aiohttp's errors are not caught."""
    async with get(session, target, trust) as response:
        headers = response.headers
        is_file = "Last-Modified" in headers and bool(_FILE_ETAG.fullmatch(headers.get("ETag", "")))
        body = await read_start(response, MAX_BYTES)
        origin = location_of(response), headers.get("Server", "")
        return PageResponse(response.status, *origin, body, response.content_type, is_file)


async def is_catch_all(
    session: aiohttp.ClientSession, target: RequestTarget, page: PageResponse
) -> bool:
    """Check whether a site returns ``page`` for any path, as a single-page application does."""
    # Only standard health checks may be requested, and no application has those of two frameworks.
    unknown = urljoin(target.url, "/q/health" if "/actuator/" in target.url else "/actuator/health")
    other = await fetch(session, RequestTarget(unknown, target.host))
    if other is None or (other.status, other.kind) != (page.status, page.kind):
        return False
    # Such a page may quote the path, or carry a nonce or a request ID.
    paths = b"|".join(re.escape(urlsplit(it).path.encode()) for it in (unknown, target.url))
    mine, theirs = (
        it._replace(body=_VARYING.sub(b"0", re.sub(paths, b"", it.body))) for it in (page, other)
    )
    return is_same_page(page, other) or is_same_page(mine, theirs)


class SiteVisit(NamedTuple):
    """The result of a request after following the redirects within the site."""

    target: RequestTarget
    """The last request that got a response."""
    answer: PageResponse
    """The last response. It is a redirect only if the redirect could not be followed."""
    is_redirected: bool = False

    @property
    def is_good(self) -> bool:
        """Whether the visit ended on a page, not on an error or a redirect."""
        return self.answer.status < HTTPStatus.BAD_REQUEST and not self.answer.leads_to

    @property
    def is_tls(self) -> bool:
        """Whether the last request used TLS."""
        return self.target.url.startswith("https:")


async def visit(
    session: aiohttp.ClientSession, target: RequestTarget, names: tuple[str, ...] = ()
) -> SiteVisit | None:
    """Request ``target`` on this machine and follow its redirects. Return None without a response.

    ``names`` holds the server's host names. Certificates are not verified here; ``trust_for`` later
    finds out how to verify them.
    """
    result = None
    for count in range(MAX_REDIRECTS + 1):
        answer = await fetch(session, target, trust=None)
        if answer is None:
            break
        result = SiteVisit(target, answer, is_redirected=count > 0)
        following = await _following(target, answer.leads_to, names) if answer.leads_to else None
        if following is None:
            break
        target = following
    return result


async def _following(
    target: RequestTarget, location: str, names: tuple[str, ...]
) -> RequestTarget | None:
    """Return the request for a redirect, if it stays within the site and on this machine."""
    following = redirect_target(target, location)
    if following is None:
        try:
            there = urlsplit(location)
            is_same_path = (there.path or "/") == urlsplit(target.url).path
        except ValueError:
            return None
        # The same path under another name is the site's canonical address. Another path is another site.
        if not is_same_path or there.scheme not in ("http", "https") or "@" in there.netloc:
            return None
        following = redirect_target(target, location, names) or RequestTarget(location)
    return following if await is_local(following.url) else None


async def is_local(url: str) -> bool:
    """Check whether the host of ``url`` resolves to this machine only."""
    try:
        found = await asyncio.to_thread(HOST.look_up, urlsplit(url).hostname or "")
    except OSError, ValueError:
        return False
    return bool(found) and all(map(_is_own, found))


def _is_own(address: str) -> bool:
    # Even where IPv6 is switched off, hosts files list ::1 for localhost.
    return address == "::1" or HOST.has_address(address)


async def certificate_names(address: str, port: int, name: str = "") -> tuple[str, ...] | None:
    """Return the host names in the certificate at a port, or None if the port does not use TLS."""
    names = await _served_names(address, port, name)
    return None if names is None else tuple(filter(is_host_name, names))[:MAX_SITES]


async def has_certificate_for(address: str, port: int, name: str) -> bool:
    """Check whether the certificate that a port presents for ``name`` covers that name."""
    names = await _served_names(address, port, name) or ()
    return name in names or f"*.{name.partition('.')[2]}" in names


async def _served_names(address: str, port: int, name: str) -> tuple[str, ...] | None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        async with asyncio.timeout(HANDSHAKE_TIMEOUT_S):
            _, writer = await HOST.open_stream(
                ConnectionTest.TLS_HANDSHAKE, Endpoint(host=address, port=port), context, name
            )
    except OSError, ValueError:
        return None
    der = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.transport.abort()
    try:
        return _names_in(x509.load_der_x509_certificate(der or b""))
    except ValueError, x509.InvalidVersion:
        return ()


def _names_in(certificate: x509.Certificate) -> tuple[str, ...]:
    try:
        listed = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, x509.ExtensionNotFound, x509.DuplicateExtension:
        return ()
    return tuple(it.lower() for it in listed.get_values_for_type(x509.DNSName))


def candidate_names(certificates: Iterable[str]) -> tuple[str, ...]:
    """Return the names that a local server may have: those in its ``certificates`` and in the hosts file."""
    served = (it for file in certificates for it in _certificates_in(Path(file))[:1])
    names = chain((name for it in served for name in _names_in(it)), _names_of_this_machine())
    unique = dict.fromkeys(islice(filter(is_host_name, names), MAX_HOSTS))
    # A site's name is more likely to have a domain than the machine's name is.
    ordered = sorted(unique, key=lambda it: "." not in it or it.startswith("localhost"))
    return tuple(ordered[:MAX_CANDIDATES])


def _names_of_this_machine() -> Iterator[str]:
    for line in lines_in(HOSTS_FILE):
        address, *names = line.partition("#")[0].lower().split()
        # Lists of blocked sites use the unspecified address, which has only zeros.
        if is_address(address) and address.strip("0.:") and _is_own(address):
            yield from (it for it in names if not it.startswith("ip6-"))


async def trust_for(
    session: aiohttp.ClientSession, target: RequestTarget, certificates: Iterable[str]
) -> tuple[Trust, str]:
    """Return the strictest TLS verification setting with which a request to ``target`` works.

    Also return the error if the certificate has expired or is not valid yet, or else an empty
    string. A private certificate authority is searched for next to the server's ``certificates``
    and in Caddy's storage.
    """
    authorities = await asyncio.to_thread(
        lambda: list(islice(filter(_is_usable, _authority_files(certificates)), MAX_AUTHORITIES))
    )
    for trust in (SYSTEM, *map(Trust, authorities), DATES_ONLY):
        try:
            async with get(session, target, trust):
                return trust, ""
        except (aiohttp.ClientError, OSError) as error:
            # OpenSSL checks the dates only after it has found a trusted issuer.
            if (reason := classify(error).reason) in _WRONG_DATES:
                return trust, reason
    return DATES_ONLY, ""


def _authority_files(certificates: Iterable[str]) -> Iterator[str]:
    """Yield the files beside ``certificates`` that contain only certificate authorities.

    The server's own certificate is left out even if it is self-signed: its renewal would look like an outage.
    """
    own = [Path(it) for it in certificates]
    served = {it for file in own for it in _certificates_in(file)[:1]}
    # Caddy replaces the intermediate certificate beside its root every few days.
    for storage in dict.fromkeys(it.parents[3] for it in own if it.match("certificates/*/*/*")):
        yield from map(str, files_matching(storage, "pki/authorities/*/root.crt"))
    for directory in dict.fromkeys(it.parent for it in own):
        for pattern in ("*.crt", "*.pem", "*.cer"):
            for file in map(
                Path,
                host_files.glob(f"{glob.escape(str(directory))}/{pattern}", MAX_FILES, hidden=True),
            ):
                found = _certificates_in(file)
                if found and served.isdisjoint(found) and all(map(_is_authority, found)):
                    yield str(file)


def _is_usable(file: str) -> bool:
    return bool(_certificates_in(Path(file)))


def _certificates_in(file: Path) -> list[x509.Certificate]:
    try:
        blocks = _PEM_CERTIFICATE.findall(host_files.read_regular(file, MAX_BYTES).data)
        return [x509.load_pem_x509_certificate(it) for it in blocks]
    except OSError, ValueError, x509.InvalidVersion:
        return []


def _is_authority(certificate: x509.Certificate) -> bool:
    try:
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except ValueError, x509.ExtensionNotFound, x509.DuplicateExtension:
        return False
