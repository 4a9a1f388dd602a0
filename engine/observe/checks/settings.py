"""The ``[checks]`` section of the settings. No I/O."""

from fnmatch import fnmatchcase

import msgspec

from engine.observe.checks.datastores.settings import DatastoreConfig
from engine.observe.checks.host.cleanup import directory_objection
from engine.observe.checks.model import CheckFinding
from engine.observe.checks.plugins.settings import CommandCheckConfig
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.checks.synthetic.settings import (
    CertificateConfig,
    FlowConfig,
    HeartbeatConfig,
    host_and_port,
    require_distinct,
)
from engine.observe.checks.traffic.settings import TrafficConfig


class ChecksConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Settings of the direct checks. All checks of the host, its logs and its data stores run by default."""

    enabled: bool = True
    """Whether to run the direct checks on this machine."""
    datastore: dict[str, DatastoreConfig] = {}
    """The connection settings of each data store that is not found automatically, keyed by service name."""
    ignore: tuple[str, ...] = ()
    """Findings to drop, each as ``CHECK`` or ``CHECK:OBJECT`` with ``*`` wildcards, such as ``disk.filling:/mnt/scratch``."""
    expendable: tuple[str, ...] = ()
    """Directories whose files may be deleted, oldest first, when their filesystem is full or filling up."""
    traffic: TrafficConfig = TrafficConfig()
    """How real traffic is read from access logs."""
    certificate: tuple[CertificateConfig, ...] = ()
    """Further TLS servers whose certificates are checked."""
    flow: tuple[FlowConfig, ...] = ()
    """Sequences of requests to run, such as signing in."""
    heartbeat: tuple[HeartbeatConfig, ...] = ()
    """Scheduled jobs that must run, such as backups."""
    heartbeat_listen: str = "127.0.0.1:4390"
    """The address and port of the heartbeat URLs. It is opened only if a job needs it."""
    host: bool = True
    """Whether to check the machine's disks, memory, processes and network, and to take evidence snapshots."""
    site: tuple[SiteConfig, ...] = ()
    """Other paths to probe for some sites. The first entry that matches a site applies."""
    map: bool = True
    """Whether to map the machine, and to check the sites, ports and external dependencies on that map."""
    share_diagnostics: bool = True
    """On a node: whether the engine may ask for redacted log lines, sessions, requests, processes and walks."""
    command: tuple[CommandCheckConfig, ...] = ()
    """Nagios plugins to run."""

    def __post_init__(self) -> None:
        """Reject an entry of ``ignore`` that matches no check, a repeated name and an invalid address."""
        require_distinct(
            "certificate", [f"{it.host} {it.address}".strip() for it in self.certificate]
        )
        require_distinct("flow", [it.name for it in self.flow])
        require_distinct("heartbeat", [it.name for it in self.heartbeat])
        require_distinct("command", [it.name for it in self.command])
        _, port = host_and_port("heartbeat_listen", self.heartbeat_listen)
        if not self.heartbeat_listen.endswith(f":{port}") or "/" in self.heartbeat_listen:
            raise ValueError(
                f"heartbeat_listen: {self.heartbeat_listen!r} is not HOST:PORT. Use one like 127.0.0.1:4390"
            )
        for path in self.expendable:
            if objection := directory_objection(path):
                raise ValueError(
                    f"expendable: {path!r} {objection}. Name a directory like /srv/shop/cache"
                )
        for entry in self.ignore:
            if not any(fnmatchcase(it, entry.partition(":")[0]) for it in CHECKS):
                raise ValueError(
                    f"ignore: {entry!r} matches no check. docs/reference/checks.md lists their ids"
                )

    def ignores(self, finding: CheckFinding) -> bool:
        """Check whether an entry of ``ignore`` matches the check and the object of ``finding``."""
        return any(
            fnmatchcase(finding.check, check) and fnmatchcase(finding.object.name, name or "*")
            for check, _, name in (it.partition(":") for it in self.ignore)
        )
