"""What the general checks need to know about one kind of data store. No I/O.

An integration's ``store.py`` has one object, ``STORE``. Its class extends ``StoreDriver``, which adds
connections to the facts here, so that code without I/O can use the facts alone.
"""

import re
from enum import Enum
from typing import ClassVar, NamedTuple

import msgspec

from engine.core.integrations import ExtensionPoint, integrations
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType


class ServerProcess(msgspec.Struct, frozen=True):
    """The main process of a store."""

    type: StoreType
    pid: int
    program: str
    uid: int
    gid: int
    container: str = ""


class Admission(Enum):
    """Whom a server admits as its administrator on its Unix socket, strictest first."""

    NOBODY = 0
    """A password is needed."""
    UNKNOWN = 1
    PEER = 2
    """The operating-system user with the same name."""
    ANYBODY = 3


class SetupPassword(msgspec.Struct, frozen=True):
    """The administrator's password in the definition of a store's own container."""

    variable: str
    value: str

    def __repr__(self) -> str:
        return f"SetupPassword({self.variable})"


class ClientTarget(NamedTuple):
    """The server to which an administrator's client must connect."""

    config: DatastoreConfig
    server: ServerProcess | None
    host: str
    """Empty if the first address is a Unix socket."""
    port: int
    """0 if the server has no TCP port."""
    socket: str
    """The path of the Unix socket in the server's own file system, if that is the first address."""


class StoreProfile:
    """The facts about one kind of store. The defaults describe a store that admits only accounts."""

    type: ClassVar[StoreType]
    is_sql: ClassVar[bool] = False
    """Whether it has a schema, and sessions that a fix can end."""
    api_hint: ClassVar[str] = ""
    """If the checks read a separate API, the text that follows the service's name when that is off."""
    api_remedy: ClassVar[str] = ""
    """How to turn on that API, followed by the condition under which to set its address instead."""
    access_hint: ClassVar[str] = ""
    """If ``connect`` cannot create an account, the accounts that the user may configure."""
    is_open_by_default: ClassVar[bool] = False
    """Whether a command without a login is worth a try."""
    identifies_owner: ClassVar[bool] = False
    """Whether its administrator is the operating-system user of the server, instead of root."""
    accounts_prefer_tcp: ClassVar[bool] = False
    locks_accounts: ClassVar[bool] = False
    """Whether failed logins can lock an account."""
    negotiates_tls: ClassVar[bool] = False
    """Whether TLS starts inside its own protocol, so that its ports must get no TLS handshake."""
    forks_sessions: ClassVar[bool] = False
    """Whether each session is a child process, whose id is the session's."""
    statement_tool: ClassVar[str] = ""
    """The program whose arguments the statements for accounts are, if they are no client's input."""
    signal_note: ClassVar[str] = ""
    """What else the user agrees to with the right to end sessions."""

    @property
    def pooler_of(self) -> StoreType | None:
        """The database whose connections it pools."""
        pooled = integrations()[self.type].pools
        return StoreType(pooled) if pooled else None

    @property
    def default_port(self) -> int:
        """The usual port of the interface that the checks read."""
        return integrations()[self.type].ports[0]

    def is_server(self, program: str, pid: int) -> bool:
        """Check whether a process with the name ``program`` is a server of this kind."""
        return bool(re.fullmatch(integrations()[self.type].programs, program))

    def is_main_address(self, path: str, port: int) -> bool:
        """Check whether a Unix socket or a port of the server may be the one that the checks read."""
        return True

    def administrator(self, server: ServerProcess) -> str:
        """Return the user as which the local administrator logs in, or "" if there is none."""
        return ""

    def admission(self, server: ServerProcess, user: str, database: str) -> Admission:
        """Return who may log in as ``user`` without a password.

        A failed login is counted and can lock the account, so this must not try one.
        """
        return Admission.NOBODY

    def setup_password(self, server: ServerProcess) -> SetupPassword | None:
        """Return the administrator's password, which may be used only to create the monitoring account."""
        return None

    def client(self, target: ClientTarget) -> list[str]:
        """Return the store's own client with the options that reach ``target``."""
        raise NotImplementedError

    def address_options(self, target: ClientTarget, port_option: str = "-p") -> list[str]:
        """Return a client's options for a configured host and for an unusual port."""
        options = ["-h", target.host] if target.config.address and target.host else []
        is_usual = target.port in (0, self.default_port)
        return options if is_usual else [*options, port_option, str(target.port)]

    def encode_password(self, password: str, salt: bytes) -> str:
        """Return the password for ``creation_statements``: hashed, if the store accepts a hash."""
        return password

    def creation_statements(self, secret: str) -> list[str]:
        """Return the statements that create the monitoring account, or reset it if it exists."""
        return []

    def remote_statements(self, secret: str) -> list[str]:
        """Return the statements that create an account that may log in over a network and end sessions."""
        return [*self.creation_statements(secret), self.signal_statement("")]

    def signal_statement(self, account: str) -> str:
        """Return the statement that lets an account, or else the monitoring account, end sessions."""
        return ""

    def removal_statement(self) -> str:
        """Return the statement that removes the monitoring account."""
        return ""

    def persistence_advice(self, password: str) -> list[str]:
        """Return the lines that explain how an account that the user creates survives a restart."""
        return []


PROFILES = ExtensionPoint[StoreProfile]("store")


def profile_of(kind: StoreType) -> StoreProfile:
    """Return the facts about one kind of store."""
    return PROFILES.all[kind]
