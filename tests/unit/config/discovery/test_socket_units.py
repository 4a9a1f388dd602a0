import pytest

from engine.integrations.systemd.inventory import services


@pytest.mark.parametrize(
    ("unit", "socket", "count"),
    [("git@3-10.0.0.1:9418-10.0.0.2:50000", "git", 0), ("git@7", "git", 0), ("web@1", "web@1", 1)],
)
def test_the_unit_of_one_connection_is_no_service(unit, socket, count):
    shown = f"Id={unit}.service\nLoadState=loaded\nFragmentPath=/etc/a\nTriggeredBy={socket}.socket"
    assert len(services(shown)) == count
