"""Redis and Valkey as data stores: their access, their monitoring account and their collectors."""

import hashlib
import shlex
from collections.abc import Mapping
from pathlib import Path

from engine.integrations.redis.read.collector import RedisCollector
from engine.integrations.redis.read.connection import RedisConnection
from engine.integrations.redis.read.queues import RedisQueueCollector
from engine.observe.checks.collector import Collector
from engine.observe.checks.datastores.accounts import ACCOUNT_NAME
from engine.observe.checks.datastores.profile import ClientTarget
from engine.observe.checks.datastores.read.access import Login, StoreAccess
from engine.observe.checks.datastores.read.driver import StoreDriver
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.host.processes import proc_text

_COMMANDS = (
    "+ping +info +select +scan +scard +smembers +llen +lindex +slowlog|get +client|list "
    "+client|setname +exists +lrange +zrange +zcard +hmget +hstrlen +hvals"
)


class RedisDriver(StoreDriver):
    """Redis and the servers that speak its protocol."""

    type = StoreType.REDIS
    is_open_by_default = True

    def collectors(
        self, service: str, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> list[Collector]:
        config = settings.get(service, DatastoreConfig())
        return [
            it(service, config, credentials_dir) for it in (RedisCollector, RedisQueueCollector)
        ]

    def open(self, access: StoreAccess, login: Login) -> RedisConnection:
        return RedisConnection(access, login)

    def is_server(self, program: str, pid: int) -> bool:
        return super().is_server(program, pid) and "[sentinel]" not in proc_text(pid, "cmdline")

    def client(self, target: ClientTarget) -> list[str]:
        is_valkey = target.server and "valkey" in target.server.program
        return ["valkey-cli" if is_valkey else "redis-cli", *self.address_options(target)]

    def encode_password(self, password: str, salt: bytes) -> str:
        return hashlib.sha256(password.encode()).hexdigest()

    def creation_statements(self, secret: str) -> list[str]:
        return [f"ACL SETUSER {ACCOUNT_NAME} reset on #{secret} ~* {_COMMANDS}"]

    def removal_statement(self) -> str:
        return f"ACL DELUSER {ACCOUNT_NAME}"

    def persistence_advice(self, password: str) -> list[str]:
        advice = (
            "To keep the account after a restart, run ACL SAVE if the server has an ACL file, or "
            "CONFIG REWRITE if it has a configuration file. If it has neither, as is common in "
            "a container, add these arguments to the server's command:"
        )
        return [advice, f"  {shlex.join(redis_arguments(password))}"]


STORE = RedisDriver()


def redis_arguments(password: str) -> list[str]:
    """Return the server's arguments that define the account at each start. They contain only a hash."""
    (statement,) = STORE.creation_statements(STORE.encode_password(password, b""))
    return ["--user", *statement.split()[2:]]
