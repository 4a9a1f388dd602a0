"""Connects the handlers for disks, certificates and floods to this machine's checks and change log."""

from collections.abc import Mapping
from pathlib import Path

from engine.consensus.cluster.catalogues import BLOCK_CLIENT
from engine.core.clock import Clock
from engine.core.types import FreeDiskSpace, ReloadService, RenewCertificate
from engine.observe.changes.saved_states import SavedStates
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.host.cleanup import Listing
from engine.observe.checks.host.read.disks import DiskCollector
from engine.observe.checks.runner import CheckScheduler
from engine.observe.checks.synthetic.read.certificates import CertificateCollector
from engine.observe.checks.traffic.client_watch import ClientCount
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.block_client import BlockClientHandler
from engine.remediation.actions.certificates import (
    CertificateAccess,
    FreshReading,
    ReloadServiceHandler,
    RenewCertificateHandler,
)
from engine.remediation.actions.disk_space import FreeDiskSpaceHandler
from engine.remediation.actions.firewall import host_firewall
from engine.remediation.actuator.guarded_executor import Handlers
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.reader import ServiceStateReader


def host_handlers(
    checks: CheckScheduler,
    states: SavedStates | None,
    bindings: Mapping[str, LocalBinding],
    reader: ServiceStateReader,
    directory: Path,
    clock: Clock,
) -> Handlers:
    """Return the handlers for disks, certificates and floods. They keep their records in ``directory``."""

    def listing_of(digest: bytes) -> Listing | None:
        disks = checks.collector("disks")
        finder = disks.cleanups if isinstance(disks, DiskCollector) else None
        return finder.listing(digest) if finder else None

    def certificates() -> CertificateCollector | None:
        found = checks.collector(CertificateCollector.name)
        return found if isinstance(found, CertificateCollector) else None

    async def read(service: str) -> FreshReading:
        if states is not None:
            await states.current(service)
        files, status = checks.files_of(service), await reader.poll(service)
        if files is None or status is None or not status.alive:
            raise ActionRefusedError("the service is not running, or its files are not known")
        replicas = reader.processes_of(service)
        target = ServiceTarget(
            name=service,
            pids=tuple(pid for _, pid in replicas),
            containers=tuple(container for container, _ in replicas if container),
        )
        return FreshReading(target, files, status.process_instance)

    def confirm(block: ClientBlock) -> ClientBlock | str:
        traffic = checks.collector(TrafficCollector.name)
        if not isinstance(traffic, TrafficCollector):
            return "no access log is read"
        return traffic.find_block(block.proxy, block.address)

    def count_client(address: str) -> ClientCount:
        traffic = checks.collector(TrafficCollector.name)
        if not isinstance(traffic, TrafficCollector):
            return ClientCount(0)
        return traffic.count_client(address)

    blocks = ActionLog(directory / "blocks.jsonl", clock)
    access = CertificateAccess(certificates, read, bindings, directory, clock)
    return {
        FreeDiskSpace: FreeDiskSpaceHandler(listing_of, directory / "deleted-files.jsonl", clock),
        BLOCK_CLIENT: BlockClientHandler(
            lambda: checks.report, confirm, lambda: host_firewall(clock), blocks, count_client
        ),
        ReloadService: ReloadServiceHandler(access),
        RenewCertificate: RenewCertificateHandler(access),
    }
