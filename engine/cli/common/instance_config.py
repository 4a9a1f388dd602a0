"""Finds a settings file's data directory, and the edits that its instance has not applied yet."""

from collections.abc import Iterator
from pathlib import Path

import msgspec
import platformdirs

from engine.config.loader import read_settings
from engine.config.pending import pending_changes
from engine.consensus.cluster import genesis
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.policy import Rules, read_rules
from engine.consensus.ledger.sqlite import LedgerDamaged, open_ledger
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.observe.fleet.manifest import Manifest, read_manifest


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
    wanted = read_settings(config)
    now = read_active_config(paths)
    if now is None:
        return PendingSettings()
    return PendingSettings(*pending_changes(wanted, now.fleet, now.rules))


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
        epoch_config = genesis.read(paths.genesis)
        if paths.engine_ledger.exists():
            store = open_ledger(paths.engine_ledger)
            try:
                epoch_config = store.epochs.epoch_config
            finally:
                store.close()
    except LedgerDamaged, Malformed:
        # The engine reports the damage when it starts.
        return None
    changed = amendments_of(epoch_config)
    return ActiveConfig(changed.fleet or fleet, changed.rules or policy, changed.rules is not None)
