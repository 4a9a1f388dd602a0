"""Docker's events show whether somebody else has stopped a container during an undo."""

import pytest

from engine.integrations.docker.stops import shows_other_stop

OWN_STOP = [("old", "kill", 0, 15), ("old", "kill", 10, 9), ("old", "stop", 10, "")]


@pytest.mark.parametrize(
    ("events", "is_other"),
    [
        (OWN_STOP, False),
        ([("old", "die", 0, ""), ("old", "start", 1, ""), *OWN_STOP], False),
        ([OWN_STOP[0], ("old", "kill", 3, 15)], True),
        ([OWN_STOP[0], ("old", "kill", 3, 9)], True),
        ([("old", "stop", 0, ""), ("old", "stop", 1, "")], True),
        ([*OWN_STOP, ("sibling", "kill", 11, 15)], True),
    ],
)
def test_any_stop_or_kill_besides_the_undos_own_counts(events, is_other):
    text = "".join(
        f"{name} {action} {at * 10**9} {signal}\n" for name, action, at, signal in events
    )
    assert shows_other_stop(text, {"old": 10}) is is_other
