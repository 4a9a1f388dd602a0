"""Maps each fault type to its injector."""

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any

from chaos.faults.configure import BadConfigInjector
from chaos.faults.degrade_link import LinkFaultInjector
from chaos.faults.deploy import BadReleaseInjector
from chaos.faults.expire_credential import ExpiredCredentialInjector
from chaos.faults.fault import (
    BreakNameResolution,
    DegradeLink,
    DeployRelease,
    ExpireCredential,
    ExtraTraffic,
    Fault,
    FaultInjector,
    FaultSequence,
    FillCache,
    FillDisk,
    HangOne,
    HangService,
    HoldLock,
    KillService,
    LeakFiles,
    LeakMemory,
    LoadConfiguration,
    RetryStormFault,
    ShipRelease,
    StarveService,
    TakeConnections,
    TrafficSurge,
    UseUpFiles,
    WriteLog,
)
from chaos.faults.file_leak import FileLeakInjector
from chaos.faults.fill_cache import FullCacheInjector
from chaos.faults.fill_disk import FullDiskInjector
from chaos.faults.hang import HangInjector
from chaos.faults.hang_one import InstanceHangInjector
from chaos.faults.harmless import ExtraTrafficInjector, HealthyReleaseInjector, LogNoiseInjector
from chaos.faults.hold_lock import TableLockInjector
from chaos.faults.kill import KillInjector
from chaos.faults.memory_leak import MemoryLeakInjector
from chaos.faults.name_resolution import NameResolutionInjector
from chaos.faults.sequence import FaultSequenceInjector
from chaos.faults.starve import CpuStarvationInjector
from chaos.faults.storm import RetryStormInjector
from chaos.faults.surge import TrafficSurgeInjector
from chaos.faults.take_connections import ConnectionExhaustionInjector
from chaos.faults.use_up_files import FileExhaustionInjector

INJECTORS: Mapping[type, Callable[[Any], FaultInjector]] = MappingProxyType(
    {
        KillService: KillInjector,
        DeployRelease: BadReleaseInjector,
        LeakFiles: FileLeakInjector,
        ShipRelease: HealthyReleaseInjector,
        HangService: HangInjector,
        StarveService: CpuStarvationInjector,
        UseUpFiles: FileExhaustionInjector,
        DegradeLink: LinkFaultInjector,
        BreakNameResolution: NameResolutionInjector,
        FillDisk: FullDiskInjector,
        WriteLog: LogNoiseInjector,
        ExtraTraffic: ExtraTrafficInjector,
        LoadConfiguration: BadConfigInjector,
        HoldLock: TableLockInjector,
        FillCache: FullCacheInjector,
        RetryStormFault: RetryStormInjector,
        ExpireCredential: ExpiredCredentialInjector,
        TrafficSurge: TrafficSurgeInjector,
        HangOne: InstanceHangInjector,
        TakeConnections: ConnectionExhaustionInjector,
        LeakMemory: MemoryLeakInjector,
    }
)


def injector_for(fault: Fault) -> FaultInjector:
    """Return the injector that injects and reverts ``fault``."""
    return (
        FaultSequenceInjector(fault, injector_for)
        if isinstance(fault, FaultSequence)
        else INJECTORS[type(fault)](fault)
    )
