"""The address of the notification receivers in a fleet with hosts: on the bridge, with TLS.

There they outlive every host, and the standby notifier can reach them. The product sends plain
HTTP only to loopback, so the hosts get the receivers' certificate.
"""

import os
import socket
import ssl
import subprocess
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from engine.core.net.certificates import own_certificate


def listen_on_bridge(mounts: Path, address: str) -> socket.socket:
    """Return a listening socket at ``address`` in the network namespace of the fleet's bridge."""

    def listen() -> socket.socket:
        with (mounts / "net").open("rb") as namespace:
            os.setns(namespace, os.CLONE_NEWNET)
        return socket.create_server((address, 0))

    # Only the calling thread changes its namespace, and this one ends afterwards.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(listen).result()


def trusted_tls(directory: Path, address: str, roots: Iterable[Path]) -> ssl.SSLContext:
    """Return a server's TLS context for ``address``, and install its certificate below each of ``roots``."""
    certificate, key = own_certificate(directory, "receiver", address)
    argv = ["openssl", "x509", "-hash", "-noout", "-in", str(certificate)]
    name = subprocess.run(argv, capture_output=True, text=True, check=True).stdout.strip()
    for root in roots:
        (root / "etc/ssl/certs" / f"{name}.0").write_bytes(certificate.read_bytes())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    return context
