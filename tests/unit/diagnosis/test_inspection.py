"""The causes that one inspection names, by the agents' decision."""

import json

from msgspec.structs import replace

from engine.agents.diagnosis.inspection import decide_inspection
from engine.agents.diagnosis.model import Strength
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.model import CheckedObject, CheckFinding, CheckReport, FindingSeverity
from engine.observe.topology.health import Availability
from engine.observe.topology.model import Connection, Route, Site, SystemMap
from engine.observe.topology.proxy.model import RouteKind
from engine.observe.walk.model import Cause, Step, StepResult, Walk
from engine.outputs.summary.inspection import cause_lines, causes_data

MAP = SystemMap(
    sites=tuple(
        Site(f"{it}.test", "proxy", routes=(Route("/", RouteKind.UPSTREAM, (), (it,)),))
        for it in ("shop", "wiki")
    ),
    connections=tuple(
        Connection(*it, ()) for it in (("proxy", "shop"), ("proxy", "wiki"), ("shop", "db"))
    ),
)


def finding(check, service="", kind="thing", name="", **more):
    fields = {"severity": FindingSeverity.CRITICAL, "summary": f"{check} holds.", **more}
    subject = CheckedObject(kind, name or service)
    return CheckFinding(check=check, object=subject, service=service, **fields)


def site_down(backend):
    return finding("site.down", backend, "site", f"{backend}.test", site=f"{backend}.test")


def walk(target, check, service, *steps, is_confirmed=True, **more):
    subject = CheckedObject("path", f"/srv/{service}")
    cause = Cause(is_confirmed, subject, f"{check} in {service}.", "", (service,), check=check)
    is_site, cause = "." in target, replace(cause, **more)
    return Walk(target, Availability.DOWN, f"{target} is down", steps, cause, is_site)


def decided(findings, walks=(), dead=()):
    names = ("proxy", "shop", "wiki", "db")
    services = [ServiceTarget(name=it, pids=() if it in dead else (7,)) for it in names]
    report = CheckReport(at_ms=1_000_000, findings=tuple(findings), system_map=MAP)
    return decide_inspection(report, walks, services)


def brief(causes):
    return [(it.id, it.service, it.explains) for it in causes]


DB_DOWN = finding("service.down", "db", "service")
NOT_RUNNING = Step("db is not running", StepResult.FAILED, "code 1", down_service="db")
NO_SPACE = Step("db logged", StepResult.FAILED, "“could not write: No space left on device”")
FULL_DISK = finding("disk.full", "", "mount", "/srv", next_command="du -x /srv")
FULL_WALK = walk("shop.test", "walk.file_system", "db", NOT_RUNNING, NO_SPACE)


def test_a_full_disk_that_has_stopped_the_database_of_a_site_is_the_only_cause():
    # The dead database has no file open, so the disk's finding does not name it.
    (cause,) = decided([FULL_DISK, site_down("shop"), DB_DOWN], [FULL_WALK], dead=["db"])
    assert (cause.id, cause.object, cause.service) == ("disk.full", FULL_DISK.object, "db")
    assert (cause.strength, cause.explains) == (Strength.CONFIRMED, ("shop.test", "db"))
    assert (cause.fix.command, cause.fix.restart_helps) == ("du -x /srv", False)


def test_a_full_disk_that_names_its_database_leads_the_error_that_the_walk_suspects():
    logged = walk("shop.test", "walk.logged_error", "db", is_confirmed=False)
    (cause,) = decided([replace(FULL_DISK, service="db"), site_down("shop")], [logged])
    assert (cause.id, cause.strength) == ("disk.full", Strength.CONFIRMED)


def test_two_unrelated_faults_have_a_cause_each():
    walks = [walk("shop.test", "walk.killed", "db", NOT_RUNNING)]
    walks += [walk("wiki.test", "walk.permission", "wiki")]
    assert brief(decided([site_down("shop"), site_down("wiki"), DB_DOWN], walks, ["db"])) == [
        ("walk.killed", "db", ("shop.test", "db")),
        ("walk.permission", "wiki", ("wiki.test",)),
    ]


def test_two_sites_with_one_cause_list_it_once():
    walks = [walk(f"{it}.test", "walk.permission", "proxy") for it in ("shop", "wiki")]
    assert brief(decided([site_down("shop"), site_down("wiki")], walks)) == [
        ("walk.permission", "proxy", ("shop.test", "wiki.test"))
    ]


def test_a_finding_of_unknown_age_does_not_replace_a_reproduced_cause():
    findings = [finding("database.keys", "db"), site_down("shop")]
    for check in ("walk.killed", "walk.missing_path"):
        causes = decided(findings, [walk("shop.test", check, "shop")])
        assert brief(causes) == [(check, "shop", ("shop.test",)), ("database.keys", "db", ())]
        assert causes[0].strength is Strength.CONFIRMED


def test_the_dependency_of_another_site_explains_nothing():
    assert brief(decided([finding("database.blocked", "db"), site_down("wiki")])) == [
        ("database.blocked", "db", ())
    ]


def test_an_effect_is_not_listed_beside_its_cause():
    findings = [
        finding("datastore.connections", "db", name="pool"),
        finding("database.blocked", "db"),
    ]
    assert brief(decided([*findings, site_down("shop")])) == [
        ("database.blocked", "db", ("shop.test",))
    ]


def test_symptoms_and_warnings_have_no_cause():
    warning = replace(FULL_DISK, severity=FindingSeverity.WARNING)
    assert decided([site_down("shop"), DB_DOWN, warning], dead=["db"]) == ()


def test_a_failure_that_only_a_walk_has_shown_has_its_cause():
    symptom = finding("site.down", "", "site", "shop.test")
    ownerless = walk("shop.test", "walk.suspended", "other", services=())
    assert brief(decided([symptom], [ownerless])) == [("walk.suspended", "proxy", ("shop.test",))]


def test_the_first_lines_state_one_cause_and_the_walk_states_none():
    causes = decided([FULL_DISK, site_down("shop"), DB_DOWN], [FULL_WALK], dead=["db"])
    assert list(cause_lines(causes, [FULL_WALK])) == [
        "Cause (confirmed): disk.full holds.",
        "Affected: shop.test, db",
        "Fix: free space on the disk, or enlarge it",
        "Next: du -x /srv",
        "",
        "shop.test is down",
        "  ✗ db is not running: code 1",
        f"  ✗ db logged: {NO_SPACE.detail}",
        "",
    ]


def test_a_repair_on_another_node_is_in_the_text_and_in_the_json():
    stopped = walk(
        "shop", "walk.stopped", "far", node="db1", next_command="start far", is_repair=True
    )
    causes = decided([finding("service.down", "shop", "service")], [stopped])
    assert "Next (on db1): start far" in cause_lines(causes, [])
    (data,) = json.loads(json.dumps(causes_data(causes)))
    assert (data["id"], data["strength"], data["node"]) == ("walk.stopped", "confirmed", "db1")
    assert data["fix"] == {
        "advice": "",
        "command": "start far",
        "is_repair": True,
        "restart_helps": True,
    }


def test_the_confirmed_fault_of_a_store_outside_the_map_comes_before_a_guess():
    walks = [walk("wiki.test", "walk.logged_error", "wiki", is_confirmed=False)]
    walks += [walk("db", "walk.killed", "db", NOT_RUNNING)]
    report = CheckReport(at_ms=1_000_000, findings=(site_down("wiki"), DB_DOWN), system_map=MAP)

    def order(kind):
        services = [ServiceTarget(name="wiki", pids=(7,)), ServiceTarget(name="db", kind=kind)]
        return [it.service for it in decide_inspection(report, walks, services)]

    assert (order("datastore"), order("http")) == (["db", "wiki"], ["wiki", "db"])
