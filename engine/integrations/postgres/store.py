"""PostgreSQL as a data store: its access, its monitoring account and its collector."""

import base64
import hashlib
import hmac
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path

from engine.integrations.postgres.read.admission import local_admission
from engine.integrations.postgres.read.collector import PostgresCollector
from engine.integrations.postgres.read.connection import PostgresConnection
from engine.integrations.postgres.read.image import image_superuser
from engine.integrations.postgres.read.schemas import read_schemas
from engine.observe.checks.collector import Collector
from engine.observe.checks.datastores.accounts import ACCOUNT_NAME
from engine.observe.checks.datastores.profile import Admission, ClientTarget, ServerProcess
from engine.observe.checks.datastores.read.access import Login, StoreAccess, StoreError
from engine.observe.checks.datastores.read.driver import (
    Schemas,
    StoreDriver,
    consented_logins,
    poolers_of,
)
from engine.observe.checks.datastores.read.processes import user_name
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType

SCRAM_ITERATIONS = 4_096
"""PostgreSQL's default."""


class PostgresDriver(StoreDriver):
    """PostgreSQL 12 and later."""

    type = StoreType.POSTGRES
    negotiates_tls = True
    is_sql = True
    identifies_owner = True
    accounts_prefer_tcp = True
    """Distributions allow only peer authentication on the Unix socket."""
    forks_sessions = True
    signal_note = "A superuser's session is then ended with the local administrator's login."

    def collectors(
        self, service: str, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> list[Collector]:
        config = settings.get(service, DatastoreConfig())
        poolers = poolers_of(self.type, settings, credentials_dir)
        return [PostgresCollector(service, config, credentials_dir, poolers)]

    def open(self, access: StoreAccess, login: Login) -> PostgresConnection:
        return PostgresConnection(access, login)

    def administrator(self, server: ServerProcess) -> str:
        return image_superuser(server) or user_name(server) or "postgres"

    def admission(self, server: ServerProcess, user: str, database: str) -> Admission:
        return local_admission(server.pid, user, database)

    def client(self, target: ClientTarget) -> list[str]:
        config, words = target.config, ["psql", *self.address_options(target)]
        user = config.user if config.address else ""
        user = user or (image_superuser(target.server) if target.server else "")
        return [*words, "-U", user, "-d", config.database] if user else words

    def is_replica(self, access: StoreAccess) -> bool:
        try:
            with closing(access.connect(self.open, access.administrator_logins())) as connection:
                return connection.query("SELECT pg_is_in_recovery()") == [[True]]
        except StoreError:
            return False

    def encode_password(self, password: str, salt: bytes) -> str:
        # A SCRAM verifier (RFC 5803) keeps the password out of the server's statement log.
        salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, SCRAM_ITERATIONS)
        stored_key = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
        server_key = hmac.digest(salted, b"Server Key", "sha256")
        parts = [base64.b64encode(it).decode() for it in (salt, stored_key, server_key)]
        return f"SCRAM-SHA-256${SCRAM_ITERATIONS}:{parts[0]}${parts[1]}:{parts[2]}"

    def creation_statements(self, secret: str) -> list[str]:
        return [
            (
                f"DO $$ BEGIN IF to_regrole('{ACCOUNT_NAME}') IS NULL THEN CREATE ROLE {ACCOUNT_NAME}; "
                "END IF; END $$;"
            ),
            f"ALTER ROLE {ACCOUNT_NAME} LOGIN CONNECTION LIMIT 5 PASSWORD '{secret}';",
            f"GRANT pg_monitor TO {ACCOUNT_NAME};",
        ]

    def signal_statement(self, account: str) -> str:
        return f"GRANT pg_signal_backend TO {account or ACCOUNT_NAME};"

    def removal_statement(self) -> str:
        return f"DROP ROLE {ACCOUNT_NAME};"

    def run_setup(self, access: StoreAccess, statements: Sequence[str], password: str) -> None:
        with closing(access.connect(self.open, consented_logins(access))) as connection:
            connection.execute(" ".join(statements))

    def read_schemas(self, access: StoreAccess, schemas: Schemas) -> None:
        read_schemas(access, schemas)


STORE = PostgresDriver()
