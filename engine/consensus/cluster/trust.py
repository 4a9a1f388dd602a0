"""Check of an action's track record on a service before it may run without approval. No I/O."""

from collections.abc import Mapping, Sequence

from engine.observe.fleet.manifest import EVERY_REPAIR

REQUIRED_SUCCESSES = 3
"""Number of consecutive successes on a service before an action may run there without approval."""

Results = Mapping[str, Sequence[bool]]
"""By service and action, whether each recent execution fixed the problem, oldest first."""


def missing_track_record(results: Results, service: str, repair: str) -> str:
    """Return why the given action may not yet run on ``service`` without approval.

    Return an empty string if the action has succeeded there often enough. For the wildcard action
    ``*``, every action that was ever run on the service must qualify. An action that is new there
    still needs approval first.
    """
    here = {
        name: found
        for key, found in results.items()
        for at, _, name in (key.partition(" "),)
        if at == service and repair in (EVERY_REPAIR, name)
    }
    if not here:
        what = "no fix" if repair == EVERY_REPAIR else repair
        return (
            f"{what} has been run on this service yet, and {REQUIRED_SUCCESSES} successes in "
            "a row are required"
        )
    return "; ".join(
        (
            f"{name} {describe_track_record(found)} on this service, and {REQUIRED_SUCCESSES} "
            "successes in a row are required"
        )
        for name, found in here.items()
        if sum(found[-REQUIRED_SUCCESSES:]) < REQUIRED_SUCCESSES
    )


def describe_track_record(found: Sequence[bool]) -> str:
    """Describe how often an action has worked, such as ``worked 2 of the last 3 times``."""
    if len(found) == 1:
        return "worked once" if found[0] else "was run once and did not work"
    return f"worked {sum(found)} of the last {len(found)} times"
