"""Stores and loads the passwords of monitoring accounts.

A reading passes a password to a callback instead of returning it, so no recording contains one. A
replay logs in nowhere, and gets ``WITHHELD`` instead.
"""

import os
from collections.abc import Callable
from pathlib import Path
from urllib.parse import quote

import msgspec

from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes, read_bounded_text
from engine.core.io.files import replace_file
from engine.observe.checks.collector import CheckUnavailableError
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.host import files
from engine.observe.host.readings import reading

MAX_FILE_BYTES = 16 << 10
"""Enough for the longest passwords, which are the tokens of cloud databases."""
WITHHELD = "withheld"


class StoredAccount(msgspec.Struct, frozen=True):
    """A monitoring account that ``connect`` has set up."""

    type: StoreType
    user: str
    password: str
    may_end_sessions: bool | None = None
    """The user's answer to that question. None if no answer was stored."""
    needs_setup: bool = False
    """Whether the account counts as not created for as long as its setup script exists."""

    def __repr__(self) -> str:
        return f"StoredAccount({self.type}, {self.user})"


def account_file(directory: Path, service: str, suffix: str = "json") -> Path:
    """Return the path of a service's file in the credentials directory."""
    return directory / f"{quote(service, safe='')}.{suffix}"


def load_account(directory: Path | None, service: str) -> StoredAccount | None:
    """Return the stored account of a service, or None if there is no readable one."""
    passwords = [WITHHELD]
    account = _read_account(directory, service, passwords.append)
    return msgspec.structs.replace(account, password=passwords[-1]) if account else None


@reading("store.account", key=lambda _directory, service, _: service)
def _read_account(
    directory: Path | None, service: str, take_password: Callable[[str], None], /
) -> StoredAccount | None:
    if directory is None:
        return None
    try:
        data = read_bounded_bytes(account_file(directory, service), MAX_FILE_BYTES, "delete it")
        account = msgspec.json.decode(data, type=StoredAccount)
    except OSError, Malformed, msgspec.DecodeError:
        return None
    take_password(account.password)
    return msgspec.structs.replace(account, password="")


@reading("store.setup_script", key=lambda _, service: service)
def setup_script(directory: Path | None, service: str, /) -> Path | None:
    """Return the file with the statements that create a service's account, if it exists."""
    script = account_file(directory, service, "setup") if directory else None
    return script if script and files.exists(script) else None


def is_pending(directory: Path | None, service: str) -> bool:
    """Check whether a stored account has not been created in its store yet."""
    if setup_script(directory, service) is None:
        return False
    stored = load_account(directory, service)
    return stored is not None and stored.needs_setup


def save_account(directory: Path, service: str, account: StoredAccount) -> None:
    """Store an account so that only the directory's owner can read it."""
    directory.mkdir(mode=0o700, exist_ok=True)
    data = msgspec.json.encode(account)
    replace_file(account_file(directory, service), data, mode=0o600, durable=True)


def configured_password(config: DatastoreConfig) -> str:
    """Return the password that the settings refer to, or an empty string if they refer to none.

    Raises:
        CheckUnavailableError: The file or the variable is missing.
    """
    passwords = [WITHHELD]
    return passwords[-1] if _has_password(config, passwords.append) else ""


@reading(
    "store.has_password",
    key=lambda config, _: (config.password_env, config.password_file),
    classes=(CheckUnavailableError,),
)
def _has_password(config: DatastoreConfig, take_password: Callable[[str], None], /) -> bool:
    take_password(password := _read_password(config))
    return bool(password)


def _read_password(config: DatastoreConfig) -> str:
    try:
        if fetched := AWS_SECRETS.read(config.password_env):
            return fetched
    except Malformed as error:
        raise CheckUnavailableError(str(error), remedy="Check its entry in [secrets].") from None
    if config.password_env:
        if config.password_env not in os.environ:
            raise CheckUnavailableError(
                f"The variable {config.password_env} (password_env) is not set",
                remedy="Set it, or use password_file.",
            )
        return os.environ[config.password_env]
    if not config.password_file:
        return ""
    try:
        path = Path(config.password_file)
        return read_bounded_text(path, MAX_FILE_BYTES, "keep only the password in it").rstrip(
            "\r\n"
        )
    except (OSError, Malformed) as error:
        raise CheckUnavailableError(
            f"password_file cannot be read: {error}", f"read access to {config.password_file}"
        ) from None
