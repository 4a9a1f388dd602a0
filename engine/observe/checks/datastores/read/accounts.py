"""Creates monitoring accounts in data stores, by logging in as the local administrator."""

import secrets
import shlex
from pathlib import Path

from engine.core.io.files import replace_file
from engine.observe.checks.datastores.accounts import (
    ACCOUNT_NAME,
    creation_statements,
    encode_password,
    signal_statement,
)
from engine.observe.checks.datastores.read.access import Login, StoreAccess, StoreError
from engine.observe.checks.datastores.read.credentials import StoredAccount, account_file
from engine.observe.checks.datastores.read.driver import driver_of
from engine.observe.checks.datastores.settings import StoreType


def new_account(kind: StoreType) -> StoredAccount:
    """Return an account with a random password."""
    # The prefix satisfies password policies that demand every class of character.
    return StoredAccount(kind, ACCOUNT_NAME, f"Ic1-{secrets.token_urlsafe(24)}")


def login_error(access: StoreAccess, logins: list[Login]) -> StoreError | None:
    """Return why none of the logins works, or None if one does."""
    try:
        access.connect(driver_of(access.type).open, logins).close()
    except StoreError as error:
        return error
    return None


def is_replica(access: StoreAccess) -> bool:
    """Check whether the store is known to be a replica in which no account can be created."""
    return driver_of(access.type).is_replica(access)


def create_account(
    access: StoreAccess, account: StoredAccount, *, may_signal: bool = False
) -> None:
    """Create the account in the store, or reset its password if it exists.

    With ``may_signal``, the account may also cancel and end the sessions of a SQL database.

    Raises:
        StoreError: The local administrator cannot log in, or a statement failed.
    """
    driver_of(access.type).run_setup(access, _statements(account, may_signal), account.password)


def write_manual_script(
    access: StoreAccess, account: StoredAccount, directory: Path, *, may_signal: bool = False
) -> str:
    """Save the statements in a private file, and return the shell command that runs that file."""
    driver, path = driver_of(access.type), account_file(directory, access.service, "setup")
    lines = driver.setup_script(access, _statements(account, may_signal), account.password)
    directory.mkdir(mode=0o700, exist_ok=True)
    replace_file(path, "\n".join(lines) + "\n", mode=0o600)
    if driver.statement_tool:
        return shlex.join(["sh", str(path)])
    return f"{access.describe().command()} < {shlex.quote(str(path))}"


def _statements(account: StoredAccount, may_signal: bool) -> list[str]:
    secret = encode_password(account.type, account.password, secrets.token_bytes(16))
    return creation_statements(account.type, secret) + [signal_statement(account.type)] * may_signal
