"""Shows whether a unit is still defined."""

from collections.abc import Iterable

from engine.integrations.systemd.binding import Systemd
from engine.observe.platforms import tools
from engine.observe.platforms.definitions import Definition, DefinitionQueries, query_output


async def _read(binding: Systemd) -> Definition:
    return Definition(is_transient="Transient=yes" in await _unit_properties(binding))


async def _is_undefined(binding: Systemd, _was: Definition, _others: Iterable[object]) -> bool:
    shown = await _unit_properties(binding)
    has_ended = not shown.isdisjoint({"ActiveState=inactive", "ActiveState=failed"})
    return has_ended and "LoadState=not-found" in shown


async def _unit_properties(binding: Systemd) -> set[str]:
    wanted = "--property=LoadState,ActiveState,Transient"
    argv = (*binding.systemctl, "show", wanted, binding.unit)
    # Only ``tools`` runs the command as the unit's owner.
    return set((await (tools.tool_stdout(argv) if binding.owner else query_output(*argv))).split())


DEFINITION = DefinitionQueries(_is_undefined, _read)
