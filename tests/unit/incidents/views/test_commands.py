"""A plan is shown with the command that a person would type, and nobody can slip another one in."""

import pytest

from engine.core.types import Adjust, EndSession, FlushCache, Generation, Knob, ServiceName
from engine.incidents.views.commands import typed_by_hand

POSTGRES, REDIS = ServiceName("postgres"), ServiceName("redis")


@pytest.mark.parametrize(
    ("action", "typed"),
    [
        (EndSession(POSTGRES, "7053", 1), "psql -c 'select pg_terminate_backend(7053)'"),
        (Adjust(REDIS, Knob.CACHE_MB, "64", "128"), "redis-cli config set maxmemory 128mb"),
        (FlushCache(REDIS, Generation(1, 2, "6.2")), "redis-cli flushall"),
        (Adjust(REDIS, Knob.CACHE_MB, "64", "1; reboot"), ""),
        (EndSession(POSTGRES, "1) or pg_reload_conf(", 1), ""),
        (Adjust(ServiceName("cart"), Knob.SETTINGS, "r2", "r1"), ""),
    ],
)
def test_what_somebody_else_wrote_gets_into_no_command(
    action: Adjust | EndSession | FlushCache, typed: str
) -> None:
    assert typed_by_hand(action) == typed
