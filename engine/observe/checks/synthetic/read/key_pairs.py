"""Compares the certificates in a proxy's configuration with its private keys."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from posixpath import dirname, splitext

from engine.observe.checks.synthetic.certificates import Certificate
from engine.observe.checks.synthetic.key_pairs import KeyMismatch
from engine.observe.checks.synthetic.read.tls import MAX_CA_FILE_BYTES, parse_certificates
from engine.observe.host import files
from engine.observe.host.processes import path_in_root
from engine.observe.host.readings import reading
from engine.observe.topology.proxy.model import ProxyConfig

MAX_TLS_FILES = 512
"""A proxy with more files is not compared, because any file that is left out may have the key."""
MAX_KEYS_PER_FILE = 4
_PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]+-----END [A-Z ]*KEY-----")


@reading("tls.mismatches", key=lambda pid, _config, served: (pid, sorted(served)))
def find_mismatches(
    pid: int, config: ProxyConfig, served: Mapping[str, Certificate], /
) -> tuple[KeyMismatch, ...]:
    """Return the certificates without a key, given what process ``pid`` serves for each host name.

    This is one reading, so that no recording contains a key. There is no result if a file is
    unreadable or a key is encrypted, because that may be the matching key.
    """
    if len(config.tls_files) > MAX_TLS_FILES:
        return ()
    try:
        named = dict.fromkeys(it for host in config.hosts for it in host.certificates)
        leaves = {
            path: it for path in named for it in parse_certificates(_read(pid, path).encode())[:1]
        }
        missing = _missing(pid, config, served)
        if missing or not (unserved := _unserved(config, leaves, served)):
            return missing
        texts = ((path, _read(pid, path)) for path in config.tls_files)
        keys = {path: public_keys_in(text) for path, text in texts if "PRIVATE KEY" in text}
    except OSError, ValueError:
        return ()
    wanted = {path: public_key_of(it) for path, it in leaves.items()}
    if not all(keys.values()) or None in wanted.values():
        return ()
    usable = {path for path, it in wanted.items() if any(it in own for own in keys.values())}
    unused = [path for path, own in keys.items() if not any(it in own for it in wanted.values())]
    hosts: dict[str, list[str]] = {}
    for name, paths in unserved.items():
        if usable.isdisjoint(paths):
            hosts.setdefault(paths[0], []).append(name)
    return tuple(
        KeyMismatch((path, key), leaves[path].issuer, tuple(names))
        for path, names in hosts.items()
        if (key := _key_file_of(path, list(keys), unused))
    )


def _missing(
    pid: int, config: ProxyConfig, served: Mapping[str, Certificate]
) -> tuple[KeyMismatch, ...]:
    """Return the absent certificates of the hosts that have no other, and present one for another name."""
    hosts: dict[str, list[str]] = {}
    for host in config.hosts:
        names = [it for it in host.names if it in served and not served[it].covers(it)]
        paths = host.certificates if names else ()
        if paths and not any("$" in it or _read(pid, it) for it in paths):
            hosts.setdefault(paths[0], []).extend(names)
    return tuple(
        KeyMismatch((path, ""), "", tuple(names), is_missing=True) for path, names in hosts.items()
    )


def _unserved(
    config: ProxyConfig, leaves: Mapping[str, Certificate], served: Mapping[str, Certificate]
) -> dict[str, list[str]]:
    """Return the files with a certificate for each host name that presents none of them."""
    found: dict[str, list[str]] = {}
    for host in config.hosts:
        for name in (it for it in host.names if it in served):
            own = (it for it in host.certificates if it in leaves and leaves[it].covers(name))
            found.setdefault(name, []).extend(own)
    return {
        name: paths
        for name, paths in found.items()
        if paths and all(leaves[it].fingerprint != served[name].fingerprint for it in paths)
    }


def _key_file_of(certificate: str, keys: Sequence[str], unused: Sequence[str]) -> str:
    """Return the key file that is named like ``certificate``, or else an unused one, preferably beside it, or ""."""
    namesakes = [it for it in keys if splitext(it)[0] == splitext(certificate)[0]]
    return max(namesakes or unused, key=lambda it: dirname(it) == dirname(certificate), default="")


def _read(pid: int, path: str) -> str:
    with suppress(FileNotFoundError):
        content = files.read_regular(path_in_root(pid, path), MAX_CA_FILE_BYTES, follow=False)
        return content.data.decode(errors="replace")
    return ""


def public_keys_in(text: str) -> list[object]:
    """Return the public part of each unencrypted private key in a PEM text."""
    # Slow to import, and many machines serve no TLS.
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    found: list[object] = []
    for block in _PRIVATE_KEY.findall(text)[:MAX_KEYS_PER_FILE]:
        with suppress(ValueError, TypeError, UnsupportedAlgorithm):
            # Only the public part is used, and validating an RSA key takes up to a second.
            key = load_pem_private_key(block.encode(), None, unsafe_skip_rsa_key_validation=True)
            found.append(key.public_key())
    return found


def public_key_of(certificate: Certificate) -> object:
    """Return the public key of a certificate, or None if it cannot be parsed."""
    from cryptography import x509
    from cryptography.exceptions import UnsupportedAlgorithm

    with suppress(ValueError, UnsupportedAlgorithm):
        return x509.load_pem_x509_certificate(certificate.pem.encode()).public_key()
    return None
