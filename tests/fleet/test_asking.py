"""The notifier answers a question by running the real command, without passing on its tokens."""

import os
from pathlib import Path

import pytest

from engine.core.codec import Malformed
from engine.outputs.notify.ask_subprocess import AskRunner
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger

pytestmark = pytest.mark.fleet


async def test_a_question_is_answered_by_the_command(tmp_path: Path) -> None:
    (tmp_path / "run" / "engine").mkdir(parents=True)
    write_ledger(fixed_crash(), tmp_path / "run" / "engine")
    own = {"XDG_CACHE_HOME": str(tmp_path), "SLACK_BOT_TOKEN": "xoxb-of-the-teller"}
    ask_runner = AskRunner(tmp_path / "run", {**os.environ, **own})

    reply = await ask_runner("--payments crashed?")

    assert "payments" in " ".join(it.text for it in reply.lead)
    # Text that looks like an option is also treated as a question.
    assert "--help" in " ".join(it.text for it in (await ask_runner("--help")).lead)
    assert "SLACK_BOT_TOKEN" not in vars(ask_runner)["_environment"]
    with pytest.raises(Malformed, match=r"^incident #9 does not exist"):
        await ask_runner("incident #9")
