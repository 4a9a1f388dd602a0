"""``fleet diff``: shows how the instances of a service differ."""

import argparse
import asyncio
import json
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.engine_state import connected_link
from engine.cli.common.node_selection import local_node_links
from engine.cli.common.service_argument import service_argument
from engine.core.installation import COMMAND
from engine.core.redaction import printable
from engine.observe.changes.comparison import Comparison, compare, describe_gaps
from engine.observe.changes.inventory import MAX_ITEMS, Inventory
from engine.stream.inventories import from_answer
from engine.stream.link import EngineUnavailable
from engine.stream.local_instances import EngineLocator
from engine.stream.queries import InventoryQuery, QueryFailed
from engine.stream.remote import RemoteEngine
from engine.stream.service_names import row_named
from engine.stream.state import Health, ServiceRow

SAME, DIFFERENT, INCOMPLETE = 0, 1, 2
"""The exit codes, as those of ``diff``."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "service",
        type=service_argument,
        metavar="SERVICE",
        help="compare this service's instances with a healthy one, or with SERVICE@NODE",
    )
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Print how each instance differs from one of them.

    Raises:
        CommandError: The engine does not respond, or the service has no instances to compare.
    """
    try:
        where = select_engine(args)
    except CommandError as error:
        hint = "this host is a node; run this command on the engine's host"
        raise CommandError(hint if local_node_links() else str(error), exit_code=2) from None
    engine = (
        where if isinstance(where, RemoteEngine) else EngineLocator(where.root, apart=where.apart)
    )
    try:
        rows, read = asyncio.run(_read(engine, args.service))
    except EngineUnavailable as error:
        raise CommandError(
            f"the engine does not respond ({error}). Run: {COMMAND} doctor", exit_code=INCOMPLETE
        ) from None
    control, results = compare_all(rows, read)
    if args.json:
        print(json.dumps(msgspec.to_builtins(diff_object(rows, control, results)), indent=2))
    else:
        print(printable("\n".join(diff_lines(rows, control, results))))
    if any(isinstance(it, str) or not it.compared for it in results.values()):
        return INCOMPLETE
    is_same = not any(isinstance(it, Comparison) and it.differences for it in results.values())
    return SAME if is_same else DIFFERENT


def instances_in_order(services: Mapping[str, ServiceRow], typed: str) -> list[ServiceRow]:
    """Return the namesakes of ``typed``, beginning with the best control.

    Raises:
        CommandError: There is no such service, or it runs on one node.
    """
    named = row_named(services, typed)
    shared = named.service if named is not None else typed
    rows = [it for it in services.values() if shared and it.service == shared]
    if not rows:
        known = ", ".join(sorted({it.service for it in services.values()} - {""})) or "none"
        problem = "runs on only one node" if named else "is not a monitored service"
        raise CommandError(
            printable(f"{typed} {problem}. Services on several nodes: {known}"),
            exit_code=INCOMPLETE,
        )
    chosen = None if typed == shared else named
    return sorted(rows, key=lambda it: (it != chosen, it.health is not Health.OK, it.node))


def compare_all(
    rows: Sequence[ServiceRow], read: Mapping[str, Inventory | str]
) -> tuple[ServiceRow, dict[str, Comparison | str]]:
    """Return the first instance that was read, and for each other one its comparison or why it has none."""
    control = next((it for it in rows if isinstance(read[it.name], Inventory)), rows[0])
    base, results = read[control.name], dict[str, Comparison | str]()
    for name, it in read.items():
        if isinstance(it, str):
            results[name] = it
        elif name != control.name and isinstance(base, Inventory):
            results[name] = compare(it, base)
    return control, results


def diff_lines(
    rows: Sequence[ServiceRow], control: ServiceRow, results: Mapping[str, Comparison | str]
) -> Iterator[str]:
    """Yield a paragraph for each instance but the control."""
    for row in rows:
        found = results.get(row.name)
        if isinstance(found, str):
            yield f"{row.label} was not compared: {found}"
        elif found is not None:
            if found.differences:
                yield f"{row.label} differs from {control.label}:"
            elif found.compared:
                kinds = ", ".join(f"{it}s" for it in found.compared)
                yield f"{row.label} is the same as {control.label} in: {kinds}"
            else:
                yield f"{row.label} was not compared with {control.label}"
            details = (*(it.text for it in found.differences), describe_gaps(found, MAX_ITEMS))
            yield from (f"  {it}" for it in details if it)


def diff_object(
    rows: Sequence[ServiceRow], control: ServiceRow, results: Mapping[str, Comparison | str]
) -> dict[str, object]:
    """Return the value that ``--json`` prints."""

    def entry(row: ServiceRow) -> dict[str, object]:
        found = results.get(row.name)
        return {
            "name": row.name,
            "node": row.node,
            "error": found if isinstance(found, str) else "",
            "comparison": found if isinstance(found, Comparison) else None,
        }

    return {"service": control.service, "control": control.name, "instances": [*map(entry, rows)]}


async def _read(
    engine: EngineLocator | RemoteEngine, typed: str
) -> tuple[list[ServiceRow], dict[str, Inventory | str]]:
    async with connected_link(engine) as (link, state):
        rows, read = instances_in_order(state.services, typed), dict[str, Inventory | str]()
        for it in rows:
            try:
                read[it.name] = from_answer(await link.queries.diagnose(InventoryQuery(it.name)))
            except QueryFailed as error:
                read[it.name] = str(error)
        return rows, read
