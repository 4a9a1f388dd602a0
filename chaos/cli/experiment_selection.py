"""Listing of experiments, and selection of those that this machine supports."""

import sys
from collections.abc import Sequence

from chaos.drill.experiments import ALIASES, find_experiment, list_experiments
from chaos.drill.requirements import missing_requirements
from engine.cli import CommandError
from engine.core.installation import COMMAND


def print_experiments() -> int:
    """Print all experiments and whether this machine supports each one."""
    known = list_experiments()
    width = max(len(experiment.name) for experiment in known)
    for experiment in known:
        state = "○ not supported here" if experiment.lacks else "● works here        "
        needs = f"; needs {experiment.lacks}" if experiment.lacks else ""
        print(f"{experiment.name:{width}}  {state}  {experiment.summary}{needs}")
    return 0


def supported_experiments(requested: Sequence[str], *, every: bool) -> list[str]:
    """Return the requested experiments that this machine supports.

    If ``every`` is true, all experiments count as requested. Unsupported ones are reported on stderr.

    Raises:
        CommandError: None of the requested experiments is supported.
    """
    names = [it.name for it in list_experiments()] if every else list(requested)
    needs = {
        name: missing_requirements(find_experiment(name).extension.needs)
        for name in names
        if name not in ALIASES
    }
    lacking = {name: lacks for name, lacks in needs.items() if lacks}
    for name in names:
        if name in lacking:
            print(f"{name}: not supported here: needs {lacking[name]}", file=sys.stderr)
    left = [name for name in names if name not in lacking]
    if names and not left:
        raise CommandError(
            f"this machine supports none of these experiments; see {COMMAND} lab drill --list"
        )
    return left
