"""Charters: the constitution of each epoch after the first (pure).

The genesis constitutes epoch 0. Every later epoch has a charter: the genesis with another key in the
place of each agent that was replaced, and with whatever else was changed since
(``engine.cluster.policy_in_force``). n, f, quorum and places never change. The chain digest that an epoch begins
with is the digest of its charter, as the first one of all is the digest of the genesis; the charter
names the chain digest that went before, so one history has one succession of charters
(``docs/adr/0004``).
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import msgspec

from engine.cluster.catalogues import Catalogue, founding_catalogue
from engine.cluster.genesis import Genesis
from engine.cluster.policy import Rules, changes_in_words
from engine.cluster.policy_in_force import Amendments, Law
from engine.cluster.quorum import SHORT_PERIOD, checkpoint_period_of
from engine.codec import digest_of, encode
from engine.signing import Domain, Signer
from engine.vocabulary import AgentId, AuthorId, Digest


class Amended(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What an epoch begins with when its policy is another one than the genesis pins.

    Clusters of the first fold say so; others have ``Enacted``.
    """

    chain: Digest
    rules: Rules


class Enacted(NamedTuple):
    """What an epoch begins with when anything of the law is not as it was founded."""

    chain: Digest
    amendments: Amendments


class Charter(Genesis, frozen=True, forbid_unknown_fields=True):
    """The constitution of an epoch after the first; its keys count from entry ``after`` + 1 on."""

    founded: Digest
    """The cluster's id, which is its genesis's digest for ever."""
    after: int
    """The last entry of the epoch before."""
    begins: Digest | Amended | Enacted = msgspec.field(name="chain")
    """The chain digest that the epoch before ended with, and what of the law was ever changed.

    A field for the law alone would change the digests of all charters that have none.
    """

    def __post_init__(self) -> None:
        """Refuse a law that is not that of the digests which certificates and folds go by."""
        amendments = self.amendments
        if amendments.rules is not None and amendments.rules.digest != self.policy:
            raise ValueError("its rules are not those of its policy")
        if amendments.catalogue is not None and amendments.catalogue.digest != self.catalogue:
            raise ValueError("its repairs are not those of its catalogue")

    @property
    def chain(self) -> Digest:
        """The chain digest that the epoch before ended with."""
        return self.begins if isinstance(self.begins, bytes) else self.begins.chain

    @property
    def amendments(self) -> Amendments:
        """What was changed since the founding, which so everybody holds who holds the charter."""
        match self.begins:
            case Enacted():
                return self.begins.amendments
            case Amended():
                return Amendments(rules=self.begins.rules)
            case _:
                return NO_AMENDMENTS

    @property
    def rules(self) -> Rules | None:
        """The policy in force; None for the genesis's."""
        return self.amendments.rules

    @property
    def cluster(self) -> Digest:
        """The id of the cluster, the same in all epochs."""
        return self.founded

    @property
    def base(self) -> tuple[int, Digest]:
        """The entry that this epoch begins after, and the chain digest that it begins with."""
        return self.after, digest_of("charter", encode(self))

    def author_keys(self) -> dict[AuthorId, bytes]:
        """The public key of everyone who may sign a submission."""
        return {**super().author_keys(), **self.amendments.keys}


NO_AMENDMENTS = Amendments()


def amendments_of(constitution: Genesis) -> Amendments:
    """What was changed of the law since the founding, under ``constitution``."""
    return constitution.amendments if isinstance(constitution, Charter) else NO_AMENDMENTS


def are_enough(voices: Iterable[AuthorId], constitution: Genesis) -> bool:
    """Whether f+1 of ``voices`` are distinct, and so one of them is honest.

    Those that stand at one place count as one: whoever has the machine has them all.
    """
    places = amendments_of(constitution).places
    apart = {("place", places[it]) if it in places else ("alone", it) for it in voices}
    return len(apart) > constitution.f


def law_of(constitution: Genesis, founding: Law) -> Law:
    """The law in force under ``constitution``, in a cluster founded with the law ``founding``."""
    return founding.amended(amendments_of(constitution))


def catalogue_of(constitution: Genesis) -> Catalogue:
    """The catalogue in force under ``constitution``.

    Raises:
        Malformed: a later release founded the cluster.
    """
    return amendments_of(constitution).catalogue or founding_catalogue(constitution.catalogue)


def period_of(founding: Genesis) -> int:
    """Entries between two checkpoints in the cluster of ``founding``, as long as it lives."""
    most = checkpoint_period_of(founding.n, founding.f)
    return most if founding_catalogue(founding.catalogue).fold == 1 else min(most, SHORT_PERIOD)


def rules_of(constitution: Genesis, founding: Rules) -> Rules:
    """The policy in force under ``constitution``, in a cluster founded with the rules ``founding``."""
    return amendments_of(constitution).rules or founding


def difference_in_words(charter: Genesis, before: Genesis, founding: Rules) -> str:
    """What ``charter`` changes of the constitution of the epoch before, for people."""
    old, keys = before.agent_keys(), charter.agent_keys()
    replaced = sorted(agent for agent, key in keys.items() if old[agent] != key)
    words = [f"another key for {', '.join(replaced)}"] if replaced else []
    rules = changes_in_words(rules_of(before, founding), rules_of(charter, founding))
    words += [f"policy {', '.join(rules)}"] if rules else []
    words += _law_in_words(amendments_of(before), amendments_of(charter))
    words += _people_in_words(before, charter)
    return "; ".join(words) or "what was ordered was taken back"


def _law_in_words(old: Amendments, new: Amendments) -> Sequence[str]:
    words = []
    if new.fleet != old.fleet and new.fleet is not None:
        words.append(f"a fleet of {len(new.fleet.service)} services")
    known = {spec.name for spec in old.joined}
    joined = [str(spec.name) for spec in new.joined if spec.name not in known]
    words += [f"{', '.join(joined)} joined the fleet"] if joined else []
    if new.catalogue != old.catalogue and new.catalogue is not None:
        words.append(f"repairs and rules of format {new.catalogue.fold}")
    return words


def _people_in_words(before: Genesis, charter: Genesis) -> Sequence[str]:
    old, new = before.author_keys(), charter.author_keys()
    agents = {str(agent) for agent in charter.agent_keys()}
    given = sorted(name for name, key in new.items() if old.get(name) != key and name not in agents)
    gone = sorted(name for name in old if name not in new)
    words = [f"{', '.join(given)} may sign"] if given else []
    return [*words, f"{', '.join(gone)} may sign no more"] if gone else words


class Claim(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """What a new process signs with its new key: somebody holds it, for this name in this epoch."""

    cluster: Digest
    epoch: int
    agent: AgentId
    public_key: bytes


def claim(agent: AgentId, constitution: Genesis, signer: Signer) -> bytes:
    """The signature by which ``signer`` claims the place of ``agent`` after this epoch."""
    return claimed_from_afar(AuthorId(agent), constitution.cluster, constitution.epoch, signer)


def claimed_from_afar(name: AuthorId, cluster: Digest, epoch: int, signer: Signer) -> bytes:
    """The same of whoever does not have the constitution."""
    claimed = Claim(cluster, epoch, AgentId(name), signer.public_key)
    return signer.sign(Domain.CLAIM, encode(claimed))
