"""A substitute for kube-proxy: forwards the Services of one namespace to their ready endpoints.

Usage: ``service_proxy.py NAMESPACE``. Each Service has one port, which is also its pods' port. As
with kube-proxy, a Service without endpoints refuses connections.
"""

import asyncio
import json
import random
import subprocess
import sys
from contextlib import closing, suppress

ENDPOINTS = r'jsonpath={.metadata.name} {.subsets[*].addresses[*].ip}{"\n"}'
NODE_ADDRESSES = "0.0.0.0"  # noqa: S104 - the cluster has its own network namespace
TIMEOUT_S = 15


class Service:
    """The listeners of one Service: its cluster address, and its node port if it has one."""

    def __init__(self, address: str, port: int, node_port: int | None) -> None:
        self._port = port
        self._listen_on = [(address, port), *([(NODE_ADDRESSES, node_port)] if node_port else [])]
        self._servers: list[asyncio.Server] = []
        self._pods: list[str] = []

    async def set_endpoints(self, pods: list[str]) -> None:
        """Forward new connections to ``pods``, or stop listening if there are none."""
        self._pods = pods
        while self._servers and not pods:
            self._servers.pop().close()
        if pods and not self._servers:
            self._servers = [await asyncio.start_server(self._relay, *it) for it in self._listen_on]

    async def _relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError, IndexError):
            async with asyncio.timeout(TIMEOUT_S):
                answer, pod = await asyncio.open_connection(random.choice(self._pods), self._port)
                with closing(pod):
                    await asyncio.gather(_copy(reader, pod), _copy(answer, writer))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
        writer.write_eof()


async def main(namespace: str) -> None:
    """Follow the endpoints of the Services that exist in ``namespace`` now."""
    get = ("kubectl", "--namespace", namespace, "get")
    listed = await asyncio.to_thread(subprocess.check_output, (*get, "services", "--output=json"))
    services: dict[str, Service] = {}
    for item in json.loads(listed)["items"]:
        address, port = item["spec"]["clusterIP"], item["spec"]["ports"][0]
        services[item["metadata"]["name"]] = Service(address, port["port"], port.get("nodePort"))
    while True:
        watch = await asyncio.create_subprocess_exec(
            *get, "endpoints", "--watch", f"--output={ENDPOINTS}", stdout=subprocess.PIPE
        )
        assert watch.stdout is not None
        async for line in watch.stdout:
            name, *pods = line.decode().split()
            if name in services:
                await services[name].set_endpoints(pods)
        await watch.wait()
        await asyncio.sleep(1)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
