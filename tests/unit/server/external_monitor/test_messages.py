"""The external monitor's notifications, after grouping."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.policy import EscalationConfig
from engine.core.codec import Malformed
from engine.outputs.notify.engine_status import NotificationStage
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.settings import NotifierProcessConfig, NotifyConfig, SmtpConfig
from engine.server.external_monitor.connectivity import connectivity_targets
from engine.server.external_monitor.messages import short_failure_reason, situation_of
from engine.server.external_monitor.notifier import has_channel, read_notify_settings
from engine.server.external_monitor.outage import Outage
from engine.server.external_monitor.target import MonitorTarget

NOW_MS = 1_790_000_000_000
BEGAN = Outage(1, NOW_MS - 30_000)
SITE = BEGAN.with_state(site=True, swarm=False, is_swarm_notifying=False, why="status 503")
SWARM = BEGAN.with_state(site=False, swarm=True, is_swarm_notifying=False, why="")
BOTH = SWARM.with_state(site=True, swarm=True, is_swarm_notifying=False, why="timed out")


def message_of(*outages: Outage) -> NotificationMessage:
    """Return the notification that results from ``outages`` in sequence."""
    grouper, messages = NotificationGrouper(), list[NotificationMessage]()
    for second, outage in enumerate(outages):
        now_ms = NOW_MS + 1_000 * second
        messages = grouper.step(situation_of(outage, "shop", "ab", now_ms), (), now_ms)
    assert len(messages) == 1
    return messages[0]


def test_headline_states_what_is_gone_and_where_to_look() -> None:
    for outage, headline in (
        (
            SITE,
            "The site is unreachable from outside, but Incident Commander detects no failure. Check the network",
        ),
        (
            SITE.with_state(site=True, swarm=False, is_swarm_notifying=None, why=""),
            "The site is unreachable from outside; Incident Commander is reachable. Check the network path",
        ),
        (
            SWARM,
            "Incident Commander is unreachable; the site is up. Run main.py doctor on the engine's host.",
        ),
        (
            BOTH,
            "The site and Incident Commander are both unreachable. Check that the hosts have power",
        ),
    ):
        message = message_of(outage)
        assert message.headline().startswith(f"[shop] Escalated. {headline}")
        assert message.is_open_page


def test_an_outage_that_the_swarm_notifies_itself_pages_nobody_from_here() -> None:
    known = SITE.with_state(site=True, swarm=False, is_swarm_notifying=True, why="")

    assert message_of(SITE, known).stage is NotificationStage.FIXING


def test_outage_that_changes_and_ends_stays_one_message() -> None:
    healthy = BOTH.with_state(site=False, swarm=False, is_swarm_notifying=False, why="")
    over = message_of(SWARM, BOTH, replace(healthy, ended_ms=NOW_MS))

    assert over.name == message_of(SWARM).name
    assert (
        over.headline() == "[shop] Resolved. The site and Incident Commander were both unreachable."
    )
    assert over.facts[0].words == "The site and Incident Commander are reachable from outside again"


def test_an_acknowledged_swarm_outage_pages_again_when_the_site_fails_too() -> None:
    grouper = NotificationGrouper()
    for outage, is_called in ((SWARM, True), (SWARM, False), (BOTH, True)):
        message = grouper.step(situation_of(outage, "shop", "ab", NOW_MS), (), NOW_MS)[0]
        assert message.is_open_page is is_called
        grouper.acknowledge(message.keys, "ana", NOW_MS + 3_600_000)


def test_reason_is_short_and_has_no_address() -> None:
    url, host = "https://shop.example.com/key", "Cannot connect to host shop.example.com:443 ssl"
    expired = "certificate verify failed: certificate has expired"
    for why, reason in (
        ("status 503", "status 503"),
        (f"{host}:default [Name or service not known]", "Name or service not known"),
        (
            f"{host}:True [Connect call failed ('192.0.2.1', 443)]",
            "the connection was not accepted",
        ),
        (f"{host}:True [SSLCertVerificationError: (1, '[SSL: X] {expired} (_ssl.c:1)')]", expired),
    ):
        assert short_failure_reason(f"{url}: {why}", url) == reason


def test_notification_services_are_used_for_the_connectivity_check() -> None:
    notify = NotifyConfig(
        slack="#incidents",
        mail="ana@example.com",
        page=("pagerduty", "mail"),
        smtp=SmtpConfig("mail.example.com:587"),
    )
    site = MonitorTarget(
        "shop", "checkout", "https://shop.example.com/", Path(), NotifierProcessConfig(notify)
    )

    def targets(**changes: object) -> tuple[str, ...]:
        return connectivity_targets(replace(site, **changes))

    slack, pagerduty = "https://slack.com/", "https://events.pagerduty.com/"
    assert targets() == (slack, pagerduty, "tcp://mail.example.com:587")
    assert targets(also=("https://example.org/",)) == ("https://example.org/", slack, pagerduty)
    own = NotifierProcessConfig(handover=EscalationConfig(webhook="https://shop.example.com/hook"))
    assert targets(notifier_config=own) == ()
    hidden = NotifierProcessConfig(
        NotifyConfig(webhook="https://me@hooks.example.com:8443/secret?key=1")
    )
    assert targets(notifier_config=hidden) == ("https://hooks.example.com:8443/",)


def test_channels_are_read_from_a_settings_file(tmp_path: Path) -> None:
    file = tmp_path / "outside.toml"
    file.write_text('name = "shop"\n[handover]\ncommand = ["/bin/page"]\n')
    assert read_notify_settings(file) == NotifierProcessConfig(
        handover=EscalationConfig(command=("/bin/page",))
    )
    assert has_channel(read_notify_settings(file))

    file.write_text("[tell]\n")
    assert not has_channel(read_notify_settings(file))

    file.write_text("[handover]\nwithin_ms = 0\n")
    with pytest.raises(Malformed, match=r"outside\.toml: handover: .*within_ms"):
        read_notify_settings(file)
    with pytest.raises(Malformed, match="cannot read the file"):
        read_notify_settings(tmp_path / "none.toml")
