"""Fixtures that synthesise once per worker: it takes seconds, and no test changes the output."""

from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from engine.core.signing import Ed25519Signer
from engine.stream.saved_engines import SavedEngines
from infra.app import synthesise
from infra.environments import AccountSettings, Environment, load_environment
from infra.tools import use_bundled_node

# Some tests import the CDK library themselves, which starts Node.js.
use_bundled_node()

SEED = b"s" * 32
"""Seed of the operator's key in these environments."""
OPERATORS = {"ana": Ed25519Signer.from_seed(SEED).public_key.hex()}
OWNERS = {
    name: AccountSettings(
        account="111122223333",
        region="us-west-2",
        repository="example/incident-commander",
        alarm_address="on-call@example.com",
        operators=OPERATORS,
    )
    for name in ("dev", "staging", "prod", "small")
}
BUILD = "0123abcd"


@pytest.fixture(scope="session")
def local() -> Environment:
    environment = load_environment("local")
    return replace(
        environment, owner=msgspec.structs.replace(environment.owner, operators=OPERATORS)
    )


@pytest.fixture(scope="session")
def engines(tmp_path_factory: pytest.TempPathFactory) -> SavedEngines:
    """Return the engines saved on the operator's machine."""
    found = SavedEngines(tmp_path_factory.mktemp("configuration"))
    for name in ("ic-local", "ic-prod"):
        found.key_file(name).touch(0o600)
        found.key_file(name).write_bytes(SEED)
    return found


@pytest.fixture(scope="session")
def prod() -> Environment:
    return load_environment("prod", OWNERS)


@pytest.fixture(scope="session")
def local_assembly(local: Environment, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return synthesise(local, BUILD, tmp_path_factory.mktemp("local"))


@pytest.fixture(scope="session")
def prod_assembly(prod: Environment, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return synthesise(prod, BUILD, tmp_path_factory.mktemp("prod"))
