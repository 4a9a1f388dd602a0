"""The settings of one data store, ``[checks.datastore.SERVICE]``. No I/O."""

from enum import StrEnum
from urllib.parse import urlsplit

import msgspec

from engine.core.integrations import integrations, integrations_with


class StoreType(StrEnum):
    """A supported data store: each integration with a ``store.py``. A fork counts as its original."""

    _ignore_ = "further"
    POSTGRES = "postgres"
    MYSQL = "mysql"
    REDIS = "redis"
    RABBITMQ = "rabbitmq"
    PGBOUNCER = "pgbouncer"
    for further in integrations_with("store"):
        if further.upper() not in vars():
            vars()[further.upper()] = further


PRODUCT_NAMES = {it: integrations()[it].title for it in StoreType}


class DatastoreConfig(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Access to one database, cache or broker. A store on this machine needs no settings."""

    type: StoreType | None = None
    """The kind of store. By default it is recognised from the service's process or kind."""
    address: str = ""
    """``HOST``, ``HOST:PORT`` or the path of a Unix socket; for RabbitMQ, that of the management API. By default it is found from the service's process."""
    user: str = ""
    """The monitoring account. By default it is the account that ``connect`` created."""
    password_file: str = ""
    """The absolute path of a file that contains the account's password."""
    password_env: str = ""
    """The environment variable that contains the account's password."""
    database: str = "postgres"
    """The PostgreSQL database to connect to."""
    tls: bool = False
    """Whether to require TLS."""
    verify_tls: bool = True
    """Whether to verify the server's certificate and host name."""
    ca_file: str = ""
    """A file with the certificate authorities to trust instead of the system's."""
    enabled: bool = True
    """Whether to check this store."""
    end_sessions: bool | None = None
    """Whether fixes may cancel queries and end sessions. By default they may only if you granted that right to the monitoring account; an administrator's login never implies it."""

    @property
    def may_be_pooler(self) -> bool:
        """Whether a pooler's console is meant. An address alone leads through a pooler to its database."""
        return bool(integrations()[self.type].pools) if self.type else not self.address

    def __post_init__(self) -> None:
        if self.password_file and self.password_env:
            raise ValueError("password_file and password_env are both set. Remove one of them")
        if self.password_file and not self.password_file.startswith("/"):
            raise ValueError(f'password_file "{self.password_file}" is relative. Use a full path')
        if (self.ca_file or not self.verify_tls) and not self.tls:
            raise ValueError("ca_file and verify_tls apply only to TLS. Add tls = true")
        if self.address and not self.address.startswith("/"):
            split_address(self.address)


def split_address(address: str) -> tuple[str, int]:
    """Return the host and the port of ``HOST[:PORT]``. The port is 0 if the address has none.

    Raises:
        ValueError: The address has another form.
    """
    if "@" in address or "/" in address:
        # The value is not repeated, because a URL may contain a password.
        raise ValueError("address is a URL. Use HOST:PORT, and set user and password_file")
    try:
        parts = urlsplit(f"//{address}")
        host, port = parts.hostname, parts.port
    except ValueError:
        host = port = None
    if not host:
        raise ValueError(f'address "{address}" is not valid. Use HOST:PORT, such as db:5432')
    return host, port or 0
