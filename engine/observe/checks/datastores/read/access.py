"""Chooses the address and the account for connecting to a data store, and opens the connection."""

import re
import shlex
import socket
import ssl
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec

from engine.core.installation import COMMAND
from engine.core.net.tls_client import verifying_context
from engine.observe.checks.collector import CheckUnavailableError, ServiceTarget
from engine.observe.checks.container_commands import exec_prefix
from engine.observe.checks.datastores.consent import SessionConsent
from engine.observe.checks.datastores.profile import (
    Admission,
    ClientTarget,
    ServerProcess,
    SetupPassword,
    StoreProfile,
    profile_of,
)
from engine.observe.checks.datastores.read import processes
from engine.observe.checks.datastores.read.credentials import (
    StoredAccount,
    account_file,
    configured_password,
    is_pending,
    load_account,
    setup_script,
)
from engine.observe.checks.datastores.read.rejections import Attempt, RejectedLogins
from engine.observe.checks.datastores.settings import (
    DatastoreConfig,
    StoreType,
    split_address,
)
from engine.observe.checks.datastores.store import Store
from engine.observe.host import clock, identity
from engine.observe.host.effects import LoginTest
from engine.observe.host.local import HOST, Endpoint
from engine.observe.host.processes import network_of, socket_inodes, without_root
from engine.observe.host.readings import reading

TIMEOUT_S = 5.0
"""Timeout for connecting and for each response."""
CLIENT_NAME = "incident-commander"
"""The name under which the monitor's connections appear in a store."""
MAX_ENDPOINTS = 3
_WILDCARDS = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 - Not a listener.


class StoreError(Exception):
    """A store cannot be reached, or has rejected a command."""

    def __init__(self, message: str, code: str = "") -> None:
        """Give the store's message and its error code, if it sent one."""
        super().__init__(message)
        self.code = code


class AccessDeniedError(StoreError):
    """A store has rejected the login, or the account lacks a privilege."""


class LoginRejectedError(AccessDeniedError):
    """A store has rejected the account or its password, which may count towards a lock."""


class StoreFullError(StoreError):
    """A store has refused the connection because it has too many."""


class UnsupportedError(StoreError):
    """A store, or the pooler in front of it, lacks a capability. Another attempt would not help."""


STORE_ERRORS = (StoreError, AccessDeniedError, LoginRejectedError, StoreFullError, UnsupportedError)
"""The exceptions that the reading of an exchange with a store declares."""


class Login(msgspec.Struct, frozen=True, kw_only=True):
    """One way to log in to a store."""

    endpoint: Endpoint
    user: str = ""
    password: str = ""
    is_administrator: bool = False
    """Whether this is the local administrator's access, which has a password only with consent."""
    is_consented: bool = False
    """Whether the user has just agreed to this attempt, which may fail."""

    @property
    def key(self) -> tuple[Endpoint, str]:
        """What identifies this login in a recording."""
        return self.endpoint, self.user

    def __repr__(self) -> str:
        return f"Login({self.user}, {self.endpoint})"


class StoreAccess(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that is needed to connect to one store as it runs now."""

    service: str
    type: StoreType
    config: DatastoreConfig
    server: ServerProcess | None
    endpoints: tuple[Endpoint, ...]
    """The store's addresses, Unix sockets first."""
    credentials_dir: Path | None = None
    configured_name: str = ""
    """The service's name in the settings, if it differs from ``service``."""
    now_ms: int | None = None
    """The time of the reading. By default it is that of the system."""

    @property
    def profile(self) -> StoreProfile:
        """The facts about this kind of store."""
        return profile_of(self.type)

    @property
    def port(self) -> int:
        """The store's TCP port, or 0 if it has none."""
        return next((it.port for it in self.endpoints if it.port), 0)

    def account_logins(self) -> list[Login]:
        """Return the ways to log in with the monitoring account, which is either configured or saved by ``connect``.

        There are none if the account has not been created, or while its password counts as rejected.
        """
        return [it for it in self._all_account_logins() if not self._rejection_of(it)]

    def _all_account_logins(self) -> list[Login]:
        user, password = self.config.user, configured_password(self.config)
        if not (user or password):
            stored = self._stored_account()
            if stored is None or is_pending(self.credentials_dir, self._stored_name):
                return []
            user, password = stored.user, stored.password
        endpoints = self.endpoints
        if self.profile.accounts_prefer_tcp:
            endpoints = tuple(sorted(endpoints, key=lambda it: bool(it.path)))
        return [Login(endpoint=it, user=user, password=password) for it in endpoints]

    @property
    def _stored_name(self) -> str:
        return self.configured_name or self.service

    @property
    def rejected_logins(self) -> RejectedLogins:
        """The record of the passwords that this store has rejected."""
        pid, locks = self.server.pid if self.server else 0, self.profile.locks_accounts
        return RejectedLogins(self.credentials_dir, self._stored_name, pid, locks_accounts=locks)

    def _attempt(self, login: Login) -> Attempt:
        # A password is as wrong at the next TCP address.
        is_socket = bool(login.endpoint.path)
        return Attempt.of(self.config.address, login.user, login.password, is_socket=is_socket)

    def _time_ms(self) -> int:
        return clock.time_ns() // 1_000_000 if self.now_ms is None else self.now_ms

    @reading("store.rejection", key=lambda self, login: (self.service, login.key))
    def _rejection_of(self, login: Login, /) -> str | None:
        """Return the store's reason, if an earlier rejection forbids this login now."""
        found = self.rejected_logins.forbidding(self._attempt(login), self._time_ms())
        return None if found is None else found.reason or "the login was rejected"

    @reading("store.login_noted", key=lambda self, login, _: (self.service, login.key))
    def _note_login(self, login: Login, rejection: str | None, /) -> None:
        """Store the outcome of a login. As a reading, this does not happen in a replay."""
        if rejection is None:
            self.rejected_logins.remove(self._attempt(login))
        else:
            self.rejected_logins.add(self._attempt(login), self._time_ms(), rejection)

    def _account_rejection(self) -> str | None:
        return next(filter(None, map(self._rejection_of, self._all_account_logins())), None)

    def _is_administrator_rejected(self) -> bool:
        return any(self._rejection_of(it) for it in self.administrator_logins() if it.user)

    def consent(self) -> SessionConsent:
        """Return what the user has stored about ending this store's sessions."""
        stored = None if self.config.user else self._stored_account()
        return SessionConsent(
            setting=self.config.end_sessions,
            answer=stored.may_end_sessions if stored else None,
            account=stored.user if stored else self.config.user,
        )

    def _stored_account(self) -> StoredAccount | None:
        stored = load_account(self.credentials_dir, self._stored_name)
        return stored if stored and stored.type is self.type else None

    def administrator_logins(self, *, is_consented: bool = False) -> list[Login]:
        """Return the logins that are known to need no password.

        With consent, an unknown one counts too, and so does one with ``setup_password``.
        There are none if the settings name an account.
        """
        if self.config.user or self.config.password_file or self.config.password_env:
            return []
        if self.profile.is_open_by_default:
            return [Login(endpoint=it, is_administrator=True) for it in self.endpoints]
        if self.server is None or not (user := self.profile.administrator(self.server)):
            return []
        local = [it for it in self.endpoints if it.path][:1]
        password = found.value if is_consented and (found := self.setup_password()) else ""
        if not (password or self._admits(self.server, user, if_unknown=is_consented)):
            return []
        return [
            Login(
                endpoint=it,
                user=user,
                password=password,
                is_administrator=True,
                is_consented=is_consented,
            )
            for it in local
        ]

    def setup_password(self) -> SetupPassword | None:
        """Return the administrator's password from the store's container, unless none is needed."""
        if self.server is None or (found := self.profile.setup_password(self.server)) is None:
            return None
        user = self.profile.administrator(self.server)
        return None if self._admits(self.server, user, if_unknown=False) else found

    def _admits(self, server: ServerProcess, user: str, *, if_unknown: bool) -> bool:
        """Check, without a login, whether ``server`` would admit this process as ``user``."""
        admission = self.profile.admission(server, user, self.config.database)
        if admission is Admission.UNKNOWN:
            return if_unknown
        peers = (0, server.uid) if self.profile.identifies_owner else (0,)
        is_peer = admission is Admission.PEER and identity.own_uid() in peers
        return is_peer or admission is Admission.ANYBODY

    def connect[ConnectionT](
        self,
        driver: Callable[[StoreAccess, Login], ConnectionT],
        logins: Sequence[Login] | None = None,
        *,
        is_other_database: bool = False,
    ) -> ConnectionT:
        """Return a connection with the first of ``logins`` that works. By default, accounts come first.

        Another database of the server may have other rules, so the caller remembers its rejections.

        Raises:
            StoreError: No login works.
        """
        errors: list[StoreError] = []
        if logins is None:
            logins = self.account_logins() + self.administrator_logins()
        for login in logins:
            try:
                is_anonymous = login.is_administrator and not login.user
                if is_anonymous or (login.is_consented and not login.password) or is_other_database:
                    return driver(self, login)
                return self._log_in_to_account(driver, login)
            except StoreError as error:
                errors.append(error)
        # A full server may still admit its administrator, so all logins are tried first.
        for kind in (StoreFullError, AccessDeniedError):
            if worst := next((it for it in errors if isinstance(it, kind)), None):
                raise worst
        if errors:
            raise errors[0]
        raise AccessDeniedError(self._account_rejection() or "there is no monitoring account")

    def _log_in_to_account[ConnectionT](
        self, driver: Callable[[StoreAccess, Login], ConnectionT], login: Login
    ) -> ConnectionT:
        with self.rejected_logins.lock:
            if earlier := self._rejection_of(login):
                raise LoginRejectedError(earlier)
            try:
                connection = driver(self, login)
            except LoginRejectedError as error:
                self._note_login(login, str(error))
                raise
            self._note_login(login, None)
            return connection

    def open_socket(self, login: Login) -> socket.socket:
        """Connect to the login's endpoint.

        Raises:
            StoreError: The connection failed.
        """
        is_peer = login.is_administrator and self.profile.identifies_owner
        test = LoginTest.CONSENTED if login.is_consented else LoginTest.ACCOUNT
        if login.is_administrator and not login.is_consented:
            test = LoginTest.PEER if login.user else LoginTest.ANONYMOUS
        try:
            peer = self.server if is_peer else None
            return HOST.connect_for_login(test, login.endpoint, TIMEOUT_S, peer)
        except PermissionError as error:
            raise AccessDeniedError(f"this user may not connect to it ({error.strerror})") from None
        except OSError as error:
            raise StoreError(f"cannot connect ({error.strerror or error})") from None

    def tls_context(self, login: Login) -> ssl.SSLContext | None:
        """Return the TLS settings for a login, or None for a plain connection."""
        if not self.config.tls or login.endpoint.path:
            return None
        try:
            context = verifying_context(self.config.ca_file or None)
        except OSError as error:
            raise StoreError(f"ca_file {self.config.ca_file} cannot be read ({error})") from None
        if not self.config.verify_tls:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        return context

    def how_to_grant(self) -> str:
        """Return the sentence that tells the user how to give the monitor access."""
        advice = self._how_to_create()
        is_waiting = not self.config.user and is_pending(self.credentials_dir, self._stored_name)
        if not (is_waiting or self._account_rejection()):
            if self._is_administrator_rejected() and (command := self.resume_command()):
                return f"{advice} To try the administrator's login again, run `{command}`."
            return advice
        step = f"run `{command}`" if (command := self.resume_command()) else "restart the instance"
        return f"{advice} Then {step}, so that the checks try the account."

    @reading("store.resume_command", key=lambda self: self.service)
    def resume_command(self) -> str:
        """Return the command with which the user reports that the account is ready, or "" if none is needed."""
        paths = self.rejected_logins.files()
        if self.credentials_dir and is_pending(self.credentials_dir, self._stored_name):
            paths.append(account_file(self.credentials_dir, self._stored_name, "setup"))
        return shlex.join(["rm", *map(str, paths)]) if paths else ""

    def _how_to_create(self) -> str:
        table = f"[checks.datastore.{self._stored_name}]"
        if self.profile.access_hint:
            return f"Set user and password_file in {table} to {self.profile.access_hint}."
        if self.config.user or self.config.address:
            return f"Check user and password_file in {table}, and the account's privileges."
        if script := setup_script(self.credentials_dir, self._stored_name):
            return f"To create the account, run the statements in {script} as the administrator."
        return (
            f"Run `{COMMAND} connect` as root to create a monitoring account, or set user and "
            f"password_file in {table}."
        )

    def describe(self) -> Store:
        """Return a ``Store`` that describes this data store, including the command that starts its client."""
        server, first = self.server, next(iter(self.endpoints), Endpoint())
        target = ClientTarget(self.config, server, first.host, self.port, without_root(first.path))
        words = self.profile.client(target)
        if server and not self.config.address:
            owner = processes.user_name(server) if self.profile.identifies_owner else ""
            if server.container:
                words[:0] = exec_prefix(server.container, owner, has_input=True)
            elif not self.profile.is_open_by_default:
                words[:0] = ("sudo", "-u", owner) if owner else ("sudo",)
        return Store(self.service, self.type, tuple(words))


def locate(
    service: str,
    kind: StoreType,
    config: DatastoreConfig,
    services: Sequence[ServiceTarget],
    credentials_dir: Path | None,
    now_ms: int | None = None,
) -> StoreAccess:
    """Find the current addresses of a store.

    Raises:
        CheckUnavailableError: The store does not run, or its address is unknown.
    """
    target = next((it for it in services if it.name == service), ServiceTarget(name=service))
    server = processes.find_server(target, services)
    if server is not None and profile_of(server.type).pooler_of and kind is not server.type:
        server = None  # The database is behind this process.
    endpoints: list[Endpoint] = []
    api_hint = profile_of(kind).api_hint
    if config.address:
        endpoints = [_configured_endpoint(config.address, kind)]
    elif server is not None:
        endpoints = _listening_endpoints(server)
    elif not target.pids and (url := re.fullmatch(r"tcp://([^/@]+:\d+)/?", target.health_url)):
        endpoints = [] if api_hint else [_configured_endpoint(url[1], kind)]
    if not endpoints:
        if server is None:
            problem, when = f"{service} has no running server process", "If it runs on another host"
        elif api_hint:
            problem, when = f"{service} {api_hint}", profile_of(kind).api_remedy
        else:
            problem, when = f"{service} does not accept connections yet", "If it has started"
        setting = f"set address in [checks.datastore.{service}]."
        if not when:
            raise CheckUnavailableError(f"{problem}, {setting}")
        raise CheckUnavailableError(problem, remedy=f"{when}, {setting}")
    return StoreAccess(
        service=service,
        type=kind,
        config=config,
        server=server,
        endpoints=tuple(endpoints),
        credentials_dir=credentials_dir,
        configured_name=target.configured_name,
        now_ms=now_ms,
    )


def _configured_endpoint(address: str, kind: StoreType) -> Endpoint:
    if address.startswith("/"):
        return Endpoint(path=address)
    host, port = split_address(address)
    return Endpoint(host=host, port=port or profile_of(kind).default_port)


def _listening_endpoints(server: ServerProcess) -> list[Endpoint]:
    profile = profile_of(server.type)
    listeners = [it for it in processes.tcp_listeners(server) if profile.is_main_address("", it[1])]
    paths = [it for it in processes.unix_listeners(server) if profile.is_main_address(it, 0)]
    # The cluster bus of Redis and the X protocol of MySQL are on higher ports than the main one.
    listeners.sort(key=lambda it: (it[1] != profile.default_port, it[1]))
    if not socket_inodes(server.pid) and len({port for _, port in listeners}) > 1:
        # The listeners were selected by user, so another port may belong to another server.
        is_host = network_of(server.pid) == network_of("self")
        listeners = [it for it in listeners if not is_host or it[1] == profile.default_port]
    endpoints = [Endpoint(path=it) for it in paths[:1]]
    endpoints += [
        Endpoint(host=_WILDCARDS.get(host, host), port=port, network_pid=server.pid)
        for host, port in listeners
        if port == listeners[0][1]
    ]
    return endpoints[:MAX_ENDPOINTS]
