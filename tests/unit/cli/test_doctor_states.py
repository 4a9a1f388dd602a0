"""The output of ``main.py doctor`` for services that are not running."""

import pytest

from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor import settings as doctor_settings
from engine.core.lifecycle import CLEAN_EXIT, OrchestratorPhase
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.platforms.observed_state import ObservedState


@pytest.mark.parametrize(
    ("observed", "status"),
    [
        (
            ObservedState(
                alive=False, exit="no pod was ever made", phase=OrchestratorPhase.STARTING
            ),
            DoctorStatus.WARN,
        ),
        (ObservedState(alive=False, exit="code 1"), DoctorStatus.WARN),
        (ObservedState(alive=False, exit="there is no pod", on_purpose=True), DoctorStatus.OK),
        (
            ObservedState(alive=False, exit=CLEAN_EXIT, phase=OrchestratorPhase.ENDED),
            DoctorStatus.OK,
        ),
        (ObservedState(alive=True), DoctorStatus.OK),
    ],
)
async def test_a_stopped_service_passes_only_if_it_is_not_needed(
    observed: ObservedState, status: DoctorStatus, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def read_state(_: object) -> ObservedState:
        return observed

    monkeypatch.setattr(doctor_settings, "read_service_state", read_state)
    binding = Kubernetes("", "billing", "invoices")
    found = await doctor_settings._state("invoices", binding, is_job=True)
    assert found.status is status


async def test_a_server_that_exited_cleanly_is_reported_down_with_its_start_command(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def read_state(_: object) -> ObservedState:
        return ObservedState(alive=False, exit=CLEAN_EXIT, phase=OrchestratorPhase.ENDED)

    monkeypatch.setattr(doctor_settings, "read_service_state", read_state)
    found = await doctor_settings._state("db", Supervisord("/run/s.sock", "db"), is_job=False)

    assert found.status is DoctorStatus.WARN
    assert found.fix == "supervisorctl -s unix:///run/s.sock start db"
