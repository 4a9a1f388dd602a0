"""Finds a settings file's data directory, and the edits that its instance has not applied yet."""

from collections.abc import Container, Iterator
from pathlib import Path

import msgspec
import platformdirs

from engine.config.loader import read_settings, with_bindings
from engine.consensus.cluster import genesis
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.fleet_changes import (
    differences,
    merge_discovered_services,
    merge_remote_services,
)
from engine.consensus.cluster.fleet_manifest import Manifest, read_manifest
from engine.consensus.cluster.policy import Rules, describe_policy_changes, read_rules
from engine.consensus.ledger.sqlite import LedgerDamaged, open_ledger
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths

__all__ = [
    "ActiveConfig",
    "PendingSettings",
    "data_dir_for",
    "pending_settings",
    "read_active_config",
]


def data_dir_for(config: Path) -> Path:
    """Return the default data directory for ``config``. It is the same at every start."""
    return platformdirs.user_state_path("incident-commander") / config.stem


class PendingSettings(msgspec.Struct, frozen=True):
    """Changes in a settings file that take effect only when an operator applies them."""

    fleet: tuple[str, ...] = ()
    policy: str = ""

    def lines(self, config: Path) -> Iterator[str]:
        """Yield a message for each kind of pending change, with the command that applies it."""
        if self.fleet:
            yield f"not applied yet: {'; '.join(self.fleet)}. To apply: {COMMAND} fleet set {config}"
        if self.policy:
            yield f"not applied yet: {self.policy}. To apply: {COMMAND} policy set {config}"


def pending_settings(paths: DataPaths, config: Path) -> PendingSettings:
    """Return the service and policy changes in the settings file ``config`` that are not yet applied.

    ``paths`` is the instance's data directory. A new instance has no pending changes.

    Raises:
        Malformed: The file is invalid.
    """
    settings, wanted, rules = read_settings(config)
    now = read_active_config(paths)
    if now is None:
        return PendingSettings()
    pinned = {it.name for it in now.fleet.service if it.bound}
    wanted = merge_remote_services(with_bindings(wanted, settings), now.fleet)
    wanted = merge_discovered_services(wanted, now.fleet)
    changes = differences(
        _comparable_manifest(now.fleet, pinned), _comparable_manifest(wanted, pinned)
    )
    return PendingSettings(
        tuple(changes), ", ".join(describe_policy_changes(now.rules, rules.ordered))
    )


class ActiveConfig(msgspec.Struct, frozen=True):
    """The fleet and policy that are in effect in an instance, according to its ledger."""

    fleet: Manifest
    rules: Rules
    ordered: bool
    """Whether the policy has been changed since bootstrap."""


def read_active_config(paths: DataPaths) -> ActiveConfig | None:
    """Return the service list and policy in effect, or None if the data directory is new or damaged."""
    if not paths.genesis.exists():
        return None
    try:
        fleet, policy = read_manifest(paths.manifest), read_rules(paths.policy)
        constitution = genesis.read(paths.genesis)
        if paths.engine_ledger.exists():
            store = open_ledger(paths.engine_ledger)
            try:
                constitution = store.epochs.constitution
            finally:
                store.close()
    except (LedgerDamaged, Malformed):
        # The engine reports the damage when it starts.
        return None
    changed = amendments_of(constitution)
    return ActiveConfig(changed.fleet or fleet, changed.rules or policy, changed.rules is not None)


def _comparable_manifest(manifest: Manifest, pinned: Container[str]) -> Manifest:
    """Return the service list without the fields that do not count as a settings change.

    These are releases, automation modes and how each call was discovered. The link from a service
    to its container or process is kept only for the services listed in ``pinned``.
    """
    services = tuple(
        msgspec.structs.replace(
            it, release="-", may={}, bound=it.bound if it.name in pinned else ""
        )
        for it in manifest.service
    )
    calls = sorted((it.caller, it.callee, it.protocol) for it in manifest.call)
    known = tuple(type(it)(*call) for it, call in zip(manifest.call, calls, strict=True))
    return msgspec.structs.replace(manifest, service=services, call=known)
