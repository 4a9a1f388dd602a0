"""The readings with which a finding about a disk, a certificate or a client justifies a fix. No I/O."""

from enum import StrEnum

import msgspec

_CACHES = ("package-cache", "build-cache", "named-directories")


class Cleanup(msgspec.Struct, frozen=True, kw_only=True):
    """The files of one category of the allow-list whose deletion would relieve a filesystem."""

    category: str
    listing: bytes
    """The digest of the list of files."""
    size_bytes: int
    lines: tuple[str, ...] = ()
    """The files, for the person who approves their deletion."""
    directory: str = ""
    """The directory that contains all of the files."""
    count: int = 0
    is_expiring: bool = False
    """Whether all of the files are copies of logs that are about to expire."""

    @property
    def is_expendable(self) -> bool:
        """Whether the files are caches or expiring copies, which nobody misses."""
        return self.is_expiring or self.category in _CACHES


def vacuum_command(directory: str, kept_files: str) -> tuple[str, ...]:
    """Return the command that deletes all but the newest files of the journal in ``directory``."""
    return "journalctl", f"--directory={directory}", f"--vacuum-files={kept_files}"


def prune_command(kept_bytes: str) -> tuple[str, ...]:
    """Return the command that shrinks Docker's build cache."""
    return "docker", "builder", "prune", "--all", "--force", "--keep-storage", kept_bytes


class CertificateSource(StrEnum):
    """Where a valid certificate can come from."""

    DISK = "disk"
    """The service's certificate file already has it."""
    CERTBOT = "certbot"
    EARLIER = "earlier"
    """The service served it until somebody replaced it with an expired one."""


class CertificateFix(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How a service can get a valid certificate in place of an expired or expiring one."""

    source: CertificateSource
    served: str
    """The SHA-256 fingerprint of the certificate that is served now."""
    replacement: str = ""
    """The fingerprint of the valid certificate. Empty if it has yet to be issued."""
    description: str = ""
    """What the fix does, for the person who approves it."""
    first_step: str = ""
    """The command that runs, or the file that is written, before the service is reloaded."""


class ClientBlock(msgspec.Struct, frozen=True, kw_only=True):
    """A flooding client that the kernel shows as a direct peer of a web server, and that may be blocked."""

    proxy: str
    """The service of the web server."""
    address: str
    ports: tuple[int, ...]
