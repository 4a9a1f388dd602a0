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
    split_address,
)
from engine.observe.topology.model import SystemMap

MAX_DATABASES = 4


def managed_database_lines(
    system_map: SystemMap, configured: Mapping[str, DatastoreConfig]
) -> Iterator[str]:
    """Yield the steps for each external SQL database that the settings give no access to.

    No account is created here, because only an application's password could do that.
    """
    addresses = (it.address for it in configured.values() if not it.address.startswith("/"))
    covered = {split_address(it)[0] for it in addresses if it}
    kinds = {it.value: it for it in StoreType if profile_of(it).is_sql}
    databases = [it for it in system_map.externals if it.kind in kinds]
    for database in databases[:MAX_DATABASES]:
        kind, host = kinds[database.kind], database.name.rpartition(":")[0].strip("[]")
        if host in covered:
            continue
        name = internal_name(f"{kind}-{host}" if is_address(host) else host)
        callers = sorted(it.caller for it in system_map.connections if it.callee == database.name)
        yield (
            f"{database.name} ({PRODUCT_NAMES[kind]}) has no monitoring account, so it is only tested "
            "from outside. Its locks, its connection limit and a read-only state are not seen, and no "
            "fix can end a blocking session. To turn that on, run this as its administrator:"
        )
        yield from (f"  {it}" for it in profile_of(kind).remote_statements("<password>"))
        yield f"Then add {name} to the calls of {', '.join(callers)}, add this to the settings, and run `{COMMAND} fleet set FILE`:"
        settings = (
            "[[service]]",
            f"name = {toml(name)}",
            f"kind = {toml(kind.value)}",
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
