"""Follows pod logs through the cluster's shared connection, which needs no process for each log."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from urllib.parse import quote

import msgspec

from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.state import Pod
from engine.integrations.kubernetes.log_selection import started_containers
from engine.integrations.kubernetes.logs import rfc3339
from engine.integrations.kubernetes.watch.api import ApiError, ClusterApi
from engine.integrations.kubernetes.watch.namespace import namespace_cache

MAX_QUEUED_CHUNKS = 16
MAX_LINE_BYTES = 64 << 10
"""A longer line is passed on in pieces."""


class PodLog:
    """The merged lines of a pod's containers."""

    def __init__(self) -> None:
        self._chunks: asyncio.Queue[bytes | OSError] = asyncio.Queue(MAX_QUEUED_CHUNKS)

    async def read(self, _max_bytes: int, /) -> bytes:
        """Return the next complete lines, or empty bytes at the end of the log.

        Raises:
            OSError: The cluster rejected a request, or the connection broke.
        """
        chunk = await self._chunks.get()
        if isinstance(chunk, OSError):
            raise chunk
        return chunk

    async def follow(
        self, api: ClusterApi, path: str, since_s: int, containers: dict[str, bool]
    ) -> None:
        """Read the logs of ``containers``, each given with whether it is running.

        The log ends when a running container exits, so that the caller opens its next instance.
        """
        start = {"sinceTime": rfc3339(since_s)} if since_s else {"tailLines": "0"}
        tasks = {
            asyncio.create_task(self._copy(api, path, {**start, "container": name})): is_running
            for name, is_running in containers.items()
        }
        try:
            if running := [task for task, is_running in tasks.items() if is_running]:
                await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
            elif tasks:
                await asyncio.wait(tasks)
            errors = [it.result() for it in tasks if it.done() and it.result()]
            await self._chunks.put(OSError(errors[0]) if errors else b"")
        finally:
            for task in tasks:
                task.cancel()

    async def _copy(self, api: ClusterApi, path: str, query: dict[str, str]) -> str:
        """Queue one container's lines. Return why that failed, or an empty string."""
        rest = b""
        try:
            async with api.stream(path, {**query, "follow": "true"}) as body:
                async for chunk in body.iter_any():
                    lines, end, rest = (rest + chunk).rpartition(b"\n")
                    if end:
                        await self._chunks.put(lines + end)
                    if len(rest) > MAX_LINE_BYTES:
                        await self._chunks.put(rest + b"\n")
                        rest = b""
        except ApiError as error:
            return str(error)
        if rest:
            await self._chunks.put(rest + b"\n")
        return ""


def pod_log_opener(
    binding: Kubernetes, chosen: Callable[[], str]
) -> Callable[[int], AbstractAsyncContextManager[PodLog]]:
    """Return a function that opens a workload's log from a Unix time, where 0 means now.

    ``chosen`` returns the name of the pod, optionally followed by that of one container.
    """

    @asynccontextmanager
    async def opened(since_s: int) -> AsyncGenerator[PodLog]:
        name, _, only = chosen().partition(" ")
        with namespace_cache(binding) as cache:
            data = cache.collections["pods"].store.objects.get(name)
            started = started_containers(msgspec.json.decode(data, type=Pod)) if data else []
            containers = {
                it.name: it.state.running is not None for it in started if only in {"", it.name}
            }
            path = f"/api/v1/namespaces/{binding.namespace}/pods/{quote(name, safe='')}/log"
            log = PodLog()
            following = asyncio.create_task(log.follow(cache.api, path, since_s, containers))
            try:
                yield log
            finally:
                following.cancel()

    return opened
