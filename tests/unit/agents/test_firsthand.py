"""What only the relay tells moves nobody to act: whoever forges it would be believed by all."""

from engine.agents.firsthand import RELAYED_ONLY, firsthand, is_relayed_only
from engine.consensus.cluster.policy import Rules
from engine.consensus.state_machine import IncidentStatus
from engine.incidents.views.alarms import handed_over
from engine.telemetry.samples import (
    AlertSeen,
    HealthAnswer,
    HealthSeen,
    LinkSeen,
    LogSeen,
    Observation,
    Relayed,
)
from engine.telemetry.sliding_window import SlidingWindow
from tests.court import DETECTION, MANIFEST, PAYMENTS
from tests.shop_stream import Harm, ShopStream
from tests.unit.agents.test_backlogs import CALM, window_with
from tests.unit.agents.test_exception_surges import CATALOG
from tests.unit.agents.test_several_incidents import ActingSwarm


class ToldByRelay(ShopStream):
    """A shop whose calls and logs come through the relay alone; it is asked for its health."""

    def observe(self) -> list[Observation]:
        seen: list[Observation] = []
        for it in super().observe():
            if isinstance(it, LinkSeen):
                seen.append(Relayed(it.at_ms, it.caller, it.callee))
            if isinstance(it, LogSeen):
                seen.append(
                    LogSeen(it.at_ms, it.service, it.level, it.template, it.count, "", True)
                )
            elif isinstance(it, HealthSeen) and self.harm.get(it.service, Harm()).error_share:
                # Of the forged failures a health page knows nothing.
                seen.append(HealthSeen(it.at_ms, it.service, self.page))
            else:
                seen.append(it)
        return seen

    page = HealthAnswer.WELL


def swarm_of(stream: type[ShopStream], rules: Rules | None = None) -> ActingSwarm:
    swarm = ActingSwarm(rules) if rules is not None else ActingSwarm()
    swarm.stream = stream(seed=3, manifest=MANIFEST)
    swarm.live(60)
    return swarm


def test_a_relay_that_forges_errors_causes_no_action_and_people_are_told_why() -> None:
    swarm = swarm_of(ToldByRelay)
    swarm.stream.harm[PAYMENTS] = Harm(error_share=0.9)

    for _ in range(60):
        swarm.live(1)
        assert swarm.act() == []

    (incident,) = swarm.incidents
    assert incident.status is IncidentStatus.HANDED_OVER
    (alarm,) = handed_over(swarm.court.council, swarm.windows[DETECTION], swarm.stream.now_ms)
    assert alarm.why == RELAYED_ONLY


def test_the_same_errors_are_repaired_when_agents_see_a_sign_of_them_themselves() -> None:
    swarm = swarm_of(ToldByRelay)
    swarm.stream.page = HealthAnswer.UNWELL
    swarm.stream.harm[PAYMENTS] = Harm(error_share=0.9)

    assert swarm.until_acted(30) == [PAYMENTS]


def test_an_exit_is_firsthand_however_calls_are_told_of() -> None:
    swarm = swarm_of(ToldByRelay)
    swarm.stream.kill(PAYMENTS)

    assert swarm.until_acted(20) == [PAYMENTS]


def test_each_agent_says_whether_it_sees_a_service_suffer_by_itself() -> None:
    window, now_ms = SlidingWindow(MANIFEST, awaits_all=False), 1_000_000
    assert not firsthand(window, PAYMENTS, now_ms)

    window.add(AlertSeen(now_ms, PAYMENTS, "a", firing=True, relayed=True))
    assert not firsthand(window, PAYMENTS, now_ms)
    assert is_relayed_only(window, [PAYMENTS], now_ms)

    window.add(LogSeen(now_ms, PAYMENTS, "error", "disk is full", 1, relayed=True))
    assert is_relayed_only(window, [PAYMENTS], now_ms)

    window.add(LogSeen(now_ms, PAYMENTS, "error", "disk is full", 1))
    assert firsthand(window, PAYMENTS, now_ms)
    assert not is_relayed_only(window, [PAYMENTS], now_ms)


def test_an_alert_that_also_came_to_an_agent_itself_is_its_own() -> None:
    window, now_ms = SlidingWindow(MANIFEST, awaits_all=False), 1_000_000
    window.add(AlertSeen(now_ms, PAYMENTS, "a", firing=True, relayed=True))
    window.add(AlertSeen(now_ms, PAYMENTS, "a", firing=True))

    assert firsthand(window, PAYMENTS, now_ms)


def test_a_queue_that_grows_in_relayed_metrics_is_not_first_hand() -> None:
    lengths = [*CALM, *(4.0 * place for place in range(24))]
    window, now_ms = window_with(lengths), 15_000 * (len(lengths) - 1)
    window.add(HealthSeen(now_ms, CATALOG, HealthAnswer.WELL))
    assert firsthand(window, CATALOG, now_ms)

    window.add(Relayed(now_ms, "", ""))

    assert is_relayed_only(window, [CATALOG], now_ms)
