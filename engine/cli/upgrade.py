"""``admin upgrade``: upgrades an instance to the newest ledger format.

A new release continues an existing ledger under its existing rules, so the release can be tried
first. Until the upgrade takes effect, the older release can still run on the same data directory.
"""

import argparse
import asyncio
import time
from collections.abc import Set
from contextlib import suppress
from pathlib import Path

from engine.cli import CommandError
from engine.cli.component import find_instance
from engine.cli.engine_state import read_state
from engine.cli.install_systemd import restart_units
from engine.cli.installed_units import installed_units
from engine.cli.operator_client import POLL_INTERVAL_S, OperatorClient, run_engine_request
from engine.cli.submit import fetch_config_status, submit_and_wait, wait_for_next_epoch
from engine.config.loader import read_settings
from engine.consensus.cluster.catalogues import NEWEST, RELEASED, decode_catalogue
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.operator_requests import SwitchReleaseRequest
from engine.core.codec import encode
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.process.release import release_on_disk, version_running
from engine.core.types import AuthorId, CatalogueUpgraded, CommandId
from engine.server.actuator.actuator_status import (
    actuator_problem,
    read_actuator_status,
    wait_for_actuator,
)
from engine.server.nodes.reports import ENGINE
from engine.stream.local_instances import EngineLocator

__all__ = ["add_arguments", "run"]

TIMEOUT_S = 90.0
VERSION_REPORT_TIMEOUT_S = 20.0
"""Time to wait for the nodes, which report their versions every few seconds."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "folder",
        nargs="?",
        type=Path,
        metavar="DIR",
        help=(
            "upgrade the Incident Commander instance in this data directory (default: the "
            "newest running instance)"
        ),
    )
    parser.add_argument(
        "--cancel",
        dest="back",
        action="store_true",
        help="cancel an upgrade that was requested but has not taken effect yet",
    )
    parser.add_argument(
        "--force",
        action="store_true",
        help="upgrade even if a node or the actuator is unreachable or runs an older release",
    )
    parser.add_argument(
        "--timeout",
        dest="within",
        type=float,
        default=TIMEOUT_S,
        metavar="S",
        help=f"wait up to S seconds for the upgrade to take effect (default: {TIMEOUT_S:.0f})",
    )


def run(args: argparse.Namespace) -> int:
    """Request the upgrade to the newest ledger format, and wait until it takes effect.

    Raises:
        CommandError: The engine does not respond, or the state machine rejects the upgrade.
    """
    paths = find_instance(args.folder)
    run_engine_request(
        lambda: _upgrade(paths, back=args.back, force=args.force, within_s=args.within)
    )
    return 0


async def _upgrade(paths: DataPaths, *, back: bool, force: bool, within_s: float) -> None:
    asking = OperatorClient(paths)
    if not back:
        await _restart_installed_units(paths, asking, within_s)
        await _restart_with_this_release(asking, within_s)
    before = await fetch_config_status(asking)
    if not back and not force:
        await _require_current_actuator(paths, before.epoch, within_s, "The format is unchanged")
    # An engine of an older release does not report its action catalogue.
    named = [before.catalogue] if before.catalogue else []
    now = [decode_catalogue(it) for it in named] or [
        it for it in RELEASED if it.version == (before.fold, 0)
    ]
    wanted = now[-1] if back else NEWEST
    if now[-1].digest == wanted.digest and not (back and before.boundary):
        print(
            f"this instance already uses format {wanted.label}, the newest that this release "
            "supports"
        )
        return

    if not back:
        await _require_current_agents(asking, within_s)
    if not back and not force:
        await _require_current_nodes(paths, before.posts.keys() - {ENGINE}, within_s)

    def order(command: CommandId) -> CatalogueUpgraded:
        return CatalogueUpgraded(command, encode(wanted))

    ordered = await submit_and_wait(asking, order, within_s)
    if back:
        print(f"upgrade cancelled: this instance keeps format {wanted.label}")
        return
    print(
        f"format {wanted.label} takes effect after ledger entry {ordered.boundary}; until "
        "then, admin upgrade --cancel cancels the upgrade",
        flush=True,
    )
    after = await wait_for_next_epoch(
        asking, ordered, lambda line: print(line, flush=True), within_s
    )
    print(f"format {wanted.label} is in effect from epoch {after.epoch}")
    if not force:
        await _require_current_actuator(paths, after.epoch, within_s, "No fix can run")


async def _restart_installed_units(
    paths: DataPaths, asking: OperatorClient, within_s: float
) -> None:
    """Restart the units of an installation by root, unless they and the actuator are up to date."""
    if (units := installed_units(paths)) is None:
        return
    if release_on_disk(units.code) != release_on_disk():
        raise CommandError(
            f"{units.engine.name} runs the code in {units.code}, which is another release than "
            f"this command. Install this release there, or run: {COMMAND} connect --install FILE"
        )
    status = await read_actuator_status(paths)
    is_converted = paths.is_isolated and units.notifier.exists()
    if is_converted and not actuator_problem(status, version_running(), asking.operator.epoch):
        return
    with suppress(FileNotFoundError):
        # The units would not start again with invalid settings.
        read_settings(Path(paths.settings_place.read_text().strip()))
    print("restarting the engine, the agents and the actuator with this release", flush=True)
    restart_units(units, paths)
    deadline = time.monotonic() + within_s
    while time.monotonic() < deadline:
        with suppress(CommandError):
            await fetch_config_status(asking)
            break
        await asyncio.sleep(POLL_INTERVAL_S)
    await _require_current_agents(asking, within_s)


async def _require_current_actuator(
    paths: DataPaths, epoch: int, within_s: float, consequence: str
) -> None:
    """Wait until the actuator runs this release in ``epoch``. One on another machine is not checked."""
    if not paths.bus_credential(ACTUATOR).exists():
        return
    if problem := await wait_for_actuator(paths, version_running(), epoch, within_s):
        raise CommandError(
            f"the actuator {problem}. {consequence}. Restart the actuator's process or container "
            "with this release, then repeat this command"
        )


async def _restart_with_this_release(asking: OperatorClient, within_s: float) -> None:
    """Restart the engine and agents with the same software version as this command.

    Open incidents continue afterwards.
    """
    release = release_on_disk()
    try:
        answer = await asking.ask(SwitchReleaseRequest(*asking.wished(), release))
    except CommandError as error:
        if "tag" not in str(error):
            raise
        raise CommandError(
            "the engine runs a release that cannot restart itself. Stop it, start it "
            "with this release (it resumes where it stopped), and run this command again"
        ) from None
    if '"anew":true' not in answer:
        return
    print("restarting the engine and the agents with this release", flush=True)
    deadline = time.monotonic() + within_s
    while True:
        await asyncio.sleep(POLL_INTERVAL_S)
        try:
            if '"anew":false' in await asking.ask(SwitchReleaseRequest(*asking.wished(), release)):
                return
        except CommandError as error:
            if time.monotonic() >= deadline:
                raise CommandError(f"the engine did not restart in time: {error}") from None


async def _require_current_agents(asking: OperatorClient, within_s: float) -> None:
    """Wait until every agent reports that it supports the newest ledger format."""
    deadline = time.monotonic() + within_s
    while older := (await fetch_config_status(asking)).older:
        if time.monotonic() >= deadline:
            raise CommandError(
                "these agents are down or run an older release that cannot read the new "
                f"format: {', '.join(older)}. Start them with this release first"
            )
        await asyncio.sleep(POLL_INTERVAL_S)


async def _require_current_nodes(paths: DataPaths, nodes: Set[AuthorId], within_s: float) -> None:
    """Wait until every node reports the engine's software version, and raise ``CommandError`` on timeout.

    A node that is too old for ledger format 4 never reports one.
    """
    deadline = time.monotonic() + min(within_s, VERSION_REPORT_TIMEOUT_S)
    while nodes:
        state, _ = await read_state(EngineLocator(paths.root))
        rows = state.nodes.values() if state is not None else ()
        current = {it.version for it in rows if it.name == ENGINE}
        nodes = nodes - {AuthorId(it.name) for it in rows if it.version in current}
        if nodes and time.monotonic() >= deadline:
            raise CommandError(
                "these nodes are unreachable or run an older release: "
                f"{', '.join(sorted(nodes))}. An older release cannot read format "
                f"{NEWEST.label} and would stop fixing services, so the format is "
                "unchanged. Install this release there and restart node join, then "
                "repeat this command. To upgrade anyway, add --force"
            )
        await asyncio.sleep(POLL_INTERVAL_S)
