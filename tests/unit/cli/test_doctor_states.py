"""What ``main.py doctor`` says of services that do not run."""

import pytest

from engine.cli import doctor_settings
from engine.cli.finding import Status
from engine.core.lifecycle import CLEAN, Phase
from engine.remediation.orchestrators.observed_state import Look
from engine.remediation.resources.bindings import Kubernetes, Supervisord


@pytest.mark.parametrize(
    ("look", "status"),
    [
        (Look(alive=False, exit="no pod was ever made", phase=Phase.STARTING), Status.WARN),
        (Look(alive=False, exit="code 1"), Status.WARN),
        (Look(alive=False, exit="there is no pod", on_purpose=True), Status.OK),
        (Look(alive=False, exit=CLEAN, phase=Phase.ENDED), Status.OK),
        (Look(alive=True), Status.OK),
    ],
)
async def test_only_what_nobody_misses_is_ticked_while_it_is_down(
    look: Look, status: Status, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def look_at(_: object) -> Look:
        return look

    monkeypatch.setattr(doctor_settings, "look_at", look_at)
    binding = Kubernetes("", "billing", "invoices")
    found = await doctor_settings._state("invoices", binding, is_job=True)
    assert found.status is status


async def test_a_server_that_ended_well_is_down_with_the_command_that_starts_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def look_at(_: object) -> Look:
        return Look(alive=False, exit=CLEAN, phase=Phase.ENDED)

    monkeypatch.setattr(doctor_settings, "look_at", look_at)
    found = await doctor_settings._state("db", Supervisord("/run/s.sock", "db"), is_job=False)

    assert found.status is Status.WARN
    assert found.mend == "supervisorctl -s unix:///run/s.sock start db"
