"""Explains what is off for a database on another machine, and how to give it a monitoring account."""

from collections.abc import Iterator, Mapping

from engine.config.services import internal_name, toml
from engine.core.installation import COMMAND
from engine.core.net.host_names import is_address
from engine.observe.checks.datastores.accounts import ACCOUNT_NAME
from engine.observe.checks.datastores.profile import profile_of
from engine.observe.checks.datastores.settings import (
    PRODUCT_NAMES,
    DatastoreConfig,
    StoreType,
)
from engine.observe.checks.mapping.accounts import (
    ACCOUNT_GUIDE,
    is_sql,
    lacks_account,
    what_is_off,
)
from engine.observe.fleet.manifest import KINDS
from engine.observe.topology.model import SystemMap

MAX_DATABASES = 4


def managed_database_lines(
    system_map: SystemMap, configured: Mapping[str, DatastoreConfig], *, with_steps: bool = True
) -> Iterator[str]:
    """Yield what is off for each external store without an account, and the steps for the first SQL ones.

    No account is created here, because only an application's password could do that.
    """
    stores = [
        it for it in system_map.externals if lacks_account(it.name, it.kind, configured.values())
    ]
    explained = [it for it in stores if with_steps and is_sql(it.kind)][:MAX_DATABASES]
    for database in stores:
        kind, host = StoreType(database.kind), database.name.rpartition(":")[0].strip("[]")
        loss = f"{database.name} ({PRODUCT_NAMES[kind]}) has no monitoring account, so {what_is_off(kind)}."
        if database not in explained:
            yield f"{loss} To add one, see {ACCOUNT_GUIDE}."
            continue
        name = internal_name(f"{kind}-{host}" if is_address(host) else host)
        callers = sorted(it.caller for it in system_map.connections if it.callee == database.name)
        yield f"{loss} To turn that on, run this as its administrator:"
        yield from (f"  {it}" for it in profile_of(kind).remote_statements("<password>"))
        yield f"Then add {name} to the calls of {', '.join(callers)}, add this to the settings, and run `{COMMAND} fleet set FILE`:"
        settings = (
            "[[service]]",
            f"name = {toml(name)}",
            f"kind = {toml(kind.value if kind in KINDS else 'datastore')}",
            "stateful = true",
            f"health = {toml(f'tcp://{database.name}')}",
            f"[checks.datastore.{name}]",
            f"type = {toml(kind.value)}",
            f"address = {toml(database.name)}",
            f"user = {toml(ACCOUNT_NAME)}",
            f'password_file = "/etc/incident-commander/{name}.password"',
            "tls = true",
            "end_sessions = true",
        )
        yield from (f"  {it}" for it in settings)
