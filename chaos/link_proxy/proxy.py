"""The process that proxies every link of the fleet, forwarding traffic and collecting metrics.

Run it with ``python -m chaos.link_proxy.proxy --fleet DIR --ready-fd N``. Traffic is unchanged
unless a link has a toxic. If the callee refuses a connection, the proxy closes the caller's
connection to match. If the callee closes between two requests, the proxy reconnects for the next
one. Closing the caller's connection then could lose a request that is just being sent.
"""

import argparse
import asyncio
import contextlib
import functools
import os
import signal
import time
from collections.abc import Iterable
from pathlib import Path

from aiohttp import web

from chaos.fleet.browser_guard import reject_browser_requests
from chaos.fleet.exposition import CONTENT_TYPE
from chaos.fleet.instance_ports import InstancePorts, instances_path
from chaos.fleet.wiring import LOOPBACK, Wiring, link_name, proxy_name, read_wiring, wiring_path
from chaos.link_proxy.connection import CallerConnection
from chaos.link_proxy.exchange import LinkFailureReason
from chaos.link_proxy.listener import ProxyListener
from chaos.link_proxy.metrics import ProxiedLink, format_link_metrics
from chaos.link_proxy.toxiproxy_api import ToxiproxyApi

RESPONSE_TIMEOUT_S = 5.0
"""A request times out after this long, which is twice the outermost caller's timeout."""
SWEEP_EVERY_S = 0.5


def close_timed_out(connections: Iterable[CallerConnection], now_ns: int) -> None:
    """Close the connections whose oldest pending request has timed out."""
    for inward in tuple(connections):
        oldest = inward.exchange.oldest_ns if inward.exchange else None
        if oldest is not None and now_ns - oldest > RESPONSE_TIMEOUT_S * 1e9:
            inward.over(LinkFailureReason.TIMED_OUT)


def links_of(wiring: Wiring, ports: InstancePorts | None = None) -> list[ProxiedLink]:
    """Return a proxy link for each caller and callee pair in the fleet's manifest.

    ``ports`` supplies the ports of the callees' replicas. Without it, a link goes only to the first replica.
    """
    return [
        ProxiedLink(
            call.caller,
            call.callee,
            wiring.services[call.callee],
            http=call.protocol == "http",
            ports=tuple if ports is None else functools.partial(ports.of, call.callee),
        )
        for call in wiring.calls
    ]


async def serve(fleet: Path, ready_fd: int) -> None:
    """Proxy all links until SIGTERM or SIGINT."""
    wiring = read_wiring(wiring_path(fleet))
    links = links_of(wiring, InstancePorts(instances_path(fleet)))
    fronts: dict[str, ProxyListener] = {}
    for link in links:
        ends = link.labels["caller"], link.labels["callee"]
        for ports, standby in ((wiring.links, False), (wiring.standby, True)):
            name = proxy_name(*ends, standby=standby)
            fronts[name] = ProxyListener(name, link, ports[link_name(*ends)])
            await fronts[name].open()
    metrics = await _serve_pages(_metrics_of(links), wiring.proxy)
    control = await _serve_pages(ToxiproxyApi(fronts).application(), wiring.toxics)
    os.write(ready_fd, b"\n")
    os.close(ready_fd)
    stopping = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopping.set)
    while not stopping.is_set():
        for front in fronts.values():
            close_timed_out(front.connections, time.monotonic_ns())
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(SWEEP_EVERY_S):
                await stopping.wait()
    for front in fronts.values():
        front.close()
    await control.cleanup()
    await metrics.cleanup()


def _metrics_of(links: list[ProxiedLink]) -> web.Application:
    async def metrics(_: web.Request) -> web.Response:
        return web.Response(text=format_link_metrics(links), headers={"Content-Type": CONTENT_TYPE})

    application = web.Application(middlewares=[reject_browser_requests])
    application.add_routes([web.get("/metrics", metrics)])
    return application


async def _serve_pages(application: web.Application, port: int) -> web.AppRunner:
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=0.2)
    await runner.setup()
    await web.TCPSite(runner, LOOPBACK, port, reuse_address=True, reuse_port=True).start()
    return runner


def main() -> None:
    """Run the proxies of one fleet."""
    parser = argparse.ArgumentParser(description=main.__doc__)
    parser.add_argument(
        "--fleet",
        type=Path,
        required=True,
        help="keep the demo shop's working files in this directory",
    )
    parser.add_argument(
        "--ready-fd",
        type=int,
        required=True,
        help="write one byte to this file descriptor once the proxy accepts connections",
    )
    given = parser.parse_args()
    asyncio.run(serve(given.fleet, given.ready_fd))


if __name__ == "__main__":
    main()
