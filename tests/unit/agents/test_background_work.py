"""Five agents judge releases and fixes by the progress of workers."""

import pytest
from msgspec.structs import replace

from engine.agents.diagnosis.scope import causes_of
from engine.agents.planning.verify.recovery_evidence import RETRY_MS
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.cause_status import CauseStatus
from engine.consensus.state_machine.fix_effect import FixEffect, fix_effect
from engine.core.lifecycle import UNEXPECTED_EXIT
from engine.core.types import ChangeVerdict
from engine.integrations.redis.checks import MEMORY
from engine.observe.changes.verdicts.ids import Reason
from engine.observe.checks.datastores.queues import STUCK_CONSUMER, UNCONSUMED
from engine.observe.checks.host.disks import FULL as DISK_FULL
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.work import WORKER_BLOCKED, WORKER_DISCONNECTED, WORKER_STALLED
from engine.observe.topology.health import Availability, WorkHealth, WorkKind
from tests.unit.agents.checked_site import FLEET, PROXY, REDIS, WEB, WIKI, WORKER
from tests.unit.agents.deployed_site import DeployedSite, breaks_one_page, state_of

LOG = WorkHealth(WORKER, WorkKind.WORKER, Availability.UP, service=WORKER)
QUEUE = WorkHealth(
    "mail", WorkKind.QUEUE, Availability.UP, service=REDIS, backlog=9, consumers=(WORKER,)
)
BROKER_ALARM = CHECKS["rabbitmq.alarm"]
FULL = ("ResponseError: OOM command not allowed", "memory-limit")


class Workers(DeployedSite):
    def __init__(self, row=LOG):
        super().__init__()
        self.row, self.errors[PROXY] = row, ("request failed", "")
        self.resume()
        self.run(2)
        self.errors = {}
        self.run(64, step_s=4)

    def execute(self):
        super().execute()
        self.fixed = {it.service for it in self.reverted}

    def resume(self):
        self.progress = lambda: (replace(self.row, succeeded_ms=self.now_ms),)

    def hold(self, **changes):
        rows = (replace(self.progress()[0], **changes),)
        self.progress = lambda: rows

    def stall(self, check=WORKER_STALLED):
        self.run(60, step_s=2)
        self.hold(state=Availability.DOWN)
        self.find(check, WORKER)

    def effect(self):
        self.run_until(lambda: self.incidents[0].status.is_closed, 200)
        return fix_effect(self.incidents[0], self.incidents[0].attempt, self.state_machine)


@pytest.mark.parametrize(
    ("row", "check"), [(LOG, WORKER_STALLED), (LOG, WORKER_BLOCKED), (QUEUE, STUCK_CONSUMER)]
)
def test_a_release_after_which_work_stops_is_reverted(row, check):
    site = Workers(row)
    change = site.deploy(service=WORKER)
    site.hold()
    site.stall(check)
    assert site.agreed(change).verdict is None
    site.execute()
    site.resume()
    assert site.agreed(change).reason == Reason.WORK_STOPPED
    assert site.effect() is FixEffect.HELPED


@pytest.mark.parametrize("offset_s", [-40, 30])
def test_a_stall_that_began_at_another_time_is_not_blamed_on_a_release(offset_s):
    site = Workers()
    if offset_s < 0:
        site.hold()
        site.run(-offset_s, step_s=2)
    change = site.deploy(service=WORKER)
    site.run(offset_s, step_s=2)
    site.hold()
    site.stall()
    site.run(20)
    assert site.agreed(change).verdict is not ChangeVerdict.UNHEALTHY


def test_the_release_of_an_idle_worker_is_healthy():
    site = Workers(QUEUE)
    change = site.deploy(service=WORKER)
    site.hold(backlog=0)
    site.run(70, step_s=2)
    assert (site.agreed(change).verdict, site.incidents) == (ChangeVerdict.HEALTHY, [])


@pytest.mark.parametrize("logs_errors", [True, False])
@pytest.mark.parametrize("resumes", [True, False])
def test_only_finished_work_verifies_a_fix(logs_errors, resumes):
    site = Workers()
    site.deploy(service=WORKER)
    site.hold()
    if logs_errors:
        site.errors[WORKER] = ("KeyError: <word>", "")
    else:
        site.stall()
    site.execute()
    site.hold(state=Availability.UNKNOWN)
    site.run(40)
    if resumes:
        site.resume()
    assert site.effect() is (FixEffect.HELPED if resumes else FixEffect.UNVERIFIED)


@pytest.mark.parametrize("logs_errors", [True, False])
def test_an_incident_stays_open_until_the_failed_jobs_can_have_been_retried(logs_errors):
    site, queue = Workers(), replace(QUEUE, backlog=0)

    def add_queue():
        worker = site.progress
        site.progress = lambda: (*worker(), queue)

    site.deploy(service=WORKER)
    site.hold()
    if logs_errors:
        site.errors[WORKER] = ("KeyError: <word>", "")
    else:
        site.stall()
    add_queue()
    site.execute()
    site.resume()
    add_queue()
    site.run(RETRY_MS // 1_000 - 5)
    assert not site.incidents[0].status.is_closed
    assert site.effect() is FixEffect.HELPED


@pytest.mark.parametrize("is_job", [True, False])
def test_an_unexpected_clean_exit_opens_an_incident_unless_the_service_is_a_job(is_job):
    specs = tuple(replace(it, job=is_job and it.name == WORKER) for it in FLEET.service)
    site = DeployedSite(fleet=replace(FLEET, service=specs))
    site.crash(WORKER, UNEXPECTED_EXIT)
    site.run(15)
    assert bool(site.incidents) is not is_job


@pytest.mark.parametrize("effect", ["log", "unmapped log", "crash", "queue", "worker", "other"])
def test_a_full_store_and_its_late_effects_are_one_incident(effect):
    site = Workers()
    site.find(MEMORY, REDIS)
    site.run(60, step_s=2)
    if effect == "queue":
        site.find(UNCONSUMED, REDIS)
    elif effect == "worker":
        site.find(STUCK_CONSUMER, WORKER)
    elif effect == "other":
        site.errors[WORKER] = ("Access denied", "credential-refused")
    else:
        site.errors[WIKI if effect == "unmapped log" else WORKER] = FULL
    if effect == "crash":
        site.run(1)
        site.errors = {}
        site.crash(WORKER)
    site.run(200, step_s=2)
    assert len(site.incidents) == 1 + (effect == "other")
    if effect == "crash":
        site.heal()
        site.run_until(lambda: [it for it in site.actions if it.service == WORKER], 90)


def test_a_later_leak_is_not_put_down_to_an_undo():
    site = DeployedSite()
    site.deploy(breaks_one_page)
    site.execute()
    undo = site.changes[-1]
    site.run(90, step_s=2)
    site.memory_kib = lambda age_s: 200_000 + round(2_000 * (age_s - 90))
    site.run(400, step_s=20)
    site.errors[WEB] = ("MemoryError", "memory-used-up")
    site.run(30, step_s=2)
    assert site.agreed(undo).verdict is ChangeVerdict.HEALTHY


def test_an_undo_covers_a_service_that_loaded_the_shared_link_much_earlier():
    site = Workers()
    site.deploy(service=WORKER)
    site.change(WEB, is_loaded=False)
    site.changes = [replace(it, name="/srv/current") for it in site.changes]
    site.run(200, step_s=4)
    site.load(WEB, breaks_one_page, "2")
    site.execute()
    assert [it.service for it in site.reverted] == [WEB, WORKER]


def test_a_worker_that_still_runs_an_undone_release_is_reverted_too():
    site = Workers()
    site.deploy(service=WORKER)
    site.run(4)
    site.change(WORKER, is_loaded=False, version="1", to=state_of(WORKER, 0))
    site.errors[WORKER] = ("KeyError: <word>", "")
    site.execute()
    assert [(it.expected, it.restored) for it in site.reverted] == [
        (state_of(WORKER, 1), state_of(WORKER, 0))
    ]


def test_a_release_of_more_services_than_a_plan_holds_is_undone_for_all():
    specs = tuple(replace(it, kind="http", stateful=False) for it in FLEET.service)
    site = DeployedSite(fleet=replace(FLEET, service=specs, call=FLEET.call[:1]))
    names = {it.name for it in specs} - {PROXY}
    for name in sorted(names):
        site.deploy(breaks_one_page, name)
    site.changes = [replace(it, name="/srv/current") for it in site.changes]
    site.execute()
    (left,) = names - {it.service for it in site.reverted}
    site.change(left, is_loaded=False, version="1", to=state_of(left, 0))
    site.execute()
    site.run(60, step_s=2)
    assert sorted(it.service for it in site.reverted) == sorted(names)
    assert site.incidents[0].closed_at > site.incidents[1].opened_at
    assert all(it.status is IncidentStatus.RECOVERED for it in site.incidents)


def test_an_incident_stays_open_while_its_worker_catches_up():
    site = Workers(QUEUE)
    site.deploy(service=WORKER)
    site.hold()
    site.stall(STUCK_CONSUMER)
    site.execute()
    site.resume()
    site.run(30)
    assert not site.incidents[0].status.is_closed
    assert site.effect() is FixEffect.HELPED


def test_a_stall_is_not_blamed_on_what_a_shared_store_logs_about_another_client():
    site = Workers()
    site.errors[REDIS] = ("permission denied for table customers", "permission-denied")
    site.find(WORKER_STALLED, WORKER)
    site.run(90, step_s=2)
    (incident,) = (it for it in site.incidents if it.subject == WORKER)
    assert REDIS not in causes_of(incident)


def test_a_worker_that_is_silent_since_its_brokers_restart_is_restarted_only_on_approval():
    site = Workers()
    site.stall(WORKER_DISCONNECTED)
    site.run(40)
    assert site.incidents[0].status is IncidentStatus.AWAITING_APPROVAL
    assert [it.service for it in site.actions] == [WORKER]


def test_a_worker_that_stalls_on_a_full_disk_joins_the_disks_incident():
    site = Workers()
    site.find(DISK_FULL, object=CheckedObject("mount", "/var/spool"))
    site.run(60, step_s=2)
    site.errors[WORKER] = ("No space left on device", "disk-full")
    site.find(WORKER_STALLED, WORKER)
    site.run(90, step_s=2)
    site.errors = {}
    site.findings.clear()
    site.run(20)
    assert len(site.incidents) == 1


def test_a_brokers_alarm_is_escalated_only_with_its_confirmed_cause():
    site = Workers()
    site.errors[REDIS] = ("disk resource limit alarm set", "disk-full")
    site.run(3)
    site.errors = {}
    site.find(BROKER_ALARM, REDIS)
    site.run_until(lambda: any(not it.status.is_automatic for it in site.incidents), 60)
    assert site.cause.status is CauseStatus.CONFIRMED
