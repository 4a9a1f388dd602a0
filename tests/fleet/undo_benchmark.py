"""Compares the time of an undo with that of ``docker compose up -d`` for the same change.

Run it as root with ``python -m tests.fleet.undo_benchmark``. It starts its own Docker daemon.
The containers stop at once, because a grace period would add the same time to both sides.
"""

import asyncio
import sys
import tarfile
import tempfile
import time
from pathlib import Path
from statistics import median

from engine.integrations.docker.binding import Compose
from lab.bench.figure import Figure, table
from tests.fleet.docker_machine import DockerMachine, docker_machine
from tests.fleet.test_docker_changes import Site, deploy

ROUNDS, IMAGE_FILES, MAX_RATIO = 7, 50_000, 2.0
PROJECT = """name: shop
services:
  web: {image: "shop/web:${TAG}", stop_grace_period: 0s, volumes: ["files:/files"]}
volumes: {files: {}}
"""
WRITES = {"no file written": ":", "1 MB written": "printf %1000000s x >/upload"}


def _make_images(machine: DockerMachine) -> None:
    machine.make_image("small", "1")
    archive = machine.directory / "image.tar"
    with tarfile.open(archive, "a") as image:
        for number in range(IMAGE_FILES):
            image.addfile(tarfile.TarInfo(f"opt/{number // 100}/{number}"))
    for tag in ("good", "bad"):
        command = '--change=CMD ["sleep", "1000"]'
        machine.run("docker", "import", command, str(archive), f"shop/web:{tag}")


def _return_s(site: Site, write: str, *, by_undo: bool) -> float:
    deploy(site, "good")
    good = site.read()
    deploy(site, "bad")
    site.compose("exec", "-T", "web", "sh", "-c", write)
    changes, began_s = site.changes(good), time.monotonic()
    if by_undo:
        asyncio.run(site.restorer.dry_run("web", changes))
        assert site.restore(changes) == ""
    else:
        deploy(site, "good")
    spent_s = time.monotonic() - began_s
    assert changes
    assert not site.changes(good)
    return spent_s


def _measure(site: Site, case: str, write: str) -> Figure:
    rounds = [[_return_s(site, write, by_undo=it) for it in (True, False)] for _ in range(ROUNDS)]
    undo_s, up_s = map(median, zip(*rounds, strict=True))
    ratio, times = round(undo_s / up_s, 2), {"undo s": round(undo_s, 2), "up s": round(up_s, 2)}
    return Figure(f"undo ÷ up, {case}", ratio, "×", MAX_RATIO, "lower", ratio <= MAX_RATIO, times)


def main() -> int:
    """Print the ratios of the medians of interleaved rounds. Return 1 if one misses the target."""
    with (
        tempfile.TemporaryDirectory(prefix="docker-") as directory,
        docker_machine(Path(directory)) as machine,
    ):
        version = machine.run("docker", "info", "--format=Docker {{.ServerVersion}}, {{.Driver}}")
        _make_images(machine)
        Path(directory, "compose.yaml").write_text(PROJECT)
        site = Site(machine, Path(directory), Compose("shop", "web"))
        figures = [_measure(site, *it) for it in WRITES.items()]
    sys.stdout.write(f"{version}\n{table(figures)}\n")
    return int(not all(it.holds for it in figures))


if __name__ == "__main__":
    sys.exit(main())
