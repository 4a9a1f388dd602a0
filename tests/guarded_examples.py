"""One valid example of each guarded action, on the demo shop's payments service."""

from engine.core.codec import digest_of
from engine.core.types import (
    CloseIdleConnections,
    DrainReplica,
    FreeDiskSpace,
    GuardedAction,
    ObjectRef,
    ReloadService,
    RenewCertificate,
    RestartReplica,
    RevertChange,
    RunCommand,
    StartService,
    StopQuery,
)
from tests.cluster_harness import PAYMENTS, PROCESS_INSTANCE

ONE, TWO = digest_of("example", b"1"), digest_of("example", b"2")
REVERT = RevertChange(PAYMENTS, ONE, ONE, TWO)
STOP_QUERY = StopQuery(PAYMENTS, ObjectRef("session", "4242", started_ms=7))
CLOSE_IDLE = CloseIdleConnections(PAYMENTS, ObjectRef("client", "sha256:ab"), 40)
RESTART_REPLICA = RestartReplica(PAYMENTS, ObjectRef("replica", "web-2"), PROCESS_INSTANCE)
START = StartService(PAYMENTS, 7)
FREE_DISK = FreeDiskSpace(PAYMENTS, ObjectRef("mount", "/var"), "rotated-logs", ONE, 3 << 29)
RUN_COMMAND = RunCommand(PAYMENTS, "flag-off", ONE, has_undo=True)
EXAMPLES: tuple[GuardedAction, ...] = (
    REVERT,
    STOP_QUERY,
    CLOSE_IDLE,
    RESTART_REPLICA,
    DrainReplica(PAYMENTS, ObjectRef("replica", "web-2"), PROCESS_INSTANCE),
    START,
    FREE_DISK,
    ReloadService(PAYMENTS, PROCESS_INSTANCE, "ab12"),
    RenewCertificate(PAYMENTS, "ab12"),
    RUN_COMMAND,
)
