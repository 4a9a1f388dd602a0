"""Real HTTP and TLS servers on loopback, and certificates for them."""

import ssl
import threading
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

PEM = serialization.Encoding.PEM


def issue(name, days_left, lifetime=90, by=None, key=None, extension=None):
    """Return a certificate and its key. A name without a dot makes an authority."""
    key = key or ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    end = datetime.now(UTC) + timedelta(days=days_left)
    builder = x509.CertificateBuilder(
        by[0].subject if by else subject,
        subject,
        key.public_key(),
        x509.random_serial_number(),
        end - timedelta(days=lifetime),
        end,
    ).add_extension(x509.BasicConstraints("." not in name, None), critical=True)
    if extension:
        builder = builder.add_extension(extension, False)
    if "." in name:
        builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), False)
    return builder.sign(by[1] if by else key, hashes.SHA256()), key


def presenting(directory, *chain):
    path = directory / "chain.pem"
    key = chain[0][1].private_bytes(
        PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    path.write_bytes(key + b"".join(it.public_bytes(PEM) for it, _ in chain))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(path)
    return context


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.requests.append(self)
        status, headers, body = self.server.respond(self)
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        with suppress(OSError):
            for part in [body] if isinstance(body, bytes) else body:
                self.wfile.write(part)

    do_POST = do_GET  # noqa: N815

    def log_message(self, *_):
        pass


class _Server(ThreadingHTTPServer):
    connections = 0

    def get_request(self):
        link, address = super().get_request()
        self.connections += 1
        return (self.tls.wrap_socket(link, server_side=True) if self.tls else link), address

    def handle_error(self, *_):
        pass


@contextmanager
def serving(respond=lambda _: (200, {}, b""), tls=None, ports=(0,)):
    for port in ports:
        with suppress(OSError):
            server = _Server(("127.0.0.1", port), _Handler)
            break
    server.respond, server.tls, server.requests = respond, tls, []
    server.url = f"http{'s' if tls else ''}://127.0.0.1:{server.server_port}"
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    try:
        yield server
    finally:
        server.shutdown()
        server.server_close()
