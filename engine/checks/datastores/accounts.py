"""The statements that create and remove a monitoring account. No I/O."""

import base64
import hashlib
import hmac

from engine.checks.datastores.settings import StoreType

ACCOUNT_NAME = "incident_commander"
PLACEHOLDER = "<generated>"
"""Stands for the password where the statements are shown."""
SCRAM_ITERATIONS = 4_096
"""PostgreSQL's default."""
RDS_PROCEDURES = ("rds_kill", "rds_kill_query")
_MYSQL_USERS = (f"'{ACCOUNT_NAME}'@'localhost'", f"'{ACCOUNT_NAME}'@'127.0.0.1'")
_REDIS_COMMANDS = "+ping +info +select +scan +scard +smembers +llen +lindex +slowlog|get +client|list +client|setname"


def creation_statements(kind: StoreType, secret: str) -> list[str]:
    """Return the statements that create the account, or reset it if it exists.

    ``secret`` comes from ``encode_password`` and needs no quoting. For RabbitMQ the statements are
    arguments of ``rabbitmqctl``, which reads the password from its standard input.
    """
    if kind is StoreType.POSTGRES:
        return [
            (
                f"DO $$ BEGIN IF to_regrole('{ACCOUNT_NAME}') IS NULL THEN CREATE ROLE {ACCOUNT_NAME}; "
                "END IF; END $$;"
            ),
            f"ALTER ROLE {ACCOUNT_NAME} LOGIN CONNECTION LIMIT 5 PASSWORD '{secret}';",
            f"GRANT pg_monitor TO {ACCOUNT_NAME};",
        ]
    if kind is StoreType.MYSQL:
        users = ", ".join(_MYSQL_USERS)
        identified = ", ".join(f"{it} IDENTIFIED BY '{secret}'" for it in _MYSQL_USERS)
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
    if kind is StoreType.REDIS:
        return [f"ACL SETUSER {ACCOUNT_NAME} reset on #{secret} ~* {_REDIS_COMMANDS}"]
    return [
        f"add_user {ACCOUNT_NAME}",
        f"set_user_tags {ACCOUNT_NAME} monitoring",
        # These patterns allow nothing, but without them a virtual host's queues are not listed.
        f"set_permissions_globally {ACCOUNT_NAME} '^$' '^$' '^$'",
    ]


def signal_statement(kind: StoreType, account: str = "") -> str:
    """Return the statement that lets an account, by default the monitoring account, end sessions."""
    if kind is StoreType.POSTGRES:
        return f"GRANT pg_signal_backend TO {account or ACCOUNT_NAME};"
    # MariaDB runs the first comment. MySQL 8 runs the second, which MariaDB skips.
    privilege = "/*M! CONNECTION ADMIN */ /*!80000 CONNECTION_ADMIN */"
    return f"GRANT {privilege} ON *.* TO {account or ', '.join(_MYSQL_USERS)};"


def rds_signal_statement(account: str) -> str:
    """Return the statements that let an account end sessions of MySQL on Amazon RDS."""
    return " ".join(f"GRANT EXECUTE ON PROCEDURE mysql.{it} TO {account};" for it in RDS_PROCEDURES)


def redis_arguments(password: str) -> list[str]:
    """Return the server's arguments that define the account at each start. They contain only a hash."""
    (statement,) = creation_statements(
        StoreType.REDIS, encode_password(StoreType.REDIS, password, b"")
    )
    return ["--user", *statement.split()[2:]]


def removal_statement(kind: StoreType) -> str:
    """Return the statement that removes the account."""
    return {
        StoreType.POSTGRES: f"DROP ROLE {ACCOUNT_NAME};",
        StoreType.MYSQL: f"SET sql_log_bin = 0; DROP USER {', '.join(_MYSQL_USERS)};",
        StoreType.REDIS: f"ACL DELUSER {ACCOUNT_NAME}",
        StoreType.RABBITMQ: f"delete_user {ACCOUNT_NAME}",
    }[kind]


def encode_password(kind: StoreType, password: str, salt: bytes) -> str:
    """Return the password in the form for the account's creation statements: hashed, if the store accepts a hash."""
    if kind is StoreType.REDIS:
        return hashlib.sha256(password.encode()).hexdigest()
    if kind is not StoreType.POSTGRES:
        return password
    # A SCRAM verifier (RFC 5803) keeps the password out of the server's statement log.
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, SCRAM_ITERATIONS)
    stored_key = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server_key = hmac.digest(salted, b"Server Key", "sha256")
    parts = [base64.b64encode(it).decode() for it in (salt, stored_key, server_key)]
    return f"SCRAM-SHA-256${SCRAM_ITERATIONS}:{parts[0]}${parts[1]}:{parts[2]}"
