"""Tests of an incident's age, which limits every wait."""

from engine.agents.planning.stopwatch import Now, Stopwatch
from tests.unit.agents.checked_site import Site


def test_a_wait_does_not_reset_the_age_of_an_incident_that_was_first_seen_in_that_status():
    site, stopwatch = Site(), Stopwatch()
    site.fail_users()
    site.run(10)
    (incident,), later = site.incidents, Now(81_000, 80_000)

    stopwatch.entered(incident, Now(1_000, 0))
    stopwatch.restart(incident, later)

    assert stopwatch.waited_ms(incident, later) == 0
    assert stopwatch.open_for_ms(incident, later) == 80_000
    assert stopwatch.opened_ms(incident, later) == 1_000
