"""Processes without a shared clock probe in rotation: rarely while healthy, but soon after a failure."""

from random import Random

import pytest

from engine.observe.telemetry.probe_schedule import FOLLOW_UPS, REQUEST_TIMEOUT_MS, address_of
from engine.observe.telemetry.samples import HealthCheckResult
from tests.unit.telemetry.virtual_visits import PAGE, Site, Swarm, healthy_site

HEALTHY, UNWELL, REFUSED, SILENT = (
    HealthCheckResult.HEALTHY,
    HealthCheckResult.UNWELL,
    HealthCheckResult.REFUSED,
    HealthCheckResult.SILENT,
)
NEVER = 1 << 40
BEFORE_S = 40
"""Warm-up time in which every agent gets a response."""
SEEDS = range(6)


def breaks(
    seed: int, answer: HealthCheckResult, after_ms: int, for_ms: int = NEVER
) -> tuple[Site, int]:
    """Return a site that fails from some moment on, and that moment."""
    since_ms = 1_000 * BEFORE_S + Random(seed).randrange(30_000)

    def site(at_ms: int, index: int) -> tuple[HealthCheckResult, int]:
        is_unhealthy = since_ms <= at_ms < since_ms + for_ms
        return (answer, after_ms) if is_unhealthy else healthy_site(at_ms, index)

    return site, since_ms


@pytest.mark.parametrize("questions", [1, 2, 5])
def test_an_address_is_probed_at_most_twelve_times_a_minute_in_total(questions: int) -> None:
    urls = [f"{PAGE}{it}" for it in range(questions)]
    swarm = Swarm(1, questions=urls).run(30 + 60 * questions)

    assert swarm.max_per_minute(30_000) <= 12
    assert swarm.max_open <= 3
    assert swarm.claims == 0
    each = {(index, url) for _, index, url in swarm.probes if index < 5}
    assert len(each) == 5 * questions, "each agent asks each question itself"


@pytest.mark.parametrize("questions", [1, 2, 3, 5])
def test_a_display_only_process_probes_every_url(questions: int) -> None:
    urls = [PAGE, *(f"{PAGE}{it}" for it in range(1, questions))]
    swarm = Swarm(1, questions=urls).run(30 + 150 * questions)

    assert {url for at, index, url in swarm.probes if index == 5 and at > 30_000} == set(urls)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(("questions", "deadline_s"), [(1, 13), (2, 25)])
def test_a_display_only_process_probes_soon_once_user_impact_is_suspected(
    questions: int, deadline_s: int, seed: int
) -> None:
    site, _ = breaks(seed, UNWELL, 60)
    urls = [PAGE, *(f"{PAGE}{it}" for it in range(1, questions))]
    swarm = Swarm(seed, site, urls).run(BEFORE_S + 90)

    (since_ms,) = swarm.incidents
    probed_ms = [
        at for at, index, url in swarm.probes if (index, url) == (5, PAGE) and at > since_ms
    ]
    assert probed_ms[0] - since_ms <= 1_000 * deadline_s


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(
    ("answer", "after_ms", "deadline_s"), [(UNWELL, 60, 11), (REFUSED, 1, 11), (SILENT, NEVER, 18)]
)
def test_two_agents_quickly_detect_that_every_probe_fails(
    answer: HealthCheckResult, after_ms: int, deadline_s: int, seed: int
) -> None:
    site, since_ms = breaks(seed, answer, after_ms)
    swarm = Swarm(seed, site).run(BEFORE_S + 90)

    assert swarm.incidents[0] - since_ms <= 1_000 * deadline_s
    assert swarm.max_open <= 6
    assert swarm.max_per_minute() <= 36
    assert swarm.over == []


@pytest.mark.parametrize("seed", SEEDS)
def test_a_hang_opens_an_incident_one_check_after_the_kernel_shows_its_queue(seed: int) -> None:
    site, since_ms = breaks(seed, SILENT, NEVER)
    swarm = Swarm(seed, site)
    swarm.has_queue = lambda at_ms: at_ms >= since_ms + 2_000

    swarm.run(BEFORE_S + 60)

    assert REQUEST_TIMEOUT_MS <= swarm.incidents[0] - since_ms <= 9_500
    assert swarm.max_open <= 6


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(("after_ms", "period_ms"), [(60, 4_000), (2_500, 4_000), (60, NEVER)])
def test_a_queue_on_a_working_site_adds_few_probes_and_no_claim(
    after_ms: int, period_ms: int, seed: int
) -> None:
    swarm = Swarm(seed, lambda _at_ms, _index: (HEALTHY, after_ms))
    swarm.has_queue = lambda at_ms: at_ms % period_ms < period_ms // 2

    swarm.run(150)

    assert swarm.claims == 0
    assert swarm.max_per_minute(30_000) <= 12 + 4 * (period_ms < NEVER)


@pytest.mark.parametrize("seed", SEEDS)
def test_an_outage_is_also_detected_while_an_agent_is_down(seed: int) -> None:
    site, since_ms = breaks(seed, SILENT, NEVER)
    swarm = Swarm(seed, site).run(BEFORE_S)
    swarm.processes[seed].is_down = True

    swarm.run(60)

    assert swarm.incidents[0] - since_ms <= 25_000
    assert swarm.max_open <= 6


@pytest.mark.parametrize("seed", SEEDS)
def test_a_restarted_agent_does_not_flood_the_site(seed: int) -> None:
    swarm = Swarm(seed).run(BEFORE_S)
    swarm.processes[seed] = swarm.process(seed)

    swarm.run(70)

    assert swarm.max_per_minute(30_000) <= 13


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(
    ("answer", "after_ms", "for_ms"),
    [
        pytest.param(HEALTHY, 8_000, 1_000, id="one slow page"),
        pytest.param(HEALTHY, 2_500, NEVER, id="a slow site"),
        pytest.param(REFUSED, 1, 2_500, id="a restart"),
    ],
)
def test_transient_failures_or_mere_slowness_cause_no_claim(
    answer: HealthCheckResult, after_ms: int, for_ms: int, seed: int
) -> None:
    site, _ = breaks(seed, answer, after_ms, for_ms)
    swarm = Swarm(seed, site).run(BEFORE_S + 60)

    assert swarm.claims == 0
    assert swarm.max_per_minute(30_000) <= 14 + FOLLOW_UPS


@pytest.mark.parametrize("seed", SEEDS)
def test_a_stall_of_one_agent_is_no_incident(seed: int) -> None:
    def site(at_ms: int, index: int) -> tuple[HealthCheckResult, int]:
        is_cut_off = index == seed and at_ms >= 1_000 * BEFORE_S
        return (SILENT, NEVER) if is_cut_off else healthy_site(at_ms, index)

    assert Swarm(seed, site).run(BEFORE_S + 80).incidents == []


@pytest.mark.parametrize("seed", SEEDS)
def test_a_machine_stall_does_not_count_as_a_timeout(seed: int) -> None:
    """Responses to earlier requests arrive when the machine resumes."""
    stops_ms, goes_on_ms = 1_000 * BEFORE_S + 300 * seed, 1_000 * BEFORE_S + 12_000

    def site(at_ms: int, _index: int) -> tuple[HealthCheckResult, int]:
        is_late = stops_ms - 4_000 <= at_ms < stops_ms
        return HEALTHY, goes_on_ms + 200 - at_ms if is_late else 60

    swarm = Swarm(seed, site).run(stops_ms / 1_000)
    for process in swarm.processes:
        process.sleeps_to_ms = goes_on_ms

    assert swarm.run(60).claims == 0


@pytest.mark.parametrize("seed", SEEDS)
def test_an_incident_ends_once_agents_have_had_a_successful_probe(seed: int) -> None:
    site, since_ms = breaks(seed, UNWELL, 60, 40_000)
    swarm = Swarm(seed, site).run(BEFORE_S + 110)

    assert len(swarm.incidents) == 1
    (over_ms,) = swarm.over
    assert 0 < over_ms - since_ms - 40_000 <= 15_000


def test_an_address_is_a_host_and_a_port() -> None:
    same = ("http://localhost/a?b", "tcp://127.0.0.1:80", "http://127.0.0.1:80/")

    assert {address_of(it) for it in same} == {"127.0.0.1:80"}
    assert address_of("https://shop.example.com/") == "shop.example.com:443"


def test_each_agent_probes_every_url_within_seconds_of_its_start() -> None:
    urls = [f"{PAGE}{it}" for it in range(3)]
    swarm = Swarm(1, questions=urls).run(5)

    assert len({(index, url) for _, index, url in swarm.probes if index < 5}) == 5 * len(urls)
