"""Selects the settings, the account and the region of an environment, without a call to AWS."""

from dataclasses import replace
from itertools import takewhile
from pathlib import Path

import msgspec

from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from infra.deploy.journal import DeployRunStore, write_durably
from infra.deploy.run import PRE_CHANGE_PHASES, DeployPhase
from infra.environments import (
    ACCOUNTS_FILE,
    AccountSettings,
    Environment,
    connected_environment,
    load_environment,
    read_account_settings,
)

DEFAULT_SETTINGS_FILE = Path("incident-commander.toml")
SELECTION_FILE, STAGED_SETTINGS = "selection.json", "settings"
"""The names in the directory of an environment's deployment history."""


class _Selection(msgspec.Struct, frozen=True):
    settings: str
    account: str
    region: str
    profile: str


def select_environment(
    store: DeployRunStore, config: Path | None = None, default: Path | None = DEFAULT_SETTINGS_FILE
) -> Environment:
    """Return the environment for ``config``, or else the one that was last planned.

    Without either, ``accounts.toml`` decides, and then ``default``. The earlier selection needs no
    settings file, so a deployment can be reached and destroyed after that file is lost.

    Raises:
        Malformed: Nothing names an account, or ``config`` names another one than before.
    """
    name = store.environment
    if name == "local":
        if config is not None:
            raise Malformed("local deploys its sample settings. Use --config with small")
        return load_environment(name)
    listed = read_account_settings(ACCOUNTS_FILE).get(name, AccountSettings())
    chosen = before = _read_selection(store)
    if config is not None:
        chosen = _selection_in(config)
    elif chosen is None and listed.account:
        return load_environment(name)
    elif chosen is None and default is not None and default.exists():
        chosen = _selection_in(default)
    elif chosen is not None and default is not None:
        _refuse_other_project(name, chosen, default)
    if chosen is None:
        raise Malformed(
            f"the account is not set. Run {COMMAND} connect --aws, or add --config FILE"
        )
    for known in (listed, before if config and _may_be_deployed(store) else None):
        if (
            known
            and known.account
            and (known.account, known.region) != (chosen.account, chosen.region)
        ):
            raise Malformed(
                f"{name} belongs to account {known.account} in {known.region}, but {chosen.settings} "
                f"names {chosen.account} in {chosen.region}. Choose another environment"
            )
    owner = (
        load_environment(name).owner
        if listed.account
        else AccountSettings(chosen.account, chosen.region)
    )
    environment = connected_environment(name, owner)
    return replace(environment, user_settings=Path(chosen.settings), profile=chosen.profile)


def remember_selection(store: DeployRunStore, environment: Environment) -> None:
    """Save the selection for the commands that follow."""
    chosen = _Selection(
        str(environment.user_settings), environment.account, environment.region, environment.profile
    )
    write_durably(store.make().path / SELECTION_FILE, msgspec.json.encode(chosen))


def _refuse_other_project(name: str, chosen: _Selection, nearby: Path) -> None:
    """Refuse to guess between the earlier selection and the settings that the user works with."""
    try:
        other = _selection_in(nearby)
    except Malformed:
        return
    if other.settings != chosen.settings:
        raise Malformed(
            f"{name} was planned from {chosen.settings} for account {chosen.account}, and not from "
            f"{other.settings}. Choose one with --config"
        )


def _may_be_deployed(store: DeployRunStore) -> bool:
    """Check whether a run since the last deletion has begun to change the account."""
    phases = takewhile(
        lambda it: it is not DeployPhase.DESTROYED, (it.phase for _, it in store.runs())
    )
    return any(it not in (*PRE_CHANGE_PHASES, DeployPhase.REFUSED) for it in phases)


def _read_selection(store: DeployRunStore) -> _Selection | None:
    file = store.path / SELECTION_FILE
    try:
        return msgspec.json.decode(file.read_bytes(), type=_Selection)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError) as error:
        raise Malformed(f"{file}: {error}. Delete it, and add --config FILE") from None


def _selection_in(file: Path) -> _Selection:
    scopes = read_settings(file)[0].aws
    accounts = {it.account for it in scopes}
    if not accounts or "" in accounts:
        raise Malformed(f"{file.name} names no AWS account. Run {COMMAND} connect --aws")
    if len(accounts) > 1:
        raise Malformed(
            f"{file.name} names the accounts {', '.join(sorted(accounts))}, but a deployment "
            "can read only its own. Use one settings file for each"
        )
    return _Selection(str(file.resolve()), scopes[0].account, scopes[0].region, scopes[0].profile)
