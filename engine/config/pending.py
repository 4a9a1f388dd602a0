"""Compares a settings file with the fleet and the policy that are in effect. No I/O."""

from collections.abc import Container

import msgspec

from engine.config.loader import EngineSettings, with_bindings
from engine.consensus.cluster.fleet_changes import (
    differences,
    merge_discovered_services,
    merge_remote_services,
)
from engine.consensus.cluster.policy import Rules, describe_policy_changes
from engine.observe.fleet.manifest import Manifest


def pending_changes(
    file: tuple[EngineSettings, Manifest, Rules], fleet: Manifest, policy: Rules
) -> tuple[tuple[str, ...], str]:
    """Describe what applying ``file`` would change in the fleet, and in the policy."""
    settings, wanted, rules = file
    pinned = {it.name for it in fleet.service if it.bound}
    wanted = merge_remote_services(with_bindings(wanted, settings), fleet)
    wanted = merge_discovered_services(wanted, fleet)
    changes = differences(_comparable_manifest(fleet, pinned), _comparable_manifest(wanted, pinned))
    return tuple(changes), ", ".join(describe_policy_changes(policy, rules.ordered))


def _comparable_manifest(manifest: Manifest, pinned: Container[str]) -> Manifest:
    """Return the service list without the fields that do not count as a settings change.

    These are releases, automation modes and how each call was discovered. The link from a service
    to its container or process is kept only for the services listed in ``pinned``.
    """
    services = tuple(
        msgspec.structs.replace(
            it, release="-", modes={}, bound=it.bound if it.name in pinned else ""
        )
        for it in manifest.service
    )
    calls = sorted((it.caller, it.callee, it.protocol) for it in manifest.call)
    known = tuple(type(it)(*call) for it, call in zip(manifest.call, calls, strict=True))
    return msgspec.structs.replace(manifest, service=services, call=known)
