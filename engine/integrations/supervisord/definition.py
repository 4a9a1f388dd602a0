"""Shows whether a program is still defined."""

from collections.abc import Iterable

from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.supervisord.client import call_supervisord
from engine.observe.platforms.definitions import Definition, DefinitionQueries


async def _is_undefined(binding: Supervisord, _was: Definition, _others: Iterable[object]) -> bool:
    programs = await call_supervisord(binding, "getAllProcessInfo")
    return all(
        binding.program not in (it["name"], f"{it['group']}:{it['name']}") for it in programs
    )


DEFINITION = DefinitionQueries(_is_undefined)
