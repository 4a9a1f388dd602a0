"""The choice of the recorded moment that the phone's screenshot shows."""

import pytest

from engine.core.codec import Malformed
from engine.reports.incidents.replay import read_recording
from lab.bench.phone_picture import STATES, choose_moment, phone_html

LEDGER = STATES.parent / "incidents/kill-payments/ledger.sqlite"


def test_a_moment_is_chosen_by_incident_and_time() -> None:
    recording = read_recording(LEDGER)

    _, signed = choose_moment(recording, None)

    assert signed.certificate
    assert not signed.closed_ms
    assert choose_moment(recording, 3_600, "1")[1].closed_ms
    assert "Restart payments" in phone_html(recording, None)
    with pytest.raises(Malformed, match=r"no incident 7; the recorded incidents are: 1$"):
        choose_moment(recording, None, "7")
