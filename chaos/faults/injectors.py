"""Maps each fault type to its injector."""

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any

from chaos.faults.configure import Misconfigure
from chaos.faults.degrade_link import Spoil
from chaos.faults.deploy import Deploy
from chaos.faults.expire_credential import Expire
from chaos.faults.fault import (
    Configure,
    Crowd,
    DeployRelease,
    ExpireCredential,
    Fault,
    FaultCode,
    FillCache,
    FillDisk,
    HangOne,
    HangService,
    HoardMemory,
    HoldLock,
    KillService,
    LeakFiles,
    LoseName,
    Several,
    ShipRelease,
    SpoilLink,
    StarveService,
    Storm,
    Surge,
    TakeConnections,
    UseUpFiles,
    WriteLog,
)
from chaos.faults.file_leak import Leak
from chaos.faults.fill_cache import Fill
from chaos.faults.fill_disk import Full
from chaos.faults.hang import Hang
from chaos.faults.hang_one import OneHangs
from chaos.faults.harmless import Come, Ship, Write
from chaos.faults.hold_lock import Lock
from chaos.faults.kill import Kill
from chaos.faults.memory_leak import Hoard
from chaos.faults.name_resolution import Lose
from chaos.faults.sequence import Together
from chaos.faults.starve import Starve
from chaos.faults.storm import RetryStorm
from chaos.faults.surge import TooMany
from chaos.faults.take_connections import TakeAll
from chaos.faults.use_up_files import UseUp

CODES: Mapping[type, Callable[[Any], FaultCode]] = MappingProxyType(
    {
        KillService: Kill,
        DeployRelease: Deploy,
        LeakFiles: Leak,
        ShipRelease: Ship,
        HangService: Hang,
        StarveService: Starve,
        UseUpFiles: UseUp,
        SpoilLink: Spoil,
        LoseName: Lose,
        FillDisk: Full,
        WriteLog: Write,
        Crowd: Come,
        Configure: Misconfigure,
        HoldLock: Lock,
        FillCache: Fill,
        Storm: RetryStorm,
        ExpireCredential: Expire,
        Surge: TooMany,
        HangOne: OneHangs,
        TakeConnections: TakeAll,
        HoardMemory: Hoard,
    }
)


def code_of(fault: Fault) -> FaultCode:
    """Return the injector that injects and reverts ``fault``."""
    return Together(fault, code_of) if isinstance(fault, Several) else CODES[type(fault)](fault)
