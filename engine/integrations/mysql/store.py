"""MySQL and MariaDB as data stores: their access, their monitoring account and their collector."""

from collections.abc import Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path

from engine.integrations.mysql.read.admission import root_admission
from engine.integrations.mysql.read.collector import MysqlCollector
from engine.integrations.mysql.read.connection import MysqlConnection
from engine.integrations.mysql.read.image import image_root_password
from engine.integrations.mysql.read.schemas import read_schemas
from engine.observe.checks.collector import Collector
from engine.observe.checks.datastores.accounts import ACCOUNT_NAME
from engine.observe.checks.datastores.profile import (
    Admission,
    ClientTarget,
    ServerProcess,
    SetupPassword,
)
from engine.observe.checks.datastores.read.access import Login, StoreAccess
from engine.observe.checks.datastores.read.driver import Schemas, StoreDriver, consented_logins
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType

_USERS = (f"'{ACCOUNT_NAME}'@'localhost'", f"'{ACCOUNT_NAME}'@'127.0.0.1'")


class MysqlDriver(StoreDriver):
    """MySQL 8 and later, and MariaDB 10.5 and later."""

    type = StoreType.MYSQL
    negotiates_tls = True
    is_sql = True
    locks_accounts = True

    def collectors(
        self, service: str, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> list[Collector]:
        config = settings.get(service, DatastoreConfig())
        return [MysqlCollector(service, config, credentials_dir)]

    def open(self, access: StoreAccess, login: Login) -> MysqlConnection:
        return MysqlConnection(access, login)

    def is_main_address(self, path: str, port: int) -> bool:
        return "mysqlx" not in Path(path).name

    def administrator(self, server: ServerProcess) -> str:
        return "root"

    def admission(self, server: ServerProcess, user: str, database: str) -> Admission:
        return root_admission(server.pid)

    def setup_password(self, server: ServerProcess) -> SetupPassword | None:
        return image_root_password(server)

    def client(self, target: ClientTarget) -> list[str]:
        config, is_mariadb = target.config, target.server and target.server.program == "mariadbd"
        words = ["mariadb" if is_mariadb else "mysql", *self.address_options(target, "-P")]
        return [*words, "-u", config.user, "-p"] if config.address and config.user else words

    def creation_statements(self, secret: str) -> list[str]:
        users = ", ".join(_USERS)
        identified = ", ".join(f"{it} IDENTIFIED BY '{secret}'" for it in _USERS)
        return [
            # Each server gets its own password, so the account must not replicate.
            "SET SESSION sql_log_bin = 0;",
            f"CREATE USER IF NOT EXISTS {identified};",
            f"ALTER USER {identified} WITH MAX_USER_CONNECTIONS 5;",
            (
                "GRANT PROCESS, REFERENCES, REPLICATION CLIENT /*M!100509 , SLAVE MONITOR */ "
                f"ON *.* TO {users};"
            ),
            f"GRANT SELECT ON performance_schema.* TO {users};",
        ]

    def remote_statements(self, secret: str) -> list[str]:
        # A managed server lets nobody turn off its binary log, and has no local clients.
        user = f"{ACCOUNT_NAME}@'%'"
        return [
            f"CREATE USER {user} IDENTIFIED BY '{secret}' WITH MAX_USER_CONNECTIONS 5;",
            *(it.replace(", ".join(_USERS), user) for it in self.creation_statements(secret)[3:]),
            self.signal_statement(user),
        ]

    def signal_statement(self, account: str) -> str:
        # MariaDB runs the first comment. MySQL 8 runs the second, which MariaDB skips.
        privilege = "/*M! CONNECTION ADMIN */ /*!80000 CONNECTION_ADMIN */"
        return f"GRANT {privilege} ON *.* TO {account or ', '.join(_USERS)};"

    def removal_statement(self) -> str:
        return f"SET sql_log_bin = 0; DROP USER {', '.join(_USERS)};"

    def run_setup(self, access: StoreAccess, statements: Sequence[str], password: str) -> None:
        writer = partial(MysqlConnection, may_write=True)
        with closing(access.connect(writer, consented_logins(access))) as connection:
            for it in statements:
                connection.query(it)

    def read_schemas(self, access: StoreAccess, schemas: Schemas) -> None:
        read_schemas(access, schemas)


STORE = MysqlDriver()
