"""Restart of supervisord programs, and rollback through a release symlink."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from xmlrpc.client import Fault

from engine.core.io.files import repoint_link
from engine.core.types import Action, RestartService
from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.supervisord.client import call_supervisord
from engine.integrations.supervisord.leftovers import end_leftovers
from engine.integrations.supervisord.read import names_of
from engine.observe.platforms.action_context import ActionContext, PastInstance
from engine.observe.platforms.release_links import release_target
from engine.observe.platforms.tools import ActionRefusedError

ALREADY_STARTED = 60
NOT_RUNNING = 70
POLL_INTERVAL_S = 0.1
TO_STOP_S, TO_START_S = 60, 10
"""Fallbacks for ``stopwaitsecs`` and ``startsecs``, which old versions of supervisord do not report."""
SPARE_S = 5.0


async def change(binding: Supervisord, action: Action, effect: ActionContext) -> str:
    """Execute ``action``. Return the failure reason, or an empty string on success.

    Raises:
        ActionRefusedError: The action needs a release that the program does not have.
        StateUnavailableError: supervisord does not respond.
    """
    if isinstance(action, RestartService):
        effect.begin()
        return await restart(binding, effect.runs)
    if not binding.release_link:
        raise ActionRefusedError("supervisord does not support rollbacks without a release_link")
    link = Path(binding.release_link)
    target = release_target(link, action.to_release)
    await call_supervisord(binding, "getAllProcessInfo")  # Without a restart, the link must stay.
    effect.begin()
    try:
        repoint_link(link, target)
    except OSError as error:
        return f"{link} cannot be changed: {(error.strerror or str(error)).lower()}"
    return await restart(binding, effect.runs)


async def activate(
    binding: Supervisord,
    action: RestartService,
    effect: ActionContext,
    *,
    has_definition: bool,
    reloads: bool,
) -> str:
    """Make a program use restored files. Return the failure reason, or an empty string."""
    assert not reloads, "supervisord cannot reload a program"
    return await (
        update(binding, effect.runs) if has_definition else change(binding, action, effect)
    )


async def restart(binding: Supervisord, runs: Sequence[PastInstance] = ()) -> str:
    """Stop and start the program. Return the failure reason, or an empty string on success.

    It is not an error if either step has already happened. supervisord kills a process that does
    not stop, but not its children. So the children left by the program's earlier processes are
    killed before the start.

    Raises:
        StateUnavailableError: supervisord does not respond.
    """
    to_stop_s, to_start_s = await _program_timeouts(binding)
    try:
        await call_supervisord(binding, "stopProcess", binding.program, False)
    except Fault as error:
        if error.faultCode != NOT_RUNNING:
            return f"supervisord could not stop the program: {error.faultString}"
    with suppress(Fault):
        # A suspended process handles the stop signal only after SIGCONT. systemd does the same.
        await call_supervisord(binding, "signalProcess", binding.program, "CONT")
    try:
        async with asyncio.timeout(to_stop_s + SPARE_S):
            await _until_gone(binding)
    except TimeoutError:
        return "supervisord could not stop the program in time"
    left_over = await end_leftovers(runs)
    try:
        await call_supervisord(
            binding, "startProcess", binding.program, timeout_s=to_start_s + SPARE_S
        )
    except Fault as error:
        if error.faultCode != ALREADY_STARTED:
            return left_over or f"supervisord could not start the program: {error.faultString}"
    return left_over


async def update(binding: Supervisord, runs: Sequence[PastInstance] = ()) -> str:
    """Restart a program with the definition that is now in its file, as ``supervisorctl update`` does.

    Other programs' changed definitions are not loaded. Return the failure reason, or an empty string.

    Raises:
        StateUnavailableError: supervisord does not respond.
    """
    group = binding.program.partition(":")[0]
    to_stop_s, _ = await _program_timeouts(binding)
    try:
        ((added, changed, _removed),) = await call_supervisord(binding, "reloadConfig")
        if group not in (*added, *changed):
            return await restart(binding, runs)
        if group in changed:
            await call_supervisord(
                binding, "stopProcessGroup", group, timeout_s=to_stop_s + SPARE_S
            )
            await call_supervisord(binding, "removeProcessGroup", group)
        left_over = await end_leftovers(runs)
        await call_supervisord(binding, "addProcessGroup", group)
    except Fault as error:
        return f"supervisord could not load the program's definition (error {error.faultCode})"
    with suppress(Fault):  # With autostart, the program is starting already.
        await call_supervisord(binding, "startProcess", binding.program, False)
    return left_over


async def _until_gone(binding: Supervisord) -> None:
    while True:
        info = await call_supervisord(binding, "getProcessInfo", binding.program)
        if not info["pid"] and info["statename"] != "STOPPING":
            return
        await asyncio.sleep(POLL_INTERVAL_S)


async def _program_timeouts(binding: Supervisord) -> tuple[int, int]:
    """Return the program's ``stopwaitsecs`` and ``startsecs``."""
    try:
        programs = await call_supervisord(binding, "getAllConfigInfo")
    except Fault:
        programs = []
    for it in programs:
        if binding.program in names_of(it):
            return it.get("stopwaitsecs", TO_STOP_S), it.get("startsecs", TO_START_S)
    return TO_STOP_S, TO_START_S
