"""The process of one shop service: ``python -m chaos.fleet.service --name cart …``."""

import argparse
import asyncio
import os
import random
import secrets
import signal
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

from aiohttp import web
from aiohttp.typedefs import Middleware

from chaos.fleet.admission import AdmissionControl, RequestShed
from chaos.fleet.calls import REQUEST_ID, CallDeclined, CallFailed, ShopServiceClient
from chaos.fleet.export import export_spans
from chaos.fleet.exposition import CONTENT_TYPE, Histogram, format_page, format_sample
from chaos.fleet.hosts_file import ShopHostsFile, hosts_path
from chaos.fleet.releases import ReleaseHook, release_hook
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.settings_reload import ShopSettingsReloader
from chaos.fleet.shop.stage import REQUEST_ID_KEY, ShopServiceHost
from chaos.fleet.spans import TRACEPARENT, ShopSpanRecorder, current_span
from chaos.fleet.wiring import LOOPBACK, read_wiring, wiring_path
from engine.core.codec import Malformed
from engine.core.paths import INGEST_ENDPOINT_FILE_NAME

CALL_TIMEOUT_S = {"gateway": 2.5, "orders": 1.0}
"""The outer timeout exceeds the two inner ones combined, so that the innermost failure is reported."""
DRAIN_S = 2.0
"""Time that in-flight requests get to finish when the service is stopped."""


class ShopServiceMetrics:
    """The request metrics that a service reports about itself."""

    def __init__(self, service: str, release: str) -> None:
        """Start the metrics for one process instance of ``service``."""
        self._info = {"service": service, "release": release}
        self._started = time.time()
        self._latency = Histogram()
        self._at_work = 0
        self._since = self._busy = 0.0
        self._requests = 0
        self._errors = 0

    def begin(self) -> None:
        """Record the start of a request."""
        self._work(1)

    def _work(self, more: int) -> None:
        now = time.monotonic()
        self._busy += now - self._since if self._at_work else 0.0
        self._since = now
        self._at_work += more

    def count(self, status: int, seconds: float) -> None:
        """Record a completed request."""
        self._work(-1)
        self._requests += 1
        self._errors += status >= 500
        self._latency.observe(seconds)

    def page(self) -> str:
        """Return the metrics as Prometheus text."""
        latency, busy = "service_latency_seconds", "service_busy_seconds_total"
        self._work(0)
        return format_page(
            (
                ("service_info", "gauge", [format_sample("service_info", self._info, 1)]),
                (
                    "process_start_time_seconds",
                    "gauge",
                    [format_sample("process_start_time_seconds", {}, round(self._started, 3))],
                ),
                (
                    "service_requests_total",
                    "counter",
                    [format_sample("service_requests_total", {}, self._requests)],
                ),
                (
                    "service_errors_total",
                    "counter",
                    [format_sample("service_errors_total", {}, self._errors)],
                ),
                (busy, "counter", [format_sample(busy, {}, round(self._busy, 3))]),
                (latency, "histogram", self._latency.lines(latency, {})),
            )
        )


Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


UNMEASURED_PATHS = ("/health", "/metrics", "/tuned/")
"""Path prefixes of internal endpoints, which are left out of the metrics."""


def request_middleware(
    meter: ShopServiceMetrics,
    spans: ShopSpanRecorder,
    log: ShopServiceLog,
    step: ReleaseHook,
    gate: AdmissionControl | None = None,
) -> Middleware:
    """Return the middleware that wraps each customer request to a shop service.

    It applies load shedding, runs the release's simulated behaviour, counts and traces the request,
    and logs failures.
    """

    @web.middleware
    async def middleware(request: web.Request, handler: Handler) -> web.StreamResponse:
        if request.path.startswith(UNMEASURED_PATHS):
            return await handler(request)
        started, began_ns = time.perf_counter(), time.time_ns()
        meter.begin()
        span = spans.begin(request.headers.get(TRACEPARENT, ""))
        current_span.set(span)
        request_id = request.headers.get(REQUEST_ID) or secrets.token_hex(8)
        request[REQUEST_ID_KEY] = request_id
        status = 500
        try:
            if gate is not None:
                await gate.enter()
            step(request_id)
            response = await handler(request)
            status = response.status
        except CallDeclined as error:
            status = 409
            response = web.json_response({"error": str(error)}, status=status)
        except CallFailed as error:
            status = 504 if error.reason == "timed out" else 502
            extra_fields = {"exception": error.refusal} if error.refusal else {}
            log.write(
                "warning", "call failed", callee=error.callee, reason=error.reason, **extra_fields
            )
            response = web.json_response({"error": str(error)}, status=status)
        except RequestShed as error:
            status = 503
            response = web.json_response({"error": str(error)}, status=status)
        except web.HTTPException as error:
            status = error.status
            raise
        except Exception as error:
            # Catch-all: any exception from the service's code becomes one log line and a 500.
            log.write(
                "error",
                "request failed",
                exception=type(error).__name__,
                detail=str(error),
                method=request.method,
                request_id=request_id,
            )
            response = web.json_response({"error": "internal error"}, status=status)
        finally:
            seconds = time.perf_counter() - started
            meter.count(status, seconds)
            ended_ns = began_ns + round(seconds * 1e9)
            spans.end(span, _route(request), began_ns, ended_ns, error=status >= 500)
        return response

    return middleware


def _route(request: web.Request) -> str:
    """Return the request's method and route pattern, without any user-supplied path values."""
    resource = request.match_info.route.resource
    return f"{request.method} {resource.canonical if resource is not None else 'unknown'}"


async def serve(name: str, release: str, fleet: Path, ready_fd: int, number: int = 1) -> None:
    """Serve requests until SIGTERM or SIGINT.

    Raises:
        Malformed: The release does not exist, or the wiring file is unreadable.
    """
    step = release_hook(name, release)
    if step is None:
        raise Malformed(f"release {release!r} of {name!r} does not exist; see chaos.fleet.releases")
    wiring = read_wiring(wiring_path(fleet))
    log = ShopServiceLog(fleet / "logs" / f"{name}.log", name, release)
    retuning = ShopSettingsReloader(name, fleet, log)
    asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, retuning.request_reload)
    meter = ShopServiceMetrics(name, release)
    spans = ShopSpanRecorder(name, release, random.Random(secrets.randbits(64)))
    caller = ShopServiceClient(
        name, wiring, CALL_TIMEOUT_S.get(name, 1.0), ShopHostsFile(hosts_path(fleet))
    )
    stage = ShopServiceHost.of(name, wiring, caller, log)
    gate = AdmissionControl(name, fleet, random.Random(secrets.randbits(64)), number)
    application = web.Application(middlewares=[request_middleware(meter, spans, log, step, gate)])

    async def health(_: web.Request) -> web.Response:
        return web.json_response({"ok": True})

    async def metrics(_: web.Request) -> web.Response:
        return web.Response(text=meter.page(), headers={"Content-Type": CONTENT_TYPE})

    async def tuned(request: web.Request) -> web.Response:
        requested_revision = request.match_info["revision"]
        return web.Response(status=200 if requested_revision == str(retuning.live) else 409)

    application.add_routes([web.get("/health", health), web.get("/metrics", metrics)])
    application.add_routes([web.get("/tuned/{revision}", tuned)])
    application.add_routes(await stage.open())
    await retuning.apply(caller, gate, stage)
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=DRAIN_S)
    await runner.setup()
    port = wiring.port(name, number)
    site = web.TCPSite(runner, LOOPBACK, port, reuse_address=True, reuse_port=True)
    await site.start()
    log.write("info", "service started", pid=os.getpid())
    os.write(ready_fd, b"\n")
    os.close(ready_fd)
    exporting = asyncio.create_task(export_spans(spans, fleet / INGEST_ENDPOINT_FILE_NAME))
    following = asyncio.create_task(retuning.follow(caller, gate, stage))
    stopping = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopping.set)
    await stopping.wait()
    exporting.cancel()
    following.cancel()
    await runner.cleanup()
    await stage.close()
    await caller.close()
    log.write("info", "service stopped", pid=os.getpid())
    log.close()


def main() -> None:
    """Run one service of the shop."""
    parser = argparse.ArgumentParser(description=main.__doc__)
    parser.add_argument("--name", required=True)
    parser.add_argument("--release", required=True)
    parser.add_argument(
        "--fleet",
        type=Path,
        required=True,
        help="keep the demo shop's working files in this directory",
    )
    parser.add_argument(
        "--number",
        type=int,
        default=1,
        help="identify this process as the Nth start of the service, to tell restarts apart "
        "(default: 1)",
    )
    parser.add_argument(
        "--ready-fd",
        type=int,
        required=True,
        help="write one byte to this file descriptor once the service accepts requests",
    )
    given = parser.parse_args()
    try:
        asyncio.run(serve(given.name, given.release, given.fleet, given.ready_fd, given.number))
    except Malformed as error:
        parser.exit(2, f"{error}\n")


if __name__ == "__main__":
    main()
