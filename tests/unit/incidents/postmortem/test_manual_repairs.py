"""An incident that a person has repaired names what was seen of the repair, and claims no more."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.core.types import ChangeKind
from engine.outputs.summary.formatting import describe_response
from engine.reports.incidents.postmortem.wording import describe_status
from engine.reports.incidents.views.summaries import open_incident_summary
from engine.stream.changes import ChangeHistory, ShownChange
from engine.stream.labels import status_label
from tests.unit.agents.checked_site import WEB
from tests.unit.agents.test_own_actions import stop
from tests.unit.incidents.postmortem.recorded_site import RecordedSite

EDIT = ShownChange(
    id="ab" * 16, service=WEB, kind=ChangeKind.CONFIG, at_ms=0, summary="/etc/web.conf changed."
)


@pytest.fixture
def site(tmp_path: Path) -> Iterator[RecordedSite]:
    yield (found := RecordedSite(tmp_path))
    assert found.texts is not None
    found.texts.close()


def notify_open(site: RecordedSite, *changes: ShownChange) -> None:
    site.impact.change_history = ChangeHistory(changes=changes)
    opened_ms = {site.incidents[0].key: site.now_ms - 115_000}
    open_incident_summary(site.incidents[0], site.state_machine, None, opened_ms, site.impact)


def test_the_label_does_not_reveal_how_an_incident_ended() -> None:
    for text in (status_label(IncidentStatus.SUBSIDED), describe_status(IncidentStatus.SUBSIDED)):
        assert "self" not in text
        assert "auto" in text


def test_a_manual_start_is_named(site: RecordedSite) -> None:
    stop(site, WEB)
    site.take_down(502)
    site.run(36, step_s=3)
    site.restart(WEB)
    site.heal()
    site.run(30, step_s=3)

    assert site.incidents[0].status is IncidentStatus.SUBSIDED
    assert "started web" in describe_response(site.notified_summary())
    assert "started web" in site.history().all()[0].done


@pytest.mark.parametrize("is_observed_late", [False, True])
def test_only_a_related_change_just_before_the_recovery_is_named(
    site: RecordedSite, *, is_observed_late: bool
) -> None:
    earlier = replace(EDIT, id="cd" * 16, at_ms=site.now_ms - 5_000)
    site.take_down(200)
    site.run(120, step_s=6)
    repair = replace(EDIT, at_ms=site.now_ms)
    changes = (repair, replace(repair, id="ef" * 16, service="unrelated"), earlier)
    notify_open(site, *(changes[2:] if is_observed_late else changes))
    site.heal()
    site.run(15, step_s=3)
    site.impact.change_history = ChangeHistory(changes=changes)
    response = describe_response(site.notified_summary())

    assert "before the recovery: web: /etc/web.conf changed (change abababab)." in response
    assert response.count("(change ") == 1
    assert repair in site.impact.beside[site.incidents[0].key].what_changed.others
