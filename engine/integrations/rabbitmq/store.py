"""RabbitMQ as a data store: its access, its monitoring account and its collector."""

import os
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path

from engine.integrations.rabbitmq.read.collector import ManagementApi, RabbitmqCollector
from engine.observe.checks.collector import Collector
from engine.observe.checks.datastores.accounts import ACCOUNT_NAME
from engine.observe.checks.datastores.profile import ClientTarget
from engine.observe.checks.datastores.read.access import Login, StoreAccess, StoreError
from engine.observe.checks.datastores.read.driver import StoreDriver
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST
from engine.observe.host.processes import proc_text

MANAGEMENT_PORT = 15_672
RABBITMQCTL_TIMEOUT_S = 60.0
"""Each call starts an Erlang node, which is slow on a busy machine."""
_OTHER_PORTS = frozenset({1883, 4369, 5552, 5671, 5672, 15674, 15675, 15692, 25672, 61613})


class RabbitmqDriver(StoreDriver):
    """RabbitMQ with its management plugin."""

    type = StoreType.RABBITMQ
    api_hint = "has no management API"
    api_remedy = "Run `rabbitmq-plugins enable rabbitmq_management`. If the plugin is enabled"
    statement_tool = "rabbitmqctl"
    """It reads the password from its standard input."""

    @property
    def default_port(self) -> int:
        return MANAGEMENT_PORT

    def collectors(
        self, service: str, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> list[Collector]:
        config = settings.get(service, DatastoreConfig())
        return [RabbitmqCollector(service, config, credentials_dir)]

    def open(self, access: StoreAccess, login: Login) -> ManagementApi:
        return ManagementApi(access, login)

    def is_server(self, program: str, pid: int) -> bool:
        return program.startswith("beam") and "\0rabbit\0" in proc_text(pid, "cmdline")

    def is_main_address(self, path: str, port: int) -> bool:
        return not path and port not in _OTHER_PORTS

    def client(self, target: ClientTarget) -> list[str]:
        return [self.statement_tool]

    def creation_statements(self, secret: str) -> list[str]:
        return [
            f"add_user {ACCOUNT_NAME}",
            f"set_user_tags {ACCOUNT_NAME} monitoring",
            # These patterns allow nothing, but without them a virtual host's queues are not listed.
            f"set_permissions_globally {ACCOUNT_NAME} '^$' '^$' '^$'",
        ]

    def removal_statement(self) -> str:
        return f"delete_user {ACCOUNT_NAME}"

    def run_setup(self, access: StoreAccess, statements: Sequence[str], password: str) -> None:
        for it in statements:
            try:
                _rabbitmqctl(access, it, password)
            except StoreError:
                if (alternative := _alternative(it)) == it:
                    raise
                _rabbitmqctl(access, alternative, password)

    def setup_script(
        self, access: StoreAccess, statements: Sequence[str], password: str
    ) -> list[str]:
        store = access.describe()
        return [
            " || ".join(
                f"echo {shlex.quote(password)} | {store.command(*shlex.split(it))}"
                for it in dict.fromkeys((statement, _alternative(statement)))
            )
            for statement in statements
        ]


STORE = RabbitmqDriver()


def _alternative(statement: str) -> str:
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
