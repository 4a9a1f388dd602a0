"""Restores a workload that Helm manages with ``helm rollback``, so that the next upgrade works."""

import shlex
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from engine.core.installation import COMMAND
from engine.core.types import ChangeKind
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.change import finish_rollout, read_with_owner
from engine.integrations.kubernetes.changes import helm
from engine.integrations.kubernetes.changes.helm_releases import rollback_objection
from engine.integrations.kubernetes.changes.parts import NEEDS_RESTART
from engine.integrations.kubernetes.owners import HELM, helm_command, rollback_advice
from engine.integrations.kubernetes.patches import OWN_FIELD_MANAGER, workload_owner
from engine.integrations.kubernetes.read import REQUEST_TIMEOUT_S, rollout_of
from engine.integrations.kubernetes.releases import templates_differ
from engine.integrations.kubernetes.rollouts import Rollout
from engine.integrations.kubernetes.versions import listed_versions
from engine.observe.changes.observer import Part
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.restorer import PartChange, Restorer
from engine.observe.platforms.tools import ActionRefusedError

HOOK_TIMEOUT_S = 180
"""How long Helm may wait for each rollback hook."""


class _Rollback(NamedTuple):
    binding: Kubernetes
    saved: Part
    before: Rollout
    argv: tuple[str, ...]
    """Empty if the release was already rolled back for another service that belongs to it."""


class HelmRestorer(Restorer):
    """Rolls a Helm release back to the revision of a saved state."""

    key = HELM

    def __init__(self, bindings: Mapping[str, object]) -> None:
        """Create the restorer for the Kubernetes workloads among ``bindings``."""
        self._bindings = {name: it for name, it in bindings.items() if isinstance(it, Kubernetes)}

    async def dry_run(self, service: str, changes: Sequence[PartChange]) -> tuple[str, ...]:
        """Check the release's history and the permissions, and return the ``helm rollback`` command."""
        plan = await self._plan(service, changes)
        # The handler's next reading must show any edit that was made since the last one.
        listed_versions(plan.binding).invalidate()
        return (plan.saved.undo_command if plan.argv else f"wait for {plan.binding.workload}",)

    async def restore(
        self, service: str, changes: Sequence[PartChange], context: ActionContext
    ) -> str:
        """Roll the release back, and wait until the workload's pods have been replaced."""
        plan = await self._plan(service, changes)
        try:
            if plan.argv:
                result = await tools.run(plan.argv, 2 * HOOK_TIMEOUT_S + 60, context.begun)
                if result.code:
                    return _failure(result, plan.saved)
            return await _replace_pods(plan, changes)
        except StateUnavailableError as error:
            return str(error)
        finally:
            listed_versions(plan.binding).invalidate()

    async def _plan(self, service: str, changes: Sequence[PartChange]) -> _Rollback:
        binding = self._bindings.get(service)
        if binding is None:
            raise ActionRefusedError("the service is no longer a Kubernetes workload")
        current, saved = next(
            (it for it in changes if it.part.kind is ChangeKind.HELM), (None, None)
        )
        if current is None or saved is None or saved.owner is None:
            raise ActionRefusedError(
                f"{changes[0].part.name} was changed without Helm; undo that edit, or deploy the "
                "release again with helm upgrade"
            )
        try:
            before = await read_with_owner(binding)
            owner = workload_owner(before.deployment)
            if owner is None or (owner.tool, owner.name) != (HELM, saved.name):
                raise ActionRefusedError(
                    f"the Helm release {saved.name} no longer manages {binding.workload}; to roll "
                    f"back, {rollback_advice(binding, owner)}"
                )
            if current.content == saved.content:
                return _Rollback(binding, saved, before, ())
            history = await helm.history(binding, owner)
            if objection := rollback_objection(binding, current, saved, history):
                raise ActionRefusedError(objection)
            await _require_permission(binding, owner.namespace)
        except StateUnavailableError as error:
            raise ActionRefusedError(f"{error}; or run: {saved.undo_command}") from None
        rollback = ("rollback", f"--timeout={HOOK_TIMEOUT_S}s", "--", saved.name)
        argv = (*helm_command(binding, owner.namespace), *rollback, saved.restore["revision"])
        return _Rollback(binding, saved, before, argv)


async def _require_permission(binding: Kubernetes, namespace: str) -> None:
    """Check that Helm can finish its record of a rollback, which would otherwise stay pending."""
    for verb in ("create", "update"):
        argv = (*binding.anywhere, "--namespace", namespace, "auth", "can-i", verb, "secrets")
        if (await tools.run(argv, REQUEST_TIMEOUT_S)).code:
            raise StateUnavailableError(
                f"no permission to {verb} Helm's Secrets; see {COMMAND} connect --print-permissions"
            )


async def _replace_pods(plan: _Rollback, changes: Sequence[PartChange]) -> str:
    """Wait for the rollout, after starting one if the pods would keep a bad configuration."""
    binding, before = plan.binding, plan.before.deployment.spec.template
    has_new_pods = templates_differ(before, (await rollout_of(binding)).deployment.spec.template)
    if not has_new_pods and any(NEEDS_RESTART in it.part.restore for it in changes):
        # Helm does not own the restart annotation, so its next upgrade has no conflict.
        restart = ("rollout", "restart", binding.workload, f"--field-manager={OWN_FIELD_MANAGER}")
        if why := (await tools.run((*binding.kubectl, *restart), REQUEST_TIMEOUT_S)).why:
            return f"the pods were not restarted: {why}"
    return await finish_rollout(binding, plan.before)


def _failure(result: tools.CompletedTool, saved: Part) -> str:
    """Describe a failed rollback. Helm's own message may quote values, so it stays out of the ledger."""
    if "forbidden" in result.errors:
        return f"Helm lacks a permission for the chart's objects; run: {saved.undo_command}"
    if "conflict" in result.errors:
        return f"fields were changed without Helm; to overwrite them, run: {saved.undo_command} --force-conflicts"
    return f"helm rollback failed; see helm history {shlex.quote(saved.name)}"
