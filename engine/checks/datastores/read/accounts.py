"""Creates monitoring accounts in data stores, by logging in as the local administrator without a password."""

import os
import secrets
import shlex
from collections.abc import Callable, Mapping
from contextlib import closing
from functools import partial
from pathlib import Path

from engine.checks.datastores.accounts import (
    ACCOUNT_NAME,
    creation_statements,
    encode_password,
    signal_statement,
)
from engine.checks.datastores.read.access import Login, StoreAccess, StoreError
from engine.checks.datastores.read.base import StoreConnection
from engine.checks.datastores.read.credentials import StoredAccount, account_file
from engine.checks.datastores.settings import StoreType
from engine.core.io.files import replace_file
from engine.host.effects import ProgramTest
from engine.host.local import HOST
from engine.integrations.mysql.read.connection import MysqlConnection
from engine.integrations.postgres.read.connection import PostgresConnection
from engine.integrations.rabbitmq.read.collector import ManagementApi
from engine.integrations.redis.read.connection import RedisConnection

RABBITMQCTL_TIMEOUT_S = 60.0
"""Each call starts an Erlang node, which is slow on a busy machine."""
_DRIVERS: Mapping[StoreType, Callable[[StoreAccess, Login], StoreConnection]] = {
    StoreType.POSTGRES: PostgresConnection,
    StoreType.MYSQL: MysqlConnection,
    StoreType.REDIS: RedisConnection,
    StoreType.RABBITMQ: ManagementApi,
}


def new_account(kind: StoreType) -> StoredAccount:
    """Return an account with a random password."""
    # The prefix satisfies password policies that demand every class of character.
    return StoredAccount(kind, ACCOUNT_NAME, f"Ic1-{secrets.token_urlsafe(24)}")


def login_error(access: StoreAccess, logins: list[Login]) -> StoreError | None:
    """Return why none of the logins works, or None if one does."""
    try:
        access.connect(_DRIVERS[access.type], logins).close()
    except StoreError as error:
        return error
    return None


def is_replica(access: StoreAccess) -> bool:
    """Check whether the local administrator's login shows a PostgreSQL server to be a replica."""
    if access.type is not StoreType.POSTGRES:
        return False
    try:
        with closing(access.connect(PostgresConnection, access.administrator_logins())) as postgres:
            return postgres.query("SELECT pg_is_in_recovery()") == [[True]]
    except StoreError:
        return False


def create_account(
    access: StoreAccess, account: StoredAccount, *, may_signal: bool = False
) -> None:
    """Create the account in the store, or reset its password if it exists.

    With ``may_signal``, the account may also cancel and end the sessions of a SQL database.

    Raises:
        StoreError: The local administrator has no access without a password, or a statement failed.
    """
    statements = _statements(account, may_signal)
    logins = access.administrator_logins(is_consented=True)
    if access.type is StoreType.RABBITMQ:
        for it in statements:
            try:
                _rabbitmqctl(access, it, account.password)
            except StoreError:
                if (alternative := _rabbitmq_alternative(it)) == it:
                    raise
                _rabbitmqctl(access, alternative, account.password)
    elif not logins or access.type is StoreType.REDIS:
        raise StoreError("its administrator needs a password")
    elif access.type is StoreType.POSTGRES:
        with closing(access.connect(PostgresConnection, logins)) as postgres:
            postgres.execute(" ".join(statements))
    else:
        with closing(access.connect(partial(MysqlConnection, may_write=True), logins)) as mysql:
            for it in statements:
                mysql.query(it)


def write_manual_script(
    access: StoreAccess, account: StoredAccount, directory: Path, *, may_signal: bool = False
) -> str:
    """Save the statements in a private file, and return the shell command that runs that file."""
    store, statements = access.describe(), _statements(account, may_signal)
    path = account_file(directory, access.service, "setup")
    command = f"{store.command()} < {shlex.quote(str(path))}"
    if access.type is StoreType.RABBITMQ:
        statements = [
            " || ".join(
                f"echo {shlex.quote(account.password)} | {store.command(*shlex.split(it))}"
                for it in dict.fromkeys((statement, _rabbitmq_alternative(statement)))
            )
            for statement in statements
        ]
        command = shlex.join(["sh", str(path)])
    directory.mkdir(mode=0o700, exist_ok=True)
    replace_file(path, "\n".join(statements) + "\n", mode=0o600)
    return command


def _statements(account: StoredAccount, may_signal: bool) -> list[str]:
    secret = encode_password(account.type, account.password, secrets.token_bytes(16))
    return creation_statements(account.type, secret) + [signal_statement(account.type)] * may_signal


def _rabbitmq_alternative(statement: str) -> str:
    """Return the RabbitMQ command to try if the user already exists or the server is too old for global permissions."""
    return statement.replace("add_user", "change_password").replace("_globally", "")


def _rabbitmqctl(access: StoreAccess, arguments: str, password: str) -> None:
    client = [it for it in access.describe().client if it != "sudo"]
    try:
        done = HOST.run(
            ProgramTest.ACCOUNT_SETUP,
            [*client, *shlex.split(arguments)],
            RABBITMQCTL_TIMEOUT_S,
            variables=os.environ | {"LC_ALL": "C.UTF-8"},
            stdin=f"{password}\n".encode(),
        )
    except OSError as error:
        raise StoreError(f"{client[0]} failed ({error})") from None
    if done.returncode:
        output = " ".join((done.stderr or done.stdout).decode(errors="replace").split())[:200]
        raise StoreError(output.replace(password, ""))
