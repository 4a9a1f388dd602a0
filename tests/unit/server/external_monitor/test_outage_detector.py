"""When the external monitor reports an outage."""

import random
from bisect import bisect_right

import pytest

from tests.unit.server.external_monitor.world import URL, At, World, always, but, never


def test_nothing_is_reported_while_all_is_healthy() -> None:
    world = World()

    world.play(3_600)

    assert world.outages == []
    assert world.site_probes <= 5 * 60
    assert world.connectivity_checks == 0


def test_a_site_that_is_down_only_for_customers_is_reported() -> None:
    world = World()

    world.play(600, site=but(100, 400))

    assert world.outage_reports == [(True, False), (False, False)]
    (began, outage), (ended, last) = world.outages
    assert 130 <= began <= 155
    assert outage.why == "no"
    assert 430 <= ended <= 460
    assert last.ended_ms - last.since_ms == pytest.approx(300_000, abs=20_000)


def test_a_site_failure_that_the_swarm_reports_is_left_to_the_swarm() -> None:
    world = World()

    world.play(600, site=but(100, 400), notifying=lambda it: 112 <= it < 420, status=503)

    assert world.outages == []


def test_a_site_failure_is_reported_if_it_is_unknown_whether_the_swarm_notifies() -> None:
    world = World()

    world.play(300, site=but(100, 300), notifying=lambda _: None)

    assert world.outage_reports == [(True, False)]
    assert world.outages[0][1].is_swarm_notifying is None


def test_a_site_that_still_fails_after_the_swarm_stops_reporting_it_is_reported() -> None:
    world = World()

    world.play(600, site=but(100, 600), notifying=lambda it: 112 <= it < 300)

    assert world.outage_reports == [(True, False)]
    assert 328 <= world.outages[0][0] <= 335


def test_whole_site_that_is_gone_is_one_outage() -> None:
    world = World()

    world.play(900, site=but(100, 500), swarm=but(100, 500))

    assert world.outage_reports[0] == (True, True)
    assert world.outage_reports[-1] == (False, False)
    assert {it.number for _, it in world.outages} == {1}
    assert world.outages[0][0] <= 160
    assert world.connectivity_checks <= 10


def test_a_lost_swarm_is_reported_after_a_minute_although_the_site_is_healthy() -> None:
    world = World()

    world.play(600, swarm=but(100, 400))

    assert world.outage_reports == [(False, True), (False, False)]
    assert 155 <= world.outages[0][0] <= 180


def test_a_site_that_fails_after_its_swarm_is_part_of_the_same_outage() -> None:
    world = World()

    world.play(900, site=but(300, 500), swarm=but(100, 700))

    assert world.outage_reports == [(False, True), (True, True), (False, True), (False, False)]
    assert world.outages[-1][1].number == 1


@pytest.mark.parametrize("seconds", [20, 40, 70, 300, 1_200])
def test_a_monitor_without_connectivity_reports_nothing(seconds: int) -> None:
    world = World()

    world.play(seconds + 400, network=but(100, 100 + seconds))

    assert world.outages == []
    assert all(it.green for it in world.operations)


def test_a_reconnected_monitor_reports_a_site_that_is_still_down() -> None:
    world = World()

    world.play(600, site=but(150, 600), swarm=but(150, 600), network=but(100, 300))

    assert world.outage_reports == [(True, True)]
    assert 325 <= world.outages[0][0] <= 370


def test_a_deployment_of_twenty_seconds_is_not_an_outage() -> None:
    world = World()

    world.play(600, site=but(100, 120), swarm=but(100, 140))

    assert world.outages == []


def test_a_site_that_never_responded_is_not_reported() -> None:
    world = World(knows_site=False)

    world.play(600, site=never)

    assert world.outages == []
    assert world.operations == []


def test_a_flapping_site_is_one_outage() -> None:
    world = World()

    world.play(900, site=lambda it: it < 100 or it > 600 or it % 40 >= 35)

    assert world.outage_reports == [(True, False), (False, False)]


def test_an_outage_continues_after_a_restart_until_the_site_is_seen_healthy() -> None:
    world = World()
    world.play(300, site=but(100, 300))

    world.restart()
    world.play(100, site=never)
    world.restart()
    world.play(20)
    reports = list(world.outage_reports)
    world.play(100)

    assert reports == [(True, False)]
    assert world.outage_reports == [(True, False), (False, False)]
    assert world.outages[-1][1].number == 1


def test_a_suspended_monitor_assumes_nothing_about_the_gap() -> None:
    world = World()
    world.play(100)

    world.now_ms += 600_000
    world.play(100)

    assert world.outages == []


def test_the_site_status_is_logged_on_change_and_every_hour() -> None:
    world = World()

    world.play(8_000, site=but(100, 300))

    assert [it.green for it in world.operations] == [True, False, True, True, True]
    counters = [it.counter for it in world.operations]
    assert counters == sorted(set(counters))
    assert world.operations[1].held_ms >= 30_000
    assert {it.subject for it in world.operations} == {"checkout"}


def spells(random_: random.Random, last: int) -> At:
    """Return a schedule that alternates between healthy and unhealthy for seconds or minutes."""
    edges, at = [0], 0
    while at < last:
        at += random_.choice([5, 15, 30, 45, 90, 300, 600])
        edges.append(at)
    return lambda second: bisect_right(edges, second) % 2 == 1


@pytest.mark.parametrize("seed", range(40))
def test_under_any_failures_only_real_outages_are_reported_and_all_end(seed: int) -> None:
    random_, world = random.Random(seed), World()
    site, swarm, network = (
        spells(random_, 3_000) if random_.random() < 0.8 else always for _ in range(3)
    )

    world.play(3_000, site, swarm, network)
    flagged = list(world.outages)
    world.play(300)

    before = (False, False)
    for second, outage in flagged:
        lately = range(second - 25, second + 1)
        if outage.site and not before[0]:
            assert not all(map(site, lately)), f"the site was there at {second}"
        if outage.swarm and not before[1]:
            assert not all(map(swarm, lately)), f"the swarm was there at {second}"
        before = (outage.site, outage.swarm)
    assert world.memory.outage is None or world.memory.outage.is_over
    states, now, missed = dict(flagged), (False, False), [0, 0]
    for second in range(3_000):
        outage = states.get(second)
        now = (outage.site, outage.swarm) if outage is not None else now
        for which, it in enumerate((site, swarm)):
            is_missed = network(second) and not it(second)
            missed[which] = missed[which] + 1 if is_missed else 0
            assert now[which] or missed[which] < 150, f"nobody was told by {second}"
    assert URL not in str(world.outages)
