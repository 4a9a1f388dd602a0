"""Earned autonomy: first observe only, then ask for approval, then act automatically."""

import msgspec

from engine.consensus.cluster.catalogues import FIRST
from engine.consensus.cluster.policy import DRILL_RULES, Automation, Rules
from engine.consensus.cluster.trust import REQUIRED_SUCCESSES, missing_track_record
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.incident_history import newest_results
from engine.core.codec import encode
from engine.core.types import FleetReplaced, IncidentKey, IncidentOpened, Policy
from tests.court import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DETECTION,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    Court,
    restart,
)

OBSERVE = Rules(automation=Automation(Policy.OBSERVE, Policy.OBSERVE, Policy.OBSERVE))
EARNING = msgspec.structs.replace(MANIFEST, earns_trust=True)


def trusting(mode: Policy) -> bytes:
    """Return the encoded fleet with payments set to ``mode``."""
    services = tuple(
        msgspec.structs.replace(it, may={"*": mode} if it.name == PAYMENTS else {})
        for it in EARNING.service
    )
    return encode(msgspec.structs.replace(EARNING, service=services))


def earning(rules: Rules, mode: Policy | None = None) -> Court:
    """Return a ``Court`` whose fleet needs a track record before automatic actions."""
    court = Court(rules)
    fleet = encode(EARNING) if mode is None else trusting(mode)
    court.say(OPERATOR, FleetReplaced(court.command(), fleet))
    court.begin_epoch()
    return court


def observed() -> Court:
    court = earning(OBSERVE)
    court.open()
    court.propose(restart())
    court.accept(*AGENTS[:3])
    return court


def test_a_recovery_in_observe_mode_is_not_credited_to_the_swarm() -> None:
    court = observed()
    assert court.status() is IncidentStatus.OBSERVED
    assert not court.status().is_automatic

    court.recover()

    assert court.status() is IncidentStatus.UNAIDED
    assert not court.council.records


def test_format_1_still_escalates_in_observe_mode() -> None:
    court = Court(OBSERVE)
    court.genesis = msgspec.structs.replace(
        court.genesis, catalogue=FIRST.digest, manifest=MANIFEST.digest_in(1)
    )
    court.council = court.new_council()
    court.open()
    court.propose(restart())

    court.accept(*AGENTS[:2])
    happenings = court.assess(AGENTS[2])

    assert court.status() is IncidentStatus.HANDED_OVER
    assert happenings[-1].note == "the policy is set to observe"


def test_an_observed_incident_asks_for_approval_once_the_mode_allows_it() -> None:
    court = observed()
    court.say(OPERATOR, FleetReplaced(court.command(), trusting(Policy.ASK)))

    court.begin_epoch()
    assert (court.status(), court.attempt.number) == (IncidentStatus.OPEN, 2)
    court.propose(restart())
    court.accept(*AGENTS[:3])

    assert court.status() is IncidentStatus.AWAITING_APPROVAL


def test_trusting_another_service_changes_nothing_for_this_one() -> None:
    court = observed()
    other = encode(
        msgspec.structs.replace(
            EARNING,
            service=tuple(
                msgspec.structs.replace(it, may={} if it.name == PAYMENTS else {"*": Policy.ASK})
                for it in EARNING.service
            ),
        )
    )
    court.say(OPERATOR, FleetReplaced(court.command(), other))

    court.begin_epoch()

    assert court.status() is IncidentStatus.OBSERVED


def test_a_new_action_needs_approval_and_a_proven_one_runs_automatically() -> None:
    court = earning(DRILL_RULES)
    court.open()
    court.propose(restart())
    court.accept(*AGENTS[:3])
    assert court.status() is IncidentStatus.AWAITING_APPROVAL
    court.approve()
    court.certify()
    court.act()
    court.recover()
    assert court.status() is IncidentStatus.RECOVERED

    assert court.council.mode(restart()) is Policy.AUTO
    assert court.council.mode(restart("catalog")) is Policy.ASK


def test_without_earned_trust_the_configured_mode_applies_directly() -> None:
    court = Court()

    assert court.council.mode(restart()) is Policy.AUTO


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
    court = Court()
    court.run_to_acted(restart())
    court.recover()
    key = IncidentKey("shop/checkout#2")
    court.all_say((DETECTION, PREDICTION), IncidentOpened(key, (ANOMALY,)))

    assert CHECKOUT in court.council.incidents
    assert newest_results(court.council.memory, 3) == {"payments restart-service": (True,)}
