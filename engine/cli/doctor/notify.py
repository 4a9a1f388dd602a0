"""The ``[notify]`` checks of ``doctor``: would notifications be delivered? Nothing is sent."""

from collections.abc import Collection, Iterator

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.cli.common.process_view import ProcessView
from engine.consensus.cluster.policy import EscalationConfig
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.observe.host.command_safety import objection_to
from engine.outputs.notify.aws_secrets import ReferencedSecrets
from engine.outputs.notify.oncall_schedule import schedule_gaps
from engine.outputs.notify.secrets import SECRETS, Secrets, needed_secrets, variable_of
from engine.outputs.notify.settings import HANDOVER, NotifierProcessConfig, NotifyConfig

_OPTIONAL_SECRETS = {
    "slack": (("slack-app-token", "responders cannot acknowledge in Slack"),),
    "pagerduty": (("pagerduty-api-token", "acknowledgements in PagerDuty are not received"),),
    "webhook": (("webhook-secret", "receivers cannot verify the sender"),),
    "ntfy": (("ntfy-token", "anybody who knows the topic's name can read the pages"),),
}
"""Each channel's optional secrets, with the consequence of leaving one out."""


def examine_notify(
    notify: NotifyConfig, handover: EscalationConfig | None = None
) -> Iterator[DoctorFinding]:
    """Check each notification channel and the on-call schedule in the ``[notify]`` settings.

    A channel in the escalation settings (``[handover]``) also counts as a way to page someone.
    """
    secrets, called = ReferencedSecrets(notify.secrets), {step.by for step in notify.steps}
    for channel in NotifierProcessConfig(notify).channel_names:
        yield from _check_channel(channel, notify, secrets)
    if notify.heartbeat:
        yield _secret("heartbeat", "heartbeat-url", secrets)
    yield from _exposed(secrets)
    if notify.skipped:
        detail = f"paging steps without a recipient are skipped ({notify.skipped} in page)"
        yield DoctorFinding(
            "notify", DoctorStatus.MISSING, detail, 'in [notify]: mail = "name@example.com"'
        )
    if free := schedule_gaps(step.when for step in notify.steps):
        detail = (
            f"the on-call schedule has gaps: {', '.join(free)}. During a gap, everyone is paged"
        )
        yield DoctorFinding(
            "notify",
            DoctorStatus.OPTIONAL,
            detail,
            "in [notify] page: extend the when of a step to cover the gaps",
        )
    if any(step.when for step in notify.steps) and not notify.zone:
        detail = "the on-call schedule uses this machine's time zone"
        yield DoctorFinding(
            "notify", DoctorStatus.OPTIONAL, detail, 'in [notify]: timezone = "Europe/London"'
        )
    if notify.discord and not notify.discord_mention:
        detail = (
            "pages do not mention a role, so they are silent on a server that notifies "
            "only for mentions"
        )
        yield DoctorFinding(
            "notify discord",
            DoctorStatus.OPTIONAL,
            detail,
            'in [notify]: discord_mention = "ROLE_ID"',
        )
    if called == {"teams"}:
        detail = "Teams does not confirm that a card was posted, and no other channel pages"
        yield DoctorFinding(
            "notify teams", DoctorStatus.OPTIONAL, detail, 'in [notify]: page = ["teams", "mail"]'
        )
    if not called and not (handover and NotifierProcessConfig(handover=handover).channel_names):
        detail = "nobody is paged: [notify] has no paging channel"
        fix = 'in [notify]: page = "pagerduty", or "mail"'
        if notify.webhook:
            detail = "the webhook receives notifications, but nobody is paged: page is not set"
            fix = 'in [notify]: page = "webhook", "pagerduty" or "mail"'
        yield DoctorFinding("notify", DoctorStatus.MISSING, detail, fix)


def unusable_secret(
    notify: NotifyConfig, notifier_pid: int, referenced: Collection[str] = ()
) -> DoctorFinding | None:
    """Return the first secret that the running notifier needs and cannot read.

    The notifier may have its own user, home directory and mounts. Only that user and root can check.
    The variables in ``referenced`` come from AWS, and the notifier itself reports their errors.
    """
    try:
        notifier = ProcessView(notifier_pid)
    except OSError:
        return None
    directory = notifier.config_directory(notify.secrets)
    for channel in NotifierProcessConfig(notify).channel_names:
        for name in needed_secrets(channel, notify):
            variable = variable_of(name)
            if variable in referenced or notifier.environment.get(variable, "").strip():
                continue
            if problem := notifier.secret_file_problem(directory / name):
                return DoctorFinding(
                    f"notify {channel}",
                    DoctorStatus.MISSING,
                    f"the notifier cannot use the secret {name}: {problem}",
                    f"write it to {directory / name}, with the owner {notifier.user} and mode 0600, "
                    "or name another directory with secrets in [notify]",
                )
    return None


def examine_handover(handover: EscalationConfig) -> Iterator[DoctorFinding]:
    """Report the escalation channel in the ``[handover]`` settings, if there is one. It needs no secret."""
    if NotifierProcessConfig(handover=handover).channel_names:
        yield from _check_channel(HANDOVER, NotifyConfig(), Secrets())


def _check_channel(channel: str, notify: NotifyConfig, secrets: Secrets) -> Iterator[DoctorFinding]:
    found = [
        _secret(f"notify {channel}", name, secrets) for name in needed_secrets(channel, notify)
    ]
    if channel == "command" and (objection := objection_to(notify.command)):
        found.append(
            DoctorFinding(
                "notify command", DoctorStatus.MISSING, objection, "edit command in [notify]"
            )
        )
    wrong = [it for it in found if it.status is not DoctorStatus.OK]
    if wrong:
        yield from wrong
        return
    yield DoctorFinding(
        f"notify {channel}",
        DoctorStatus.OK,
        f"configured; to test it, run: {COMMAND} notify test {channel}",
    )
    for name, without in _OPTIONAL_SECRETS.get(channel, ()):
        if _secret(channel, name, secrets).status is not DoctorStatus.OK:
            yield DoctorFinding(
                f"notify {channel}",
                DoctorStatus.OPTIONAL,
                f"{without}: {name} is missing",
                f"write {SECRETS[name]} to {secrets.directory / name}, with mode 0600",
            )


def _exposed(secrets: Secrets) -> Iterator[DoctorFinding]:
    """Report secrets in environment variables, which other processes of this user can read."""
    named = [name for name in SECRETS if secrets.is_exposed(name)]
    if named:
        yield DoctorFinding(
            "notify",
            DoctorStatus.OPTIONAL,
            f"{', '.join(map(variable_of, named))}: while the engine runs, every process "
            "of this user can read these secrets from /proc",
            "write each secret to a file with mode 0600, such as "
            f"{secrets.directory / named[0]}, and unset the variable",
        )


def _secret(where: str, name: str, secrets: Secrets) -> DoctorFinding:
    try:
        if secrets.find(name):
            return DoctorFinding(where, DoctorStatus.OK, f"{name} found")
    except Malformed as error:
        return DoctorFinding(where, DoctorStatus.MISSING, str(error))
    missing = secrets.describe_missing(name)
    return DoctorFinding(where, DoctorStatus.MISSING, missing.problem, missing.remedy)
