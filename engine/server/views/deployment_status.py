"""Builds the report that a deployed engine adds to its heartbeat. No I/O."""

from collections.abc import Callable, Iterable, Sequence

from engine.config.loader import EngineSettings
from engine.core.aws.deployment_report import MAX_CHARS, MAX_ITEMS, DeploymentReport
from engine.core.redaction import redact_output
from engine.observe.checks.model import CheckReport
from engine.outputs.notify.engine_status import NotifierReply
from engine.outputs.notify.settings import NotifierProcessConfig


def deployment_report(
    settings: EngineSettings,
    is_read: Callable[[str], bool],
    checks: Iterable[CheckReport],
    notifier: NotifierReply,
    pending: tuple[Sequence[str], str],
    *,
    has_quorum: bool,
) -> DeploymentReport:
    """Return the report. ``pending`` holds the unapplied changes of the fleet and of the policy."""
    unread = [it for it in settings.resources if not is_read(it)]
    collectors = (it for report in checks for it in report.collectors)
    return DeploymentReport(
        has_quorum=has_quorum,
        services=len(settings.resources),
        read=len(settings.resources) - len(unread),
        unread=_bounded(unread),
        gaps=_bounded(it.error for it in collectors if not (it.is_unsupported or it.is_omission)),
        channels=tuple(it.channel for it in notifier.tests)
        or tuple(NotifierProcessConfig(settings.notify).channel_names),
        delivered_ms={it.channel: it.delivered_ms for it in notifier.tests if it.delivered_ms},
        undelivered={it.channel: _short(it.error) for it in notifier.tests if it.error},
        notifier_problems=_bounded(notifier.notices),
        pending_fleet=_short("; ".join(pending[0])),
        pending_policy=_short(pending[1]),
    )


def _short(text: str) -> str:
    return redact_output(text)[:MAX_CHARS]


def _bounded(texts: Iterable[str]) -> tuple[str, ...]:
    return tuple(map(_short, [*dict.fromkeys(filter(None, texts))][:MAX_ITEMS]))
