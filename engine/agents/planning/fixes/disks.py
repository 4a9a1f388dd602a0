"""The remedy for a filesystem that is full or filling up: delete files of the allow-list. No I/O."""

from engine.agents.planning.fixes.remedy import IncidentView, Remedy
from engine.agents.symptoms.finding_anomalies import location_of, signal_of
from engine.core.types import (
    AssessmentVerdict,
    Digest,
    FreeDiskSpace,
    GuardedAction,
    Hypothesis,
    Repair,
    ServiceName,
)
from engine.observe.checks.fix_readings import Cleanup
from engine.observe.checks.host.disks import FILLING, FULL
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow


class DiskRemedy(Remedy):
    """Frees space on the filesystem that opened or explains an incident, and on no other."""

    actions = (FreeDiskSpace,)
    requirement = "a filling disk with these expendable files"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[GuardedAction]:
        """Return the first deletion for each filesystem of the incident."""
        return [
            it
            for finding in _at_fault(view)
            for it in _deletions(finding, view.state_machine.manifest)[:1]
        ]

    def steps(self, action: Repair, view: IncidentView) -> tuple[Repair, ...]:
        """Return one deletion for each category that is needed to free enough space."""
        plans = (_deletions(it, view.state_machine.manifest) for it in _at_fault(view))
        found = next((it for it in plans if action in it), (action,))
        return found[: view.state_machine.effective_policy.catalogue.max_actions]

    def explain(self, action: Repair, suspected: Hypothesis, view: IncidentView) -> Hypothesis:
        """Return the hypothesis that the service's filesystem is used up."""
        evidence = suspected.evidence if suspected.service == action.service else ()
        return Hypothesis(action.service, FULL.fault, suspected.probability_permille, evidence)

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept only a deletion that this agent's own report lists for a filesystem of the incident."""
        found = _at_fault(view)
        if any(action in _deletions(it, view.state_machine.manifest) for it in found):
            return AssessmentVerdict.ACCEPT
        # The report with the finding may be yet to arrive.
        is_known = found or view.cause is not None
        return AssessmentVerdict.REJECT if is_known else AssessmentVerdict.ABSTAIN

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the filesystem now has another listing, or none."""
        if not isinstance(action, FreeDiskSpace):
            return False
        found = [it for it in _short_of_space(window, now_ms) if it.recorded.object == action.mount]
        return bool(found) and all(
            it.listing != action.listing for finding in found for it in finding.cleanups
        )


def disk_actions(service: ServiceName, window: SlidingWindow, now_ms: int) -> list[GuardedAction]:
    """Return the deletions that a check lists for the filesystems that ``service`` stands for."""
    found = (_deletions(it, window.manifest) for it in _short_of_space(window, now_ms))
    return [it for deletions in found for it in deletions if it.service == service]


def listed_files(action: Repair, window: SlidingWindow, now_ms: int) -> str:
    """Return a sentence with the files that ``action`` would delete, or an empty string."""
    if not isinstance(action, FreeDiskSpace):
        return ""
    cleanup = cleanup_of(action, window, now_ms)
    return f"To be deleted: {'; '.join(cleanup.lines)}." if cleanup and cleanup.lines else ""


def cleanup_of(action: FreeDiskSpace, window: SlidingWindow, now_ms: int) -> Cleanup | None:
    """Return the current list of files that ``action`` names, or None if no finding has it."""
    found = (it for finding in _short_of_space(window, now_ms) for it in finding.cleanups)
    return next((it for it in found if it.listing == action.listing), None)


def _short_of_space(window: SlidingWindow, now_ms: int) -> list[TrackedFinding]:
    return [it for it in window.checks.current(now_ms) if it.check.id in (FULL.id, FILLING.id)]


def _at_fault(view: IncidentView) -> list[TrackedFinding]:
    """Return the findings about disk space that explain the incident or have opened it."""
    signals = {it.signal for it in view.incident.anomalies}
    cause = view.cause.finding.digest if view.cause is not None else None
    return [
        it
        for it in _short_of_space(view.window, view.now_ms)
        if it.digest == cause
        or (it.is_critical and signal_of(it, view.state_machine.manifest) in signals)
    ]


def _deletions(finding: TrackedFinding, manifest: Manifest) -> tuple[FreeDiskSpace, ...]:
    """Return the actions for a finding. Their service selects the machine that executes them."""
    mount = finding.recorded.object
    local = [ServiceName(it.name) for it in manifest.service if it.node == mount.node]
    service = location_of(finding, manifest) or min(local, default="")
    return tuple(
        FreeDiskSpace(ServiceName(service), mount, it.category, Digest(it.listing), it.size_bytes)
        for it in finding.cleanups
        if service in local
    )
