"""``lab bench stream``: server cost per UI client, against other servers and a C baseline.

Each server runs on one core and its load generator on another. All compared servers are started
together and suspended, then resumed in turn for one second each. Ratios are computed within a
round, and the median over the rounds is reported. The servers are restarted every few rounds. The
targets are the product's and are not adjusted for this machine.
"""

import shutil
import statistics
import subprocess
import tempfile
import zlib
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import msgspec
from msgspec.structs import replace

from engine.core.net.certificates import make_certificate
from engine.stream.frames import delta_frame
from engine.stream.state import AgentRow, Health, ScreenState
from engine.stream.wire import BINARY, StateSnapshot
from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure
from lab.bench.stream_load import StreamLoadConfig, StreamLoadResult
from lab.bench.stream_run import (
    hostile_clients,
    read_load_result,
    run,
    serving,
    start_load,
    suspended_server,
)

ROUNDS = 12
ROUNDS_PER_RESTART = 3
"""Rounds after which all servers are restarted.

Memory layout changes a process's cost by about 10 % for its lifetime (1.69 × in twelve rounds with
one set of processes, 1.8 to 2.05 in four rounds each with four other sets).
"""
STALLED_ROUNDS = 9
SHOW_EVERY_MS = 100
"""The engine's update interval. Event loop delays of up to a tenth of it are harmless."""
_KINDS = {
    "write_loop": "write",
    "ours": "ours",
    "broadcast": "broadcast",
    "aiohttp": "aiohttp",
    "acks": "ours",
}
C_BASELINE_SOURCE = Path(__file__).with_name("stream_limit.c")
_AT_MS = 1_790_000_000_000


def _figure(name: str, value: float, unit: str, aim: float, better: str, **beside: float) -> Figure:
    holds = value <= aim if better == "lower" else value >= aim
    rounded = {key: round(what, 2) for key, what in beside.items()}
    return Figure(name, round(value, 2), unit, aim, better, holds, rounded)


def _ratios(over: list[float], under: list[float]) -> tuple[float, dict[str, float]]:
    """Divide two series of measurements round by round, and return the median ratio.

    The range and number of the ratios are returned too. Comparing within a round cancels out
    temporary slowdowns of the machine.
    """
    found = [one / other for one, other in zip(over, under, strict=True)]
    return statistics.median(found), {"least": min(found), "most": max(found), "n": len(found)}


def bench(rounds: int, clients: int, on_progress: Callable[[str], None]) -> list[Figure]:
    """Run all benchmarks of the state stream to UI clients, reporting progress to the given callback."""
    sitting = BenchSession.of(on_progress)
    with tempfile.TemporaryDirectory(prefix="bench-stream-") as directory:
        scratch = Path(directory)
        limit = _compiled(scratch)
        on_progress(
            f"baseline: {'stream_limit.c' if limit else 'os.write in a loop (no C compiler found)'}"
        )
        make_certificate(scratch)
        return sitting.parts(
            _sizes,
            lambda: _fan_out(rounds, clients, limit, sitting),
            lambda: _ten_thousand_clients(sitting),
            lambda: _event_loop_lag(clients, sitting),
            lambda: _tls(scratch, on_progress),
            lambda: _stalled(sitting),
        )


# --- benchmark parts ------------------------------------------------------------------------------


def _fan_out(rounds: int, clients: int, limit: str | None, sitting: BenchSession) -> list[Figure]:
    kinds = dict(_KINDS) if limit is None else {"limit": limit, **_KINDS}

    def one_set(number: int) -> list[dict[str, StreamLoadResult]]:
        first = number * ROUNDS_PER_RESTART
        with ExitStack() as stack:
            servers = {
                name: stack.enter_context(suspended_server(kind, clients, 20, acks=name == "acks"))
                for name, kind in kinds.items()
            }

            def one_round(number: int) -> dict[str, StreamLoadResult]:
                found = {}
                for name, server in servers.items():
                    found[name] = server.measured()
                    sitting(f"[{first + number + 1}/{rounds}] {name:10} {_line(found[name])}")
                return found

            return sitting.rounds(min(ROUNDS_PER_RESTART, rounds - first), one_round)

    sets = sitting.rounds(-(-rounds // ROUNDS_PER_RESTART), one_set, share=0.5)
    rows = [row for rows in sets for row in rows]
    if not rows:
        return []
    found = {name: [row[name] for row in rows] for name in kinds}
    us = {name: [row.cpu_us for row in rows] for name, rows in found.items()}
    cost = {f"{name}_us": statistics.median(costs) for name, costs in us.items()}
    floor = us["limit" if limit else "write_loop"]
    times, spread = _ratios(us["ours"], floor)
    cheaper, cheaper_spread = _ratios(us["broadcast"], us["ours"])
    than_aiohttp, aiohttp_spread = _ratios(us["aiohttp"], us["ours"])
    at_once = f"at {clients} clients, 20 Hz, 4 KiB"
    return [
        _figure(
            f"cost per message {at_once}, relative to the baseline",
            times,
            "×",
            1.6,
            "lower",
            **spread,
            **cost,
            io_uring=0,
        ),
        _figure(
            "cheaper than websockets.broadcast",
            cheaper,
            "×",
            1.4,
            "higher",
            **cheaper_spread,
            limit_is=_ratios(us["broadcast"], floor)[0],
            write_loop_is=_ratios(us["broadcast"], us["write_loop"])[0],
        ),
        _figure("cheaper than aiohttp", than_aiohttp, "×", 1.0, "higher", **aiohttp_spread),
        _figure(
            "memory per client",
            _median(found["ours"], "kb_a_client"),
            "kB",
            14,
            "lower",
            broadcast=_median(found["broadcast"], "kb_a_client"),
            aiohttp=_median(found["aiohttp"], "kb_a_client"),
        ),
    ]


def _ten_thousand_clients(sitting: BenchSession) -> list[Figure]:
    # More clients would exceed the limit on open files.
    row = run("ours", 10_000, 2.5, ask=5, acks=True, measure_s=6.0, warm_s=2.0)
    sitting(f"ten thousand {_line(row)}")
    sitting.reference.run()
    rate = _figure("10,000 clients on one core", row.hz, "Hz", 2, "higher")
    return [
        sitting.against(rate, by_clock=True),
        _figure("memory of 10,000 clients", row.rss_mb, "MB", 160, "lower"),
    ]


def _event_loop_lag(clients: int, sitting: BenchSession) -> list[Figure]:
    """Measure how much serving UI clients delays other work on the engine's event loop."""
    crowds = {"none": (1, 0), "all": (clients, 0), "attacked": (clients, 1)}
    late: dict[str, float] = {}
    rate: dict[str, float] = {}
    for name, (reading, attackers) in crowds.items():
        with serving("beside", reading, 20) as server:
            load = StreamLoadConfig(
                server.port, server.pid, reading, 20, 0.5, 4.0, acks=True, signals=True
            )
            with start_load(load) as process:
                server.reads()  # Discard the delay measured while the clients connected.
                with hostile_clients(server.port, attackers):
                    late[name] = float(server.reads())
                found = read_load_result(process)
            rate[name] = found.hz
            sitting(f"late by {late[name]:6.2f} ms (p99)  {_line(found)}")
        sitting.reference.run()
    aim_ms = SHOW_EVERY_MS * 0.1
    figures = [
        _figure(
            f"event loop delay, {clients} clients, p99",
            late["all"],
            "ms",
            aim_ms,
            "lower",
            without_clients_ms=late["none"],
        ),
        _figure(
            "event loop delay with 50 hostile clients at full speed",
            late["attacked"],
            "ms",
            aim_ms,
            "lower",
            rate_hz=rate["attacked"],
            rate_without_hz=rate["all"],
        ),
    ]
    return [sitting.against(figure) for figure in figures]


def _stalled(sitting: BenchSession) -> list[Figure]:
    def one_round(_: int) -> tuple[StreamLoadResult, StreamLoadResult]:
        healthy = run("ours", 200, 20)
        sitting(f"all reading {_line(healthy)}")
        stalled = run("ours", 250, 20, stalled=50)
        sitting(f"20 % stalled {_line(stalled)}")
        return healthy, stalled

    rounds = sitting.rounds(STALLED_ROUNDS, one_round)
    if not rounds:
        return []
    all_healthy, some_stalled = (
        [healthy for healthy, _ in rounds],
        [stalled for _, stalled in rounds],
    )
    in_sync = _figure(
        "time until stalled clients are in sync",
        _median(some_stalled, "in_sync_ms"),
        "ms",
        50,
        "lower",
        synced=min(row.synced for row in some_stalled),
    )
    rate, spread = _ratios([row.hz for row in some_stalled], [row.hz for row in all_healthy])
    later, later_spread = _ratios(
        [row.p99_ms for row in some_stalled], [row.p99_ms for row in all_healthy]
    )
    percent = {"least": spread["least"] * 100, "most": spread["most"] * 100, "n": spread["n"]}
    return [
        _figure(
            "update rate of the other clients with 20 % stalled",
            rate * 100,
            "%",
            98,
            "higher",
            **percent,
        ),
        _figure(
            "p99 of the other clients, relative to none stalled",
            later,
            "×",
            1.25,
            "lower",
            **later_spread,
            with_ms=_median(some_stalled, "p99_ms"),
            without_ms=_median(all_healthy, "p99_ms"),
        ),
        _figure(
            "memory growth while clients are stalled",
            max(row.grown_mb for row in some_stalled),
            "MB",
            1,
            "lower",
        ),
        sitting.against(in_sync, by_clock=True),
    ]


def _tls(scratch: Path, on_progress: Callable[[str], None]) -> list[Figure]:
    row = run(f"ours:{scratch}", 300, 20, tls=True)
    on_progress(f"TLS {_line(row)}")
    return [
        _figure(
            "memory per client over TLS",
            row.kb_a_client,
            "kB",
            50,
            "lower",
            message_us=row.cpu_us,
        )
    ]


def _sizes() -> list[Figure]:
    ours, alone = batched_and_json()
    return [
        _figure(
            "a tick in which a fifth of 50 agents change",
            delta_frame_bytes(),
            "B",
            512,
            "lower",
            deflated=deflated_delta_frame_bytes(),
        ),
        _figure(
            "bytes saved against JSON without batching",
            (1 - ours / alone) * 100,
            "%",
            70,
            "higher",
            ours_bytes=ours,
            json_bytes=alone,
        ),
    ]


def _compiled(scratch: Path) -> str | None:
    compiler = shutil.which("cc")
    if compiler is None:
        return None
    program = scratch / "limit"
    done = subprocess.run(
        [compiler, "-O2", "-o", str(program), str(C_BASELINE_SOURCE)],
        capture_output=True,
        check=False,
    )
    return str(program) if done.returncode == 0 else None


def _median(rows: list[StreamLoadResult], name: str) -> float:
    return statistics.median(float(getattr(row, name)) for row in rows)


def _line(row: StreamLoadResult) -> str:
    return (
        f"{row.hz:5.1f} Hz  {row.cpu_us:6.2f} us/message  p50 {row.p50_ms:6.1f} ms  p99 "
        f"{row.p99_ms:6.1f} ms  {row.kb_a_client:5.1f} kB/client  lost {row.lost}"
    )


def _before_and_after() -> tuple[ScreenState, ScreenState]:
    agents = {
        f"detection-{n}": AgentRow(
            f"detection-{n}", "detection", Health.OK, n == 0, 3, 1000, "idle", "", 0, 0.0
        )
        for n in range(50)
    }
    changed = dict(agents)
    for name in list(agents)[10:20]:
        changed[name] = replace(
            agents[name], executed=1001, phase="committed", vote="accept", age_s=2.0
        )
    return ScreenState(_AT_MS, agents=agents), ScreenState(_AT_MS + 100, agents=changed)


def delta_frame_bytes() -> int:
    """Return the size in bytes of a binary state update in which 10 of 50 agents change."""
    old, new = _before_and_after()
    return len(delta_frame(BINARY, StateSnapshot(1, 1, old), StateSnapshot(1, 2, new), 1))


def deflated_delta_frame_bytes() -> int:
    """Return the size in bytes of the sample state update after WebSocket compression.

    The compression is permessage-deflate (RFC 7692) at its highest level.
    """
    old, new = _before_and_after()
    frame = delta_frame(BINARY, StateSnapshot(1, 1, old), StateSnapshot(1, 2, new), 1)
    squeezed = zlib.compressobj(9, zlib.DEFLATED, -15)
    return len(squeezed.compress(frame) + squeezed.flush())


def batched_and_json() -> tuple[int, int]:
    """Return the size in bytes of the sample state update in two formats.

    The first is one binary frame, and the second is one JSON message per changed agent.
    """
    old, new = _before_and_after()
    alone = [
        len(msgspec.json.encode({"op": "agent", "seq": 2, "at_ms": new.at_ms, "agent": row}))
        for name, row in new.agents.items()
        if row != old.agents[name]
    ]
    # Each message has its own frame header, which is four bytes for payloads of 126 bytes or more.
    return delta_frame_bytes(), sum(alone) + 4 * len(alone)
