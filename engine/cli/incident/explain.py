"""``incident explain``: show how the agents arrived at an incident's diagnosis and its plans."""

import argparse
from datetime import UTC
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import run_remotely
from engine.cli.incident.history import add_incident_arguments, default_data_dir, find_incident_key
from engine.core.codec import Malformed

if TYPE_CHECKING:
    from engine.reports.incidents.explanation import Step


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the command's arguments."""
    add_incident_arguments(parser)
    parser.add_argument("--json", action="store_true", help="print the steps as JSON")


def run(args: argparse.Namespace) -> int:
    """Print the candidates, the waits and the votes of one incident.

    Raises:
        CommandError: There is no such ledger or incident, or a file is invalid.
    """
    if (code := run_remotely(args)) is not None:
        return code
    from engine.reports.incidents.explanation_text import explanation_lines
    from engine.reports.incidents.postmortem.escaping import plain
    from engine.reports.incidents.postmortem.history import IncidentHistory, ledger_at

    ledger = args.ledger or ledger_at(args.data_dir or default_data_dir())
    try:
        history = IncidentHistory(ledger, for_people=True)
        try:
            rows = history.all(lambda _: None)
        finally:
            history.close()
        key = find_incident_key(rows, args.incident)
        steps = _read_steps(ledger, key)
    except Malformed as error:
        raise CommandError(str(error)) from None
    if args.json:
        print(msgspec.json.format(msgspec.json.encode({"incident": key, "steps": steps})).decode())
    else:
        title = next(it.title for it in rows if it.key == key)
        print(
            plain(f"{key}: {title}"),
            "",
            *explanation_lines(steps, UTC if args.utc else None),
            sep="\n",
        )
    return 0


def _read_steps(ledger: Path, key: str) -> list[Step]:
    from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
    from engine.consensus.ledger.replay import Replay
    from engine.consensus.state_machine import IncidentStateMachine
    from engine.core.signing import Ed25519Verifier
    from engine.reports.incidents.bootstrap_files import read_bootstrap_files
    from engine.reports.incidents.explanation import Explainer
    from engine.reports.incidents.replay import read_stamped

    genesis, entries = read_stamped(ledger)
    rules, manifest, _ = read_bootstrap_files(ledger, genesis)
    verifier = Ed25519Verifier()
    state_machine = IncidentStateMachine(
        genesis, rules, manifest, verifier, make_evidence_checker(verifier)
    )
    replay, explainer = Replay(state_machine), Explainer(key, state_machine)
    for entry, _, received_ms in entries:
        explainer.add(replay.apply(entry), received_ms)
    return explainer.steps
