"""A warning is sent once to the channels that wake nobody, and is closed when it clears."""

from pathlib import Path

from msgspec.structs import replace

from engine.outputs.notify.engine_status import ActiveWarning, EngineStatusReport, NotificationStage
from engine.outputs.notify.warnings import GROUP_INTERVAL_MS, WarningGrouper
from engine.stream.findings import FindingObject, ShownFinding
from tests.unit.notify.notifier_harness import notifier_harness

CHANNELS = (
    'slack = "#incidents"',
    "webhook = true",
    'mail = "ana@example.com"',
    'page = "pagerduty"',
)


def warning(mount: str = "/var", percent: int = 91, *, is_muted: bool = False) -> ActiveWarning:
    summary = f"{mount} is {percent}% full"
    finding = ShownFinding(mount, "disk.filling", FindingObject("mount", mount), summary, "df -h")
    return ActiveWarning(mount, finding, is_muted)


def play(
    grouper: WarningGrouper, from_s: int, to_s: int, *warnings: ActiveWarning
) -> list[tuple[str, NotificationStage]]:
    """Report ``warnings`` every ten seconds, and return the distinct states of the notifications."""
    seen = (
        (it.name, it.stage)
        for at_s in range(from_s, to_s, 10)
        for it in grouper.step(
            EngineStatusReport(1, "shop", "00", 0, warnings=warnings), at_s * 1_000
        )
    )
    return list(dict.fromkeys(seen))


async def test_a_warning_is_sent_once_across_a_restart_and_never_pages(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(35, warnings=(warning(), warning("/srv/<!channel>")))
        it.restart(*CHANNELS)
        await it.play(320, warnings=(warning(percent=95),))
        office = it.office
        (root,) = office.slack.roots
        assert "Warning. /var is 91% full (and 1 more warning)" in root["text"]
        assert "<!channel>" not in str(root)
        assert len(office.mail.mails) == 1

        await it.play(65)
        assert "Warning cleared" in office.slack.roots[0]["text"]
        assert [it["type"] for it in office.webhook.events.values()] == [
            "warning.opened",
            "warning.closed",
        ]
        assert not office.pagerduty.alerts


async def test_mail_that_is_named_as_a_paging_step_gets_no_warning(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'mail = "ana@example.com"', 'page = "mail"') as it:
        await it.play(40, warnings=(warning(),))
        assert not it.office.mail.mails


def test_a_warning_that_comes_and_goes_stops_notifying() -> None:
    grouper, names = WarningGrouper(), set[str]()
    for start_s in range(1_000, 40_000, 1_200):
        names |= {name for name, _ in play(grouper, start_s, start_s + 100, warning())}
        play(grouper, start_s + 100, start_s + 1_200)
    assert len(names) == 3


def test_a_muted_warning_is_neither_opened_nor_closed() -> None:
    grouper = WarningGrouper()
    assert not play(grouper, 1_000, 2_000, warning(is_muted=True))
    opened = play(grouper, 2_000, 2_100, warning())
    assert [stage for _, stage in opened] == [NotificationStage.WARNING]
    assert play(grouper, 2_100, 4_000, warning(is_muted=True)) == opened


def test_warnings_that_follow_each_other_share_a_notification() -> None:
    grouper = WarningGrouper()
    many = [warning(f"/mnt/{it}") for it in range(GROUP_INTERVAL_MS // 10_000)]
    for count in range(1, len(many) + 1):
        play(grouper, 1_000 + 10 * count, 1_010 + 10 * count, *many[:count])
    assert len(play(grouper, 1_400, 1_500, *many)) == 2


def test_the_warning_of_a_job_that_joins_the_fleet_is_not_cleared() -> None:
    def failing(service: str, job: str = "export") -> ActiveWarning:
        found = ShownFinding("1", "job.output", FindingObject("job", job), "it fails", "")
        return ActiveWarning(f"{service} {job}", replace(found, service=service))

    grouper = WarningGrouper()
    ((name, _),) = play(grouper, 10, 60, failing(""))

    assert (name, NotificationStage.OVER) not in play(grouper, 60, 900, failing("export"))
    assert (name, NotificationStage.OVER) in play(grouper, 900, 990, failing("", "import"))


async def test_a_status_that_has_become_old_clears_no_warning(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, "webhook = true") as it:
        await it.play(35, warnings=(warning(),))
        await it.play(5)
        it.clock.now_ms += 300_000
        it.notifier.think()
        await it.play(35, warnings=(warning(),))

        types = [event["type"] for event in it.office.webhook.events.values()]
        assert [kind for kind in types if kind.startswith("warning")] == ["warning.opened"]


def test_a_warning_is_not_cleared_while_its_check_cannot_run() -> None:
    grouper = WarningGrouper()
    play(grouper, 10, 100, warning())
    failing = EngineStatusReport(1, "shop", "00", 0, failing_checks=(("", "", "disk.filling"),))

    for at_s in range(100, 4_000, 10):
        (message,) = grouper.step(failing, at_s * 1_000)

    assert message.stage is NotificationStage.WARNING
    assert play(grouper, 4_000, 4_200)[-1][1] is NotificationStage.OVER
