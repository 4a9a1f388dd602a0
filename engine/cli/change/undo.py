"""``change undo``: asks the agents to undo a change, and waits for the result."""

import argparse
import sys

from engine.cli.change import revert as change_revert
from engine.cli.common.change_client import ChangeClient, Progress
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.maintenance.start import parse_duration_argument
from engine.outputs.summary.change_text import describe_shown_change, is_from_git
from engine.reports.incidents.postmortem.escaping import plain
from engine.reports.incidents.views.undo_progress import UndoProgress, UndoStage
from engine.stream.changes import ShownChange

DEFAULT_TIMEOUT_S = 300
NOT_UNDONE = 4


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("change", metavar="ID", help="select the change by the start of its id")
    parser.add_argument(
        "--timeout",
        type=parse_duration_argument,
        default=DEFAULT_TIMEOUT_S,
        metavar="TIME",
        help="wait this long for the result, including any approval (default: 5m)",
    )
    change_revert.add_arguments(parser)
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Undo a change under the policy and the quorum. Return 0 if it is undone, and 4 if it is not.

    A change from Argo CD or Flux is not undone: its revert is prepared for a person to merge.

    Raises:
        CommandError: The engine does not respond, or rejects the request.
    """
    where, results = select_engine(args), list[UndoProgress]()
    from_git = list[ShownChange]()

    async def undo() -> None:
        progress = Progress()
        client = ChangeClient(OperatorClient(where), progress)
        (change,) = (await client.status(change=args.change or " ")).changes
        progress.show(describe_shown_change(change))
        if is_from_git(change):
            from_git.append(change)
        else:
            results.append(await client.undo(change, args.timeout))

    try:
        run_engine_request(undo)
    except KeyboardInterrupt:
        print("\nStopped waiting. An undo that was requested continues.", file=sys.stderr)
        raise
    if from_git:
        print(plain(change_revert.prepare_revert(from_git[0], args.patch, args.token_file)))
        return NOT_UNDONE
    print(describe_result(results[0]))
    return 0 if results[0].stage in (UndoStage.DONE, UndoStage.CHECKING) else NOT_UNDONE


def describe_result(result: UndoProgress) -> str:
    """Return the last line about an undo, which says so if the wait for it has timed out."""
    is_waiting = result.stage in (UndoStage.WAITING, UndoStage.NEEDS_APPROVAL)
    prefix = "The change is not undone yet, and the request stays in effect. " if is_waiting else ""
    return plain(prefix + result.message)
