"""The ``[notify]`` checks of ``main.py doctor``: would notifications be delivered? Nothing is sent."""

from collections.abc import Iterator
from typing import NamedTuple

from engine.cli.finding import DoctorFinding, DoctorStatus
from engine.consensus.cluster.policy import EscalationConfig
from engine.core.codec import Malformed
from engine.notify.oncall_schedule import schedule_gaps
from engine.notify.secrets import SECRETS, Secrets, variable_of
from engine.notify.settings import HANDOVER, NotifierProcessConfig, NotifyConfig
from engine.remediation.orchestrators.command_safety import objection_to


class _ChannelSecrets(NamedTuple):
    needed: tuple[str, ...] = ()
    better: tuple[tuple[str, str], ...] = ()
    """Optional secrets, each with the consequence of leaving it out."""


_CHANNEL_SECRETS = {
    "slack": _ChannelSecrets(
        ("slack-bot-token",), (("slack-app-token", "nobody can answer there"),)
    ),
    "pagerduty": _ChannelSecrets(
        ("pagerduty-routing-key",),
        (("pagerduty-api-token", "who acknowledges there is not heard"),),
    ),
    "webhook": _ChannelSecrets(better=(("webhook-secret", "receivers cannot check who sent it"),)),
    "apprise": _ChannelSecrets(("apprise-urls",)),
    "telegram": _ChannelSecrets(("telegram-bot-token",)),
    "discord": _ChannelSecrets(("discord-bot-token",)),
    "teams": _ChannelSecrets(("teams-webhook-url",)),
}


def examine_notify(
    tell: NotifyConfig, handover: EscalationConfig | None = None
) -> Iterator[DoctorFinding]:
    """Check each notification channel and the on-call schedule in the ``[notify]`` settings ``tell``.

    A channel in the ``[handover]`` escalation settings, ``handover``, also counts as a way to page someone.
    """
    secrets, called = Secrets(tell.secrets), {step.by for step in tell.steps}
    for way in NotifierProcessConfig(tell).ways:
        yield from _check_channel(way, tell, secrets)
    if tell.heartbeat:
        yield _secret("heartbeat", "heartbeat-url", secrets)
    yield from _exposed(secrets)
    if tell.skipped:
        detail = f"{tell.skipped} of those in page names nobody and is skipped"
        yield DoctorFinding(
            "tell", DoctorStatus.MISSING, detail, 'in [notify]: mail = "name@example.com"'
        )
    if free := schedule_gaps(step.when for step in tell.steps):
        detail = f"nobody in page is on duty: {', '.join(free)}; everybody is called then"
        yield DoctorFinding(
            "tell", DoctorStatus.OPTIONAL, detail, "in [notify], page: widen a when"
        )
    if any(step.when for step in tell.steps) and not tell.zone:
        detail = "the rota goes by this machine's clock"
        yield DoctorFinding(
            "tell", DoctorStatus.OPTIONAL, detail, 'in [notify]: timezone = "Europe/London"'
        )
    if tell.discord and not tell.discord_mention:
        detail = (
            "a page mentions nobody, so it is silent on a server that notifies for mentions only"
        )
        yield DoctorFinding(
            "tell discord",
            DoctorStatus.OPTIONAL,
            detail,
            'in [notify]: discord_mention = "ROLE_ID"',
        )
    if called == {"teams"}:
        detail = "Teams does not confirm that a card was posted, and no other channel pages"
        yield DoctorFinding(
            "tell teams", DoctorStatus.OPTIONAL, detail, 'in [notify]: page = ["teams", "mail"]'
        )
    if not called and not (handover and NotifierProcessConfig(handover=handover).ways):
        detail = "nobody is woken: nothing in [notify] pages"
        yield DoctorFinding(
            "tell", DoctorStatus.MISSING, detail, 'in [notify]: page = "pagerduty", or "mail"'
        )


def examine_handover(handover: EscalationConfig) -> Iterator[DoctorFinding]:
    """Report the escalation channel in the ``[handover]`` settings, if there is one. It needs no secret."""
    if NotifierProcessConfig(handover=handover).ways:
        yield from _check_channel(HANDOVER, NotifyConfig(), Secrets())


def _check_channel(way: str, tell: NotifyConfig, secrets: Secrets) -> Iterator[DoctorFinding]:
    wants = _CHANNEL_SECRETS.get(way, _ChannelSecrets())
    needed = list(wants.needed)
    if way == "webhook" and tell.webhook is True:
        needed.append("webhook-url")
    if way == "mail" and tell.smtp.user:
        needed.append("smtp-password")
    found = [_secret(f"tell {way}", name, secrets) for name in needed]
    if way == "command" and (objection := objection_to(tell.command)):
        found.append(
            DoctorFinding(
                "tell command", DoctorStatus.MISSING, objection, "edit command in [notify]"
            )
        )
    wrong = [it for it in found if it.status is not DoctorStatus.OK]
    if wrong:
        yield from wrong
        return
    yield DoctorFinding(
        f"tell {way}", DoctorStatus.OK, f"is set up; try it: main.py tell --test {way}"
    )
    for name, without in wants.better:
        if _secret(way, name, secrets).status is not DoctorStatus.OK:
            yield DoctorFinding(
                f"tell {way}",
                DoctorStatus.OPTIONAL,
                f"{without}: no {name}",
                f"{SECRETS[name]}: into {secrets.folder / name}, mode 0600",
            )


def _exposed(secrets: Secrets) -> Iterator[DoctorFinding]:
    """Report secrets in environment variables, which other processes of this user can read."""
    named = [name for name in SECRETS if secrets.is_exposed(name)]
    if named:
        yield DoctorFinding(
            "tell",
            DoctorStatus.OPTIONAL,
            f"{', '.join(map(variable_of, named))}: in the environment all programs of this user can read it, "
            "in /proc and for as long as the engine runs",
            f"write each into a file of mode 0600, {secrets.folder / named[0]}, and unset the variable",
        )


def _secret(where: str, name: str, secrets: Secrets) -> DoctorFinding:
    try:
        secrets.need(name)
    except Malformed as error:
        detail, _, mend = str(error).partition(": ")
        return DoctorFinding(where, DoctorStatus.MISSING, detail, mend)
    return DoctorFinding(where, DoctorStatus.OK, f"{name} is there")
