"""Synthesises the CDK app: ``python -m infra.app ENVIRONMENT BUILD FOLDER``.

A cloud assembly is built once and never modified. A deployment therefore applies exactly what was
planned, and a rollback restores exactly what was known to be good.
"""

import argparse
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

import msgspec
from msgspec import structs

from engine.config.deploy_settings import DeployConfig
from engine.config.loader import EngineSettings, read_settings
from engine.core.codec import Malformed
from engine.llm.settings import read_llm_config
from infra.account_facts import AccountFacts
from infra.environments import (
    AccountSettings,
    Environment,
    connected_environment,
    load_environment,
)
from infra.findings import read_rule_violations
from infra.tools import use_bundled_node


class SynthesisFailed(Exception):
    """Synthesis failed because of a cdk-nag rule violation or an inconsistency in the app."""


class _Inputs(msgspec.Struct, frozen=True):
    owner: AccountSettings
    staged_settings: str
    facts: AccountFacts


def encode_inputs(environment: Environment) -> bytes:
    """Return the content of the file for ``--inputs``."""
    staged = str(environment.staged_settings or "")
    return msgspec.json.encode(_Inputs(environment.owner, staged, environment.facts))


def _environment_from(name: str, file: Path | None) -> Environment:
    if file is None:
        found = load_environment(name)
        settings = (
            read_settings(found.settings_file)[0]
            if found.settings_file.exists()
            else EngineSettings()
        )
        if settings.aws or settings.secrets or settings.deploy != DeployConfig():
            raise Malformed(
                f"{found.settings_file}: [[aws]], [secrets] and [deploy] need a reading of the account. "
                f"Run deploy apply {name} without --assembly"
            )
        return found
    inputs = msgspec.json.decode(file.read_bytes(), type=_Inputs)
    staged = Path(inputs.staged_settings) if inputs.staged_settings else None
    found = connected_environment(name, inputs.owner) if staged else load_environment(name)
    return replace(found, owner=inputs.owner, staged_settings=staged, facts=inputs.facts)


def synthesise(environment: Environment, build: str, out: Path, *, unhealthy: bool = False) -> Path:
    """Write the CDK cloud assembly for an environment to the output directory and return that path.

    This takes 4 to 10 s. The CDK library and its Node process are not loaded until this call.

    Args:
        environment: The environment to synthesise.
        build: The build identifier, for example a commit hash.
        out: The output directory, which is created.
        unhealthy: Simulate a bad update whose health check returns 503. Emulator only.

    Raises:
        Malformed: The LLM settings of the environment's swarm are invalid.
        ValueError: ``unhealthy`` was set for an environment that is not emulated.
        SynthesisFailed: A rule is violated or the app is inconsistent. The message names each construct.
    """
    if unhealthy and not environment.emulated:
        raise ValueError(f"{environment.name}: a bad update can only be simulated on the emulator")
    if environment.llm_worker is None:
        environment = replace(environment, llm_worker=read_llm_config(environment.settings_file))
    use_bundled_node()
    from infra.cdk_app import build_cdk_app

    try:
        with tempfile.TemporaryDirectory() as scratch:
            build_cdk_app(environment, build, out, Path(scratch), unhealthy=unhealthy).synth()
    except RuntimeError as error:
        # The CDK reports a JavaScript error whose message includes the stack trace.
        raise SynthesisFailed(_rule_violations(out) or str(error).partition("\n")[0]) from error
    return out


def _rule_violations(out: Path) -> str:
    """Return the cdk-nag violations on one line, or ``""`` if the failure had another cause."""
    try:
        found = read_rule_violations(out)
    except Malformed:
        return ""
    return "; ".join(f"{finding.construct}: {finding.rule}: {finding.what}" for finding in found)


def main(arguments: list[str]) -> int:
    """Synthesise the cloud assembly for an environment and return the exit code."""
    parser = argparse.ArgumentParser("python -m infra.app")
    parser.add_argument(
        "--unhealthy",
        action="store_true",
        help="build a deployment whose health check fails on purpose, to test the rollback",
    )
    parser.add_argument(
        "--operator",
        nargs=2,
        metavar=("NAME", "KEY"),
        help=(
            "register the first operator (a person who may approve fixes) by name and public "
            "key, if accounts.toml lists none; meant for the AWS emulator"
        ),
    )
    parser.add_argument("--inputs", type=Path, help="use what `deploy` has read from the account")
    parser.add_argument("environment")
    parser.add_argument("build")
    parser.add_argument("directory", type=Path)
    args = parser.parse_args(arguments)
    try:
        environment = _environment_from(args.environment, args.inputs)
        if args.operator and not environment.owner.operators:
            owner = structs.replace(environment.owner, operators=dict([args.operator]))
            environment = replace(environment, owner=owner)
        synthesise(environment, args.build, args.directory, unhealthy=args.unhealthy)
    except (Malformed, SynthesisFailed, ValueError) as error:
        sys.stderr.write(f"infra.app: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
