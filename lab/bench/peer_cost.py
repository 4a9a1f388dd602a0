"""Benchmark of idle CPU and memory use, side by side with Netdata and Monit on the same fleet."""

import asyncio
import os
import shutil
import tempfile
from collections.abc import Mapping
from pathlib import Path

from engine.cli import CommandError
from lab.bench import peer_fleet
from lab.bench.figure import Figure
from lab.bench.peer_fleet import MONIT, NETDATA, PRODUCT, ToolCost
from lab.harness.environments import EmptyNamespaces
from lab.harness.runner import Runner

CPU_TARGET, LARGE_CPU_TARGET = 4.0, 8.0
"""Targets for six and for ``LARGE_FLEET`` services, as multiples of Netdata's use in the same run."""
MEMORY_TARGET_MB, WRITTEN_TARGET_MB = 300.0, 40.0
"""Targets for six services. The second is per hour."""
LARGE_FLEET = 60
PROGRAMS = {NETDATA: "usr/sbin/netdata", MONIT: "usr/bin/monit"}
PACKAGES = "netdata-core netdata-plugins-bash netdata-plugins-python netdata-web monit"
LIBRARIES = "libjson-c5 libmnl0 libnetfilter-acct1 libuv1"


def missing_peers(peers: Path) -> str:
    """Return which peers are not installed under the directory ``peers`` and how to get them, or ""."""
    missing = [name for name, path in PROGRAMS.items() if not os.access(peers / path, os.X_OK)]
    if not missing:
        return ""
    return (
        f"{' and '.join(missing)} not found under {peers}. To get Debian's packages without "
        f"starting their services, run: apt-get download {PACKAGES} {LIBRARIES}; "
        'for it in *.deb; do dpkg -x "$it" peers; done. Then add: --peers peers'
    )


def bench(peers: Path, idle_s: float) -> list[Figure]:
    """Measure the three tools for ``idle_s``. The peers are installed under the directory ``peers``.

    Raises:
        CommandError: A peer is missing, namespaces are not available, or a tool did not run.
    """
    if problem := missing_peers(peers):
        raise CommandError(problem)
    arguments = (str(peers.resolve()), str(idle_s))
    small, large = (
        run_isolated(peer_fleet.__name__, dict[str, ToolCost], *arguments, str(services))
        for services in (len(peer_fleet.PORTS), LARGE_FLEET)
    )
    return [*figures(small), *figures(large, is_large=True)]


def run_isolated[Costs](module: str, kind: type[Costs], *arguments: str) -> Costs:
    """Run the player ``module`` in empty namespaces and return its result. Only a failure leaves logs.

    Raises:
        CommandError: Namespaces are not available, or the player failed.
    """
    directory = Path(tempfile.mkdtemp(prefix="ic-bench-"))
    runner = Runner(EmptyNamespaces("benchmark", directory), module, kind)
    result = asyncio.run(runner.run_once(*arguments))
    shutil.rmtree(directory, ignore_errors=True)
    return result.recording


def figures(costs: Mapping[str, ToolCost], *, is_large: bool = False) -> list[Figure]:
    """Return the resource use of each tool, and Incident Commander's ratio to each peer."""
    found, suffix = [], f", {LARGE_FLEET} services" if is_large else ""
    for name, cost in costs.items():
        is_judged = name == PRODUCT and not is_large
        memory_mb, written_mb = (MEMORY_TARGET_MB, WRITTEN_TARGET_MB) if is_judged else (0.0, 0.0)
        processes = {"processes": float(cost.processes)}
        found += [
            figure_of(f"{name}: CPU, of one core{suffix}", cost.cpu_percent, "%"),
            figure_of(f"{name}: memory (PSS){suffix}", cost.pss_mb, "MB", memory_mb, processes),
            figure_of(f"{name}: written{suffix}", cost.written_mb_per_hour, "MB/h", written_mb),
        ]
    own = costs[PRODUCT]
    for peer, cpu_target in ((NETDATA, LARGE_CPU_TARGET if is_large else CPU_TARGET), (MONIT, 0.0)):
        for what, ours, theirs, target in (
            ("CPU", own.cpu_percent, costs[peer].cpu_percent, cpu_target),
            ("memory", own.pss_mb, costs[peer].pss_mb, 0.0),
        ):
            # In a short run, a peer may use less than one clock tick.
            if theirs:
                name = f"{what}, relative to {peer}{suffix}"
                found.append(figure_of(name, ours / theirs, "×", target))
    return found


def figure_of(
    name: str, value: float, unit: str, target: float = 0.0, beside: dict[str, float] | None = None
) -> Figure:
    """Return a figure for which lower is better. A target of 0 means none."""
    holds = not target or value <= target
    return Figure(name, round(value, 2), unit, target, "lower", holds, beside or {})
