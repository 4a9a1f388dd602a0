"""``main.py policy trust``: shows or sets the automation mode for each service and kind of fix."""

import argparse
from collections.abc import Iterator

import msgspec

from engine.cli import CommandError
from engine.cli.engine_selection import add_engine_arguments, select_engine
from engine.cli.fleet import format_fleet
from engine.cli.operator_client import OperatorClient, run_engine_request
from engine.cli.renamed_arguments import add_renamed_flag
from engine.cli.submit import (
    fetch_config_status,
    fleet_change,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.fleet_manifest import EVERY_REPAIR, Manifest
from engine.consensus.cluster.trust import Results, missing_track_record
from engine.consensus.cluster.trust import describe_track_record as result_in_words
from engine.core.types import Policy

__all__ = ["add_arguments", "run", "with_service_mode"]

TIMEOUT_S = 90.0
MODE_DESCRIPTIONS = {
    Policy.OBSERVE: "it says what it would do",
    Policy.ASK: "it asks before it does anything",
    Policy.AUTO: "it repairs alone",
}
REPAIRS = tuple(rule.action for rule in NEWEST.rules if rule.proposable)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "service", nargs="?", help="select this service (default: show all services)"
    )
    parser.add_argument(
        "mode",
        nargs="?",
        type=Policy,
        choices=list(Policy),
        help="set the mode: observe only reports fixes, ask waits for approval, auto runs them",
    )
    parser.add_argument(
        "--repair",
        choices=REPAIRS,
        help="set the mode only for this type of fix (default: all types)",
    )
    add_renamed_flag(
        parser,
        "--force",
        dest="anyway",
        action="store_true",
        help="set auto even if the fix has not yet proved successful on this service",
    )
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Show the automation modes, or change the mode of one service.

    Raises:
        CommandError: There is no such service, the engine does not respond, or the change is rejected.
    """
    if args.service is not None and args.mode is None:
        raise CommandError("how far? name a mode: observe, ask or auto", exit_code=2)
    where = select_engine(args)
    repair = args.repair or EVERY_REPAIR
    run_engine_request(
        lambda: _trust(OperatorClient(where), args.service, repair, args.mode, anyway=args.anyway)
    )
    return 0


def with_service_mode(fleet: Manifest, service: str, repair: str, mode: Policy) -> Manifest:
    """Return a copy of ``fleet`` in which the fix type ``repair`` on ``service`` is limited to ``mode``.

    The mode is observe, ask or auto.

    Raises:
        CommandError: There is no such service.
    """
    if fleet.spec(service) is None:
        known = ", ".join(spec.name for spec in fleet.service)
        raise CommandError(f"no service {service!r}; there are {known}", exit_code=2)
    services = tuple(
        msgspec.structs.replace(
            spec, may={repair: mode} if repair == EVERY_REPAIR else {**spec.may, repair: mode}
        )
        if spec.name == service
        else spec
        for spec in fleet.service
    )
    return msgspec.structs.replace(fleet, service=services)


def format_trust(fleet: Manifest, results: Results, policy: str) -> Iterator[str]:
    """Yield lines with each service's automation mode and the results of past fixes."""
    yield from format_fleet(fleet)
    yield f"the policy says: {policy}"
    for key, found in sorted(results.items()):
        service, _, repair = key.partition(" ")
        if fleet.spec(service) is not None:
            yield f"{service}: {repair} {result_in_words(found)}"


def require_track_record(fleet: Manifest, results: Results, service: str, repair: str) -> None:
    """Check that the fix type ``repair`` has worked on ``service`` before it may run without approval.

    The check applies only if the fleet's ``earns_trust`` setting is on.

    Raises:
        CommandError: The fix lacks a track record. The message explains how to proceed.
    """
    why = missing_track_record(results, service, repair) if fleet.earns_trust else ""
    if why:
        only = "" if repair == EVERY_REPAIR else f" --repair {repair}"
        raise CommandError(
            f"{service}: not yet: {why}. Until then: main.py trust {service} ask{only}; "
            "--anyway takes it on yourself"
        )


async def _trust(
    asking: OperatorClient, service: str | None, repair: str, mode: Policy, *, anyway: bool
) -> None:
    before = await fetch_config_status(asking)
    if service is None:
        print("\n".join(format_trust(before.fleet, before.results, before.policy)))
        return
    wanted = with_service_mode(before.fleet, service, repair, mode)
    if wanted == before.fleet:
        print(f"{service}: so it is already")
        return
    if mode is Policy.AUTO and not anyway:
        require_track_record(before.fleet, before.results, service, repair)
    what = "all repairs" if repair == EVERY_REPAIR else repair
    old = before.fleet.spec(service)
    assert old is not None
    earned = before.fleet.earns_trust
    was = old.word(repair) or ("as the policy says" if earned else Policy.AUTO)
    means = MODE_DESCRIPTIONS[mode]
    if earned and mode is Policy.AUTO:
        means += " what has helped there; the rest asks you first, unless the fleet has earns_trust = false"
    ordered = await submit_and_wait(asking, fleet_change(before, wanted), TIMEOUT_S)
    print(f"{service}: {what} {mode} (was {was}): {means}", flush=True)
    after = await wait_for_next_epoch(
        asking, ordered, lambda line: print(line, flush=True), TIMEOUT_S
    )
    policy = "" if earned else "; the policy's word for each risk still holds"
    print(f"counts from epoch {after.epoch} on{policy}")
