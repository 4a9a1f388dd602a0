"""Offers to create a monitoring account in each data store that discovery has found."""

import argparse
import re
from collections.abc import Container, Sequence
from pathlib import Path

from msgspec.structs import replace

from engine.cli.common.prompts import TerminalPrompter
from engine.cli.connect.managed_databases import managed_database_lines
from engine.config.discovery.settings_diff import configured_names
from engine.config.loader import read_settings
from engine.consensus.cluster.action_catalogue import risk_of, tag_of
from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.effective_policy import EffectivePolicy
from engine.consensus.cluster.policy import Rules
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.types import CloseIdleConnections, ObjectRef, Policy, ServiceName, StopQuery
from engine.observe.checks.collector import CheckUnavailableError, ServiceTarget
from engine.observe.checks.datastores.accounts import (
    PLACEHOLDER,
    creation_statements,
    removal_statement,
    signal_statement,
)
from engine.observe.checks.datastores.profile import profile_of
from engine.observe.checks.datastores.read.access import StoreAccess, StoreError, locate
from engine.observe.checks.datastores.read.accounts import (
    create_account,
    is_replica,
    login_error,
    new_account,
    write_manual_script,
)
from engine.observe.checks.datastores.read.credentials import (
    account_file,
    is_pending,
    load_account,
    save_account,
)
from engine.observe.checks.datastores.read.processes import find_server
from engine.observe.checks.datastores.settings import PRODUCT_NAMES, DatastoreConfig, StoreType
from engine.observe.fleet.manifest import Manifest, ServiceSpec
from engine.observe.host.processes import proc_text
from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.platforms.registry import binding_type
from engine.observe.topology.model import SystemMap

GUIDE = "docs/how-to/datastores.md"


def offer_monitoring_accounts(
    services: Sequence[DiscoveredService],
    file: Path,
    paths: DataPaths,
    args: argparse.Namespace,
    *,
    is_node: bool = False,
    system_map: SystemMap | None = None,
) -> None:
    """Offer to create a monitoring account in each monitored data store that the settings give no access to.

    A node's settings have no mode, so ``--yes`` on a node never grants the right to end sessions.
    """
    try:
        settings, manifest, rules = read_settings(file)
    except Malformed, OSError:
        return  # Starting the engine reports the error.
    configured = settings.checks.datastore
    wanted = {str(it.name) for it in manifest.service} - {
        name
        for name, it in configured.items()
        if it != DatastoreConfig(type=it.type, end_sessions=it.end_sessions)
    }
    targets = [
        ServiceTarget(name=name or it.name, pids=(it.pid,), containers=_container_of(it))
        for it, name in configured_names(services, settings.resources, manifest)
        if it.pid and not it.job
    ]
    wants_accounts = not getattr(args, "no_accounts", False)
    for line in managed_database_lines(
        system_map or SystemMap(), configured, with_steps=wants_accounts
    ):
        _print(line)
    if not wants_accounts:
        for target in (it for it in targets if it.name in wanted):
            if server := find_server(target, targets):
                _report_administrator_login(target.name, server.type, paths)
        return
    observed = wanted if is_node else _only_observed(manifest, rules)
    decided = {name: it.end_sessions for name, it in configured.items()}
    observed = {
        it for it in wanted if decided.get(it) is False or (it in observed and not decided.get(it))
    }
    offer_accounts(targets, wanted, paths, yes=args.yes, observed=observed)


def _report_administrator_login(name: str, kind: StoreType, paths: DataPaths) -> None:
    """Print which login the checks of a database use if it has no monitoring account."""
    if profile_of(kind).is_sql and not load_account(paths.credentials, name):
        _print(
            f"{name} has no monitoring account, so the checks read it as its administrator "
            f"if the local socket admits them. To use another user, see {GUIDE}."
        )


def _only_observed(manifest: Manifest, rules: Rules) -> set[str]:
    """Return the services whose mode lets no fix end a database session."""
    policy, anybody = EffectivePolicy(NEWEST, rules, manifest), ObjectRef("", "")

    def is_observed(spec: ServiceSpec) -> bool:
        name = ServiceName(spec.name)
        return all(
            policy.mode_at(spec, tag_of(it), rules.automation.mode(risk_of((it,), manifest)))
            is Policy.OBSERVE
            for it in (StopQuery(name, anybody), CloseIdleConnections(name, anybody, 1))
        )

    return {it.name for it in manifest.service if is_observed(it)}


def _container_of(service: DiscoveredService) -> tuple[str, ...]:
    kind = binding_type(service.resource)
    if kind is None or not kind.is_container:
        return ()
    found = re.search(r"[0-9a-f]{64}", proc_text(service.pid, "cgroup"))
    return (found[0][:12],) if found else ()


def offer_accounts(
    targets: Sequence[ServiceTarget],
    wanted: Container[str],
    paths: DataPaths,
    *,
    yes: bool,
    observed: Container[str] = (),
) -> None:
    """Show the statements that create a monitoring account in each data store, and run them if the user agrees.

    ``yes`` does not grant the right to end sessions in the ``observed`` stores. This never fails.
    """
    for target in targets:
        if target.name in wanted and (server := find_server(target, targets)):
            if not creation_statements(server.type, PLACEHOLDER):
                continue
            try:
                config = DatastoreConfig()
                access = locate(target.name, server.type, config, targets, paths.credentials)
                _offer(access, paths, yes=yes, is_observed=target.name in observed)
            except (CheckUnavailableError, OSError) as error:
                _print(f"no monitoring account was created for {target.name}: {error}")
                if profile_of(server.type).api_hint:
                    _print("  The checks try the server's own query tool instead.")


def _offer(access: StoreAccess, paths: DataPaths, *, yes: bool, is_observed: bool) -> None:
    name, kind, profile = access.service, access.type, access.profile
    stored = load_account(paths.credentials, name)
    script = account_file(paths.credentials, name, "setup")
    if stored and not login_error(access, access.account_logins()):
        script.unlink(missing_ok=True)
        _print(f"{name} already has the monitoring account {stored.user}")
        return
    if profile.is_open_by_default and not login_error(access, access.administrator_logins()):
        return
    if is_replica(access):
        _print(f"{name} is a read-only replica, so no account can be created in it.")
        _report_administrator_login(name, kind, paths)
        return
    prefix = f"  {profile.statement_tool} " if profile.statement_tool else "  "
    _print(
        f"To check {name} ({PRODUCT_NAMES[kind]}), these statements create a read-only account:",
        *(prefix + it for it in creation_statements(kind, PLACEHOLDER)),
    )
    if password := access.setup_password():
        _print(
            f"They run with the administrator's password from the container's {password.variable}, "
            "which the checks never use."
        )
    # Unlike the settings file, a database is never changed unless somebody has agreed.
    if not TerminalPrompter(take_defaults=yes).agreed(f"Run them in {name}?", default=yes):
        _print(f"{name} was not changed. To create the account later, add --yes. See {GUIDE}.")
        _report_administrator_login(name, kind, paths)
        return
    answer = _agrees_to_signals(access, yes=yes, is_observed=is_observed)
    account = stored if stored and stored.type is kind else new_account(kind)
    is_new = account is not stored or is_pending(paths.credentials, name)
    account = replace(account, may_end_sessions=answer, needs_setup=is_new)
    paths.make()
    # The script comes first, because it keeps a running instance from using the new account.
    command = write_manual_script(access, account, paths.credentials, may_signal=bool(answer))
    save_account(paths.credentials, name, account)
    try:
        create_account(access, account, may_signal=bool(answer))
    except StoreError as error:
        _print(
            f"could not create the account in {name}: {error}",
            "To create it yourself, run this with the login options of the store's administrator:",
            f"  {command}",
        )
        if resume := access.resume_command():
            _print("The checks do not try the account until you have then run:", f"  {resume}")
        if advice := profile.persistence_advice(account.password):
            _print(*advice)
        return
    script.unlink()
    access.rejected_logins.remove()
    _print(
        f"created {account.user} in {name}; its password is in {paths.credentials}",
        f"to remove the account, run: {_removal_command(access)}",
    )
    if failure := login_error(access, access.account_logins()):
        _print(f"the account cannot log in yet: {failure}. See {GUIDE}.")


def _agrees_to_signals(access: StoreAccess, *, yes: bool, is_observed: bool) -> bool | None:
    """Ask whether the account of a SQL database may also end sessions. Return None if nobody is asked."""
    if not access.profile.is_sql:
        return None
    if yes and is_observed:
        _print(
            f"The account gets no right to end sessions of {access.service}. Before you allow "
            f"fixes there, run: {signal_statement(access.type)}"
        )
        return None
    _print(
        "To fix a blocking session or used-up connections, the account needs one more right. It "
        "can then cancel queries and end sessions, but still cannot read or change your data:",
        f"  {signal_statement(access.type)}",
    )
    if access.profile.signal_note:
        _print(access.profile.signal_note)
    return TerminalPrompter(take_defaults=yes).agreed("Grant that right too?", default=yes)


def _removal_command(access: StoreAccess) -> str:
    store, statement = access.describe(), removal_statement(access.type)
    if access.profile.is_sql:
        return store.sql(statement, statement)
    return store.command(*statement.split())


def _print(*lines: str) -> None:
    print(*lines, sep="\n", flush=True)
