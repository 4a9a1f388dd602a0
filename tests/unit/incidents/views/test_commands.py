"""A plan is shown with its manual command, which is safe from command injection."""

import pytest

from engine.core.types import (
    EndSession,
    FlushCache,
    InstanceId,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from engine.reports.incidents.views.commands import manual_command

POSTGRES, REDIS = ServiceName("postgres"), ServiceName("redis")


@pytest.mark.parametrize(
    ("action", "typed"),
    [
        (EndSession(POSTGRES, "7053", 1), "psql -c 'select pg_terminate_backend(7053)'"),
        (
            SetParameter(REDIS, RuntimeParameterKind.CACHE_MB, "64", "128"),
            "redis-cli config set maxmemory 128mb",
        ),
        (FlushCache(REDIS, InstanceId(1, 2, "6.2")), "redis-cli flushall"),
        (SetParameter(REDIS, RuntimeParameterKind.CACHE_MB, "64", "1; reboot"), ""),
        (EndSession(POSTGRES, "1) or pg_reload_conf(", 1), ""),
        (SetParameter(ServiceName("cart"), RuntimeParameterKind.SETTINGS, "r2", "r1"), ""),
    ],
)
def test_external_text_never_gets_into_a_command(
    action: SetParameter | EndSession | FlushCache, typed: str
) -> None:
    assert manual_command(action) == typed
