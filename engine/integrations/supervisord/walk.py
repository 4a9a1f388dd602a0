"""supervisord's answers to a walk."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from xmlrpc.client import Fault

from msgspec.structs import replace

from engine.integrations.supervisord.binding import Supervisord
from engine.observe.host.readings import NotRecordedError, reading
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.platforms import WalkPlatform
from engine.observe.walk.repairs import Repair

_BINDING = ("socket", "program", "username", "password_file")


class SupervisordWalk(WalkPlatform):
    """States how a program is started. Its output is in log files, which the walk reads itself."""

    @classmethod
    def describe(cls, service: WalkedService, resource: Mapping[str, str]) -> WalkedService:
        is_own = resource.get("type") == "supervisord"
        return replace(service, resource=resource) if is_own else service

    def owns(self, service: WalkedService) -> bool:
        return service.resource.get("type") == "supervisord"

    def definition(self, service: WalkedService) -> str:
        with suppress(NotRecordedError):
            return "" if service.is_running else _read_command(_binding_of(service))
        return ""

    def start_repair(self, service: WalkedService, socket: str) -> Repair:
        return Repair() if socket else Repair(_binding_of(service).start_line)


def _binding_of(service: WalkedService) -> Supervisord:
    socket, program, username, password_file = (service.resource.get(it, "") for it in _BINDING)
    return Supervisord(socket, program, username, password_file)


@reading("supervisord.command", key=lambda it: it.identity, is_optional=True)
def _read_command(binding: Supervisord, /) -> str:
    """Return a program's command, or "" if supervisord does not state it."""
    # aiohttp takes a third of a second to import, so import it only when needed.
    from engine.integrations.supervisord.client import call_supervisord

    with suppress(Fault, StateUnavailableError):
        for it in asyncio.run(call_supervisord(binding, "getAllConfigInfo")):
            if binding.program in (it.get("name"), f"{it.get('group')}:{it.get('name')}"):
                return str(it.get("command", ""))
    return ""


WALK = SupervisordWalk
