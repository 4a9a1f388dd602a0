"""``notify``: shows open notifications, tests channels and authorizes the notifier."""

import argparse
import asyncio
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.cli.common.component import find_instance
from engine.cli.common.engine_selection import add_connect, run_remotely
from engine.cli.common.extras import use_downloaded_aws
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.submit import fetch_config_status, submit_and_wait, wait_for_next_epoch
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.epoch_config import amendments_of, claim
from engine.consensus.cluster.policy import EscalationConfig
from engine.consensus.ledger.epoch_file import read_epoch_configs
from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.toml_files import read_toml
from engine.core.net.http_session import http_session
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import AgentId, CommandId, RoleGranted
from engine.outputs.notify.aws_secrets import ReferencedSecrets
from engine.outputs.notify.channel_check import check_channel, check_channel_extras
from engine.outputs.notify.channel_setup import build_channels
from engine.outputs.notify.channels.handover import ABOUT, WEBHOOK
from engine.outputs.notify.channels.handover import COMMAND as COMMAND_CHANNEL
from engine.outputs.notify.dispatcher import DispatcherState
from engine.outputs.notify.journal import DeliveryJournal
from engine.outputs.notify.message import format_time_of_day
from engine.outputs.notify.message import to_plain_line as message_plain
from engine.outputs.notify.responses import NOTIFIER_AUTHOR
from engine.outputs.notify.secrets import SECRET_VARIABLES
from engine.outputs.notify.settings import (
    CHANNELS,
    HANDOVER,
    NotifierProcessConfig,
    NotifyConfig,
    read_notify_config,
)
from engine.outputs.web.key import load_or_create_link_key
from engine.outputs.web.link_revocations import LinkRevocations
from engine.outputs.web.links import ALL, MAX_PERSON_LENGTH, PageLinkSigner
from engine.reports.incidents.postmortem.escaping import plain
from engine.server.external_monitor.notifier import read_notify_settings
from engine.server.notifier.notifier_process import read_notifier_config
from engine.stream.local_instances import live_instances

TIMEOUT_S = 30.0
DAY_MS = 86_400_000


def add_status_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``notify status``."""
    _add_instance_arguments(parser)
    add_connect(parser)
    parser.set_defaults(connect=None)


def _add_instance_arguments(parser: argparse.ArgumentParser) -> None:
    parser.set_defaults(test=None, appoint=False, revoke=False, link=None, days=30, config=None)
    parser.add_argument(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help=(
            "select the Incident Commander instance by its data directory (default: the "
            "newest running instance)"
        ),
    )


def add_test_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``notify test``."""
    _add_instance_arguments(parser)
    parser.add_argument(
        "test",
        nargs="?",
        default="",
        metavar="CHANNEL",
        help=(
            f"test only this notification channel: {', '.join((*CHANNELS, HANDOVER))} "
            "(default: all configured channels)"
        ),
    )
    parser.add_argument(
        "--config",
        type=Path,
        metavar="FILE",
        help=(
            "read the notification channels from this settings file (default: the instance's "
            "settings)"
        ),
    )


def add_link_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``notify link``."""
    _add_instance_arguments(parser)
    parser.add_argument(
        "link",
        metavar="NAME",
        help="create the link for this person, whose name is recorded with each acknowledgement",
    )
    parser.add_argument(
        "--days",
        type=int,
        choices=range(1, 366),
        metavar="N",
        help="keep the personal link valid for N days, at most 365 (default: 30)",
    )
    parser.add_argument(
        "--revoke",
        action="store_true",
        help="invalidate all existing links of this person or mail address, and print no link",
    )


def add_authorize_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``notify authorize``."""
    _add_instance_arguments(parser)
    parser.set_defaults(appoint=True)


def run(args: argparse.Namespace) -> int:
    """Run the selected ``notify`` subcommand. Return 1 if a test notification was not delivered.

    Raises:
        CommandError: No channel is configured, or a file is invalid.
    """
    if args.command == "notify status" and (code := run_remotely(args)) is not None:
        return code
    use_downloaded_aws()
    try:
        if args.test is not None:
            return asyncio.run(_test(_settings(args), args.test))
        paths = find_instance(args.data_dir)
        if args.revoke:
            _revoke_links(paths, args.link)
            return 0
        if args.link is not None:
            print(personal_link(paths, args.link, SystemClock().unix_ms() + args.days * DAY_MS))
            return 0
        if args.appoint:
            run_engine_request(lambda: _authorize_notifier(paths))
            return 0
        print("\n".join(map(plain, open_notification_lines(paths))))
    except Malformed as error:
        raise CommandError(str(error)) from None
    return 0


def _settings(args: argparse.Namespace) -> NotifierProcessConfig:
    """Return the notification and escalation settings from ``--config``, or else the running instance."""
    files = [args.config] if args.config is not None else []
    if args.config is not None and not args.config.exists():
        raise CommandError(f"{args.config}: no such file", exit_code=2)
    policy = args.config
    if not files:
        runs = (
            [DataPaths(args.data_dir)] if args.data_dir else [it.paths for it in live_instances()]
        )
        files = [file for paths in runs[:1] for file in (paths.settings, paths.notify_settings)]
        policy = runs[0].policy if runs and runs[0].policy.exists() else None
    notify = next(filter(None, map(read_notify_config, files)), None)
    if files:
        AWS_SECRETS.add_from_file(files[0], SECRET_VARIABLES)
    orders = NotifierProcessConfig(
        notify, _handover_in(policy) if policy is not None else EscalationConfig()
    )
    if notify is not None or orders.channel_names:
        return orders
    where = (
        str(args.config)
        if args.config
        else "no --config FILE was given, and no running instance has notification settings"
    )
    hint = (
        ""
        if args.config
        else ". If you have just added one, run `incident-commander fleet set FILE` and restart the engine"
    )
    raise CommandError(
        f'{where}: no [notify] section. Example: [notify] slack = "#incidents"{hint}'
    )


def _handover_in(file: Path) -> EscalationConfig:
    """Return the escalation settings (``[handover]``) in ``file``, or in the policy file that it names."""
    named = read_toml(file).get("policy")
    return read_notify_settings(
        file.parent / named if named and isinstance(named, str) else file
    ).handover


# --- Channel tests --------------------------------------------------------------------------------


async def _test(orders: NotifierProcessConfig, only: str) -> int:
    notify = orders.notify or NotifyConfig()
    # A [handover] alert is never resolved, so it is tested only on explicit request.
    handover = orders.handover if only == HANDOVER else EscalationConfig()
    system, good, tried = SystemClock(), True, False
    await AWS_SECRETS.prefetch(*SECRET_VARIABLES)
    secrets = ReferencedSecrets(notify.secrets)
    async with http_session() as session:
        for crew in build_channels(notify, secrets, session, system, handover=handover):
            if only and crew.member.name.split()[0] != only:
                continue
            tried = True
            is_delivered = True
            async for result in check_channel(crew, "test", system.unix_ms()):
                print(f"{result.channel:<12} {plain(result.message)}", flush=True)
                is_delivered = is_delivered and result.is_good
            extras_check = await check_channel_extras(crew) if is_delivered else None
            if extras_check is not None:
                print(f"{extras_check.channel:<12} {plain(extras_check.message)}", flush=True)
            good = good and is_delivered and (extras_check is None or extras_check.is_good)
    if not tried:
        instead = (
            f"; to test [handover], run: {COMMAND} notify test {HANDOVER}"
            if HANDOVER in orders.channel_names
            else ""
        )
        raise CommandError(
            f"[notify] has no {f'{only} ' if only else ''}channel{instead}", exit_code=2
        )
    return int(not good)


# --- Open notifications ---------------------------------------------------------------------------


def open_notification_lines(paths: DataPaths) -> Iterator[str]:
    """Yield one line for each open notification, with its channels and who acknowledged it.

    Raises:
        Malformed: The notifier's journal cannot be read.
    """
    if not paths.notifier_journal.exists():
        yield (
            "no notifications are sent, because the settings have no [notify] section "
            "(docs/how-to/notifications.md)"
        )
        return
    with closing(DeliveryJournal(paths.notifier_journal)) as journal:
        memory = msgspec.json.decode(journal.state or b"{}", type=DispatcherState)
        open_ones = [case for case in memory.grouper.cases if case.open]
        for name in dict.fromkeys(case.home for case in open_ones):
            cases = [case for case in open_ones if case.home == name]
            keys = {key for case in cases for key in case.open}
            has = journal.who_has(name) + [
                channel
                for channel in (COMMAND_CHANNEL, WEBHOOK)
                if any(it.get(ABOUT) in keys for it in journal.open_on_channel(channel).values())
            ]
            titles = ", ".join(case.last.title for case in cases)
            since = format_time_of_day(min(case.since_ms for case in cases), None)
            acknowledgements = memory.grouper.acknowledged
            acknowledged_by = [
                acknowledgements[key].person
                for case in cases
                for key in case.open
                if key in acknowledgements
            ]
            acknowledged_by += [it.acknowledged for case in cases for it in case.open.values()]
            people = ", ".join(dict.fromkeys(filter(None, acknowledged_by)))
            answered = f"; acknowledged by {people}" if people else ""
            yield f"{titles}, since {since}: {', '.join(has) or 'not delivered yet'}{answered}"
        if not open_ones:
            yield "no open notifications"


# --- Personal links -------------------------------------------------------------------------------


def _revoke_links(paths: DataPaths, person: str) -> None:
    name = message_plain(person, MAX_PERSON_LENGTH)
    if not name:
        raise Malformed("a person's name is required. Example: notify link ana --revoke")
    try:
        if not paths.links_key.exists():
            raise Malformed(f"the instance in {paths.root} has never created a link")
        LinkRevocations(paths).revoke(name)
    except OSError as error:
        raise Malformed(
            f"cannot record the revocation in {paths.links_key.parent}: {error.strerror}. "
            "Run this command as root or as the engine's user"
        ) from None
    print(
        f"{name}: all existing personal links are revoked. Recipients in [notify] still get new ones."
    )


def personal_link(paths: DataPaths, person: str, until_ms: int) -> str:
    """Return a URL at which ``person`` can see and acknowledge all open incidents.

    Raises:
        Malformed: The name is empty, or ``public_url`` is not configured.
    """
    name = message_plain(person, MAX_PERSON_LENGTH)
    if not name:
        raise Malformed("a person's name is required. Example: notify link ana")
    notify = read_notifier_config(paths).notify if paths.notifier_config.exists() else None
    if notify is None or not notify.public_url:
        raise Malformed(
            'links need public_url = "https://…" in [notify] '
            "(docs/how-to/notifications.md). Add it, then restart the engine"
        )
    link = PageLinkSigner(
        notify.public_url,
        lambda: load_or_create_link_key(paths.links_key),
        LinkRevocations(paths).count,
    ).personal(ALL, name, until_ms)
    if not link:
        raise Malformed(f"cannot read {paths.links_key}. Run this command as the engine's user")
    return link


# --- Authorizing the notifier ---------------------------------------------------------------------


async def _authorize_notifier(paths: DataPaths) -> None:
    """Register the notifier's key, so that it can record acknowledgements and notes in the log."""
    genesis = genesis_file.read(paths.genesis)
    now = read_epoch_configs(paths.epoch_configs, genesis, Ed25519Verifier())[-1]
    if not (paths.notifier_dir / "key").exists():
        raise CommandError(
            f"{paths.root}: the notifier has never run, because the settings have no "
            "[notify] section"
        )
    signer = Ed25519Signer.load(paths.notifier_dir / "key")
    if amendments_of(now).speakers.get(NOTIFIER_AUTHOR) == signer.public_key:
        print("the notifier is already authorized")
        return
    client = OperatorClient(paths)
    await fetch_config_status(client)

    def make_operation(command: CommandId) -> RoleGranted:
        return RoleGranted(
            command,
            NOTIFIER_AUTHOR,
            signer.public_key,
            claim(AgentId(NOTIFIER_AUTHOR), now, signer),
        )

    ordered = await submit_and_wait(client, make_operation, TIMEOUT_S)
    await wait_for_next_epoch(client, ordered, lambda line: print(line, flush=True), TIMEOUT_S)
    print(
        "acknowledgements and notes from Slack or PagerDuty are now recorded in the "
        "ledger, under the responder's name in that tool"
    )
