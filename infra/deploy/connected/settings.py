"""Makes the copy of a user's settings that runs on AWS."""

import hashlib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec
import tomlkit

from engine.config.deploy_settings import DeployConfig
from engine.config.loader import EngineSettings, read_settings
from engine.consensus.cluster.policy import Rules
from engine.core.codec import Malformed
from engine.core.io.files import atomic_directory
from engine.core.io.toml_files import read_toml, replace_toml, toml_text
from engine.remediation.resources.bindings import in_cloud, on_this_machine
from engine.reports.incidents.runbooks.directory import list_runbook_files
from infra.environments import SETTINGS_NAME, Environment
from infra.names import ResourceNames
from infra.secret_access import secret_problems


def save_options(file: Path, options: Mapping[str, str]) -> None:
    """Write command-line options to ``[deploy]``, so that the next deployment keeps them."""
    try:
        msgspec.convert(options, DeployConfig)
    except msgspec.ValidationError as error:
        raise Malformed(f"--{error}") from None
    document = tomlkit.parse(toml_text(file))
    document.setdefault("deploy", tomlkit.table()).update(options)
    replace_toml(file, tomlkit.dumps(document))


def stage_settings(file: Path, environment: Environment, parent: Path) -> Path:
    """Write the deployed settings to a directory below ``parent`` whose name is their digest.

    Raises:
        Malformed: The settings need this machine, or contain a secret.
    """
    settings, _, rules = read_settings(file)
    if problems := [*_machine_problems(settings, rules), *secret_problems(settings)]:
        raise Malformed(f"{file} cannot be deployed: {'; '.join(problems)}")
    tables, files = deployed_tables(read_toml(file), environment), dict[str, bytes]()
    for key in ("fleet", "policy"):
        if tables.get(key):
            files[f"{key}.toml"] = tomlkit.dumps(read_toml(file.parent / tables[key])).encode()
            tables[key] = f"{key}.toml"
    if settings.runbooks is not None:
        source, tables["runbooks"]["folder"] = settings.runbooks.beside(file), "runbooks"
        files["runbooks/.keep"] = b""
        for it in list_runbook_files(source).files:
            files[f"runbooks/{it}"] = (source / it).read_bytes()
    # The comments are dropped, because people keep secrets in them too.
    files[SETTINGS_NAME] = tomlkit.dumps(tables).encode()
    staged = parent / hashlib.sha256(msgspec.msgpack.encode(files, order="sorted")).hexdigest()[:8]
    if not staged.exists():
        parent.mkdir(parents=True, exist_ok=True)
        with atomic_directory(staged) as scratch:
            for name, content in files.items():
                (scratch / name).parent.mkdir(parents=True, exist_ok=True)
                (scratch / name).write_bytes(content)
    return staged.resolve()


def deployed_tables(tables: dict[str, Any], environment: Environment) -> dict[str, Any]:
    """Adapt the parsed settings in place: roles replace the profiles, and SNS is a channel."""
    names = ResourceNames(environment)
    bindings = (it.get("resource", {}) for it in tables.get("service", ()))
    llm = tables.get("llm") or tables.get("models", {})
    for table in (*tables["aws"], *bindings, *tables.get("resources", {}).values(), llm):
        table.pop("profile", None)
    for scope in tables["aws"]:
        # The tags of a new resource are listed minutes after the resource.
        scope["exclude_names"] = [*scope.get("exclude_names", ()), names.of("*")]
    tables["agents"] = environment.agents
    notify = tables.setdefault("tell" if "tell" in tables else "notify", {})
    notify.setdefault("sns", names.arn("sns", names.people_topic))
    notify.pop("secrets", None)
    if not environment.is_single_task:
        tables["mirror"] = {"table": names.ledger_table}
        tables["events"] = {"stream": names.event_stream, "bus": names.event_bus}
    return tables


def _machine_problems(settings: EngineSettings, rules: Rules) -> Iterator[str]:
    if local := sorted(on_this_machine(settings.resources).keys() - in_cloud(settings.resources)):
        yield f"these services do not run on AWS, so remove them: {', '.join(local[:5])}"
    notify, stores = settings.notify, settings.checks.datastore.values()
    for name, is_used in {
        "[[log]]": settings.log,
        "[[action]]": settings.action,
        "[[kubernetes]]": settings.kubernetes,
        "[discovery]": settings.discovery,
        "[[checks.command]]": settings.checks.command,
        "changes.repository": settings.changes.repository,
        "handover.command": rules.handover.command,
        "handover.webhook": settings.policy and rules.handover.webhook,  # Its URL may be a secret.
        "notify.command": notify and notify.command,
        "notify.apprise": notify and notify.apprise,
        "notify.public_url": notify and notify.public_url,
        "runbooks.model": settings.runbooks and settings.runbooks.model,
        "ca_file": any(it and it.ca_file for it in (settings.probe, *stores)),
    }.items():
        if is_used:
            yield f"{name} does not work in a deployment, so remove it"
