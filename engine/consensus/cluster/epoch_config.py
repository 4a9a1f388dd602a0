"""The configuration of each epoch after the first. No I/O.

The genesis configures epoch 0. A later epoch's configuration is the genesis with the new keys of
replaced agents and all other changes since bootstrap (``engine.consensus.cluster.effective_policy``). n, f,
the quorum and the agent IDs never change.

An epoch's hash chain starts from the digest of its configuration, just as the first starts from the
digest of the genesis. Each configuration includes the final chain digest of the previous epoch, so
a history has exactly one sequence of configurations (``docs/adr/0004``).
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import msgspec

from engine.consensus.cluster.catalogues import Catalogue, genesis_catalogue
from engine.consensus.cluster.effective_policy import Amendments, EffectivePolicy
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules, describe_policy_changes
from engine.consensus.cluster.quorum import SHORT_PERIOD, checkpoint_period_of
from engine.consensus.cluster.watched_workloads import describe_workloads
from engine.core.codec import digest_of, encode
from engine.core.signing import Domain, Signer
from engine.core.types import AgentId, AuthorId, Digest


class PolicyEpochStart(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How an epoch starts after a policy change: the previous epoch's ledger hash and the new rules.

    Only clusters of format 1 use it. Later formats use ``AmendedEpochStart``.
    """

    chain: Digest
    rules: Rules


class AmendedEpochStart(NamedTuple):
    """How an epoch starts: the previous epoch's ledger hash and all changes since bootstrap."""

    chain: Digest
    amendments: Amendments


class EpochConfig(Genesis, frozen=True, forbid_unknown_fields=True):
    """The cluster's members, keys and policy during one epoch (configuration period) after the first.

    Its keys are valid from the ledger entry that follows entry number ``after``.
    """

    genesis_digest: Digest = msgspec.field(name="founded")
    """The cluster ID, which is always the digest of the genesis."""
    after: int
    """The number of the previous epoch's last entry."""
    begins: Digest | PolicyEpochStart | AmendedEpochStart = msgspec.field(name="chain")
    """The previous epoch's final chain digest, together with any changes since bootstrap.

    A separate field for the changes would alter the digest of every configuration that has none.
    """

    def __post_init__(self) -> None:
        """Reject rules or a catalogue that do not match the ``policy`` and ``catalogue`` digests."""
        amendments = self.amendments
        if amendments.rules is not None and amendments.rules.digest != self.policy:
            raise ValueError("the epoch's rules do not match its policy hash")
        if amendments.catalogue is not None and amendments.catalogue.digest != self.catalogue:
            raise ValueError("the epoch's actions do not match its catalogue hash")

    @property
    def chain(self) -> Digest:
        """The hash of the ledger at the end of the previous epoch."""
        return self.begins if isinstance(self.begins, bytes) else self.begins.chain

    @property
    def amendments(self) -> Amendments:
        """All changes since bootstrap, so that no earlier configuration is needed."""
        match self.begins:
            case AmendedEpochStart():
                return self.begins.amendments
            case PolicyEpochStart():
                return Amendments(rules=self.begins.rules)
            case _:
                return NO_AMENDMENTS

    @property
    def rules(self) -> Rules | None:
        """The policy in effect, or None if the policy has not changed since bootstrap."""
        return self.amendments.rules

    @property
    def cluster(self) -> Digest:
        """The cluster ID, which is the same in all epochs."""
        return self.genesis_digest

    @property
    def base(self) -> tuple[int, Digest]:
        """Where this epoch starts in the ledger: the previous entry's number and the initial chain hash."""
        return self.after, digest_of("charter", encode(self))

    def author_keys(self) -> dict[AuthorId, bytes]:
        """Return the public keys of all authors that may sign a submission."""
        return {**super().author_keys(), **self.amendments.keys}


NO_AMENDMENTS = Amendments()


def amendments_of(epoch_config: Genesis) -> Amendments:
    """Return all configuration changes made between bootstrap and the given epoch."""
    return epoch_config.amendments if isinstance(epoch_config, EpochConfig) else NO_AMENDMENTS


def has_weak_quorum(voters: Iterable[AuthorId], epoch_config: Genesis) -> bool:
    """Check whether the given authors are enough to include at least one honest one.

    That takes f+1, where f is the number of faulty agents tolerated. Authors on the same node count
    as one, because an attacker who controls the node controls them all.
    """
    nodes = amendments_of(epoch_config).nodes
    apart = {("place", nodes[it]) if it in nodes else ("alone", it) for it in voters}
    return len(apart) > epoch_config.f


def effective_policy_of(
    epoch_config: Genesis, bootstrap_policy: EffectivePolicy
) -> EffectivePolicy:
    """Return the effective policy of an epoch, given the cluster's initial policy."""
    return bootstrap_policy.amended(amendments_of(epoch_config))


def catalogue_of(epoch_config: Genesis) -> Catalogue:
    """Return the catalogue of allowed actions that is in effect in the given epoch.

    Raises:
        Malformed: The cluster was bootstrapped by a newer release.
    """
    return amendments_of(epoch_config).catalogue or genesis_catalogue(epoch_config.catalogue)


def cluster_checkpoint_period(genesis: Genesis) -> int:
    """Return the number of entries between checkpoints. It is fixed for the life of the cluster."""
    max_period = checkpoint_period_of(genesis.n, genesis.f)
    return (
        max_period
        if genesis_catalogue(genesis.catalogue).format_version == 1
        else min(max_period, SHORT_PERIOD)
    )


def rules_of(epoch_config: Genesis, bootstrap_rules: Rules) -> Rules:
    """Return the policy rules of an epoch, given the cluster's initial rules."""
    return amendments_of(epoch_config).rules or bootstrap_rules


def describe_epoch_changes(epoch_config: Genesis, before: Genesis, bootstrap_rules: Rules) -> str:
    """Describe how an epoch's configuration differs from that of the previous epoch."""
    old, keys = before.agent_keys(), epoch_config.agent_keys()
    replaced = sorted(agent for agent, key in keys.items() if old[agent] != key)
    words = [f"new key for {', '.join(replaced)}"] if replaced else []
    rules = describe_policy_changes(
        rules_of(before, bootstrap_rules), rules_of(epoch_config, bootstrap_rules)
    )
    words += [f"policy {', '.join(rules)}"] if rules else []
    words += _describe_amendments(amendments_of(before), amendments_of(epoch_config))
    words += _describe_signer_changes(before, epoch_config)
    return "; ".join(words) or "the pending changes were reverted"


def _describe_amendments(old: Amendments, new: Amendments) -> Sequence[str]:
    words = []
    if new.fleet != old.fleet and new.fleet is not None:
        words.append(f"fleet changed ({len(new.fleet.service)} services)")
    known = {spec.name for spec in old.joined}
    joined = [str(spec.name) for spec in new.joined if spec.name not in known]
    words += [f"{', '.join(joined)} added to the fleet"] if joined else []
    if new.fleet == old.fleet:
        words += describe_workloads(old.workloads, new.workloads)
    if new.catalogue != old.catalogue and new.catalogue is not None:
        words.append(f"upgraded to format {new.catalogue.label}")
    return words


def _describe_signer_changes(before: Genesis, epoch_config: Genesis) -> Sequence[str]:
    old, new = before.author_keys(), epoch_config.author_keys()
    agents = {str(agent) for agent in epoch_config.agent_keys()}
    given = sorted(name for name, key in new.items() if old.get(name) != key and name not in agents)
    gone = sorted(name for name in old if name not in new)
    words = [f"key added for {', '.join(given)}"] if given else []
    return [*words, f"key revoked for {', '.join(gone)}"] if gone else words


class KeyClaim(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The message that a new process signs to prove that it holds a key, for one name and epoch."""

    cluster: Digest
    epoch: int
    agent: AgentId
    public_key: bytes


def claim(agent: AgentId, epoch_config: Genesis, signer: Signer) -> bytes:
    """Return the signature with which a new process requests that its key become the key of ``agent``.

    The signature proves possession of the key, and is valid only in the given epoch.
    """
    return sign_key_claim(AuthorId(agent), epoch_config.cluster, epoch_config.epoch, signer)


def sign_key_claim(name: AuthorId, cluster: Digest, epoch: int, signer: Signer) -> bytes:
    """Return a signature that proves that ``name`` holds the key of ``signer``.

    It is valid only for the given cluster ID and epoch number.
    """
    claimed = KeyClaim(cluster, epoch, AgentId(name), signer.public_key)
    return signer.sign(Domain.CLAIM, encode(claimed))
