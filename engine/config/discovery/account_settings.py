"""The settings that ``connect --aws`` writes. No I/O."""

from collections.abc import Collection, Iterator, Mapping

import msgspec

from engine.config.services import toml
from engine.integrations.aws.account import Account
from engine.integrations.aws.model import STORES, TITLES, Key
from engine.integrations.aws.report import service_kind
from engine.integrations.aws.scope import AwsConfig
from engine.observe.checks.datastores.settings import StoreType

WITHOUT_MACHINE = (
    "[checks]                # this machine runs none of the services\nhost = false\nmap = false"
)


def scope_text(scope: AwsConfig) -> str:
    """Return the ``[[aws]]`` table."""
    return "\n".join(
        (
            "[[aws]]                 # new resources in this scope are monitored, and deleted ones are dropped",
            *(f"{key} = {toml(it)}" for key, it in msgspec.to_builtins(scope).items()),
            'mode = "observe"        # fixes for a new resource are only reported; "policy" applies [automation]',
        )
    )


def resource_texts(
    scope: AwsConfig, account: Account, names: Mapping[Key, str], listed: Collection[Key]
) -> Iterator[str]:
    """Yield a ``[[service]]`` table for each resource that is not ``listed`` yet."""
    for key, name in names.items():
        if key in listed:
            continue
        binding = {field: it for field, it in msgspec.to_builtins(scope.binding(key)).items() if it}
        calls = {names[callee]: "environment" for caller, callee in account.calls if caller == key}
        lines = [f"[[service]]             # {TITLES[key.kind]}", f"name = {toml(name)}"]
        lines += (
            (f"kind = {toml(service_kind(key))}", "stateful = true") if key.kind in STORES else ()
        )
        lines += (f"resource = {toml(binding)}", *([f"calls = {toml(calls)}"] if calls else ()))
        yield "\n".join(lines)
        if (it := account.resources.get(key)) and it.endpoint:
            for kind in (each for each in StoreType if each in it.engine):
                yield _account_text(name, kind.value, it.endpoint)


def _account_text(name: str, kind: str, address: str) -> str:
    lines = (
        f"If this machine can reach {name}, a monitoring account lets fixes end a blocking session.",
        f"[checks.datastore.{name}]",
        f"type = {toml(kind)}",
        f"address = {toml(address)}",
        'user = "incident_commander"',
        'password_env = "DB_MONITOR_PASSWORD"',
    )
    return "\n".join(f"# {it}" for it in lines)
