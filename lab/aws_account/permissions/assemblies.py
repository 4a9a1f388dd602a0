"""Synthesizes the templates that ``deploy`` would apply to the sample account now.

Usage: ``python -m lab.aws_account.permissions.assemblies SETTINGS DIRECTORY...``. Each directory has
the name of its environment.
"""

import sys
from pathlib import Path

import boto3

from infra.app import synthesise
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.connected.facts import with_account_facts, with_staged_settings
from infra.deploy.connected.selection import select_environment
from infra.deploy.journal import DeployRunStore
from infra.target import confirm_target


def _synthesize(settings: Path, directory: Path) -> None:
    environment = select_environment(DeployRunStore(directory.parent, directory.name), settings)
    cloud = AwsAccountClient(boto3.Session())
    confirm_target(environment, cloud.session)
    environment = with_staged_settings(environment, cloud, directory.parent)
    synthesise(with_account_facts(environment, cloud, lambda _: None), "0" * 8, directory)


if __name__ == "__main__":
    for _directory in sys.argv[2:]:
        _synthesize(Path(sys.argv[1]), Path(_directory))
