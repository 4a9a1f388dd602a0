"""Applies the settings and the stored accounts to discovered services whose names are spelled differently."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from engine.config.discovery.project_names import former_names
from engine.config.services import internal_name
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.read.credentials import load_account
from engine.observe.checks.settings import ChecksConfig
from engine.observe.platforms.discovered import DiscoveredService


def renamed_services(found: Sequence[DiscoveredService]) -> dict[str, str]:
    """Return the present name for each former name that no service has now."""
    taken = {internal_name(it.name) for it in found}
    return {
        old: it.name for it in found for old in former_names(it) if internal_name(old) not in taken
    }


def with_stored_name(
    target: ServiceTarget,
    renamed: Mapping[str, str],
    config: ChecksConfig,
    credentials_dir: Path | None,
) -> ServiceTarget:
    """Return ``target`` with its former name as the configured one, if only that has settings or an account."""

    def is_used(name: str) -> bool:
        return name in config.datastore or bool(
            credentials_dir and load_account(credentials_dir, name)
        )

    former = next((internal_name(old) for old, it in renamed.items() if it == target.name), "")
    is_kept = former and is_used(former) and not is_used(target.configured_name)
    return replace(target, configured_name=former) if is_kept else target


def with_discovered_names(
    config: ChecksConfig, targets: Sequence[ServiceTarget], renamed: Mapping[str, str]
) -> ChecksConfig:
    """Return ``config`` with the names under which the collectors know the stores and ignored services."""
    spellings = {**renamed, **{it.configured_name: it.name for it in targets}}
    entries = (it.partition(":") for it in config.ignore)
    ignored = (f"{check}:{renamed[name]}" for check, _, name in entries if name in renamed)
    return replace(
        config,
        datastore={spellings.get(name, name): it for name, it in config.datastore.items()},
        ignore=(*config.ignore, *ignored),
    )
