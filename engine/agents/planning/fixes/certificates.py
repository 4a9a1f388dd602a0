"""The remedy for an expired or expiring certificate: a reload, or a renewal and a reload. No I/O."""

from engine.agents.planning.fixes.remedy import IncidentView, Remedy
from engine.agents.symptoms.finding_anomalies import signal_of
from engine.core.types import (
    AssessmentVerdict,
    GuardedAction,
    Hypothesis,
    ReloadService,
    RenewCertificate,
    Repair,
    ServiceName,
)
from engine.observe.checks.fix_readings import CertificateFix, CertificateSource
from engine.observe.checks.synthetic.certificates import CHECKS, EXPIRED
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow


class CertificateRemedy(Remedy):
    """Replaces a certificate in the way that its finding shows to be possible."""

    actions = (ReloadService, RenewCertificate)
    requirement = "a certificate that this action replaces"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[GuardedAction]:
        """Return the fix of each critical certificate of the incident."""
        signals, manifest = (
            {it.signal for it in view.incident.anomalies},
            view.state_machine.manifest,
        )
        return [
            action
            for it in _due(view.window, view.now_ms)
            if signal_of(it, manifest) in signals
            or (it.check.id == EXPIRED.id and it.service == hypothesis.service)
            if (action := _fix(it, view.window)) is not None
        ]

    def explain(self, action: Repair, suspected: Hypothesis, view: IncidentView) -> Hypothesis:
        """Return the hypothesis that clients refuse the service's certificate."""
        evidence = suspected.evidence if suspected.service == action.service else ()
        return Hypothesis(action.service, EXPIRED.fault, suspected.probability_permille, evidence)

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept only the action and the fingerprint that this agent's own report shows."""
        if not view.window.knows_status(action.service, view.now_ms):
            return AssessmentVerdict.ABSTAIN
        if action in self.propose(hypothesis, view):
            return AssessmentVerdict.ACCEPT
        # The report with the finding may be yet to arrive.
        is_known = _due(view.window, view.now_ms) or view.cause is not None
        return AssessmentVerdict.REJECT if is_known else AssessmentVerdict.ABSTAIN

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the service's certificate now needs another fix, or can have none."""
        found = [it for it in _due(window, now_ms) if it.service == action.service]
        return (
            bool(found)
            and window.knows_status(action.service, now_ms)
            and all(_fix(it, window) != action for it in found)
        )


def certificate_actions(
    service: ServiceName, window: SlidingWindow, now_ms: int
) -> list[GuardedAction]:
    """Return the fix of each certificate of ``service`` that a check reports as critical."""
    fixes = (_fix(it, window) for it in _due(window, now_ms) if it.service == service)
    return [it for it in fixes if it is not None]


def certificate_source(action: Repair, window: SlidingWindow, now_ms: int) -> str:
    """Return a sentence on where the certificate of ``action`` comes from, or an empty string."""
    fix = certificate_fix_of(action, window, now_ms)
    return fix.description if fix is not None else ""


def certificate_fix_of(action: Repair, window: SlidingWindow, now_ms: int) -> CertificateFix | None:
    """Return the current reading that justifies ``action``, or None if no finding has one."""
    fixes = (it.certificate_fix for it in _due(window, now_ms) if _fix(it, window) == action)
    return next(fixes, None)


def _due(window: SlidingWindow, now_ms: int) -> list[TrackedFinding]:
    ids = {it.id for it in CHECKS}
    return [it for it in window.checks.critical(now_ms) if it.check.id in ids and it.service]


def _fix(finding: TrackedFinding, window: SlidingWindow) -> GuardedAction | None:
    fix, status = finding.certificate_fix, window.status(finding.service)
    if fix is None or status is None or status.process_instance is None or not status.alive:
        return None
    if fix.source is CertificateSource.CERTBOT:
        return RenewCertificate(finding.service, fix.served)
    return ReloadService(finding.service, status.process_instance, fix.replacement)
