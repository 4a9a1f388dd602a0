"""``[tell]`` needs only two lines, and unusable settings are rejected when they are read."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from engine.core.codec import Malformed
from engine.outputs.notify.secrets import Secrets, withhold_notifier_secrets
from engine.outputs.notify.settings import PagingStep, read_notify_config

MORNING_MS = int(datetime(2026, 9, 22, 5, 50, tzinfo=UTC).timestamp()) * 1_000
"""06:50 in London, 05:50 UTC."""


def read(tmp_path: Path, text: str):
    (tmp_path / "tell.toml").write_text(f"[tell]\n{text}\n")
    return read_notify_config(tmp_path / "tell.toml")


def test_two_lines_are_enough(tmp_path: Path) -> None:
    notify = read(tmp_path, 'slack = "#incidents"\npage = "pagerduty"')

    assert notify.steps == (PagingStep("pagerduty"),)


def test_without_paging_steps_the_most_reliable_channel_comes_first(tmp_path: Path) -> None:
    notify = read(tmp_path, 'mail = "ana@example.com"\ncommand = ["/bin/page"]')

    assert [step.by for step in notify.steps] == ["command", "mail"]


def test_a_step_that_names_nobody_is_skipped(tmp_path: Path) -> None:
    notify = read(tmp_path, 'page = ["mail", "pagerduty"]')

    assert [step.by for step in notify.steps] == ["pagerduty"]
    assert notify.skipped == 1


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (
            'page = "telegraph"',
            "unknown channel 'telegraph'; the channels are slack, webhook, pagerduty",
        ),
        ('page = "slack"', "add the setting slack"),
        ('webhook = "http://example.com/x"', "must be an https URL"),
        ('command = ["page"]', "absolute path"),
        ('quiet = "at night"', "22:00-07:00"),
        ('zone = "Mars"', "Europe/London"),
        ('[tell.smtp]\nserver = "smtp.example.com"', "smtp.example.com:587"),
        ('[tell.smtp]\nserver = "smtp.example.com:25"\ntls = "none"', "on this machine"),
        ('[tell.addresses]\nslack = "http://example.com"', "must be an https URL"),
        ('slak = "#x"', "slak"),
    ],
)
def test_unusable_settings_are_rejected(tmp_path: Path, text: str, expected: str) -> None:
    with pytest.raises(Malformed, match=expected) as error:
        read(tmp_path, text)

    assert "example.com/x" not in str(error.value)


def test_quiet_hours_use_local_time(tmp_path: Path) -> None:
    notify = read(tmp_path, 'quiet = "22:00-06:30"\nzone = "Europe/London"')

    assert not notify.is_quiet(MORNING_MS)
    assert notify.is_quiet(MORNING_MS - 30 * 60_000)
    # A month later it is winter time, so the same UTC hour is an hour earlier locally.
    assert notify.is_quiet(MORNING_MS + 35 * 86_400_000)


def test_secrets_of_the_environment_reach_no_other_process(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SLACK_BOT_TOKEN", "xoxb-1")
    secrets = Secrets(str(tmp_path))
    assert secrets.find("slack-bot-token") == "xoxb-1"

    with withhold_notifier_secrets() as whole:
        assert whole is not None
        assert whole["SLACK_BOT_TOKEN"] == "xoxb-1"
        assert secrets.find("slack-bot-token") == ""

    assert secrets.find("slack-bot-token") == "xoxb-1"


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ('public_url = "http://incidents.example.com"', "https"),
        ('public_url = "https://example.com/?a=1"', "https://HOST/PATH"),
        ('public_url = "https://ana@example.com"', "https://HOST/PATH"),
        ('listen = "4330"', "127.0.0.1:4330"),
        ('listen = "127.0.0.1:99999"', "127.0.0.1:4330"),
    ],
)
def test_an_invalid_url_for_incident_pages_is_rejected(
    tmp_path: Path, text: str, remedy: str
) -> None:
    with pytest.raises(Malformed, match=remedy):
        read(tmp_path, text)
