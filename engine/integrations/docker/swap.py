"""The process that puts a new container in the place of a stopped one.

The process outlives the actuator, so that a crash leaves no replica stopped or renamed.
"""

import asyncio
import os
import tempfile
from collections.abc import Awaitable, Callable, Iterable
from typing import NamedTuple

from engine.integrations.docker.images import copy_name
from engine.integrations.docker.state import ID_DIGITS, PROJECT, REPLACED_SUFFIX, DockerContainer
from engine.integrations.docker.stops import shows_other_stop
from engine.integrations.docker.writable_layer import COPY_TIMEOUT_S
from engine.observe.host import clock
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext

_SWAP = """
old=$1 name=$2 temporary=$3 aside=$4 is_kept=$5 copy=$7 copy_s=$8 started=$9
exists() { docker container inspect "$1" >/dev/null 2>&1; }
exec 3<>"$6" <"$6" 3>&-
if ! read -r new is_unsaved; then
  docker rm "$temporary"
  case $(docker container inspect --format '{{.RestartCount}} {{json .State.StartedAt}}' "$old") in
    "0 "?"$started"?) ;;
    "0 "*) exit 1 ;;
  esac
  docker stop "$old"
  exists "$(printf %.12s "$old")_$name" || docker start "$old"
  exit 1
fi
[ "$new" ] || exit 0
if [ "$is_unsaved" ]; then
  if docker start "$new"; then
    timeout "$copy_s" docker commit "$old" "$copy" && is_unsaved= && exists "$new" && docker rm "$old"
    [ "$is_unsaved" ] && ! exists "$old" && exit 6
    exists "$new" || exit 5
    if exists "$old"; then docker update --restart=no "$old"; exit 4; fi
    docker rename "$new" "$name"; exit 0
  fi
elif docker rename "$old" "$aside" && docker rename "$new" "$name" && docker start "$new"; then
  if [ "$is_kept" ]; then docker update --restart=no "$old"; exit 0; fi
  docker rm --force "$old" || exit 3
  exit 0
fi
docker rm "$new" || docker rename "$new" "$temporary"
[ "$is_unsaved" ] || docker rename "$old" "$name"
case $(docker container inspect --format '{{.Name}} {{.Id}}' "$name") in
  *" $old" | *" $new") ;;
  "/$name "* | "$name "*) [ "$is_kept" ] || { docker rm "$old"; exit 1; } ;;
esac
docker start "$old"
exit 1
"""
"""Waits for the ID of the new container. If the pipe closes instead, the old one is started again,
unless somebody has started it meanwhile or Compose has created its replacement.

An unsaved container keeps its name until it is committed. Compose removes a surplus container while
it recreates the other one, and a running container would release the name too late.
"""
_NOT_REMOVED, _NOT_SAVED, _DEPLOYED, _LOST = 3, 4, 5, 6

EVENTS_TIMEOUT_S = 10.0
DEFAULT_STOP_TIMEOUT_S = 10
_EVENT_FORMAT = '{{.ID}} {{.Action}} {{.TimeNano}} {{index .Actor.Attributes "signal"}}'


class StopWatch:
    """Compares Docker's events since its creation with the undo's own stops."""

    def __init__(self) -> None:
        self._since_s = clock.time_s()
        self._timeouts_s: dict[str, int] = {}

    def note_own(self, container: DockerContainer) -> None:
        """Take note that the undo is about to stop ``container``."""
        timeout_s = container.config.stop_timeout
        self._timeouts_s[container.id] = DEFAULT_STOP_TIMEOUT_S if timeout_s is None else timeout_s

    async def has_other_stop(self, ids: Iterable[str]) -> bool:
        """Check whether somebody else has stopped or killed one of the containers."""
        span = (f"--since={self._since_s:.3f}", f"--until={clock.time_s():.3f}")
        filters = (f"--filter=container={each}" for each in sorted(ids))
        argv = ("docker", "events", *span, *filters, f"--format={_EVENT_FORMAT}")
        return shows_other_stop((await tools.run(argv, EVENTS_TIMEOUT_S)).output, self._timeouts_s)


class Successor(NamedTuple):
    """A created container. An empty ID means that nothing is to be replaced."""

    id: str = ""
    needs_commit: bool = False
    """Whether the files of the old container are still unsaved."""


class SwapResult(NamedTuple):
    """Why a container was not replaced, or what the user must do although it was."""

    failure: str = ""
    leftover: str = ""


async def swap(
    old: DockerContainer,
    name: str,
    prepare: Callable[[str], Awaitable[Successor]],
    timeout_s: float,
    context: ActionContext,
) -> SwapResult:
    """Start a new container under the name of ``old``.

    ``prepare`` stops ``old``, creates a container with the given name and returns it. If it raises
    an error, ``old`` is started again.
    A plain container is kept. Compose would count a kept one as a replica, so that is removed.
    """
    is_kept = PROJECT not in old.labels
    # These have the form of Compose's temporary name, which uses the first digits of the ID.
    temporary = f"{old.id[-ID_DIGITS:]}_{name}"
    aside = f"{name}{REPLACED_SUFFIX}" if is_kept else f"{old.id[1 : ID_DIGITS + 1]}_{name}"
    with tempfile.TemporaryDirectory(dir=context.directory, prefix="swap-") as directory:
        os.mkfifo(path := f"{directory}/pipe")
        pipe = os.open(path, os.O_RDWR)
        argv = ("sh", "-c", _SWAP, "sh", old.id, name, temporary, aside, "yes" * is_kept, path)
        commit = (copy_name(name, old.id), f"{COPY_TIMEOUT_S:.0f}")
        script = asyncio.create_task(
            tools.run((*argv, *commit, old.state.started_at), timeout_s, context.begun)
        )
        try:
            await asyncio.sleep(0)  # The script must run before the container is stopped.
            if not script.done():
                new = await prepare(temporary)
                os.write(pipe, f"{new.id} {'yes' * new.needs_commit}\n".encode())
            result = await script
        except asyncio.CancelledError:
            script.cancel()
            raise
        finally:
            os.close(pipe)
            await asyncio.gather(script, return_exceptions=True)
    if result.code == _NOT_REMOVED:
        return SwapResult(
            leftover=f"{name} was replaced, but run `docker rm {aside}` before you deploy: {result.why}"
        )
    if result.code == _NOT_SAVED:
        return SwapResult(
            leftover=f"{name} was replaced, but the old container was kept: {result.why}. "
            "Before you deploy, copy the files that you need and run "
            f"`docker rm {old.id[:ID_DIGITS]} && docker rename {temporary} {name}`"
        )
    if result.code == _LOST:
        lost = "The old container was removed before the files outside its volumes were saved"
        return SwapResult(f"{deployed_meanwhile(name).failure}. {lost}")
    if result.code == _DEPLOYED:
        return deployed_meanwhile(name)
    return SwapResult(f"{name} was not replaced: {result.why}" if result.code else "")


def deployed_meanwhile(name: str) -> SwapResult:
    """Return the result of a replacement that a deployment has interrupted."""
    return SwapResult(f"somebody deployed {name} meanwhile, so the undo stopped")
