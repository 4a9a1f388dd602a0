"""The one loop that turns hypotheses and remedies into a plan. No I/O."""

from collections.abc import Collection, Iterable, Sequence
from typing import Protocol

from engine.agents.planning.fixes.remedy import Readings, Screening
from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.catalogues import Catalogue
from engine.core.types import Hypothesis, RemediationPlan, Repair, ServiceName
from engine.observe.fleet.manifest import Manifest


class Proposer[View: Readings](Protocol):
    """The part of a ``Remedy`` that builds plans. Some remedies need less than a whole incident."""

    def propose(self, hypothesis: Hypothesis, view: View) -> Sequence[Repair]:
        """Return the actions that would fix the hypothesis's fault."""
        ...

    def steps(self, action: Repair, view: View) -> tuple[Repair, ...]:
        """Return all actions of the plan that begins with ``action``."""
        ...

    def explain(self, action: Repair, suspected: Hypothesis, view: View) -> Hypothesis:
        """Return the hypothesis that the plan states."""
        ...

    def screen(self, plan: RemediationPlan, view: View) -> Screening:
        """Decide whether ``plan`` may be proposed."""
        ...


def first_plan[View: Readings](
    remedies: Sequence[Proposer[View]],
    hypotheses: Iterable[Hypothesis],
    view: View,
    manifest: Manifest,
    catalogue: Catalogue,
    excluded: Collection[tuple[ServiceName, str]] = (),
) -> RemediationPlan | None:
    """Return the first permitted plan for the first hypothesis that has one, or None.

    ``excluded`` holds the (service, action name) pairs that must not be proposed.
    """
    if view.window.is_stale(view.now_ms):
        return None  # The current process instances and targets are unknown.
    for suspected in hypotheses:
        for remedy in remedies:
            for action in remedy.propose(suspected, view):
                if (action.service, action_catalogue.tag_of(action)) in excluded:
                    continue
                steps, stated = remedy.steps(action, view), remedy.explain(action, suspected, view)
                plan = action_catalogue.plan(steps, stated, manifest, view.now_ms, catalogue)
                if action_catalogue.plan_rejection_reason(plan, manifest, catalogue):
                    continue
                if (screening := remedy.screen(plan, view)) is not Screening.SKIP:
                    return plan if screening is Screening.PROPOSE else None
    return None
