"""A notification names a command that exists on the host."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core import installation
from engine.notify.engine_status import (
    LOG_LINE,
    NotificationField,
    NotificationStage,
    UnreachableNode,
)
from tests.unit.notify.rehearsal import rehearsal, trouble
from tests.unit.notify.test_new_causes import CHANNELS


async def test_an_installed_copy_names_its_own_command_and_leaves_log_lines_alone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(installation, "COMMAND", installation.PACKAGE)
    facts = (
        NotificationField(LOG_LINE, "main.py verify failed"),
        NotificationField("You can", "look: main.py console"),
    )
    async with rehearsal(tmp_path, *CHANNELS) as it:
        await it.play(5, replace(trouble(1, "web", NotificationStage.PEOPLE), facts=facts))
        incident = it.office.mail.mails[-1].get_content()
        await it.play(5, away=(UnreachableNode("m3", 1, ("search",)),))
        everything = "\n".join(mail.get_content() for mail in it.office.mail.mails)

    assert "look: incident-commander console" in incident
    assert "main.py verify failed" in incident
    assert "there: incident-commander join" in everything
