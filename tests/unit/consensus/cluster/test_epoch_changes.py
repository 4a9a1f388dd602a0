"""Which agents can be replaced, when an epoch ends, and what the next epoch's configuration holds."""

import msgspec
import pytest

from engine.consensus.cluster.epoch_changes import MAX_CHANGES, EpochChanges
from engine.consensus.cluster.epoch_config import (
    EpochConfig,
    claim,
    describe_epoch_changes,
    rules_of,
)
from engine.consensus.cluster.genesis import Genesis, genesis_rejection_reason
from engine.consensus.cluster.policy import (
    DRILL_RULES,
    Automation,
    EscalationConfig,
    Limits,
    Rules,
)
from engine.core.codec import Malformed, decode, digest_of, encode
from engine.core.types import AgentId, AgentKeyReplaced, AuthorId, CommandId, Policy, PolicyChanged
from tests.cluster_harness import (
    AGENTS,
    COMMUNICATION,
    DETECTION,
    OPERATOR,
    VERIFIER,
    ClusterHarness,
    signer_of,
)

PERIOD = 64


def changes() -> EpochChanges:
    return EpochChanges(ClusterHarness().genesis, VERIFIER, PERIOD)


def order(
    agent: AgentId = COMMUNICATION, key: str = "successor", epoch: int = 0
) -> AgentKeyReplaced:
    epoch_config = msgspec.structs.replace(ClusterHarness().genesis, epoch=epoch)
    signer = signer_of(AuthorId(f"{agent} {key}"))
    # The proof of key possession names the cluster, whichever epoch it is for.
    changed = EpochConfig(
        **{name: getattr(epoch_config, name) for name in epoch_config.__struct_fields__},
        genesis_digest=ClusterHarness().genesis.cluster, after=0, begins=ClusterHarness().genesis.cluster,
    )  # fmt: skip
    return AgentKeyReplaced(
        CommandId(f"{agent} {key}"), agent, signer.public_key, claim(agent, changed, signer)
    )


@pytest.mark.parametrize(
    ("first", "boundary"),
    [(1, 192), (63, 192), (64, 192), (65, 256), (128, 256), (129, 320)],
)
def test_an_epoch_ends_at_the_first_checkpoint_one_window_after_the_first_change(
    first: int, boundary: int
) -> None:
    counted = changes()

    assert counted.boundary is None
    assert counted.order(first, OPERATOR, 0, order()) == ""
    assert counted.boundary == boundary


def test_changes_up_to_one_window_before_the_boundary_are_included_and_later_ones_wait() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, order())

    assert counted.order(64, OPERATOR, 0, order(DETECTION)) == ""
    why = counted.order(65, OPERATOR, 0, order(AGENTS[1]))

    assert why == "a new epoch is about to begin; order it again in the new epoch"
    assert set(counted.pending) == {COMMUNICATION, DETECTION}


def test_a_later_key_change_for_an_agent_replaces_the_earlier_one() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, order(key="one"))
    counted.order(2, OPERATOR, 0, order(key="two"))

    assert counted.pending == {COMMUNICATION: order(key="two")}
    assert (
        counted.order(3, OPERATOR, 0, order(key="one"))
        == "the key is not an Ed25519 key, or was used before"
    )


@pytest.mark.parametrize(
    ("author", "epoch", "change", "why"),
    [
        (AGENTS[0], 0, {}, "the signer is not authorized to make this change"),
        (
            OPERATOR,
            1,
            {},
            "the change was signed for the configuration of another cluster or epoch",
        ),
        (OPERATOR, 0, {"agent": AgentId(AuthorId("stranger-1"))}, "no such agent"),
        (
            OPERATOR,
            0,
            {"public_key": b"k" * 31},
            "the key is not an Ed25519 key, or was used before",
        ),
        (
            OPERATOR,
            0,
            {"public_key": signer_of(OPERATOR).public_key},
            "the key is not an Ed25519 key, or was used before",
        ),
        (OPERATOR, 0, {"claim": bytes(64)}, "the sender did not prove to hold this key"),
        (OPERATOR, 0, {"agent": DETECTION}, "the sender did not prove to hold this key"),
        (OPERATOR, 0, {"command": CommandId("c" * 2000)}, "a text field has 2000 characters"),
    ],
)
def test_a_rejected_key_change_gives_the_reason_and_changes_nothing(
    author: AuthorId, epoch: int, change: dict[str, object], why: str
) -> None:
    counted = changes()

    rejection = counted.order(1, author, epoch, msgspec.structs.replace(order(), **change))

    assert rejection.startswith(why)
    assert counted.boundary is None
    assert not counted.pending


def test_a_proof_of_key_possession_for_another_epoch_is_rejected() -> None:
    assert (
        changes().order(1, OPERATOR, 0, order(epoch=1))
        == "the sender did not prove to hold this key"
    )


def test_the_number_of_changes_per_epoch_is_limited() -> None:
    counted = changes()
    for number in range(MAX_CHANGES):
        assert counted.order(number + 1, OPERATOR, 0, order(key=str(number))) == ""

    why = counted.order(MAX_CHANGES + 1, OPERATOR, 0, order(key="more"))

    assert why == f"{MAX_CHANGES} changes already wait for the next epoch"


def test_the_next_epoch_config_changes_only_the_key() -> None:
    counted, genesis = changes(), ClusterHarness().genesis
    counted.order(1, OPERATOR, 0, order())
    chain = bytes(range(32))

    epoch_config = counted.build_next_config(chain)

    assert (epoch_config.epoch, epoch_config.after, epoch_config.chain) == (1, 192, chain)
    assert epoch_config.cluster == epoch_config.genesis_digest == genesis.cluster
    assert (epoch_config.n, epoch_config.f, epoch_config.quorum) == (
        genesis.n,
        genesis.f,
        genesis.quorum,
    )
    keys = epoch_config.agent_keys()
    assert keys.pop(COMMUNICATION) == order().public_key
    assert keys == {it: key for it, key in genesis.agent_keys().items() if it != COMMUNICATION}
    assert [it.id for it in epoch_config.agents] == [it.id for it in genesis.agents]
    assert genesis_rejection_reason(epoch_config) == ""


def test_an_epochs_initial_chain_digest_commits_to_every_byte_of_its_config() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, order())
    epoch_config = counted.build_next_config(bytes(32))

    others = [
        counted.build_next_config(b"x" * 32),
        msgspec.structs.replace(epoch_config, after=256),
        msgspec.structs.replace(epoch_config, epoch=2),
        msgspec.structs.replace(epoch_config, agents=epoch_config.agents[::-1]),
    ]

    assert len({it.base[1] for it in (epoch_config, *others)}) == 5


def test_a_key_of_an_older_epoch_cannot_be_reused() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, order())
    following = counted.following(counted.build_next_config(bytes(32)))
    old = ClusterHarness().genesis.agent_keys()[COMMUNICATION]

    assert old in following.used
    back = msgspec.structs.replace(order(epoch=1), public_key=old)
    assert (
        following.order(193, OPERATOR, 1, back)
        == "the key is not an Ed25519 key, or was used before"
    )


# --- policy changes -------------------------------------------------------------------------------

CAREFUL = msgspec.structs.replace(DRILL_RULES, limits=Limits(attempts=2, repeats=2))


def configured(rules: Rules = CAREFUL, command: str = "careful") -> PolicyChanged:
    return PolicyChanged(CommandId(command), encode(rules))


def test_a_policy_change_updates_the_epoch_config_and_keeps_the_keys() -> None:
    counted, genesis = changes(), ClusterHarness().genesis
    assert counted.order(1, OPERATOR, 0, configured()) == ""

    epoch_config = counted.build_next_config(bytes(32))

    assert counted.boundary == epoch_config.after == 192
    assert epoch_config.rules == CAREFUL
    assert epoch_config.policy == CAREFUL.digest
    assert epoch_config.agents == genesis.agents
    assert (epoch_config.catalogue, epoch_config.manifest) == (genesis.catalogue, genesis.manifest)
    assert genesis_rejection_reason(epoch_config) == ""
    assert rules_of(genesis, DRILL_RULES) == DRILL_RULES
    assert rules_of(epoch_config, DRILL_RULES) == CAREFUL


def test_a_policy_and_a_key_change_in_one_epoch() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, order())
    counted.order(2, OPERATOR, 0, configured())

    epoch_config = counted.build_next_config(bytes(32))

    assert epoch_config.rules == CAREFUL
    assert epoch_config.agent_keys()[COMMUNICATION] == order().public_key
    assert describe_epoch_changes(epoch_config, ClusterHarness().genesis, DRILL_RULES) == (
        "new key for communication-1; policy limits.attempts 2 (was 4), limits.repeats 2 (was 1)"
    )


def test_a_policy_carries_over_to_later_epochs() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, configured())
    first = counted.build_next_config(bytes(32))
    following = counted.following(first)
    following.order(193, OPERATOR, 1, order(epoch=1))

    second = following.build_next_config(bytes(32))

    assert (second.rules, second.policy) == (CAREFUL, CAREFUL.digest)
    assert describe_epoch_changes(second, first, DRILL_RULES) == "new key for communication-1"


def test_the_last_policy_change_wins_and_a_change_can_be_withdrawn() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, configured())
    other = Rules(limits=Limits(repeats=3))

    assert counted.order(2, OPERATOR, 0, configured(other)) == ""
    assert counted.build_next_config(bytes(32)).rules == other
    assert counted.order(3, OPERATOR, 0, configured(DRILL_RULES)) == ""

    epoch_config = counted.build_next_config(bytes(32))
    assert epoch_config.policy == ClusterHarness().genesis.policy
    assert describe_epoch_changes(epoch_config, ClusterHarness().genesis, DRILL_RULES) == (
        "the pending changes were reverted"
    )


SECRET = EscalationConfig(webhook="https://hooks.example/secret")


@pytest.mark.parametrize(
    ("author", "epoch", "rules", "why"),
    [
        (AGENTS[0], 0, encode(CAREFUL), "the signer is not authorized to make this change"),
        (
            OPERATOR,
            1,
            encode(CAREFUL),
            "the change was signed for the configuration of another cluster or epoch",
        ),
        (OPERATOR, 0, b"", "invalid policy: Input data was truncated"),
        (OPERATOR, 0, b"x" * 5000, "invalid policy: the policy has 5000 bytes; the limit is 2048"),
        (
            OPERATOR,
            0,
            encode({"automation": {"low": "always"}}),
            "invalid policy: Invalid enum value",
        ),
        (OPERATOR, 0, encode({"limits": {"attempts": 0}}), "invalid policy: Expected `int` >= 1"),
        (OPERATOR, 0, encode({}), "invalid policy: not the canonical encoding of Rules"),
        (OPERATOR, 0, encode(DRILL_RULES), "this policy is already in effect or pending"),
        (
            OPERATOR,
            0,
            encode(Rules(handover=SECRET)),
            "invalid policy: [handover] cannot be changed",
        ),
    ],
)
def test_a_rejected_policy_gives_the_reason_and_changes_nothing(
    author: AuthorId, epoch: int, rules: bytes, why: str
) -> None:
    counted = changes()

    rejection = counted.order(1, author, epoch, PolicyChanged(CommandId("c"), rules))

    assert rejection.startswith(why)
    assert counted.boundary is None
    assert not counted.ordered


def test_a_policy_that_is_already_pending_is_rejected() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, configured())

    why = counted.order(2, OPERATOR, 0, configured(command="again"))

    assert why == "this policy is already in effect or pending"
    assert len(counted.ordered) == 1


def test_a_replica_resumed_mid_epoch_derives_the_same_config_as_the_others() -> None:
    counted, resumed = changes(), changes()
    for number in range(MAX_CHANGES - 1):
        counted.order(number + 1, OPERATOR, 0, order(key=str(number)))
    resumed.resume(tuple(counted.ordered), counted.first, counted.used)

    for each in (counted, resumed):
        assert each.order(20, OPERATOR, 0, configured()) == ""
        assert (
            each.order(21, OPERATOR, 0, order(key="more"))
            == "16 changes already wait for the next epoch"
        )

    assert resumed.build_next_config(bytes(32)) == counted.build_next_config(bytes(32))


def test_an_epoch_config_whose_rules_do_not_match_its_policy_digest_is_invalid() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, configured())
    epoch_config = counted.build_next_config(bytes(32))
    whole = encode(epoch_config)
    tampered = whole.replace(encode(CAREFUL), encode(Rules(automation=Automation(low=Policy.AUTO))))

    assert decode(whole, EpochConfig) == epoch_config
    assert tampered != whole
    with pytest.raises(Malformed, match="the epoch's rules do not match its policy hash"):
        decode(tampered, EpochConfig)


def test_an_epoch_config_without_a_policy_keeps_its_old_encoding() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, order())
    epoch_config = counted.build_next_config(bytes(32))
    fields = {name: getattr(epoch_config, name) for name in Genesis.__struct_fields__}
    began = {
        "founded": epoch_config.genesis_digest,
        "after": epoch_config.after,
        "chain": epoch_config.chain,
    }
    without = msgspec.msgpack.encode(fields | began)

    assert encode(epoch_config) == without
    assert epoch_config.base[1] == digest_of("charter", without)
    assert decode(without, EpochConfig) == epoch_config
