"""Reads a server's certificates with a TLS handshake, and finds the TLS ports of local services."""

import socket
import ssl
from collections.abc import Sequence
from contextlib import suppress

from engine.core.procfs.tcp import TcpState
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.profile import profile_of
from engine.observe.checks.datastores.read.processes import MAX_TCP_ROWS, find_server
from engine.observe.checks.synthetic.certificates import (
    Certificate,
    TlsEndpoint,
    certification_path,
    is_tls_port,
)
from engine.observe.host import files
from engine.observe.host.effects import ConnectionTest
from engine.observe.host.http_exchange import client_context
from engine.observe.host.local import HOST, Endpoint
from engine.observe.host.processes import network_of, process_tree, socket_inodes
from engine.observe.host.procfs import read_tcp_sockets
from engine.observe.host.readings import reading
from engine.observe.host.visibility import is_hidden

TIMEOUT_S = 3.0
MAX_CHAIN = 16
MAX_CA_FILE_BYTES = 1 << 20
MAX_LISTENING_PROCESSES = 16
"""How many of a service's processes are searched for listening sockets. Workers inherit theirs."""
_EXPIRED = 10
_DISTRUST = {
    9: "it is not valid yet",
    18: "it is self-signed",
    19: "its issuer is not trusted",
    20: "its chain lacks an intermediate certificate, or its issuer is not trusted",
}
"""By OpenSSL's code for the result of a verification."""
LOOPBACK_OF_WILDCARD = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 -- compared, not bound


def read_chain(endpoint: TlsEndpoint, now_ms: int) -> tuple[tuple[Certificate, ...], str]:
    """Return the certificates on which clients of ``endpoint`` depend, and the server's IP address.

    Raises:
        OSError: The connection or the handshake failed.
    """
    sent, peer = _handshake(endpoint, verify=False)
    authorities: list[Certificate] = []
    if endpoint.ca_file:
        with suppress(OSError):  # The probe reports an unusable ca_file.
            authorities = parse_certificates(
                files.read_regular(endpoint.ca_file, MAX_CA_FILE_BYTES).data
            )
    path = certification_path(sent[0], [*sent[1:], *authorities])
    if any(it.severity(now_ms) for it in path[1:]):
        # Clients ignore an old cross-signed certificate if they trust a root below it.
        with suppress(OSError):
            verified, _ = _handshake(endpoint, verify=True)
            path = tuple(verified)
    return path, peer


def read_distrust(endpoint: TlsEndpoint) -> str | None:
    """Return why clients reject the chain of ``endpoint``, "" if they accept it, or None if it has expired.

    Raises:
        OSError: The connection failed.
    """
    try:
        _handshake(endpoint, verify=True)
    except ssl.SSLCertVerificationError as error:
        return (
            None
            if error.verify_code == _EXPIRED
            else _DISTRUST.get(error.verify_code, error.verify_message)
        )
    return ""


def _announced(link: socket.socket, endpoint: TlsEndpoint) -> socket.socket:
    """Send the header of the PROXY protocol, if the server expects one."""
    if endpoint.has_proxy_protocol:
        own, peer = link.getsockname(), link.getpeername()
        family = "TCP6" if ":" in own[0] else "TCP4"
        link.sendall(f"PROXY {family} {own[0]} {peer[0]} {own[1]} {peer[1]}\r\n".encode())
    return link


def _handshake(endpoint: TlsEndpoint, *, verify: bool) -> tuple[list[Certificate], str]:
    pem, peer = _exchange(endpoint, verify=verify)
    if not (certificates := parse_certificates(pem.encode())):
        raise ssl.SSLError("the server's certificate cannot be parsed")
    return certificates, peer


def _exchange_key(endpoint: TlsEndpoint, *, verify: bool) -> object:
    address = endpoint.host, endpoint.port, endpoint.network_pid
    return address, endpoint.server_name, endpoint.has_proxy_protocol, endpoint.ca_file, verify


@reading("test.tls", key=_exchange_key)
def _exchange(endpoint: TlsEndpoint, *, verify: bool) -> tuple[str, str]:
    """Return the server's chain as PEM text, and its IP address."""
    context = client_context(endpoint.ca_file, verify=verify)
    context.check_hostname = False
    address = Endpoint(host=endpoint.host, port=endpoint.port, network_pid=endpoint.network_pid)
    with (
        HOST.connect(ConnectionTest.TLS_HANDSHAKE, address, TIMEOUT_S) as plain,
        context.wrap_socket(
            _announced(plain, endpoint), server_hostname=endpoint.server_name or None
        ) as link,
    ):
        chain = link.get_verified_chain() if verify else link.get_unverified_chain()
        pem = "".join(map(ssl.DER_cert_to_PEM_cert, chain[:MAX_CHAIN]))
        peer = link.getpeername()[0]
        with suppress(OSError):
            link.settimeout(0.2)
            link.unwrap()  # Some servers log a connection that ends without a TLS shutdown.
    return pem, peer


def parse_certificates(pem: bytes) -> list[Certificate]:
    """Return the certificates in a PEM text, or none if any of them is invalid."""
    from cryptography import x509  # Slow to import, and many machines serve no TLS.
    from cryptography.hazmat.primitives.hashes import SHA256
    from cryptography.hazmat.primitives.serialization import Encoding

    def names_of(certificate: x509.Certificate) -> tuple[str, ...]:
        with suppress(x509.ExtensionNotFound, x509.DuplicateExtension, ValueError):
            names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
            return tuple(str(it.value).lower() for it in names.value)
        return (name_of(certificate).lower(),)

    def name_of(certificate: x509.Certificate) -> str:
        with suppress(x509.ExtensionNotFound, x509.DuplicateExtension, ValueError, IndexError):
            names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
            return names.value.get_values_for_type(x509.DNSName)[0]
        common = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
        return str(common[0].value) if common else certificate.subject.rfc4514_string()

    def is_public(certificate: x509.Certificate) -> bool:
        with suppress(x509.DuplicateExtension, ValueError):
            kind = x509.PrecertificateSignedCertificateTimestamps
            return any(it.oid == kind.oid for it in certificate.extensions)
        return False

    try:
        return [
            Certificate(
                name=name_of(it),
                subject=it.subject.rfc4514_string(),
                issuer=it.issuer.rfc4514_string(),
                not_before_ms=1_000 * int(it.not_valid_before_utc.timestamp()),
                not_after_ms=1_000 * int(it.not_valid_after_utc.timestamp()),
                fingerprint=it.fingerprint(SHA256()).hex(),
                names=names_of(it),
                is_public=is_public(it),
                pem=it.public_bytes(Encoding.PEM).decode(),
            )
            for it in x509.load_pem_x509_certificates(pem)
        ]
    except ValueError, x509.InvalidVersion:
        return []


def tls_listeners(services: Sequence[ServiceTarget]) -> tuple[list[TlsEndpoint], list[str]]:
    """Return the TLS ports of ``services``, and the services whose ports only root could identify."""
    tables: dict[int, dict[int, tuple[str, int]]] = {}
    found: dict[tuple[str, int], TlsEndpoint] = {}
    denied: list[str] = []
    for service in (it for it in services if it.pids):
        main = service.pids[0]
        if (network := network_of(main)) not in tables:
            tables[network] = _listening_sockets(main)
        server = find_server(service, services) if tables[network] else None
        # SQL servers negotiate TLS in their own protocol, and MySQL blocks hosts that fail at it.
        if not tables[network] or (server and profile_of(server.type).negotiates_tls):
            continue
        foreign = {pid for it in services if it.name != service.name for pid in it.pids}
        processes = list(process_tree(main, skip=foreign))[:MAX_LISTENING_PROCESSES]
        inodes = {inode for pid in processes for inode in socket_inodes(pid)}
        if not inodes and is_hidden(main):
            denied.append(service.name)
        for inode, (host, port) in tables[network].items():
            if inode in inodes:
                endpoint = TlsEndpoint(
                    host=host,
                    port=port,
                    service=service.name,
                    network_pid=0 if network == network_of("self") else main,
                    is_discovered=True,
                )
                found.setdefault((service.name, port), endpoint)
    return list(found.values()), denied


def _listening_sockets(pid: int) -> dict[int, tuple[str, int]]:
    """Return, by inode, the address of each listening TLS port in a process's network namespace."""
    found: dict[int, tuple[str, int]] = {}
    for listener in read_tcp_sockets(pid, states={TcpState.LISTEN}, max_rows=MAX_TCP_ROWS):
        if is_tls_port(listener.local_port):
            host, port = listener.local
            found[listener.inode] = (LOOPBACK_OF_WILDCARD.get(host, host), port)
    return found


def is_local(address: str) -> bool:
    """Check whether the IP ``address`` belongs to this machine."""
    return HOST.has_address(address)
