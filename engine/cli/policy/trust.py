"""``policy trust``: shows or sets the automation mode for each service and kind of fix."""

import argparse
from collections.abc import Iterator

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.service_argument import selected_entry, service_argument
from engine.cli.common.submit import (
    fetch_config_status,
    fleet_change,
    own_node,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.cli.fleet.command import format_fleet
from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.trust import Results, missing_track_record
from engine.consensus.cluster.trust import describe_track_record as result_in_words
from engine.core.installation import COMMAND
from engine.core.types import Policy
from engine.observe.fleet.instances import label_of
from engine.observe.fleet.manifest import EVERY_REPAIR, Manifest
from engine.outputs.summary.names import command_name

TIMEOUT_S = 90.0
MODE_DESCRIPTIONS = {
    Policy.OBSERVE: "fixes are only reported",
    Policy.ASK: "each fix requires approval",
    Policy.AUTO: "fixes run automatically",
}
REPAIRS = tuple(rule.action for rule in NEWEST.rules if rule.proposable)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "service",
        type=service_argument,
        nargs="?",
        help="change whether fixes for this service run automatically (default: show the "
        "setting of every service)",
    )
    parser.add_argument(
        "mode",
        nargs="?",
        type=Policy,
        choices=list(Policy),
        help=(
            "choose how the service's fixes run: 'observe' only reports them, 'ask' waits "
            "for approval, and 'auto' runs them"
        ),
    )
    parser.add_argument(
        "--fix",
        dest="repair",
        choices=REPAIRS,
        help="apply the new mode (observe, ask or auto) only to this type of fix (default: all "
        "types)",
    )
    parser.add_argument(
        "--force",
        dest="anyway",
        action="store_true",
        help="set 'auto' without a record of successful fixes; with earns_trust = true, each type "
        "of fix still needs approval until it has worked once on this service",
    )
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Show the automation modes, or change the mode of one service.

    Raises:
        CommandError: There is no such service, the engine does not respond, or the change is rejected.
    """
    if args.service is not None and args.mode is None:
        raise CommandError("a mode is required: observe, ask or auto", exit_code=2)
    where = select_engine(args)
    repair = args.repair or EVERY_REPAIR
    run_engine_request(
        lambda: _trust(OperatorClient(where), args.service, repair, args.mode, anyway=args.anyway)
    )
    return 0


def with_service_mode(fleet: Manifest, service: str, repair: str, mode: Policy) -> Manifest:
    """Return a copy of ``fleet`` with the automation mode set for one type of fix on one service.

    The mode is observe, ask or auto.

    Raises:
        CommandError: There is no such service.
    """
    if fleet.spec(service) is None:
        known = ", ".join(command_name(fleet, spec.name) for spec in fleet.service)
        raise CommandError(f"unknown service {service!r}. Known services: {known}", exit_code=2)
    services = tuple(
        msgspec.structs.replace(
            spec, modes={repair: mode} if repair == EVERY_REPAIR else {**spec.modes, repair: mode}
        )
        if spec.name == service
        else spec
        for spec in fleet.service
    )
    return msgspec.structs.replace(fleet, service=services)


def format_trust(fleet: Manifest, results: Results, policy: str) -> Iterator[str]:
    """Yield lines with each service's automation mode and the results of past fixes."""
    yield from format_fleet(fleet)
    yield f"policy: {policy}"
    rows = (
        (label_of(fleet, service), repair, found)
        for key, found in results.items()
        for service, _, repair in (key.partition(" "),)
        if fleet.spec(service) is not None
    )
    for name, repair, found in sorted(rows):
        yield f"{name}: {repair} {result_in_words(found)}"


def require_track_record(fleet: Manifest, results: Results, service: str, repair: str) -> None:
    """Check that a type of fix has worked on ``service`` before allowing it to run without approval.

    The check applies only if the fleet's ``earns_trust`` setting is on.

    Raises:
        CommandError: The fix lacks a track record. The message explains how to proceed.
    """
    why = missing_track_record(results, service, repair) if fleet.earns_trust else ""
    if why:
        only = "" if repair == EVERY_REPAIR else f" --fix {repair}"
        raise CommandError(
            f"{label_of(fleet, service)}: auto is not allowed yet: {why}. Until then, use: {COMMAND} "
            f"policy trust {command_name(fleet, service)} ask{only}. To skip this check, add --force"
        )


async def _trust(
    client: OperatorClient, service: str | None, repair: str, mode: Policy, *, anyway: bool
) -> None:
    before = await fetch_config_status(client)
    if service is None:
        print("\n".join(format_trust(before.fleet, before.results, before.policy)))
        return
    service = selected_entry(before.fleet, service, own_node(client, before))
    name = label_of(before.fleet, service)
    wanted = with_service_mode(before.fleet, service, repair, mode)
    if wanted == before.fleet:
        print(f"{name}: this mode is already set")
        return
    if mode is Policy.AUTO and not anyway:
        require_track_record(before.fleet, before.results, service, repair)
    what = "all fixes" if repair == EVERY_REPAIR else repair
    old = before.fleet.spec(service)
    assert old is not None
    earned = before.fleet.earns_trust
    was = old.word(repair) or ("policy default" if earned else Policy.AUTO)
    means = MODE_DESCRIPTIONS[mode]
    if earned and mode is Policy.AUTO:
        means += (
            " once they have worked on this service; other fixes require approval, unless "
            "the settings have earns_trust = false"
        )
    ordered = await submit_and_wait(client, fleet_change(before, wanted), TIMEOUT_S)
    print(f"{name}: {what} {mode} (was {was}): {means}", flush=True)
    after = await wait_for_next_epoch(
        client, ordered, lambda line: print(line, flush=True), TIMEOUT_S
    )
    policy = "" if earned else "; the policy's mode for each risk level still applies"
    print(f"in effect from epoch {after.epoch}{policy}")
