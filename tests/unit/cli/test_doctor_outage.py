"""``doctor`` warns of a failing probe and of open incidents, and its exit code stays the same."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.cli.doctor import instance as doctor_instance
from engine.stream.state import Health, IncidentRow, LinkRow, ScreenState

PROBE = LinkRow("users", "caddy", 0, 0, 0, health=Health.OK, note="found well")
INCIDENT = IncidentRow(
    "a", "caddy fails", "open", 1, 1, 1_000, 0, (), "", "", "", (), 0, False, 0, 0, 4, ""
)


def _findings(
    state: ScreenState, root: Path, monkeypatch: pytest.MonkeyPatch
) -> list[DoctorFinding]:
    async def read_state(_engine: object) -> tuple[ScreenState, str]:
        return state, ""

    monkeypatch.setattr(doctor_instance, "read_state", read_state)
    return [it for it in doctor_instance.examine_instance(root) if it.name in ("probe", "incident")]


def test_an_outage_is_reported_as_warnings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    state = ScreenState(
        links={"users>caddy": replace(PROBE, health=Health.BROKEN, note="failing")},
        incident=INCIDENT,
        beside={"b": replace(INCIDENT, key="b", title="redis is down")},
    )

    found = _findings(state, tmp_path, monkeypatch)

    assert {it.status for it in found} == {DoctorStatus.WARN}
    details = [it.detail.partition(":")[0] for it in found]
    assert details == ["requests to caddy are failing", "caddy fails", "redis is down"]


def test_a_healthy_probe_and_a_closed_incident_get_no_warning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    state = ScreenState(links={"users>caddy": PROBE}, incident=replace(INCIDENT, closed_ms=2_000))

    assert _findings(state, tmp_path, monkeypatch) == []


def test_an_installed_engine_that_is_not_running_is_reported(tmp_path, monkeypatch):
    monkeypatch.setattr(doctor_instance, "SYSTEM", tmp_path)
    monkeypatch.setattr(doctor_instance.os, "geteuid", lambda: 0)
    assert not list(doctor_instance.examine_absence())

    (tmp_path / "incident-commander-actuator.service").touch()

    (finding,) = doctor_instance.examine_absence()
    assert finding.status is DoctorStatus.MISSING
    assert "systemctl status" in finding.fix
