"""``doctor`` reports what a notification channel lacks, and sends nothing."""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.notify import examine_notify, unusable_secret
from engine.consensus.cluster.policy import EscalationConfig
from engine.outputs.notify.settings import NotifyConfig


@pytest.fixture
def secrets(tmp_path: Path) -> Path:
    for name in ("slack-bot-token", "pagerduty-routing-key"):
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text("x")
    return tmp_path


def test_a_missing_secret_is_reported_with_its_path(tmp_path: Path) -> None:
    found = list(
        examine_notify(NotifyConfig(slack="#incidents", page="pagerduty", secrets=str(tmp_path)))
    )

    assert [it.name for it in found if it.status is DoctorStatus.MISSING] == [
        "notify slack",
        "notify pagerduty",
    ]
    assert str(tmp_path / "slack-bot-token") in found[0].fix


def test_optional_improvements_are_not_failures(secrets: Path) -> None:
    found = list(
        examine_notify(NotifyConfig(slack="#incidents", page="pagerduty", secrets=str(secrets)))
    )

    assert {it.status for it in found} == {DoctorStatus.OK, DoctorStatus.OPTIONAL}
    assert any("responders cannot acknowledge in Slack" in it.detail for it in found)


def test_a_secret_in_the_environment_gets_the_advice_to_use_a_file(
    secrets: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SLACK_BOT_TOKEN", "xoxb-1")

    found = examine_notify(NotifyConfig(slack="#incidents", page="pagerduty", secrets=str(secrets)))

    (advice,) = [it for it in found if "/proc" in it.detail]
    assert advice.status is DoctorStatus.OPTIONAL
    assert advice.detail.startswith("SLACK_BOT_TOKEN: ")
    assert str(secrets / "slack-bot-token") in advice.fix
    assert "xoxb-1" not in advice.detail + advice.fix


def test_a_paging_step_without_a_recipient_is_reported(secrets: Path) -> None:
    notify = NotifyConfig(slack="#incidents", page=("pagerduty", "mail"), secrets=str(secrets))

    (wrong,) = [it for it in examine_notify(notify) if it.status is DoctorStatus.MISSING]

    assert "without a recipient are skipped (1 in page)" in wrong.detail


def test_a_configuration_that_pages_nobody_is_reported(secrets: Path) -> None:
    (wrong,) = [
        it
        for it in examine_notify(NotifyConfig(slack="#incidents", secrets=str(secrets)))
        if it.status is DoctorStatus.MISSING
    ]

    assert "nobody is paged" in wrong.detail


def test_an_escalation_command_makes_a_paging_channel_unnecessary(secrets: Path) -> None:
    notify = NotifyConfig(webhook="http://127.0.0.1:9/tell", secrets=str(secrets))

    def missing(handover: EscalationConfig) -> list[str]:
        return [
            it.detail
            for it in examine_notify(notify, handover)
            if it.status is DoctorStatus.MISSING
        ]

    assert missing(EscalationConfig()) == [
        "the webhook receives notifications, but nobody is paged: page is not set"
    ]
    assert missing(EscalationConfig(command=("page",))) == []


def test_the_secrets_of_a_running_notifier_are_found_as_it_finds_them(tmp_path: Path) -> None:
    settings = NotifyConfig(slack="#incidents", page="pagerduty")
    environment = {"XDG_CONFIG_HOME": str(tmp_path), "SLACK_BOT_TOKEN": "x"}
    key = tmp_path / "incident-commander" / "pagerduty-routing-key"
    key.parent.mkdir()
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(["/bin/cat"], env=environment, bufsize=0, **pipes) as notifier:
        notifier.stdin.write(b"\n")
        notifier.stdout.readline()
        assert str(key) in unusable_secret(settings, notifier.pid).fix
        key.write_text("x")
        key.chmod(0o644)
        assert "other users can read" in unusable_secret(settings, notifier.pid).detail
        key.chmod(0o600)
        assert unusable_secret(settings, notifier.pid) is None


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can start a process as another user")
def test_a_notifier_with_its_own_user_must_reach_and_own_its_secrets() -> None:
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with (
        tempfile.TemporaryDirectory(dir="/tmp") as directory,
        subprocess.Popen(["/bin/cat"], env={}, user=65534, group=65534, bufsize=0, **pipes) as it,
    ):
        it.stdin.write(b"\n")
        it.stdout.readline()
        settings = NotifyConfig(slack="#incidents", secrets=directory)
        token = Path(directory, "slack-bot-token")
        token.touch(0o600)
        token.write_text("x")
        assert f"cannot enter {directory}" in unusable_secret(settings, it.pid).detail
        token.parent.chmod(0o755)
        assert "does not belong to" in unusable_secret(settings, it.pid).detail
        os.chown(token, 65534, -1)
        assert unusable_secret(settings, it.pid) is None
