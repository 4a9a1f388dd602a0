"""Cluster bootstrap: every process generates its own key, and the genesis lists all public keys.

Each process writes its public key to a small file, from which the genesis is built. Afterwards
every process checks that its files match the digests in the genesis, and refuses to start if they
do not.
"""

import asyncio
import os
import stat
from collections.abc import Callable, Sequence
from pathlib import Path

import platformdirs
import structlog

from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.action_catalogue import catalogue_digest
from engine.consensus.cluster.catalogues import genesis_catalogue
from engine.consensus.cluster.genesis import (
    ACTUATOR,
    PROBE,
    AgentMember,
    Genesis,
)
from engine.consensus.cluster.policy import Rules, read_rules
from engine.consensus.cluster.quorum import swarm_size_error
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.paths import DataPaths
from engine.core.signing import Signer
from engine.core.types import AgentId, AgentRole, AuthorId
from engine.observe.fleet.manifest import Manifest, read_manifest

WAIT_S = 30.0
"""How long to wait for a file from a process that is not known to be starting."""
DISTRIBUTED_WAIT_S = 900.0
"""How long to wait for keys when each process has its own machine, which must boot and install first."""
WAIT_LOG_INTERVAL_S = 10.0
"""Interval between log messages about the files that are still missing."""

log = structlog.get_logger()


def agent_roster(size: int) -> list[tuple[AgentId, AgentRole]]:
    """Return the IDs and roles of ``size`` agents, cycling through the five roles.

    Raises:
        ValueError: ``size`` is not a positive multiple of five, or is too large for consensus.
    """
    objection = swarm_size_error(size)
    if objection:
        raise ValueError(objection)
    roles = list(AgentRole)
    if size < len(roles) or size % len(roles):
        raise ValueError(
            f"cannot run {size} agents: the number must be 5, 10, 15 …, so that each of "
            "the five roles has equally many"
        )
    return [
        (AgentId(AuthorId(f"{roles[i % len(roles)]}-{i // len(roles) + 1}")), roles[i % len(roles)])
        for i in range(size)
    ]


def wait_s(paths: DataPaths) -> float:
    """Return how long the processes of this instance wait for each other's files."""
    return WAIT_S if paths.apart is None else DISTRIBUTED_WAIT_S


def publish_key(paths: DataPaths, author: AuthorId, signer: Signer) -> None:
    """Write the public key of ``signer`` to the file that bootstrap reads for ``author``."""
    publish_public_key(paths, author, signer.public_key)


def publish_public_key(paths: DataPaths, author: AuthorId, public_key: bytes) -> None:
    """Write ``public_key`` to the file of ``author``, whose private key may be on another machine."""
    replace_file(paths.public_key(author), public_key.hex() + "\n")


async def publish_key_for_bootstrap(paths: DataPaths, author: AuthorId, signer: Signer) -> None:
    """Publish the public key of ``author``, unless the cluster is already bootstrapped.

    Raises:
        Malformed: The directory for public keys did not appear in time.
    """
    if not paths.genesis.exists():
        await wait_for_files([paths.public_keys], wait_s(paths))
        publish_key(paths, author, signer)


async def wait_for_file(path: Path) -> None:
    """Wait until another process has created ``path``. The caller must set a timeout."""
    # Poll, because another process creates the file and there is no event to wait for.
    while not path.exists():  # noqa: ASYNC110
        await asyncio.sleep(0.02)


async def wait_for_files(
    wanted: Sequence[Path], timeout_s: float, is_coming: Callable[[Path], bool] = lambda _: False
) -> None:
    """Wait until all files in ``wanted`` exist, and periodically log which are missing.

    ``is_coming`` checks whether the process that writes a file is still starting. The wait goes on
    after ``timeout_s`` while that is so for all missing files, because an overloaded host is slow.

    Raises:
        Malformed: Some files did not appear in time. The message lists them.
    """
    deadline = asyncio.get_running_loop().time() + timeout_s
    while missing := [path for path in wanted if not path.exists()]:
        left_s = deadline - asyncio.get_running_loop().time()
        if left_s <= 0 and all(map(is_coming, missing)):
            left_s = min(WAIT_LOG_INTERVAL_S, timeout_s)
        elif left_s <= 0:
            names = ", ".join(path.name for path in missing)
            raise Malformed(
                f"{missing[0].parent}: {names} did not appear within {timeout_s:.0f} s. "
                "Check the log of the process that writes each file."
            )
        try:
            async with asyncio.timeout(min(WAIT_LOG_INTERVAL_S, left_s)):
                await wait_for_file(missing[0])
        except TimeoutError:
            log.info("waits_for", files=[path.name for path in missing])


def _public_key(paths: DataPaths, author: AuthorId) -> bytes:
    path = paths.public_key(author)
    try:
        key = bytes.fromhex(path.read_text().strip())
    except ValueError:
        raise Malformed(
            f"{path}: invalid public key. Remove the file and restart {author}."
        ) from None
    if len(key) != 32:
        raise Malformed(f"{path}: invalid public key: it has {len(key)} bytes instead of 32")
    return key


async def bootstrap_cluster(
    paths: DataPaths,
    name: str,
    size: int,
    operators: list[AuthorId],
    *,
    with_probe: bool,
    is_starting: Callable[[AuthorId], bool] = lambda _: False,
) -> Genesis:
    """Wait for all public keys, then write and return the genesis of a new cluster.

    There is no time limit for the key of a process for which ``is_starting`` returns True.

    Raises:
        Malformed: A key or a file is invalid, or a key did not appear in time.
    """
    manifest, rules = read_manifest(paths.manifest), read_rules(paths.policy)
    agents = agent_roster(size)
    authors = [*(AuthorId(agent) for agent, _ in agents), *operators, ACTUATOR]
    if with_probe:
        authors.append(PROBE)
    owners = {paths.public_key(author): author for author in authors}
    await wait_for_files([*owners], wait_s(paths), lambda file: is_starting(owners[file]))
    keys = {author: _public_key(paths, author) for author in authors}
    genesis = Genesis(
        name=name,
        nonce=os.urandom(32),
        epoch=0,
        n=size,
        f=(size - 1) // 3,
        agents=tuple(AgentMember(agent, role, keys[AuthorId(agent)]) for agent, role in agents),
        operators={operator: keys[operator] for operator in operators},
        actuator=keys[ACTUATOR],
        probe=keys.get(PROBE, b""),
        policy=rules.digest,
        catalogue=catalogue_digest(),
        manifest=manifest.digest,
    )
    objection = genesis_file.genesis_rejection_reason(genesis)
    if objection:
        # Every process would reject this genesis. Write nothing, so there is nothing to clean up.
        raise Malformed(f"{paths.public_keys}: {objection}. Start the instance again.")
    genesis_file.write(genesis, paths.genesis)
    _pin(genesis)
    return genesis


def check_key(genesis: Genesis, author: AuthorId, signer: Signer, key_file: Path) -> None:
    """Check that ``signer`` has the key that ``genesis`` lists for ``author``.

    Raises:
        Malformed: ``author`` is not in ``genesis``, or has a different key there.
    """
    pinned = genesis.author_keys().get(author)
    if pinned is None:
        raise Malformed(f"{key_file}: {author} is not a member of cluster {genesis.name}")
    if pinned != signer.public_key:
        raise Malformed(
            f"{key_file}: this key does not match the key of {author} in the genesis. Restore "
            "the original file."
        )


def trust_directory() -> Path:
    """Return the directory that holds a trusted copy of each genesis created on this machine."""
    return platformdirs.user_state_path("incident-commander") / "trust"


def _pin(genesis: Genesis) -> None:
    directory = trust_directory()
    directory.mkdir(parents=True, exist_ok=True)
    genesis_file.write(genesis, directory / f"{genesis.cluster.hex()}.json")


async def wait_for_genesis(paths: DataPaths) -> tuple[Genesis, Rules, Manifest]:
    """Wait for the genesis (the cluster's initial configuration), and return it with the policy and manifest.

    Raises:
        Malformed: A file does not match its digest in the genesis, or the genesis did not appear in time.
    """
    # Imported here because it needs fcntl, and read-only commands load this module on Windows too.
    from engine.core.process.instance_lock import is_locked

    await wait_for_files([paths.genesis], wait_s(paths), lambda _: is_locked(paths.engine))
    _pin_first_genesis(paths)
    checked = load_genesis_files(paths.genesis, paths.policy, paths.manifest)
    if paths.apart is not None:
        # Readers of the ledger in that directory need these files next to it.
        for file in (paths.policy, paths.manifest):
            if not (kept := paths.apart / file.name).exists():
                replace_file(kept, file.read_bytes())
    return checked


def _pin_first_genesis(paths: DataPaths) -> None:
    """Keep a copy of the first genesis seen, if other users or machines can write to the data directory.

    Raises:
        Malformed: The genesis has changed since the copy was made.
    """
    own = paths.apart or (paths.actuator if _is_group_writable(paths.root) else None)
    if own is None:
        return
    genesis, kept = genesis_file.read(paths.genesis), own / "genesis.json"
    if not kept.exists():
        genesis_file.write(genesis, kept)
        if paths.apart is None:
            _pin(
                genesis
            )  # Bootstrap ran as another user and pinned it in that user's state directory.
    elif genesis_file.read(kept) != genesis:
        raise Malformed(
            f"{paths.genesis}: the file differs from its copy in {kept}. Restore the original file."
        )


def _is_group_writable(directory: Path) -> bool:
    """Check whether the given directory is owned by the current user and is group-writable."""
    found = directory.stat()
    return found.st_uid == os.geteuid() and bool(found.st_mode & stat.S_IWGRP)


def load_genesis_files(
    genesis_path: Path, policy_path: Path, manifest_path: Path
) -> tuple[Genesis, Rules, Manifest]:
    """Read the genesis, policy and manifest, and check the latter two against the genesis.

    Raises:
        Malformed: A file is missing, invalid, or does not match its digest in the genesis.
    """
    genesis = genesis_file.read(genesis_path)
    return genesis, *check_pins(genesis, policy_path, manifest_path)


def check_pins(genesis: Genesis, policy_path: Path, manifest_path: Path) -> tuple[Rules, Manifest]:
    """Read the policy rules and the manifest, and check them against the digests in ``genesis``.

    Raises:
        Malformed: A file is missing, invalid or does not match, or a newer release bootstrapped the cluster.
    """
    rules, manifest = read_rules(policy_path), read_manifest(manifest_path)
    format_version = genesis_catalogue(genesis.catalogue).format_version
    for path, found_digest, pinned in (
        (policy_path, rules.digest, genesis.policy),
        (manifest_path, manifest.digest_in(format_version), genesis.manifest),
    ):
        if found_digest != pinned:
            raise Malformed(
                f"{path}: the file does not match its hash in the genesis. Restore the "
                "original file."
            )
    return rules, manifest
