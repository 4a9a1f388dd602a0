"""The list-and-watch loop for one kind of object.

See https://kubernetes.io/docs/reference/using-api/api-concepts/#efficient-detection-of-changes.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from typing import Any

import aiohttp
import msgspec

from engine.core.process.until import run_until_event
from engine.integrations.kubernetes.object_store import ObjectStore, StoreFullError
from engine.integrations.kubernetes.resources import Resource
from engine.integrations.kubernetes.watch.api import (
    RESPONSE_TIMEOUT_S,
    ApiError,
    ClusterApi,
    status_error,
)

PAGE_SIZE = 250
WATCH_S = 240
"""The server ends each watch after one to two times this long, and is then asked for the next."""
MIN_WATCH_INTERVAL_S = 1.0
RETRY_DELAYS_S = (1.0, 2.0, 5.0, 10.0)
RECHECK_S = 30.0
"""Interval of the attempts to read a kind that is forbidden, too large or not installed."""
POLL_S = 60.0
"""Interval of the lists of a kind that the account may list but not watch."""
MAX_EVENT_BYTES = 8 << 20
"""Maximum size of one watch event. Kubernetes limits an object to about 1.5 MiB."""
FORBIDDEN, GONE = 403, 410
_NOT_READ = "the first response has not arrived yet"
_INVALID = (msgspec.DecodeError, RecursionError, AttributeError, KeyError, TypeError, ValueError)


class _WatchEvent(msgspec.Struct):
    type: str
    object: dict[str, Any]


class WatchedCollection:
    """A current copy of the objects of one kind in one namespace, or in the whole cluster."""

    def __init__(self, api: ClusterApi, resource: Resource, namespace: str = "") -> None:
        self.resource = resource
        self.store = ObjectStore(resource.kind)
        self.changes = 0
        """A number that grows whenever the objects or their visibility change."""
        self.on_change: Callable[[Resource], None] = lambda _: None
        self.is_forbidden = False
        self.is_polled = False
        """Whether the account may list this kind but not watch it."""
        self._api = api
        self._scope = f"/namespaces/{namespace}" if namespace else ""
        self._query = {"fieldSelector": resource.field_selector} if resource.field_selector else {}
        self._error = _NOT_READ
        self._failures = 0
        self._listed_s = self._watch_refused_s = float("-inf")
        self._list_again = asyncio.Event()
        self._listed = asyncio.Event()

    @property
    def error(self) -> str:
        """Why the copy is not current, or an empty string if it is."""
        return self._api.error or self._error

    @property
    def has_failed(self) -> bool:
        """Whether the latest request for this kind failed."""
        return self._error not in {"", _NOT_READ}

    async def wait_until_read(self, max_age_s: float = float("inf")) -> None:
        """Wait for the first list. List again if the kind is polled and its copy is too old."""
        age_s = asyncio.get_running_loop().time() - self._listed_s
        if self.is_polled and age_s >= max_age_s:
            self.list_again()
        if not self._listed.is_set():
            try:
                async with asyncio.timeout(2 * RESPONSE_TIMEOUT_S):
                    while not self._listed.is_set():
                        await self._listed.wait()
            except TimeoutError:
                self._report("the request timed out")

    def list_again(self) -> None:
        """Start a new list, so that the copy includes every change made before this call."""
        # The new event tells this list from one that is already under way.
        self._listed.set()
        self._listed = asyncio.Event()
        self._list_again.set()

    async def run(self) -> None:
        """Keep the copy current until cancelled."""
        try:
            while True:
                await run_until_event(self._list_again, self._follow(self._listed))
        finally:
            self._error = "the watch has stopped"

    async def _follow(self, listed: asyncio.Event) -> None:
        while True:
            try:
                delay_s = await self._list_and_watch(listed)
            except StoreFullError as error:
                self._report(f"there are too many {self.resource.plural}: {error}", clear=True)
                delay_s = POLL_S
            except ApiError as error:
                delay_s = self._fail(error)
            except _INVALID as error:
                delay_s = self._fail(ApiError(f"cannot parse the response: {error!r}"))
            listed.set()
            await asyncio.sleep(delay_s)

    def _fail(self, error: ApiError) -> float:
        """Record a failed request, and return how long to wait before the next list."""
        self.is_forbidden = error.code == FORBIDDEN
        self._report(str(error), clear=self.is_forbidden)
        self._failures += 1
        delay_s = RETRY_DELAYS_S[min(self._failures, len(RETRY_DELAYS_S)) - 1]
        return RECHECK_S if self.is_forbidden else delay_s

    def _report(self, error: str, *, clear: bool = False) -> None:
        if clear:
            self.store = ObjectStore(self.resource.kind)
        if error != self._error:
            self._error = error
            self._note_change()

    def _note_change(self) -> None:
        self.changes += 1
        self.on_change(self.resource)

    async def _list_and_watch(self, listed: asyncio.Event) -> float:
        """List the objects and follow their changes. Return how long to wait before the next list."""
        clock = asyncio.get_running_loop().time
        group = await self._api.locate(self.resource)
        path = f"{group}{self._scope}/{self.resource.plural}"
        store, version = await self._list(path) if group else (ObjectStore(self.resource.kind), "")
        is_different, self.store = store.objects != self.store.objects, store
        self._listed_s, self.is_forbidden = clock(), False
        self._report("")
        if is_different:
            self._note_change()
        listed.set()
        if not group:
            return RECHECK_S
        if clock() - self._watch_refused_s < POLL_S:
            return POLL_S
        try:
            while True:
                next_s = clock() + MIN_WATCH_INTERVAL_S
                version = await self._watch(path, version)
                await asyncio.sleep(next_s - clock())
        except ApiError as error:
            if error.code == GONE:  # The server no longer has the changes since this version.
                return self._listed_s + MIN_WATCH_INTERVAL_S - clock()
            if error.code != FORBIDDEN:
                raise
        self.is_polled, self._watch_refused_s = True, clock()
        return self._listed_s + POLL_S - clock()

    async def _list(self, path: str) -> tuple[ObjectStore, str]:
        """Return all objects, and the resource version from which to watch them."""
        try:
            return await self._list_pages(path, {**self._query, "limit": str(PAGE_SIZE)})
        except ApiError as error:
            if error.code != GONE:
                raise
        return await self._list_pages(path, self._query)  # The token for a later page expired.

    async def _list_pages(self, path: str, query: dict[str, str]) -> tuple[ObjectStore, str]:
        store = ObjectStore(self.resource.kind)
        while True:
            page = await self._api.get(path, query)
            for it in page["items"] or ():
                store.put(it)
            token = page["metadata"].get("continue")
            if not token:
                return store, str(page["metadata"]["resourceVersion"])
            query = {**query, "continue": token}

    async def _watch(self, path: str, version: str) -> str:
        """Apply the changes after ``version`` until the watch ends. Return the last version seen."""
        lasts_s = random.randint(WATCH_S, 2 * WATCH_S)
        query = self._query | {"watch": "true", "allowWatchBookmarks": "true"}
        query |= {"resourceVersion": version, "timeoutSeconds": str(lasts_s)}
        async with self._api.stream(path, query) as body:
            self.is_polled = False
            # A broken watch is resumed. If the server is down, the next request fails.
            with suppress(aiohttp.ClientError, TimeoutError):
                async with asyncio.timeout(lasts_s + RESPONSE_TIMEOUT_S):
                    async for line in _lines(body):
                        version = self._apply(msgspec.json.decode(line, type=_WatchEvent))
        self._failures = 0
        return version

    def _apply(self, event: _WatchEvent) -> str:
        if event.type == "ERROR":
            raise status_error(event.object)
        metadata = event.object["metadata"]
        if event.type == "DELETED":
            self.store.remove(metadata["name"])
        elif event.type != "BOOKMARK":
            self.store.put(event.object)
        if event.type != "BOOKMARK":
            self._note_change()
        return str(metadata["resourceVersion"])


async def _lines(body: aiohttp.StreamReader) -> AsyncIterator[bytes]:
    rest = b""
    async for chunk in body.iter_any():
        *lines, rest = (rest + chunk).split(b"\n")
        if len(rest) > MAX_EVENT_BYTES:
            raise ApiError(f"a watch event exceeds {MAX_EVENT_BYTES >> 20} MiB")
        for line in filter(bytes.strip, lines):
            yield line
