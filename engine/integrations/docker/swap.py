"""The process that puts a new container in the place of a stopped one.

The process outlives the actuator, so that a crash leaves no replica stopped or renamed.
"""

import asyncio
import os
import tempfile
from collections.abc import Awaitable, Callable

from engine.integrations.docker.state import ID_DIGITS, PROJECT, REPLACED_SUFFIX, DockerContainer
from engine.platforms import tools
from engine.platforms.action_context import ActionContext

_SWAP = """
old=$1 name=$2 temporary=$3 aside=$4 is_kept=$5
exec 3<>"$6" <"$6" 3>&-
read -r new || { docker rm "$temporary"; docker stop "$old"; docker start "$old"; exit 1; }
[ "$new" ] || exit 0
if docker rename "$old" "$aside" && docker rename "$new" "$name" && docker start "$new"; then
  if [ "$is_kept" ]; then docker update --restart=no "$old"; exit 0; fi
  docker rm --force "$old" || exit 3
else
  docker rm "$new"; docker rename "$old" "$name"
  if [ "$is_kept" ] || [ -z "$(docker ps --all --quiet --filter "name=$aside")" ]; then docker start "$old"
  else docker rm "$old"; fi
  exit 1
fi
"""
"""Waits for the ID of the new container. If the pipe closes instead, the old one is started again."""
_NOT_REMOVED = 3


async def swap(
    old: DockerContainer,
    name: str,
    prepare: Callable[[str], Awaitable[str]],
    timeout_s: float,
    context: ActionContext,
) -> str:
    """Start a new container under the name of ``old``. Return why that failed, or an empty string.

    ``prepare`` stops ``old``, creates a container with the given name and returns its ID, or an
    empty string to leave everything as it is. If it raises an error, ``old`` is started again.
    A plain container is kept. Compose would count a kept one as a replica, so that is removed.
    """
    is_kept = PROJECT not in old.labels
    # These have the form of Compose's temporary name, which uses the first digits of the ID.
    temporary = f"{old.id[-ID_DIGITS:]}_{name}"
    aside = f"{name}{REPLACED_SUFFIX}" if is_kept else f"{old.id[1 : ID_DIGITS + 1]}_{name}"
    with tempfile.TemporaryDirectory(dir=context.folder, prefix="swap-") as folder:
        os.mkfifo(path := f"{folder}/pipe")
        pipe = os.open(path, os.O_RDWR)
        argv = ("sh", "-c", _SWAP, "sh", old.id, name, temporary, aside, "yes" * is_kept, path)
        script = asyncio.create_task(tools.run(argv, timeout_s, context.begun))
        try:
            await asyncio.sleep(0)  # The script must run before the container is stopped.
            if not script.done():
                os.write(pipe, f"{await prepare(temporary)}\n".encode())
            result = await script
        except asyncio.CancelledError:
            script.cancel()
            raise
        finally:
            os.close(pipe)
            await asyncio.gather(script, return_exceptions=True)
    if result.code == _NOT_REMOVED:
        return f"{name} was replaced, but run `docker rm {aside}` before you deploy: {result.why}"
    return f"{name} was not replaced: {result.why}" if result.code else ""
