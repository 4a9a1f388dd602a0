"""A cluster is bootstrapped from each member's own key. Files that its genesis does not pin are rejected."""

import asyncio
import shutil
from pathlib import Path

import msgspec
import pytest

from engine.consensus.cluster import bootstrap
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.bootstrap import (
    agent_roster,
    bootstrap_cluster,
    check_key,
    load_genesis_files,
    publish_key,
    wait_for_genesis,
)
from engine.consensus.cluster.genesis import ACTUATOR, PROBE, Genesis
from engine.consensus.cluster.policy import DRILL_RULES, Rules, write_rules
from engine.consensus.cluster.quorum import MAX_AGENTS
from engine.consensus.settings import settings_for
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId
from engine.reports.incidents.replay import read_bootstrap_files
from tests.cluster_harness import SHOP, signer_of

OPERATOR = AuthorId("operator")
AGENTS = [AuthorId(agent) for agent, _ in agent_roster(5)]
EVERYONE = [*AGENTS, OPERATOR, ACTUATOR, PROBE]


@pytest.fixture
def paths(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> DataPaths:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    made = DataPaths(tmp_path / "run").make()
    shutil.copyfile(SHOP, made.manifest)
    write_rules(DRILL_RULES, made.policy)
    return made


def publish(paths: DataPaths, *authors: AuthorId) -> None:
    for author in authors:
        publish_key(paths, author, signer_of(author))


async def found_shop(paths: DataPaths) -> Genesis:
    return await bootstrap_cluster(paths, "shop", 5, [OPERATOR], with_probe=True)


async def test_bootstrap_waits_for_the_last_key(paths: DataPaths) -> None:
    publish(paths, *EVERYONE[1:])
    bootstrap_task = asyncio.create_task(found_shop(paths))
    done, _ = await asyncio.wait({bootstrap_task}, timeout=0.1)
    assert not done

    publish(paths, EVERYONE[0])

    genesis = await bootstrap_task
    assert genesis.author_keys() == {author: signer_of(author).public_key for author in EVERYONE}
    assert (genesis.n, genesis.f, genesis.quorum) == (5, 1, 4)


async def test_the_genesis_is_pinned_on_this_machine_and_reused(paths: DataPaths) -> None:
    publish(paths, *EVERYONE)

    genesis = await found_shop(paths)

    assert (bootstrap.trust_directory() / f"{genesis.cluster.hex()}.json").is_file()
    found_again, rules, _ = load_genesis_files(paths.genesis, paths.policy, paths.manifest)
    assert found_again == genesis
    assert rules == DRILL_RULES


async def test_a_key_that_never_arrives_is_named(
    paths: DataPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bootstrap, "WAIT_S", 0.05)
    publish(paths, *EVERYONE[1:])

    with pytest.raises(Malformed, match=r"detection-1\.pub did not appear within"):
        await found_shop(paths)


async def test_the_wait_for_a_file_outlasts_its_limit_only_while_the_writer_is_starting(
    tmp_path: Path,
) -> None:
    answers = [False, True, True, True]

    with pytest.raises(Malformed, match="key did not appear"):
        await bootstrap.wait_for_files([tmp_path / "key"], 0.01, lambda _: answers.pop())

    assert not answers


async def test_a_key_from_a_slow_process_is_accepted_after_the_limit(
    paths: DataPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bootstrap, "WAIT_S", 0.01)
    publish(paths, *EVERYONE[1:])

    def publish_late(author: AuthorId) -> bool:
        publish(paths, author)
        return True

    genesis = await bootstrap.bootstrap_cluster(
        paths, "shop", 5, [AuthorId("operator")], with_probe=True, is_starting=publish_late
    )

    assert EVERYONE[0] in genesis.author_keys()


@pytest.mark.parametrize("text", ["", "no hexadecimal", "abcd", "00" * 33, "\xff"])
async def test_a_malformed_key_is_refused_by_name(paths: DataPaths, text: str) -> None:
    publish(paths, *EVERYONE)
    paths.public_key(ACTUATOR).write_bytes(text.encode("latin-1"))

    with pytest.raises(Malformed, match=r"actuator\.pub"):
        await found_shop(paths)


async def test_bootstrap_fails_if_two_members_share_a_key(paths: DataPaths) -> None:
    publish(paths, *EVERYONE)
    publish_key(paths, AGENTS[1], signer_of(AGENTS[0]))

    with pytest.raises(Malformed, match="have the same key"):
        await found_shop(paths)
    assert not paths.genesis.exists()


async def test_a_policy_or_a_manifest_that_genesis_does_not_pin_is_refused(
    paths: DataPaths,
) -> None:
    publish(paths, *EVERYONE)
    await found_shop(paths)

    write_rules(Rules(), paths.policy)
    with pytest.raises(
        Malformed, match=r"policy\.toml: the file does not match its hash in the genesis"
    ):
        load_genesis_files(paths.genesis, paths.policy, paths.manifest)

    write_rules(DRILL_RULES, paths.policy)
    paths.manifest.write_text(paths.manifest.read_text().replace("5000", "1000"))
    with pytest.raises(
        Malformed, match=r"fleet\.toml: the file does not match its hash in the genesis"
    ):
        load_genesis_files(paths.genesis, paths.policy, paths.manifest)


async def test_a_process_refuses_to_sign_with_a_key_that_the_genesis_does_not_list(
    paths: DataPaths,
) -> None:
    publish(paths, *EVERYONE)
    genesis = await found_shop(paths)
    key = paths.root / "key"

    check_key(genesis, ACTUATOR, signer_of(ACTUATOR), key)

    with pytest.raises(Malformed, match="does not match the key of actuator"):
        check_key(genesis, ACTUATOR, Ed25519Signer.generate(), key)
    with pytest.raises(Malformed, match="mallory is not a member"):
        check_key(genesis, AuthorId("mallory"), Ed25519Signer.generate(), key)


@pytest.mark.parametrize("size", [-5, 0, 1, 4, 7])
def test_a_swarm_has_every_role_equally_often(size: int) -> None:
    with pytest.raises(ValueError, match="5, 10, 15"):
        agent_roster(size)


def test_agent_names_are_unique() -> None:
    assert len({agent for agent, _ in agent_roster(15)}) == 15


def test_swarm_size_is_limited_to_what_consensus_supports() -> None:
    n = len(agent_roster(MAX_AGENTS))
    f = (n - 1) // 3

    assert settings_for(n, f).checked_for(n, f).checkpoint_period >= 1
    with pytest.raises(ValueError, match=f"too many: with more than {MAX_AGENTS}, the messages"):
        agent_roster(MAX_AGENTS + 5)


async def test_a_process_with_its_own_directory_keeps_the_first_genesis_it_saw(
    paths: DataPaths, tmp_path: Path
) -> None:
    publish(paths, *EVERYONE)
    first = await found_shop(paths)
    shared = DataPaths(paths.root, tmp_path / "own")
    shared.make_private(tmp_path / "own")
    await wait_for_genesis(shared)

    genesis_file.write(msgspec.structs.replace(first, nonce=bytes(32)), paths.genesis)

    with pytest.raises(Malformed, match=r"differs from its copy in .* Restore the original file"):
        await wait_for_genesis(shared)
    genesis_file.write(first, paths.genesis)
    assert (await wait_for_genesis(shared))[0] == first


async def test_a_ledger_outside_the_data_directory_is_read_with_the_files_beside_it(
    paths: DataPaths, tmp_path: Path
) -> None:
    publish(paths, *EVERYONE)
    genesis = await found_shop(paths)
    shared = DataPaths(paths.root, tmp_path / "own")
    shared.make_private(shared.engine)

    await wait_for_genesis(shared)

    assert read_bootstrap_files(shared.engine_ledger, genesis) == (
        *load_genesis_files(paths.genesis, paths.policy, paths.manifest)[1:],
        [],
    )
