"""A parallel map over all CPU cores, whose worker processes exit with their parent."""

import multiprocessing
import os
import signal
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import FIRST_COMPLETED, ProcessPoolExecutor, wait
from itertools import islice


def parallel_map[Piece, Result](
    work: Callable[[Piece], Result],
    pieces: Iterable[Piece],
    workers: int | None = None,
    *,
    fresh: bool = False,
) -> Iterator[Result]:
    """Call a function on each item in worker processes, and yield the results as they finish.

    Items are read only as workers become free, so there can be any number of them. ``workers``
    defaults to the number of cores. Closing the iterator waits for running work. If ``fresh`` is
    true, workers are spawned and inherit no loaded modules.
    """
    workers = workers or os.cpu_count() or 1
    waiting = iter(pieces)
    context = multiprocessing.get_context("spawn" if fresh else "fork")
    pool = ProcessPoolExecutor(workers, context, initializer=_init_worker)
    try:
        running = {pool.submit(work, piece) for piece in islice(waiting, 2 * workers)}
        while running:
            done, running = wait(running, return_when=FIRST_COMPLETED)
            for future in done:
                running |= {pool.submit(work, piece) for piece in islice(waiting, 1)}
                yield future.result()
    finally:
        pool.shutdown(wait=True, cancel_futures=True)


def _init_worker() -> None:
    """Make a new worker ignore interrupts and exit when its parent exits for any reason."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    threading.Thread(target=_end_with_parent, daemon=True).start()


def _end_with_parent() -> None:
    parent = multiprocessing.parent_process()
    if parent is not None:
        parent.join()
        os._exit(1)
