"""Units become services by their origin and behaviour."""

import pytest

from engine.integrations.systemd import selection
from engine.integrations.systemd.binding import Systemd
from engine.integrations.systemd.inventory import select_units
from engine.integrations.systemd.packages import package_of
from engine.integrations.systemd.selection import Package, UnitFacts
from engine.observe.platforms.discovered import SocketUse

TCP, NONE = SocketUse(ports=(25,)), SocketUse()
APP, TOOL = Package("a", "mail", "optional"), Package("t", "admin", "optional")


def select(name, sockets, package, more):
    shown = f"Id={name}.service\nLoadState=loaded\nFragmentPath=/lib/systemd/system/a\n{more}"
    return select_units(shown, lambda _: UnitFacts(pids=(7, 8), sockets=sockets, package=package))


@pytest.mark.parametrize(
    ("name", "sockets", "package", "more"),
    [
        ("postfix@-", TCP, APP, ""),
        ("uwsgi", SocketUse(paths=("/run/a",)), APP, "SourcePath=/etc/init.d/uwsgi"),
        ("worker", SocketUse(calls_store=True), APP, ""),
        ("fcgiwrap", NONE, APP, "TriggeredBy=fcgiwrap.socket"),
        ("digest", NONE, APP, "Type=oneshot\nTriggeredBy=digest.timer"),
        ("broken", NONE, APP, "ActiveState=failed\nUnitFileState=enabled"),
        ("docker-registry", TCP, TOOL, ""),
        ("cronicle", NONE, Package(), ""),
        ("incident-commander-wiki", TCP, None, ""),
    ],
)
def test_an_application_is_a_service(name, sockets, package, more):
    services, omissions = select(name, sockets, package, more)
    assert ([it.pids for it in services], omissions) == ([(7, 8)], ())


@pytest.mark.parametrize(
    ("name", "sockets", "package", "more", "reason"),
    [
        ("ssh", TCP, APP, "", selection.OPERATING_SYSTEM),
        ("resolver", TCP, None, "DefaultDependencies=no", selection.OPERATING_SYSTEM),
        ("runtime", TCP, APP, "Delegate=yes", selection.OPERATING_SYSTEM),
        ("apt-daily", NONE, TOOL, "TriggeredBy=a.timer", selection.OPERATING_SYSTEM),
        ("makecache", NONE, None, "TriggeredBy=a.timer", selection.PACKAGED_JOB),
        ("ban", SocketUse(has_control_socket=True), APP, "", selection.CONTROL_ONLY),
        ("any", TCP, Package(), "Description=Incident Commander: engine", selection.PRODUCT),
        ("run-u12", TCP, Package(), "UnitFileState=transient", selection.TEMPORARY),
    ],
)
def test_plumbing_is_omitted_with_a_reason(name, sockets, package, more, reason):
    services, omissions = select(name, sockets, package, more)
    assert (services, [it.reason for it in omissions]) == ((), [reason])


def test_a_units_package_comes_from_dpkgs_files(tmp_path):
    (tmp_path / "info").mkdir()
    (tmp_path / "info/t:amd64.list").write_text("/.\n/lib/systemd/system/t.service\n")
    (tmp_path / "status").write_text("Package: t\nPriority: optional\nSection: universe/admin\n")
    assert package_of("/usr/lib/systemd/system/t.service", str(tmp_path)) == TOOL
    assert package_of("/lib/systemd/system/own.service", str(tmp_path)) == Package()


def test_a_unit_without_an_owner_keeps_its_stored_identity():
    stored = '{"type":"systemd","unit":"a","user":false,"release_link":""}'
    assert Systemd(unit="a").identity == stored
