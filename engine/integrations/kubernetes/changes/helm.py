"""Queries Helm releases with the ``helm`` command."""

import asyncio

from engine.core.installation import COMMAND
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.changes.helm_releases import (
    Contents,
    Revision,
    contents_of,
    revisions_in,
)
from engine.integrations.kubernetes.owners import helm_command
from engine.integrations.kubernetes.read import REQUEST_TIMEOUT_S
from engine.observe.changes.observer import ChangeOwner
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import StateUnavailableError


async def newest_revisions(binding: Kubernetes, namespace: str) -> dict[str, Revision]:
    """Return the newest revision of each release in a namespace, by name.

    Raises:
        StateUnavailableError: Helm is missing, lacks permission or gives no usable answer.
    """
    states = ("--deployed", "--failed", "--pending")
    output = await _helm(binding, namespace, "list", *states, "--max=1000", "--output=json")
    return {it.name: it for it in _revisions(output)}


async def history(binding: Kubernetes, release: ChangeOwner) -> list[Revision]:
    """Return the revisions that Helm keeps of a release.

    Raises:
        StateUnavailableError: Helm is missing, lacks permission or gives no usable answer.
    """
    argv = ("history", "--output=json", "--", release.name)
    return _revisions(await _helm(binding, release.namespace, *argv))


async def contents(binding: Kubernetes, release: ChangeOwner, revision: int) -> Contents:
    """Return the digests of what one revision deploys. The manifest itself is not kept.

    Raises:
        StateUnavailableError: Helm is missing, lacks permission or gives no usable answer.
    """
    which = (f"--revision={revision}", "--", release.name)
    manifest, hooks = await asyncio.gather(
        *(_helm(binding, release.namespace, "get", it, *which) for it in ("manifest", "hooks"))
    )
    try:
        return contents_of(manifest, hooks)
    except ValueError as error:
        raise StateUnavailableError(str(error)) from None


def _revisions(output: str) -> list[Revision]:
    try:
        return revisions_in(output)
    except ValueError:
        raise StateUnavailableError("the output of helm cannot be parsed") from None


async def _helm(binding: Kubernetes, namespace: str, *argv: str) -> str:
    try:
        result = await tools.run((*helm_command(binding, namespace), *argv), REQUEST_TIMEOUT_S)
    except StateUnavailableError as error:
        step = "; install helm on the actuator's PATH" if "cannot be run" in str(error) else ""
        raise StateUnavailableError(f"{error}{step}") from None
    if result.code and "forbidden" in result.errors:
        raise StateUnavailableError(
            f"no permission to list the Secrets in {namespace}, where Helm keeps its releases; "
            f"see {COMMAND} connect --print-permissions"
        )
    if result.code:
        raise StateUnavailableError(f"helm: {result.why}")
    return result.output
