from engine.observe.host.values import error_from_json, error_to_json
from engine.observe.platforms.observed_state import StateUnavailableError


def test_a_recorded_error_keeps_the_stored_name_of_its_attribute():
    stored = error_to_json(StateUnavailableError("denied", "run it as root"))

    restored = error_from_json(stored, {"StateUnavailableError": StateUnavailableError})

    assert stored["attributes"]["mend"] == restored.fix == "run it as root"
