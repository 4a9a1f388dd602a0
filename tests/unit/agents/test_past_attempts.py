"""What earlier attempts teach: an action is spent only while the run that it left behind is there."""

import pytest
from msgspec.structs import replace

from engine.agents.past_attempts import did_not_hold, spent
from engine.agents.planner import Mind, Now
from engine.consensus.cluster.fleet_manifest import FleetStatus, ServiceStatus
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.runtime_parameters import Dial
from engine.core.types import (
    Acted,
    Adjust,
    Elapsed,
    Generation,
    Knob,
    Operation,
    OutcomeKind,
    ServiceName,
    Step,
    Worse,
)
from engine.telemetry.samples import StatusSeen
from engine.telemetry.sliding_window import SlidingWindow
from tests.court import DETECTION, MANIFEST, Court, plan_of, restart, roll_back, signer_of
from tests.shop_stream import Harm, ShopStream
from tests.unit.agents.test_planner import Memory

PAYMENTS = ServiceName("payments")
LEFT = Generation(pid=5000, started_ms=1_000, release="1.0.0")
NEXT = Generation(pid=6000, started_ms=2_000, release="1.0.0")


def acted_on(court: Court) -> None:
    """The plan was carried out and left ``LEFT`` behind."""
    court.say(ACTUATOR, Acted(court.certificate_name, 0, OutcomeKind.DONE, LEFT))


def restarted() -> Court:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify()
    acted_on(court)
    return court


def seeing(generation: Generation, *, alive: bool) -> SlidingWindow:
    window = SlidingWindow(MANIFEST)
    status = ServiceStatus(PAYMENTS, alive, generation)
    window.add(StatusSeen(3_000, FleetStatus((status,))))
    return window


@pytest.mark.parametrize(
    ("generation", "alive", "held"),
    [(LEFT, True, True), (LEFT, False, False), (NEXT, True, False)],
)
def test_an_action_held_while_the_run_it_left_behind_is_there(
    generation: Generation, *, alive: bool, held: bool
) -> None:
    attempt = restarted().attempt

    assert did_not_hold(attempt, seeing(generation, alive=alive)) is not held


def test_what_is_not_known_to_be_gone_held() -> None:
    assert not did_not_hold(restarted().attempt, SlidingWindow(MANIFEST))


@pytest.mark.parametrize(
    ("generation", "alive", "expected"),
    [
        (LEFT, True, {(PAYMENTS, "restart-service")}),
        (LEFT, False, set()),
        (NEXT, False, set()),
    ],
)
def test_a_restart_is_spent_until_its_run_has_gone_too(
    generation: Generation, *, alive: bool, expected: set[tuple[ServiceName, str]]
) -> None:
    court = restarted()
    court.worsen()

    assert len(court.incident.attempts) == 2
    assert spent(court.incident, seeing(generation, alive=alive)) == expected


def test_what_could_not_be_done_is_tried_once_more() -> None:
    court, found = Court(), []
    court.open()
    for pid in (1, 2, 3):
        court.decide(restart(pid=pid))
        court.certify()
        court.say(ACTUATOR, Acted(court.certificate_name, 0, OutcomeKind.NOT_DONE, None))
        found.append(spent(court.incident, seeing(LEFT, alive=False)))

    assert [bool(it) for it in found] == [False, True, True]


def test_a_mind_ends_an_attempt_whose_restart_did_not_hold_at_once() -> None:
    court = restarted()
    window = seeing(LEFT, alive=False)
    mind = Mind(DETECTION, signer_of(DETECTION), court.council, window, Memory())
    worse = Worse(court.incident.key, 1)

    # Until it was done, the new run was only starting.
    assert worse not in mind.step(Now(3_000, 3_000))
    gone = ServiceStatus(PAYMENTS, alive=False, generation=LEFT)
    window.add(StatusSeen(4_000, FleetStatus((gone,))))
    assert worse in mind.step(Now(4_100, 4_100))


def test_a_roll_back_whose_run_died_is_not_undone_into_the_bad_release() -> None:
    court = Court()
    court.open()
    court.decide(roll_back())
    court.certify()
    acted_on(court)
    window = seeing(LEFT, alive=False)
    mind = Mind(DETECTION, signer_of(DETECTION), court.council, window, Memory())

    said = mind.step(Now(2_900, 2_900))

    assert not any(isinstance(operation, Worse) for operation in said)


# --- requests that are turned away on purpose ---------------------------------------------------


class Shedding:
    """A flooded service that was told to turn most requests away for ten seconds."""

    def __init__(self) -> None:
        self.stream, self.window = ShopStream(seed=3), SlidingWindow(MANIFEST)
        self.stream.live(40, self.window)
        self.stream.harm["payments"] = Harm(error_share=0.5)
        self.stream.live(7, self.window)
        self.court = Court()
        self.court.open()
        self.mind = Mind(DETECTION, signer_of(DETECTION), self.court.council, self.window, Memory())
        self.mind.step(self.now)
        shed = Adjust(PAYMENTS, Knob.ADMITTED, "1000", "150", lapses_s=10)
        self.court.run_to_acted(plan_of(shed, service=PAYMENTS))
        self._admit("150", "1000")
        self.stream.harm["payments"] = Harm(error_share=0.85)
        self.mind.step(self.now)

    @property
    def now(self) -> Now:
        return Now(self.stream.now_ms, self.stream.now_ms)

    def _admit(self, now: str, other: str) -> None:
        status = self.stream.status[PAYMENTS]
        self.stream.status[PAYMENTS] = replace(status, dials=(Dial(Knob.ADMITTED, now, (other,)),))

    def let_in(self, harm: Harm) -> None:
        """Everybody is let in again, and it is as ``harm`` says."""
        self._admit("1000", "150")
        self.stream.harm["payments"] = harm

    def said_in(self, seconds: int) -> list[Operation]:
        """What the mind says of the repair meanwhile."""
        said: list[Operation] = []
        for _ in range(seconds):
            self.stream.live(1, self.window)
            said += [it for it in self.mind.step(self.now) if isinstance(it, Worse | Elapsed)]
        return said


@pytest.mark.parametrize("late_s", [0, 3])
def test_who_was_turned_away_on_purpose_does_not_speak_against_the_repair(late_s: int) -> None:
    shop = Shedding()
    shed = shop.said_in(10 + late_s)
    shop.let_in(Harm())

    assert shed + shop.said_in(15) == []


def test_it_is_worse_when_more_fails_once_everybody_is_let_in_again() -> None:
    shop = Shedding()
    shop.said_in(10)
    shop.let_in(Harm(error_share=0.95))

    assert shop.said_in(10) == [Worse(shop.court.incident.key, 1)]


def test_the_time_to_recover_begins_when_everybody_is_let_in_again() -> None:
    shop = Shedding()
    shop.said_in(10)
    shop.let_in(Harm(error_share=0.5))

    assert shop.said_in(28) == []
    assert shop.said_in(4) == [Elapsed(shop.court.incident.key, 1, Step.RECOVER)]
