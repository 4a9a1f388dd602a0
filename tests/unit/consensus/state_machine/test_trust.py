"""Earned autonomy: first observe only, then ask for approval, then act automatically."""

import msgspec

from engine.consensus.cluster.catalogues import FIRST
from engine.consensus.cluster.policy import DRILL_RULES, Automation, Rules
from engine.consensus.cluster.trust import REQUIRED_SUCCESSES, missing_track_record
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.incident_history import newest_results
from engine.core.codec import encode
from engine.core.types import FleetReplaced, IncidentKey, IncidentOpened, Policy
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DETECTION,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    ClusterHarness,
    restart,
)

OBSERVE = Rules(automation=Automation(Policy.OBSERVE, Policy.OBSERVE, Policy.OBSERVE))
EARNING = msgspec.structs.replace(MANIFEST, earns_trust=True)


def trusting(mode: Policy) -> bytes:
    """Return the encoded fleet with payments set to ``mode``."""
    services = tuple(
        msgspec.structs.replace(it, modes={"*": mode} if it.name == PAYMENTS else {})
        for it in EARNING.service
    )
    return encode(msgspec.structs.replace(EARNING, service=services))


def earning(rules: Rules, mode: Policy | None = None) -> ClusterHarness:
    """Return a ``ClusterHarness`` whose fleet needs a track record before automatic actions."""
    harness = ClusterHarness(rules)
    fleet = encode(EARNING) if mode is None else trusting(mode)
    harness.submit(OPERATOR, FleetReplaced(harness.command(), fleet))
    harness.begin_epoch()
    return harness


def observed() -> ClusterHarness:
    harness = earning(OBSERVE)
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    return harness


def test_a_recovery_in_observe_mode_is_not_credited_to_the_swarm() -> None:
    harness = observed()
    assert harness.status() is IncidentStatus.OBSERVED
    assert not harness.status().is_automatic

    harness.recover()

    assert harness.status() is IncidentStatus.UNAIDED
    assert not harness.state_machine.records


def test_format_1_still_escalates_in_observe_mode() -> None:
    harness = ClusterHarness(OBSERVE)
    harness.genesis = msgspec.structs.replace(
        harness.genesis, catalogue=FIRST.digest, manifest=MANIFEST.digest_in(1)
    )
    harness.state_machine = harness.new_state_machine()
    harness.open()
    harness.propose(restart())

    harness.accept(*AGENTS[:2])
    events = harness.assess(AGENTS[2])

    assert harness.status() is IncidentStatus.ESCALATED
    assert events[-1].note == "the policy is set to observe"


def test_an_observed_incident_asks_for_approval_once_the_mode_allows_it() -> None:
    harness = observed()
    harness.submit(OPERATOR, FleetReplaced(harness.command(), trusting(Policy.ASK)))

    harness.begin_epoch()
    assert (harness.status(), harness.attempt.number) == (IncidentStatus.OPEN, 2)
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    assert harness.status() is IncidentStatus.AWAITING_APPROVAL


def test_trusting_another_service_changes_nothing_for_this_one() -> None:
    harness = observed()
    other = encode(
        msgspec.structs.replace(
            EARNING,
            service=tuple(
                msgspec.structs.replace(it, modes={} if it.name == PAYMENTS else {"*": Policy.ASK})
                for it in EARNING.service
            ),
        )
    )
    harness.submit(OPERATOR, FleetReplaced(harness.command(), other))

    harness.begin_epoch()

    assert harness.status() is IncidentStatus.OBSERVED


def test_a_new_action_needs_approval_and_a_proven_one_runs_automatically() -> None:
    harness = earning(DRILL_RULES)
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    assert harness.status() is IncidentStatus.AWAITING_APPROVAL
    harness.approve()
    harness.certify()
    harness.act()
    harness.recover()
    assert harness.status() is IncidentStatus.RECOVERED
    harness.end_probation()

    assert harness.state_machine.mode(restart()) is Policy.AUTO
    assert harness.state_machine.mode(restart("catalog")) is Policy.ASK


def test_recovery_reports_from_the_wait_for_approval_do_not_take_the_credit() -> None:
    harness = earning(DRILL_RULES)
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    harness.recover(*AGENTS[:2])
    harness.approve()
    harness.certify()
    harness.act()
    harness.recover()

    assert harness.state_machine.memory[-1].repairs == ((PAYMENTS, "restart-service", True),)


def test_without_earned_trust_the_configured_mode_applies_directly() -> None:
    harness = ClusterHarness()

    assert harness.state_machine.mode(restart()) is Policy.AUTO


def test_trust_needs_the_configured_number_of_successful_repairs_in_a_row() -> None:
    name = "restart-service"
    key = f"{PAYMENTS} {name}"

    assert "yet, and 3 successes in a row are required" in missing_track_record({}, PAYMENTS, name)
    assert "worked once" in missing_track_record({key: (True,)}, PAYMENTS, name)
    assert "2 of the last 3" in missing_track_record({key: (False, True, True)}, PAYMENTS, "*")
    assert not missing_track_record({key: (True,) * REQUIRED_SUCCESSES}, PAYMENTS, "*")
    assert missing_track_record({key: (True,) * REQUIRED_SUCCESSES}, PAYMENTS, "roll-back")
    assert missing_track_record(
        {key: (True,) * REQUIRED_SUCCESSES, f"{PAYMENTS} roll-back": (True,)}, PAYMENTS, "*"
    )


def test_the_newest_results_come_from_the_state_machines_history() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.recover()
    key = IncidentKey("shop/checkout#2")
    harness.submit_from_all((DETECTION, PREDICTION), IncidentOpened(key, (ANOMALY,)))

    assert CHECKOUT in harness.state_machine.incidents
    assert newest_results(harness.state_machine.memory, 3) == {"payments restart-service": (True,)}
