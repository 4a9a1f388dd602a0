"""Helpers that check parsers at their limits: 2 GB, ten seconds and no quadratic growth in time."""

import gc
import os
import pickle
import resource
import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

ROOM_BYTES = 2 << 30
TIMEOUT_S = 10
RUNS = 5
TRIES = 3
MIN_TIME_S = 0.01
"""Shorter times are negligible and depend on the cache state of a busy machine."""
GROWTH = 40
"""The CPU time that ten times the input may cost, as a factor.

Quadratic work costs a hundred times as much. Linear work can cost much more than ten times as much
if only the larger input exceeds the CPU's cache or needs new memory pages.
"""


def assert_held_at_its_limit(parse: Callable[[Any], object], build: Callable[[float], Any]) -> None:
    """Assert the limits. ``build`` returns the costliest accepted input, or a share of it."""
    for again in reversed(range(TRIES)):
        full, tenth = costs_s(parse, build)
        if full <= _allowed_s(tenth):
            return
        # Cache pressure on a busy machine slows larger inputs more. Real superlinear growth shows
        # every time.
        assert again, f"{full:.4f} s at the limit, {tenth:.4f} s at a tenth of it"


def costs_s(parse: Callable[[Any], object], build: Callable[[float], Any]) -> tuple[float, float]:
    """Return the CPU time at the limit and at a tenth of it, each the minimum of five runs.

    The runs stop early once a lower time would not change the verdict. They run in a separate
    process, which exits by ``MemoryError`` or a signal if the parser exceeds its limits.
    """
    reading, writing = os.pipe()
    child = os.fork()
    if not child:
        os.close(reading)
        _measure(parse, build, writing)
    os.close(writing)
    with os.fdopen(reading, "rb") as answer:
        result_bytes = answer.read()
    _, status = os.waitpid(child, 0)
    if not result_bytes:
        raise AssertionError(f"the parser was ended: {os.waitstatus_to_exitcode(status)}")
    result = pickle.loads(result_bytes)
    if isinstance(result, str):
        raise AssertionError(result)
    return result


def _allowed_s(tenth_s: float) -> float:
    return GROWTH * max(tenth_s, MIN_TIME_S)


def _min_time_s(parse: Callable[[Any], object], given: object, enough_s: float) -> float:
    gc.collect()
    gc.freeze()  # Exclude the tests' own objects from garbage collection.
    runs = []
    for _ in range(RUNS):
        signal.alarm(TIMEOUT_S)
        begun = time.process_time()
        parse(given)
        runs.append(time.process_time() - begun)
        signal.alarm(0)
        if runs[-1] <= enough_s:
            break
    return min(runs)


def _taken_bytes() -> int:
    """Return the size of this process's address space."""
    return int(Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()


def _measure(parse: Callable[[Any], object], build: Callable[[float], Any], writing: int) -> None:
    # Allow for the memory that earlier tests left allocated.
    room = ROOM_BYTES + _taken_bytes()
    resource.setrlimit(resource.RLIMIT_AS, (room, room))
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    result: object
    try:
        tenth = _min_time_s(parse, build(0.1), MIN_TIME_S)
        result = _min_time_s(parse, build(1.0), _allowed_s(tenth)), tenth
    except BaseException as error:  # The parent reports the error.
        result = f"{type(error).__name__}: {error}"[:1000]
    with os.fdopen(writing, "wb") as answer:
        answer.write(pickle.dumps(result))
    os._exit(0)
