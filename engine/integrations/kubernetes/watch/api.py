"""Read-only access to a cluster's API through one ``kubectl proxy`` process.

``kubectl`` handles the kubeconfig, TLS and credential plugins, so reading uses the same account as
the commands that make changes. The proxy listens on a Unix socket in a private directory, under a
random path, and rejects writes and Secrets.
"""

import asyncio
import os
import resource
import secrets
import signal
import tempfile
from collections.abc import AsyncGenerator, Mapping
from contextlib import AbstractContextManager, asynccontextmanager, suppress
from typing import Any

import aiohttp
import msgspec

from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.priority import normal_priority_hook
from engine.core.process.reaping import reap
from engine.integrations.kubernetes.resources import Resource
from engine.integrations.kubernetes.watch.shared import SharedWorkers
from engine.observe.platforms import tools

RESPONSE_TIMEOUT_S = 15.0
HEARTBEAT_S = 10.0
"""Interval of a request that shows that the server responds. A silent watch does not show that."""
RESTART_DELAYS_S = (1.0, 2.0, 5.0, 10.0)
MAX_RESPONSE_BYTES = 64 << 20
MAX_ERROR_BYTES = 4_096
MAX_CONCURRENT_LISTS = 4
API_LIST_TTL_S = 20.0
"""How long the list of an API group's kinds is reused. A custom kind may be installed at any time."""
_REJECTED_PATHS = (
    r"/api/v1/(watch/)?(namespaces/[^/]+/)?secrets(/|$),"
    r"/api/v1/(namespaces/[^/]+/(pods|services)|nodes)/[^/]+/(exec|attach|portforward|proxy)(/|$)"
)
"""Whole paths, because a namespace or a pod may itself be named ``secrets`` or ``proxy``."""
_REJECTED_METHODS = "^(POST|PUT|PATCH|DELETE)$"


class ApiError(Exception):
    """A request to the API server failed. ``code`` is the HTTP status, or 0 if there is none."""

    def __init__(self, why: str, code: int = 0) -> None:
        line = "".join(it if it.isprintable() else " " for it in why.strip())
        super().__init__(line[: tools.MAX_REASON_CHARS])
        self.code = code


def status_error(status: Mapping[str, Any]) -> ApiError:
    """Return the error that a Kubernetes ``Status`` object describes."""
    code = status.get("code")
    why = status.get("message") or status.get("reason") or f"HTTP status {code}"
    return ApiError(str(why), code if isinstance(code, int) else 0)


class ClusterApi:
    """The connection to one cluster. It restarts its proxy when the server stops responding."""

    def __init__(self, kubectl: tuple[str, ...]) -> None:
        self.error = ""
        """Why the server cannot be reached now, or an empty string."""
        self._kubectl = kubectl
        self._prefix = f"/{secrets.token_hex(16)}"
        self._session: aiohttp.ClientSession | None = None
        self._bodies: set[aiohttp.StreamReader] = set()
        self._attempted = asyncio.Event()
        self._last_words = ""
        self._lists = asyncio.Semaphore(MAX_CONCURRENT_LISTS)
        self._served: dict[str, tuple[float, frozenset[str]]] = {}
        self._locating = asyncio.Lock()

    async def run(self) -> None:
        """Keep the proxy running until cancelled."""
        # Each watch and each followed log takes a file descriptor.
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        failures = 0
        while True:
            try:
                async with self._proxy() as ended:
                    while not ended.done():
                        await self._check_server()
                        self.error, failures = "", 0
                        self._attempted.set()
                        await asyncio.wait([ended], timeout=HEARTBEAT_S)
                self.error = self._last_words or "kubectl proxy exited"
            except ApiError as error:
                self.error = str(error)
            except OSError as error:
                self.error = f"kubectl cannot be run: {(error.strerror or str(error)).lower()}"
            self._attempted.set()
            await asyncio.sleep(RESTART_DELAYS_S[min(failures, len(RESTART_DELAYS_S) - 1)])
            failures += 1

    @asynccontextmanager
    async def _proxy(self) -> AsyncGenerator[asyncio.Task[None]]:
        """Start the proxy and a session to it. Yield a task that ends when the proxy exits."""
        with tempfile.TemporaryDirectory(prefix="kube-") as directory:
            socket = f"{directory}/api"
            process = await asyncio.create_subprocess_exec(
                *(*self._kubectl, "proxy", f"--unix-socket={socket}"),
                *(f"--api-prefix={self._prefix}/", f"--reject-methods={_REJECTED_METHODS}"),
                f"--reject-paths={_REJECTED_PATHS}",
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                cwd="/",
                env=tools.environment(),
                preexec_fn=normal_priority_hook(die_with_parent_hook(os.getpid())),
                start_new_session=True,
            )
            assert process.stdout is not None, "stdout is a pipe"
            assert process.stderr is not None, "stderr is a pipe"
            self._last_words = ""
            ended = asyncio.create_task(self._read_errors(process.stderr))
            try:
                await self._wait_until_listening(process.stdout, ended)
                connector = aiohttp.UnixConnector(socket, limit=0)
                timeout = aiohttp.ClientTimeout(total=None)
                async with aiohttp.ClientSession(connector=connector, timeout=timeout) as session:
                    self._session = session
                    yield ended
            finally:
                self._session = None
                # A closed session wakes no reader, so a watch would miss all changes for minutes.
                for body in self._bodies:
                    body.set_exception(aiohttp.ServerDisconnectedError())
                ended.cancel()
                # Kill the whole group, because kubectl may be a wrapper script.
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                await reap(process)

    async def _wait_until_listening(
        self, output: asyncio.StreamReader, ended: asyncio.Task[None]
    ) -> None:
        try:
            async with asyncio.timeout(RESPONSE_TIMEOUT_S):
                if not await output.read(MAX_ERROR_BYTES):
                    await ended
                    raise ApiError(self._last_words or "kubectl proxy exited")
        except TimeoutError:
            raise ApiError("kubectl proxy timed out at its start") from None

    async def _read_errors(self, errors: asyncio.StreamReader) -> None:
        """Keep the proxy's last message, the only place that has the cause of a connection failure."""
        while chunk := await errors.read(MAX_ERROR_BYTES):
            line = chunk.decode(errors="replace").strip().rpartition("\n")[2]
            if line and "context canceled" not in line:
                self._last_words = line.rpartition("proxying request: ")[2]

    async def _check_server(self) -> None:
        try:
            async with self._open("/version", {}):
                return
        except ApiError as error:
            if error.code in {0, 401} or error.code >= 500:
                raise

    @asynccontextmanager
    async def stream(
        self, path: str, query: Mapping[str, str]
    ) -> AsyncGenerator[aiohttp.StreamReader]:
        """Send a GET request and yield the response's body.

        Raises:
            ApiError: The request failed, or the connection broke while the body was read.
        """
        await self._attempted.wait()
        if self.error:
            raise ApiError(self.error)
        async with self._open(path, query) as body:
            yield body

    @asynccontextmanager
    async def _open(
        self, path: str, query: Mapping[str, str]
    ) -> AsyncGenerator[aiohttp.StreamReader]:
        if self._session is None or self._session.closed:
            raise ApiError(self._last_words or "kubectl proxy exited")
        url = f"http://localhost{self._prefix}{path}"
        try:
            async with asyncio.timeout(RESPONSE_TIMEOUT_S) as deadline:
                async with self._session.get(url, params=query, allow_redirects=False) as response:
                    if response.status != 200:
                        text = await response.content.read(MAX_ERROR_BYTES)
                        raise self._error_in(response.status, text)
                    deadline.reschedule(None)
                    self._bodies.add(response.content)
                    try:
                        yield response.content
                    finally:
                        self._bodies.discard(response.content)
        except TimeoutError:
            raise ApiError("the request timed out") from None
        except aiohttp.ClientError:
            # The client's message is not shown, because it contains the random path.
            raise ApiError(self._last_words or "the connection was reset by the server") from None

    def _error_in(self, code: int, text: bytes) -> ApiError:
        with suppress(msgspec.DecodeError, RecursionError, UnicodeDecodeError):
            return status_error({**msgspec.json.decode(text, type=dict[str, Any]), "code": code})
        why = text.decode(errors="replace").strip() or self._last_words
        return ApiError(why or f"unable to connect: HTTP status {code}", code)

    async def get(self, path: str, query: Mapping[str, str]) -> dict[str, Any]:
        """Send a GET request and return the JSON object in the response.

        Raises:
            ApiError: The request failed, or the response is too large or invalid.
        """
        data = bytearray()
        async with (
            self._lists,
            self.stream(path, query) as body,
            asyncio.timeout(4 * RESPONSE_TIMEOUT_S),
        ):
            async for chunk in body.iter_any():
                data += chunk
                if len(data) > MAX_RESPONSE_BYTES:
                    raise ApiError(f"the response exceeds {MAX_RESPONSE_BYTES >> 20} MiB")
        try:
            return msgspec.json.decode(data, type=dict[str, Any])
        except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
            raise ApiError(f"cannot parse the response: {error}") from None

    async def locate(self, kind: Resource) -> str:
        """Return the path of the API that serves ``kind``, or an empty string if the cluster has none.

        Raises:
            ApiError: The server's list of kinds cannot be read.
        """
        async with self._locating:
            for path in map(kind.api_path, kind.versions):
                if kind.plural in await self._kinds_at(path):
                    return path
        return ""

    async def _kinds_at(self, path: str) -> frozenset[str]:
        now_s = asyncio.get_running_loop().time()
        if path not in self._served or now_s - self._served[path][0] >= API_LIST_TTL_S:
            try:
                listed = (await self.get(path, {})).get("resources") or ()
            except ApiError as error:
                if error.code != 404:
                    raise
                listed = ()
            self._served[path] = now_s, frozenset(it["name"] for it in listed)
        return self._served[path][1]


_CLUSTERS = SharedWorkers[ClusterApi]()


def cluster_api(kubectl: tuple[str, ...]) -> AbstractContextManager[ClusterApi]:
    """Return this process's connection to the cluster that the command ``kubectl`` selects."""
    return _CLUSTERS.use(kubectl, lambda: ClusterApi(kubectl))
