"""A release's path is shown unless it is temporary."""

import pytest
from msgspec.structs import replace

from engine.core.types import ChangeKind, RollBack
from engine.integrations.supervisord.binding import Supervisord
from engine.outputs.summary.change_text import shown_change
from engine.reports.incidents.views.change_facts import change_details
from engine.reports.incidents.views.undo_commands import describe_undo
from tests.cluster_harness import PAYMENTS, PROCESS_INSTANCE
from tests.example_changes import entry
from tests.guarded_examples import REVERT


@pytest.mark.parametrize(
    ("link", "is_shown"), [("/srv/app/current", True), ("/tmp/x/current", False)]
)
def test_only_a_lasting_path_is_in_a_fix_and_its_diff(link: str, *, is_shown: bool) -> None:
    logged = entry(PAYMENTS, 1, kind=ChangeKind.RELEASE, old_version="1.0.0", new_version="1.1.0")
    change = replace(
        logged.change, name=link, diff=f"--- {link}\n+++ {link}", is_version_change=True
    )
    binding = Supervisord(socket="/run/s.sock", program="payments", release_link=link)
    texts = (
        describe_undo(REVERT, binding, [change]),
        binding.line_for(RollBack(PAYMENTS, PROCESS_INSTANCE, "1.0.0")),
        " ".join(change_details(shown_change(replace(logged, change=change)), "").diff),
    )

    assert [link in it for it in texts] == [is_shown] * 3
    assert is_shown or all("1.0.0" in it for it in texts)
