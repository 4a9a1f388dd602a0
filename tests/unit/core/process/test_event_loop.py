"""The event loop with short iterations serves every socket without delaying timers."""

import asyncio
import socket
from contextlib import ExitStack

from engine.core.process import event_loop

CROWD = 10 * event_loop.MAX_SOCKETS_PER_ITERATION


def test_many_ready_sockets_are_served_a_few_at_a_time_and_none_starves() -> None:
    served: list[int] = []
    between: list[int] = []

    async def crowd() -> None:
        loop = asyncio.get_running_loop()
        with ExitStack() as stack:
            pairs = [socket.socketpair() for _ in range(CROWD)]
            for number, (near, far) in enumerate(pairs):
                stack.enter_context(near)
                stack.enter_context(far)
                # The sockets are never read, so each stays ready forever.
                loop.add_reader(near, served.append, number)
                far.send(b"x")
            while len(set(served)) < CROWD:
                before = len(served)
                await asyncio.sleep(0)
                between.append(len(served) - before)
            for near, _ in pairs:
                loop.remove_reader(near)

    event_loop.run(crowd())

    assert max(between) <= event_loop.MAX_SOCKETS_PER_ITERATION
    assert len(served) <= 2 * CROWD


def test_it_starts_processes_connects_and_waits_like_any_other_loop() -> None:
    async def everything() -> bytes:
        async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writer.write(await reader.read())
            writer.close()

        server = await asyncio.start_server(echo, "127.0.0.1", 0)
        reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
        writer.write(b"x" * 1_000_000)
        writer.write_eof()
        echoed = await reader.read()
        writer.close()
        server.close()
        process = await asyncio.create_subprocess_exec("cat", stdin=-1, stdout=-1)
        output, _ = await process.communicate(echoed)
        async with asyncio.timeout(5):
            await asyncio.to_thread(len, output)
        return output

    assert event_loop.run(everything()) == b"x" * 1_000_000
