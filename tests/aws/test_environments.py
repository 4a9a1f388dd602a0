"""Environments are validated on creation, and their accounts are configured in a file."""

import contextlib
import dataclasses
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.core.codec import Malformed
from infra.environments import (
    ACCOUNTS_FILE,
    NAMES,
    AccountSettings,
    DataRemovalPolicy,
    DeployApprovalPolicy,
    Environment,
    load_environment,
    read_account_settings,
)
from infra.placement import ResourceSizes
from tests.aws.conftest import OWNERS


@pytest.mark.parametrize("name", NAMES)
def test_every_environment_can_be_made(name: str) -> None:
    environment = load_environment(name, OWNERS)

    assert environment.name == name
    assert environment.emulated == (name == "local")
    assert len(environment.placement.zone_of) == environment.agents


def test_prod_is_guarded(prod: Environment) -> None:
    assert prod.approval is DeployApprovalPolicy.TYPED_NAME
    assert prod.protected
    assert prod.removal is DataRemovalPolicy.RETAIN
    assert prod.clean_tree_only
    assert prod.placement.survives_zone_loss


def test_staging_is_as_large_as_prod() -> None:
    staging, prod = load_environment("staging", OWNERS), load_environment("prod", OWNERS)

    assert (staging.agents, staging.zone_letters, staging.sizes) == (
        prod.agents,
        prod.zone_letters,
        prod.sizes,
    )


def test_an_environment_cannot_be_changed(local: Environment) -> None:
    with pytest.raises(dataclasses.FrozenInstanceError):
        local.name = "prod"  # type: ignore[misc]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"name": "Prod!"}, "lowercase letters"),
        ({"owner": AccountSettings()}, "no account"),
        ({"owner": AccountSettings(account="123456789012")}, "only the emulator, must use"),
        ({"owner": AccountSettings(account="111122223333", region="Mars")}, "a region such as"),
        ({"bake_s": -1}, "the bake period must be"),
        ({"budget_usd_per_month": 0}, "at least one dollar"),
        ({"removal": DataRemovalPolicy.DESTROY}, "must retain its data"),
        ({"approval": DeployApprovalPolicy.NONE}, "must require approval"),
        ({"zone_letters": "abc"}, "if the zone with the most agents fails"),
        ({"zone_letters": ""}, "at least one zone, and each only once"),
    ],
)
def test_contradictions_are_refused(
    prod: Environment, changes: dict[str, object], message: str
) -> None:
    with pytest.raises(ValueError, match=message):
        dataclasses.replace(prod, **changes)  # type: ignore[arg-type]


def test_a_task_that_fargate_does_not_offer_is_refused(prod: Environment) -> None:
    with pytest.raises(ValueError, match="does not support tasks with 256 CPU units and 4096 MiB"):
        dataclasses.replace(prod.sizes, agent_cpu=256, agent_memory_mib=4096)


def test_the_shipped_accounts_file_names_no_account() -> None:
    assert {owner.account for owner in read_account_settings(ACCOUNTS_FILE).values()} == {""}
    with pytest.raises(Malformed, match=r"accounts.toml: \[prod\] account is not set"):
        load_environment("prod")


def test_an_unknown_name_is_refused() -> None:
    with pytest.raises(Malformed, match="choose one of local, dev, staging, prod"):
        load_environment("production")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[prod]\naccount = '12'", r"\[prod\] account: '12' is not twelve digits"),
        ("[prod]\nregion = 'Mars'", r"\[prod\] region: 'Mars' is not a region"),
        ("[prod]\nrepository = 'x'", r"\[prod\] repository: 'x' is not owner/name"),
        ("[prod]\nalarm_address = 'x'", r"\[prod\] alarm_address: 'x' is not an e-mail"),
        ("[prod]\nnumber = ''", "number"),
        (
            "[local]\naccount = '111122223333'",
            r"\[local\]: not an environment that can have an AWS account",
        ),
        ("[prod", "accounts"),
        ("prod = 5", "accounts"),
    ],
)
def test_a_wrong_file_gets_one_clear_error(tmp_path: Path, text: str, message: str) -> None:
    path = tmp_path / "accounts.toml"
    path.write_text(text)

    with pytest.raises(Malformed, match=message) as caught:
        read_account_settings(path)

    assert str(path) in str(caught.value)


def test_the_error_for_a_missing_file_explains_where_to_get_it(tmp_path: Path) -> None:
    with pytest.raises(Malformed, match="restore the file"):
        read_account_settings(tmp_path / "accounts.toml")


@given(content=st.binary(max_size=200))
def test_any_bytes_parse_as_account_settings_or_give_one_clear_error(
    tmp_path_factory: pytest.TempPathFactory, content: bytes
) -> None:
    path = tmp_path_factory.mktemp("owners") / "accounts.toml"
    path.write_bytes(content)
    names: set[str] = set()
    with contextlib.suppress(Malformed):
        names = set(read_account_settings(path))

    assert names <= set(NAMES) - {"local"}


def test_resource_sizes_compare_by_value() -> None:
    assert ResourceSizes(512, 1024, 256, 512, 1, 1, 7) == ResourceSizes(
        512, 1024, 256, 512, 1, 1, 7
    )
