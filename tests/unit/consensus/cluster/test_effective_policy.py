"""The fleet, actions and operators change at an epoch boundary.

A cluster bootstrapped by the first release keeps the rules of that release.
"""

import msgspec
import pytest

from engine.consensus.cluster.action_catalogue import plan, plan_rejection_reason
from engine.consensus.cluster.catalogues import (
    FIRST,
    NEWEST,
    ActionRule,
    Catalogue,
    decode_catalogue,
    genesis_catalogue,
)
from engine.consensus.cluster.effective_policy import initial_effective_policy
from engine.consensus.cluster.epoch_changes import EpochChanges
from engine.consensus.cluster.epoch_config import (
    cluster_checkpoint_period,
    describe_epoch_changes,
    effective_policy_of,
)
from engine.consensus.cluster.policy import DRILL_RULES
from engine.consensus.state_machine import operation_sizes
from engine.core.codec import Malformed, decode, encode
from engine.core.types import (
    AuthorId,
    CatalogueUpgraded,
    CommandId,
    FleetReplaced,
    KeyRevoked,
    OperatorRole,
    Policy,
    RiskLevel,
    ServiceDiscovered,
    ServiceName,
    TruncatedBlastRadius,
)
from engine.observe.fleet.manifest import CallSpec, ServiceSpec, read_manifest
from tests.cluster_harness import (
    AGENTS,
    MANIFEST,
    OPERATOR,
    OTHER_OPERATOR,
    PAYMENTS,
    SHOP,
    VERIFIER,
    ClusterHarness,
    restart,
)
from tests.unit.consensus.state_machine.test_plan_requests import on_format_4_3

GRACE = AuthorId("grace")
MAILER = ServiceDiscovered(ServiceName("mailer"), release="2.0", shown="Mailer")
SMALLER = msgspec.structs.replace(MANIFEST, call=MANIFEST.call[:-1])
LATER = Catalogue(99, NEWEST.rules)


def command(name: str = "c") -> CommandId:
    return CommandId(name)


def changes(harness: ClusterHarness | None = None) -> EpochChanges:
    genesis = (harness or ClusterHarness()).genesis
    return EpochChanges(genesis, VERIFIER, cluster_checkpoint_period(genesis))


def first_changes() -> EpochChanges:
    genesis = msgspec.structs.replace(
        ClusterHarness().genesis, catalogue=FIRST.digest, manifest=MANIFEST.digest_in(1)
    )
    return EpochChanges(genesis, VERIFIER, cluster_checkpoint_period(genesis))


def effective_policy(counted: EpochChanges, epoch_config):
    return effective_policy_of(
        epoch_config, initial_effective_policy(ClusterHarness().genesis, DRILL_RULES, MANIFEST)
    )


# --- what the first release pinned ----------------------------------------------------------------


def test_the_digests_pinned_by_the_first_release_are_unchanged() -> None:
    shop = read_manifest(SHOP)

    assert shop.digest_in(1).hex().startswith("6c831ce4f6399ddc6fc09d40")
    assert FIRST.digest.hex().startswith(FIRST_CATALOGUE)
    assert genesis_catalogue(FIRST.digest) == FIRST
    assert genesis_catalogue(NEWEST.digest) == NEWEST


FIRST_CATALOGUE = "ac7664ea97a0b1b8547b036d"


def test_a_field_of_a_later_format_changes_the_format_1_digest() -> None:
    trusted = msgspec.structs.replace(MANIFEST.service[0], modes={"*": Policy.ASK})
    fleet = msgspec.structs.replace(MANIFEST, service=(trusted, *MANIFEST.service[1:]))

    assert fleet.digest_in(1) != MANIFEST.digest_in(1)


def test_a_field_at_its_default_is_not_in_the_bytes_that_are_pinned() -> None:
    spec = ServiceSpec(PAYMENTS, "http", "1")

    assert decode(encode(spec), ServiceSpec) == spec
    assert b"aliases" not in encode(spec)


# --- incompatible releases are detected before voting ---------------------------------------------


def test_a_cluster_from_a_later_release_is_rejected_with_the_fix() -> None:
    with pytest.raises(Malformed, match="bootstrapped by a newer release"):
        genesis_catalogue(LATER.digest)


def test_a_replica_that_does_not_support_the_next_epoch_does_not_start_it() -> None:
    harness = ClusterHarness()
    counted = changes(harness)
    counted.order(1, OPERATOR, 0, CatalogueUpgraded(command(), encode(NEWEST)))
    counted.order(1, OPERATOR, 0, FleetReplaced(command(), encode(SMALLER)))
    epoch_config = counted.build_next_config(bytes(32))
    amendments = msgspec.structs.replace(epoch_config.amendments, catalogue=LATER)
    beyond = msgspec.structs.replace(
        epoch_config,
        begins=epoch_config.begins._replace(amendments=amendments),
        catalogue=LATER.digest,
    )

    with pytest.raises(Malformed, match="Restart with a newer release"):
        counted.following(beyond)


# --- upgrading ------------------------------------------------------------------------------------


def test_format_1_accepts_no_newer_operation_except_its_upgrade() -> None:
    counted = first_changes()

    assert counted.order(1, OPERATOR, 0, FleetReplaced(command(), encode(SMALLER))) == (
        "the cluster uses format 1, which does not support this change. Run main.py admin upgrade first"
    )
    assert counted.order(2, OPERATOR, 0, CatalogueUpgraded(command(), encode(NEWEST))) == ""
    epoch_config = counted.build_next_config(bytes(32))

    assert counted.boundary == 192
    assert epoch_config.catalogue == NEWEST.digest
    assert describe_epoch_changes(epoch_config, counted.epoch_config, DRILL_RULES) == (
        f"upgraded to format {NEWEST.label}"
    )
    following = counted.following(epoch_config)
    assert following.order(193, OPERATOR, 1, FleetReplaced(command(), encode(SMALLER))) == ""


def test_format_4_3_accepts_no_service_of_a_kind_that_its_releases_reject() -> None:
    store = msgspec.structs.replace(SMALLER.service[-1], kind="datastore")
    fleet = msgspec.structs.replace(SMALLER, service=(*SMALLER.service[:-1], store))
    change = FleetReplaced(command(), encode(fleet))

    assert "admin upgrade" in changes(on_format_4_3()).order(1, OPERATOR, 0, change)
    assert changes().order(1, OPERATOR, 0, change) == ""


def test_an_upgrade_can_be_withdrawn_only_before_it_takes_effect() -> None:
    counted = first_changes()
    counted.order(1, OPERATOR, 0, CatalogueUpgraded(command(), encode(NEWEST)))

    assert counted.order(2, OPERATOR, 0, CatalogueUpgraded(command("back"), encode(FIRST))) == ""
    assert counted.build_next_config(bytes(32)).catalogue == FIRST.digest

    assert "cannot be downgraded" in changes().order(
        1, OPERATOR, 0, CatalogueUpgraded(command(), encode(FIRST))
    )


def test_a_new_cluster_ends_an_epoch_after_a_few_entries() -> None:
    counted = changes()
    counted.order(1, OPERATOR, 0, FleetReplaced(command(), encode(SMALLER)))

    assert counted.boundary == 48


# --- fleet and actions ----------------------------------------------------------------------------


def test_fleet_and_catalogue_changes_take_effect_in_the_next_epoch() -> None:
    counted = changes()
    drain = ActionRule("drain", RiskLevel.MEDIUM, RiskLevel.HIGH, undo="none", proposable=True)
    wider = msgspec.structs.replace(NEWEST, rules=(*NEWEST.rules, drain))

    assert counted.order(1, OPERATOR, 0, FleetReplaced(command(), encode(SMALLER))) == ""
    assert counted.order(2, OPERATOR, 0, CatalogueUpgraded(command(), encode(wider))) == ""
    now = effective_policy(counted, counted.build_next_config(bytes(32)))

    assert (now.fleet, now.catalogue, now.rules) == (SMALLER, wider, DRILL_RULES)


@pytest.mark.parametrize(
    ("order", "why"),
    [
        (FleetReplaced(command(), b"none"), "Expected `object`"),
        (
            FleetReplaced(command(), bytes(70_000)),
            "the list of services has 70000 bytes; the limit is 65536",
        ),
        (
            FleetReplaced(command(), encode(msgspec.structs.replace(MANIFEST, service=()))),
            "0 services are listed",
        ),
        (
            CatalogueUpgraded(command(), encode(Catalogue(2, ()))),
            "the action catalogue is empty or lists an action twice",
        ),
        (CatalogueUpgraded(command(), encode(LATER)), "the cluster uses format 99"),
        (KeyRevoked(command(), GRACE), "no such operator"),
        (KeyRevoked(command(), OPERATOR), "you cannot revoke your own key"),
    ],
)
def test_an_invalid_command_gives_the_reason_and_changes_nothing(order, why) -> None:
    counted = changes()

    assert counted.order(1, OPERATOR, 0, order).startswith(why)
    assert counted.boundary is None


def test_a_catalogue_with_a_missing_undo_action_is_invalid() -> None:
    alone = Catalogue(
        2, (ActionRule("roll-back", RiskLevel.LOW, RiskLevel.LOW, undo="deploy", proposable=True),)
    )

    with pytest.raises(Malformed, match="does not list"):
        decode_catalogue(encode(alone))


# --- services discovered by agents ----------------------------------------------------------------


def test_a_service_joins_as_monitored_only_once_enough_agents_have_seen_it() -> None:
    counted = changes()

    assert counted.order(1, AGENTS[0], 0, MAILER) == ""
    assert counted.boundary is None
    assert counted.order(2, AGENTS[0], 0, MAILER) == "this agent has already reported this"
    assert counted.order(3, AGENTS[1], 0, MAILER) == ""
    now = effective_policy(counted, counted.build_next_config(bytes(32)))

    spec = now.fleet.spec("mailer")
    assert (spec.release, spec.aliases) == ("2.0", ("Mailer",))
    assert now.mode(restart()) is Policy.AUTO
    assert spec.mode("restart-service") is Policy.OBSERVE


def test_a_service_joins_as_enough_agents_describe_it_and_not_as_one_does() -> None:
    counted = changes()
    hijacking = msgspec.structs.replace(MAILER, shown="payments")

    counted.order(1, AGENTS[0], 0, hijacking)
    counted.order(2, AGENTS[1], 0, MAILER)
    assert counted.boundary is None
    counted.order(3, AGENTS[2], 0, MAILER)

    assert [spec.aliases for spec in counted.joining] == [("Mailer",)]


def test_a_single_agent_or_an_invalid_name_adds_no_service() -> None:
    counted = changes()

    assert "invalid service name" in counted.order(
        1, AGENTS[0], 0, ServiceDiscovered(ServiceName("rm -rf /"))
    )
    assert (
        counted.order(2, OPERATOR, 0, MAILER) == "the signer is not authorized to make this change"
    )
    counted.order(3, AGENTS[0], 0, MAILER)
    assert counted.order(4, AGENTS[1], 0, ServiceDiscovered(ServiceName("other"))) == ""
    assert counted.boundary is None


# --- operators ------------------------------------------------------------------------------------


def test_an_operator_is_added_with_a_role_and_revoked_again() -> None:
    harness = ClusterHarness()
    assert (
        harness.submit(OPERATOR, harness.appointed(GRACE, OperatorRole.ANSWER))[0].kind
        == "appointed"
    )
    epoch_config = harness.begin_epoch()

    assert GRACE in epoch_config.operators
    assert not harness.state_machine.effective_policy.lets(GRACE, OperatorRole.RESPOND)
    assert harness.state_machine.effective_policy.lets(OPERATOR, OperatorRole.GOVERN)

    harness.submit(OPERATOR, KeyRevoked(harness.command(), GRACE))
    harness.submit(OPERATOR, KeyRevoked(harness.command(), OTHER_OPERATOR))
    assert set(harness.begin_epoch().operators) == {OPERATOR}


def test_a_process_that_acts_for_users_has_a_key_but_no_vote() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, harness.appointed(GRACE, None))
    epoch_config = harness.begin_epoch()

    assert GRACE in epoch_config.author_keys()
    assert GRACE not in epoch_config.operators


def test_a_plan_that_affects_hundreds_of_services_is_accepted_with_a_truncated_blast_radius() -> (
    None
):
    names = [ServiceName(f"service-{number}") for number in range(200)]
    wide = msgspec.structs.replace(
        MANIFEST,
        service=(*MANIFEST.service, *(ServiceSpec(name, "http", "1") for name in names)),
        call=(*MANIFEST.call, *(CallSpec(name, PAYMENTS) for name in names)),
    )
    restarted = restart()

    proposed = plan(restarted.actions, restarted.hypothesis, wide, restarted.not_after_ms)

    assert isinstance(proposed.blast_radius, TruncatedBlastRadius)
    assert len(proposed.reached) + proposed.reached_unnamed > 200
    assert proposed.reached[0] == PAYMENTS
    assert (
        plan_rejection_reason(proposed, wide)
        == operation_sizes.size_rejection_reason(proposed)
        == ""
    )
