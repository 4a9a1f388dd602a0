"""``admin upgrade``: upgrades an instance to the newest ledger format.

An instance runs this command by itself when it starts with an older format
(``engine.server.format_upgrade``). Run by hand, it also restarts the processes with this release.
"""

import argparse
import asyncio
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

from engine.cli import CommandError
from engine.cli.admin.rewrite_names import rewrite_names
from engine.cli.common.component import find_instance
from engine.cli.common.engine_selection import select_engine
from engine.cli.common.engine_state import read_state
from engine.cli.common.installed_units import installed_units
from engine.cli.common.operator_client import POLL_INTERVAL_S, OperatorClient, run_engine_request
from engine.cli.common.submit import (
    catalogue_in,
    fetch_config_status,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.cli.install.systemd import restart_units
from engine.config.loader import read_settings
from engine.consensus.cluster.catalogues import NEWEST, Catalogue
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.operator_requests import ClusterConfigStatus, SwitchReleaseRequest
from engine.core.codec import Malformed, encode
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.process.release import release_on_disk, version_running
from engine.core.rejections import Rejection, is_rejection
from engine.core.signing import KeyFileError
from engine.core.types import CatalogueUpgraded
from engine.server.actuator.actuator_status import (
    actuator_problem,
    read_actuator_status,
    wait_for_actuator,
)
from engine.server.format_upgrade import back_up_once, stored_catalogue
from engine.server.nodes.reports import ENGINE
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine

TIMEOUT_S = 90.0


def add_arguments(parser: argparse.ArgumentParser) -> None:
    which = parser.add_mutually_exclusive_group()
    which.add_argument(
        "directory",
        nargs="?",
        type=Path,
        metavar="DIR",
        help=(
            "upgrade the Incident Commander instance in this data directory (default: the "
            "newest running instance)"
        ),
    )
    which.add_argument(
        "--connect",
        default="",
        metavar="ENGINE",
        help="sign the upgrade of an instance on another machine, which already runs this release",
    )
    parser.add_argument(
        "--force",
        action="store_true",
        help=(
            "upgrade even if no backup can be written, or if a node or the actuator is "
            "unreachable or runs an older release"
        ),
    )
    parser.add_argument(
        "--no-restart",
        action="store_true",
        help="only switch the ledger's format, because the processes already run this release",
    )
    parser.add_argument(
        "--timeout",
        type=float,
        default=TIMEOUT_S,
        metavar="S",
        help=f"wait up to S seconds for the upgrade to take effect (default: {TIMEOUT_S:.0f})",
    )


def run(args: argparse.Namespace) -> int:
    """Back up the instance, restart it with this release, and switch it to the newest ledger format.

    Raises:
        CommandError: The backup fails, the engine does not respond, or the agents reject the upgrade.
    """
    if args.connect:
        where = select_engine(argparse.Namespace(connect=args.connect, data_dir=None))
    else:  # Unlike other commands, this one never selects a remote engine by default.
        where = find_instance(args.directory)
    if isinstance(where, RemoteEngine):
        run_engine_request(lambda: _upgrade_remote(where, args.timeout, force=args.force))
    else:
        restart = not args.no_restart
        run_engine_request(
            lambda: _upgrade_local(where, args.timeout, force=args.force, restart=restart)
        )
    return 0


async def _upgrade_local(paths: DataPaths, timeout_s: float, *, force: bool, restart: bool) -> None:
    if (catalogue := stored_catalogue(paths)).is_outdated:
        if restart and not force:
            await _require_current_nodes(paths)
        _back_up(paths, catalogue, force=force)
    client = _admin_client(paths)
    if restart:
        await _restart_installed_units(paths, client, timeout_s)
        await _restart_with_this_release(client, timeout_s)
    else:
        await _wait_for_engine(client, timeout_s)
    status = await _switch_format(client, catalogue, timeout_s)
    if not force:
        await _require_current_actuator(paths, status.epoch, timeout_s)
    if restart:
        rewrite_names(paths)


async def _upgrade_remote(engine: RemoteEngine, timeout_s: float, *, force: bool) -> None:
    client = OperatorClient(engine)
    status = await fetch_config_status(client)
    if catalogue_in(status).is_outdated and not status.has_upgrade_backup and not force:
        raise CommandError(
            "the engine has no backup from before the upgrade, so the format is unchanged. Start "
            "it with this release, and see its log. If its agents run on separate machines, it "
            "takes no backup: add --force"
        )
    await _switch_format(client, catalogue_in(status), timeout_s)


def _back_up(paths: DataPaths, catalogue: Catalogue, *, force: bool) -> None:
    try:
        backup = back_up_once(paths, catalogue, time.time_ns() // 1_000_000)
    except (Malformed, OSError) as error:
        if not force:
            raise CommandError(
                f"the ledger keeps format {catalogue.label}, because its backup failed: "
                f"{str(error).rstrip('.')}. To upgrade without a backup, run: "
                f"{COMMAND} admin upgrade --force"
            ) from None
        print(f"upgrading without a backup: {error}", flush=True)
    else:
        print(f"the backup of format {catalogue.label} is {backup}", flush=True)


async def _switch_format(
    client: OperatorClient, initial: Catalogue, timeout_s: float
) -> ClusterConfigStatus:
    """Submit the newest catalogue, and return the status once it has replaced ``initial``.

    The same upgrade may already be pending, from an interrupted attempt or from the instance itself.
    """
    upgrade = partial(CatalogueUpgraded, catalogue=encode(NEWEST))
    status = await fetch_config_status(client)
    while catalogue_in(status) != NEWEST:
        if not status.boundary:
            await _require_current_agents(client, timeout_s)
            try:
                status = await submit_and_wait(client, upgrade, timeout_s)
            except CommandError as error:
                if not is_rejection(str(error), Rejection.ALREADY_PENDING):
                    raise
        status = await wait_for_next_epoch(client, status, partial(print, flush=True), timeout_s)
    if initial == NEWEST:
        print(
            f"this instance already uses format {NEWEST.label}, the newest that this release "
            "supports"
        )
    else:
        print(f"format {NEWEST.label} is in effect from epoch {status.epoch}", flush=True)
    return status


async def _wait_for_engine(client: OperatorClient, timeout_s: float) -> None:
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            await fetch_config_status(client)
        except CommandError:
            if time.monotonic() >= deadline:
                raise
            await asyncio.sleep(POLL_INTERVAL_S)
        else:
            return


async def _restart_installed_units(
    paths: DataPaths, client: OperatorClient, timeout_s: float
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
    if is_converted and not actuator_problem(status, version_running(), client.operator.epoch):
        return
    with suppress(FileNotFoundError):
        # The units would not start again with invalid settings.
        read_settings(Path(paths.settings_origin.read_text().strip()))
    print("restarting the engine, the agents and the actuator with this release", flush=True)
    restart_units(units, paths)
    await _wait_for_engine(client, timeout_s)
    await _require_current_agents(client, timeout_s)


async def _require_current_actuator(paths: DataPaths, epoch: int, timeout_s: float) -> None:
    """Wait until the actuator runs this release in ``epoch``. One on another machine is not checked."""
    if not paths.bus_credential(ACTUATOR).exists():
        return
    if problem := await wait_for_actuator(paths, version_running(), epoch, timeout_s):
        raise CommandError(
            f"the actuator {problem}. No fix can run. Restart the actuator's process or container "
            "with this release, then repeat this command"
        )


async def _restart_with_this_release(client: OperatorClient, timeout_s: float) -> None:
    """Restart the engine and agents with the same software version as this command.

    Open incidents continue afterwards.
    """
    release = release_on_disk()
    try:
        answer = await client.ask(SwitchReleaseRequest(*client.request_header(), release))
    except CommandError as error:
        raise CommandError(
            f"the engine did not restart itself ({error}). If it runs another copy of the program, "
            "as after a move to a newer Python, stop it, start it with this one (it resumes where "
            "it stopped), and run this command again"
        ) from None
    if '"anew":true' not in answer:
        return
    print("restarting the engine and the agents with this release", flush=True)
    deadline = time.monotonic() + timeout_s
    while True:
        await asyncio.sleep(POLL_INTERVAL_S)
        try:
            if '"anew":false' in await client.ask(
                SwitchReleaseRequest(*client.request_header(), release)
            ):
                return
        except CommandError as error:
            if time.monotonic() >= deadline:
                raise CommandError(f"the engine did not restart in time: {error}") from None


async def _require_current_agents(client: OperatorClient, timeout_s: float) -> None:
    """Wait until a quorum of the agents reports that it supports the newest ledger format."""
    deadline = time.monotonic() + timeout_s
    while not (status := await fetch_config_status(client)).has_upgrade_quorum:
        if time.monotonic() >= deadline:
            raise CommandError(
                "too many agents are down or run an older release that cannot read the new "
                f"format: {', '.join(status.older) or 'all'}. Start them with this release first"
            )
        await asyncio.sleep(POLL_INTERVAL_S)


def _admin_client(paths: DataPaths) -> OperatorClient:
    try:
        return OperatorClient(paths)
    except KeyFileError as error:
        raise CommandError(
            f"{str(error).rstrip('.')}. An admin must sign the upgrade. If the admin's key is on "
            f"another machine, run there: {COMMAND} admin upgrade --connect ENGINE"
        ) from None


async def _require_current_nodes(paths: DataPaths) -> None:
    """Raise ``CommandError`` if the running engine lists a node that has not reported this release."""
    state, _ = await read_state(EngineLocator(paths.root))
    if state is None:
        status = await fetch_config_status(_admin_client(paths))
        if members := [it for it in status.posts if it != ENGINE]:
            raise CommandError(
                f"cannot check the release of {', '.join(sorted(members))}, because the engine is "
                "too old or sent no state. Nothing was changed. Install this release on these "
                "nodes, then add --force, which also upgrades if the backup fails"
            )
        return
    rows = state.nodes.values()
    if nodes := [it.name for it in rows if it.name != ENGINE and it.version != version_running()]:
        raise CommandError(
            f"these nodes are unreachable or run another release: {', '.join(sorted(nodes))}. An "
            f"older release cannot read format {NEWEST.label} and would stop fixing services, so "
            "nothing was changed. Install this release there and restart node join, then repeat "
            "this command. To upgrade anyway, add --force"
        )
