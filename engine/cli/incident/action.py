"""``incident act``: requests an action on a service, and waits for the result."""

import argparse
import asyncio
import sys
import time
from collections.abc import Iterator, Sequence

from engine.cli import CommandError
from engine.cli.common.change_client import POLL_INTERVAL_S, Progress
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.common.service_argument import service_argument
from engine.cli.incident.client import IncidentClient, find_open_incident
from engine.cli.maintenance.start import parse_duration_argument
from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.cluster.certificate import plan_digest
from engine.core.codec import decode
from engine.core.installation import COMMAND
from engine.core.types import IncidentKey, PlanRequested, RemediationPlan
from engine.outputs.summary.requested_plans import RequestProgress, RequestStage
from engine.reports.incidents.control_status import ControlStatus
from engine.reports.incidents.postmortem.escaping import plain
from engine.stream.queries import OfferedAction

DEFAULT_TIMEOUT_S = 300
NOT_DONE = 4
_UNFINISHED = (RequestStage.WAITING, RequestStage.CHECKING)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "service", type=service_argument, metavar="SERVICE", help="name the service to act on"
    )
    parser.add_argument(
        "words",
        nargs="*",
        metavar="WORD",
        help="select the action whose description has all of these words, such as 'restart' "
        "(default: list the possible actions)",
    )
    parser.add_argument(
        "--incident",
        metavar="ID",
        default="",
        help="record the action in this open incident (default: the service's open incident, "
        "or a new one)",
    )
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    parser.add_argument(
        "--timeout",
        type=parse_duration_argument,
        default=DEFAULT_TIMEOUT_S,
        metavar="TIME",
        help="wait this long for the result (default: 5m)",
    )
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """List the possible actions, or request one. Return 4 unless it is done and the service is healthy.

    Raises:
        CommandError: The action is not possible, or the engine does not respond.
    """
    where, codes = select_engine(args), list[int]()

    async def request() -> None:
        client = IncidentClient(OperatorClient(where))
        args.service = await client.entry_for(args.service)
        codes.append(await request_action(client, args))

    try:
        run_engine_request(request)
    except KeyboardInterrupt:
        print("\nStopped waiting. An action that was requested continues.", file=sys.stderr)
        raise
    return codes[0]


async def request_action(client: IncidentClient, args: argparse.Namespace) -> int:
    """Show the selected action, ask for confirmation, request the action and return the exit code."""
    before = await client.status(args.service)
    if not before.actions:
        raise CommandError(plain(f"no action is possible: {before.no_actions_reason}"))
    if not args.words:
        print("\n".join(_listed(before.actions)))
        return 0
    key = find_open_incident(before, args.incident).key if args.incident else IncidentKey("")
    action = _select(before.actions, args.words)
    print("\n".join(map(plain, _described(action))))
    prompter = TerminalPrompter(take_defaults=False)
    if not args.yes and not prompter.agreed("Run this action?", default=False):
        print("Nothing was requested. To run the action without a question, add --yes.")
        return NOT_DONE
    plan = decode(action.plan, RemediationPlan)
    await client.submit(lambda it: PlanRequested(it, key, plan))
    progress, after = await _wait(client, plan, args.timeout)
    print(plain(f"Incident {progress.incident}: {progress.message}."))
    _print_how_to_resolve(progress, after)
    return 0 if progress.stage is RequestStage.HEALTHY else NOT_DONE


async def _wait(
    client: IncidentClient, plan: RemediationPlan, timeout_s: float
) -> tuple[RequestProgress, ControlStatus]:
    deadline_s, shown = time.monotonic() + timeout_s, Progress()
    while True:
        status = await client.status(plan=plan_digest(plan))
        progress = status.progress
        if progress is None:
            raise CommandError(
                f"the engine no longer knows the request. Run: {COMMAND} incident list"
            )
        if progress.stage not in _UNFINISHED or time.monotonic() >= deadline_s:
            return progress, status
        shown.show(progress.message)
        await asyncio.sleep(POLL_INTERVAL_S)


def _print_how_to_resolve(progress: RequestProgress, status: ControlStatus) -> None:
    """Print how to resolve the action's incident if it is still open."""
    incident = next((it for it in status.incidents if it.key == progress.incident), None)
    if incident is not None and incident.is_for_action:
        print(
            "Until the incident is resolved, every fix for it needs approval. To resolve it, run: "
            f"{COMMAND} incident resolve {incident.key.rpartition('#')[2]}"
        )


def _name(action: OfferedAction) -> str:
    return tag_of(decode(action.plan, RemediationPlan).actions[0])


def _select(actions: Sequence[OfferedAction], words: Sequence[str]) -> OfferedAction:
    """Return the only action whose name and description contain all ``words`` as whole words."""
    wanted = {it.casefold() for word in words for it in word.split()}

    def terms(action: OfferedAction) -> set[str]:
        parts = f"{_name(action)} {action.text}".casefold().split()
        return {it.strip("(),:“”'\"") for it in parts}

    found = [it for it in actions if wanted <= terms(it)]
    if len(found) == 1:
        return found[0]
    problem = f"{len(found)} actions match" if found else "no action matches"
    choices = "; ".join(f"{_name(it)} ({it.text})" for it in found or actions)
    raise CommandError(plain(f"{problem} {' '.join(words)!r}. Choose from: {choices}"), exit_code=2)


def _listed(actions: Sequence[OfferedAction]) -> Iterator[str]:
    width = max(len(_name(it)) for it in actions)
    for it in actions:
        yield f"{_name(it):<{width}}  {plain(it.text)} ({it.risk} risk)"


def _described(action: OfferedAction) -> Iterator[str]:
    yield f"Action: {action.text}"
    if action.command:
        yield f"Command: {action.command}"
    if action.host:
        yield f"Host: {action.host}"
    yield f"Risk: {action.risk}"
    yield from (f"Warning: {it}" for it in action.warnings)
