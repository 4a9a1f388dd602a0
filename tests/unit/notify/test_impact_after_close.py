"""A new incident does not inherit the failed requests of one that has just closed."""

from engine.outputs.summary.impact import ImpactTracker
from engine.stream.state import Health, LinkRow, ScreenState


def test_a_new_incident_does_not_count_the_failures_of_a_closed_one() -> None:
    tracker = ImpactTracker()
    seconds = (
        [(0.0, [])]
        + [(1.0, ["restart"])] * 3
        + [(0.0, ["restart"]), (0.0, []), (0.0, ["declared"])]
    )

    for second, (errors, open_keys) in enumerate(seconds, 1):
        link = LinkRow(
            caller="load", callee="web", health=Health.UNKNOWN, rate=10, errors=errors, p95_ms=1
        )
        tracker.see(ScreenState(at_ms=1_000 * second, links={"load>web": link}), open_keys)

    assert (tracker.of("restart", "site").failed, tracker.of("declared", "site").failed) == (30, 0)
