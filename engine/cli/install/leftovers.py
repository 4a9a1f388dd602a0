"""Finds the files that an instance leaves outside its data directory."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import platformdirs

from engine.cli.common.installed_units import ACTUATOR_SUFFIX, NOTIFIER_SUFFIX
from engine.cli.common.unit_paths import SYSTEM, engine_unit_path, user_unit_dir
from engine.config.loader import read_settings
from engine.consensus.cluster import genesis
from engine.consensus.cluster.bootstrap import trust_directory
from engine.core.codec import Malformed
from engine.core.io.shared_files import ISOLATION_DIR
from engine.core.io.strict_path import StrictPath
from engine.core.paths import DataPaths
from engine.outputs.notify.secrets import Secrets, used_secrets
from engine.reports.assistant.ask.tool_result_cache import result_cache_path
from engine.reports.incidents.postmortem.index import index_of
from engine.reports.incidents.runbooks.instance_search import runbook_directory
from engine.reports.incidents.runbooks.keyword_search import index_path
from engine.stream.local_instances import registered


def instance_files(paths: DataPaths) -> list[Path]:
    """Return the files that belong only to the given instance but are outside its data directory."""
    found = [*_databases(paths), *registered(paths)]
    with suppress(Malformed):
        found.append(trust_directory() / f"{genesis.read(paths.genesis).cluster.hex()}.json")
    return sorted(it for it in found if it.exists())


def may_exist(path: Path) -> bool:
    """Check whether ``path`` exists, or is hidden from this user."""
    try:
        return StrictPath(path).exists()
    except PermissionError:
        return True


def secret_copies(config: Path, paths: DataPaths) -> Iterator[tuple[Path, str]]:
    """Yield each place that has unencrypted secrets, with what it has. One that cannot be read may have some."""
    contents_by_path = {
        paths.saved_states: "copies of your services' configuration and variables, with their passwords",
        paths.actuator / "replaced": "the files that fixes replaced, with their passwords and keys",
        paths.credentials: "the passwords of the monitoring accounts",
        config: "the settings, with any webhook URL or password that you wrote there",
        paths.settings: "a copy of the settings",
        paths.policy: "a copy of the policy, with any webhook URL in [handover]",
        paths.root / ISOLATION_DIR: "copies of the tokens and TLS keys that the agents use",
        paths.notifier_config: "the notifier's settings, with any webhook URL",
    }
    contents_by_path |= dict.fromkeys(
        _drop_ins(config), "your drop-in for a unit, with any tokens that it sets"
    )
    with suppress(Malformed):
        if (notify := read_settings(config)[0].notify) is not None:
            directory = Secrets(notify.secrets).directory
            contents_by_path |= {
                directory / it: "a channel's secret" for it in used_secrets(notify)
            }
    for path, content in contents_by_path.items():
        try:
            is_there = any(path.iterdir()) if StrictPath(path).is_dir() else path.exists()
        except PermissionError:
            is_there = True
        if is_there:
            yield path, content


def shared_directories() -> list[Path]:
    """Return the state and cache directories that all of this user's instances share."""
    found = (
        platformdirs.user_state_path("incident-commander"),
        platformdirs.user_cache_path("incident-commander"),
    )
    return [it for it in found if it.exists()]


def _drop_ins(config: Path) -> Iterator[Path]:
    for directory in (SYSTEM, user_unit_dir()):
        stem = engine_unit_path(config, directory).stem
        for suffix in (".service", ACTUATOR_SUFFIX, NOTIFIER_SUFFIX):
            yield from sorted((directory / f"{stem}{suffix}.d").glob("*.conf"))


def _databases(paths: DataPaths) -> Iterator[Path]:
    """Yield the cache databases derived from the ledger, with SQLite's auxiliary files."""
    ledger = paths.engine_ledger
    for it in (
        index_of(ledger),
        result_cache_path(ledger),
        index_path(runbook_directory(paths.root), ledger),
    ):
        yield from it.parent.glob(f"{it.name}*")
