"""Recognizes the tool that manages a Kubernetes object: Helm, Argo CD or Flux. No I/O."""

import shlex
from collections.abc import Mapping
from typing import Any

from engine.integrations.kubernetes.binding import Kubernetes
from engine.observe.changes.observer import ChangeOwner
from engine.observe.fleet.findings import (
    OrchestratorFinding,
    explanation_for,
    remedy_for_finding,
)
from engine.observe.platforms.owner_advice import OwnerAdvice

HELM, ARGO_CD, FLUX = "helm", "argo-cd", "flux"
TOOL_NAMES = {HELM: "Helm", ARGO_CD: "Argo CD", FLUX: "Flux"}
INSTANCE_LABEL = "app.kubernetes.io/instance"
"""Argo CD may track ownership by this label alone, but other tools set it too."""
FLUX_HELM_RELEASE = "helm.toolkit.fluxcd.io"
FLUX_KUSTOMIZATION = "kustomize.toolkit.fluxcd.io"


def owner_from_metadata(metadata: Mapping[str, Any]) -> ChangeOwner | None:
    """Return the owner that an object's raw ``metadata`` names, without its repository.

    Argo CD and Flux take precedence over Helm, because they would also undo a ``helm rollback``.
    """
    marks = {**(metadata.get("labels") or {}), **(metadata.get("annotations") or {})}
    application = marks.get("argocd.argoproj.io/tracking-id", "").partition(":")[0]
    application = application or marks.get("argocd.argoproj.io/instance", "")
    managers = (it.get("manager", "") for it in metadata.get("managedFields") or ())
    if not application and any(it.startswith("argocd") for it in managers):
        application = marks.get(INSTANCE_LABEL, "")
    if application:
        # An application outside Argo CD's own namespace is tracked as NAMESPACE_NAME.
        namespace, _, name = application.rpartition("_")
        return ChangeOwner(tool=ARGO_CD, name=name, namespace=namespace)
    for group in (FLUX_HELM_RELEASE, FLUX_KUSTOMIZATION):
        if name := marks.get(f"{group}/name"):
            return ChangeOwner(tool=FLUX, name=name, namespace=marks.get(f"{group}/namespace", ""))
    if name := marks.get("meta.helm.sh/release-name"):
        namespace = marks.get("meta.helm.sh/release-namespace") or metadata.get("namespace", "")
        return ChangeOwner(tool=HELM, name=name, namespace=namespace)
    return None


def helm_command(binding: Kubernetes, namespace: str) -> tuple[str, ...]:
    """Return the ``helm`` command for the releases in one namespace of a workload's cluster."""
    context = ("--kube-context", binding.context) if binding.context else ()
    return ("helm", *context, "--namespace", namespace)


def helm_rollback_line(binding: Kubernetes, release: ChangeOwner, revision: str = "") -> str:
    """Return the command that rolls a Helm release back to ``revision``, or else by one revision."""
    # The name comes from an annotation, so it must not be read as a flag.
    name = ("--", release.name) if release.name.startswith("-") else (release.name,)
    helm = helm_command(binding, release.namespace)
    return shlex.join((*helm, "rollback", *name, *filter(None, [revision])))


def rollback_advice(binding: Kubernetes, owner: ChangeOwner | None) -> str:
    """Return how a person rolls back a workload's latest release so that its owner accepts it."""
    if owner is None:
        return f"run: {binding.undo_line}"
    if owner.tool == HELM:
        return f"run: {helm_rollback_line(binding, owner)}"
    return f"revert the change in {owner_source(owner)}"


def remedy_for_workload(
    finding: str | OrchestratorFinding,
    binding: Kubernetes,
    owner: ChangeOwner | None,
    *,
    is_release: bool,
) -> str:
    """Return the next step for a finding, without a command that the workload's owner would undo."""
    kubectl = shlex.join(binding.kubectl)
    meaning = explanation_for(finding) if isinstance(finding, str) else finding.meaning
    if owner is None or meaning is None:
        return remedy_for_finding(finding, kubectl, binding.undo_line if is_release else "")
    if is_release or " rollout undo " in meaning.command:
        advice = rollback_advice(binding, owner)
        return f"roll back the new release{' with Helm;' if owner.tool == HELM else ':'} {advice}"
    if " scale " in meaning.command:
        return f"{meaning.remedy}. Make the change in {owner_source(owner)}"
    return remedy_for_finding(finding, kubectl)


def owner_source(owner: ChangeOwner) -> str:
    """Name the place in which a person changes a workload that has an owner."""
    if owner.tool == HELM:
        return f"the values of the Helm release {owner.name}"
    noun = "application" if owner.tool == ARGO_CD else "resource"
    named = f"the {TOOL_NAMES[owner.tool]} {noun} {owner.name}"
    if not owner.repository:
        return f"the repository of {named}"
    commit = f", which is at commit {owner.revision[:12]}" if owner.revision else ""
    return f"{owner.repository}, the repository of {named}{commit}"


def _is_helm_rollback(finding: OrchestratorFinding, owner: ChangeOwner, is_release: bool) -> bool:
    return owner.tool == HELM and (is_release or " rollout undo " in finding.meaning.command)


OWNERS = OwnerAdvice(remedy_for_workload, owner_source, _is_helm_rollback)
