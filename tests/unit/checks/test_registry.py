from engine.observe.checks.registry import CHECKS, GROUPS
from engine.observe.telemetry.known_causes import CAUSES
from tests.hygiene.checks_reference import PAGE, page


def test_each_check_has_its_own_id_and_refers_only_to_known_checks_and_causes():
    assert len(CHECKS) == sum(map(len, GROUPS.values()))
    assert {other for it in CHECKS.values() for other in it.follows} <= CHECKS.keys()
    assert {it.cause for it in CHECKS.values() if it.cause} <= CAUSES.keys()


def test_the_reference_page_is_current():
    assert PAGE.read_text() == page(), "Run python -m tests.hygiene.checks_reference"
