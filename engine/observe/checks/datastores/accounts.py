"""The statements that create and remove a monitoring account. No I/O."""

from engine.observe.checks.datastores.profile import profile_of
from engine.observe.checks.datastores.settings import StoreType

ACCOUNT_NAME = "incident_commander"
PLACEHOLDER = "<generated>"
"""Stands for the password where the statements are shown."""


def creation_statements(kind: StoreType, secret: str) -> list[str]:
    """Return the statements that create the account, or reset it if it exists.

    ``secret`` comes from ``encode_password`` and needs no quoting.
    """
    return profile_of(kind).creation_statements(secret)


def signal_statement(kind: StoreType, account: str = "") -> str:
    """Return the statement that lets an account, by default the monitoring account, end sessions."""
    return profile_of(kind).signal_statement(account)


def removal_statement(kind: StoreType) -> str:
    """Return the statement that removes the account."""
    return profile_of(kind).removal_statement()


def encode_password(kind: StoreType, password: str, salt: bytes) -> str:
    """Return the password in the form for the account's creation statements: hashed, if the store accepts a hash."""
    return profile_of(kind).encode_password(password, salt)
