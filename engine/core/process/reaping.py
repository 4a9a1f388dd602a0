"""The last step in the life of a child process that has pipes."""

from asyncio.subprocess import Process


async def reap(process: Process) -> None:
    """Wait for ``process`` to exit, and close its pipes. Output that was not yet read is lost.

    asyncio closes a pipe only at its end, which never comes if a grandchild holds it open or if
    the reader's buffer is full.
    """
    await process.wait()
    process._transport.close()  # type: ignore[attr-defined]  # noqa: SLF001 -- asyncio has no public way
