"""Shows whether a PM2 application is still defined."""

from collections.abc import Iterable

from engine.integrations.pm2.binding import Pm2
from engine.integrations.pm2.client import daemon_started_ns
from engine.integrations.pm2.find import is_deleted
from engine.observe.platforms.definitions import Definition, DefinitionQueries


async def _read(binding: Pm2) -> Definition:
    return Definition(daemon_ns=daemon_started_ns(binding.home))


async def _is_undefined(binding: Pm2, was: Definition, _others: Iterable[object]) -> bool:
    return await is_deleted(binding, was.daemon_ns)


DEFINITION = DefinitionQueries(_is_undefined, _read)
