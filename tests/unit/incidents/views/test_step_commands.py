"""What an approver is shown for each kind of action: the command, or the files that change."""

import json
from typing import get_args

import pytest
from msgspec.structs import replace

from engine.core.types import (
    ChangeKind,
    EndSession,
    FlushCache,
    GenericAction,
    ObjectRef,
    RedeployRelease,
    ReloadService,
    RenewCertificate,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    SetParameter,
    StopQuery,
)
from engine.integrations.docker.binding import Compose
from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.systemd.binding import Systemd
from engine.observe.changes.observer import Part, PartsReading
from engine.observe.changes.tracker import ChangeTracker
from engine.observe.checks.fix_readings import CertificateFix, CertificateSource
from engine.observe.checks.host.cleanup import Category, ListedFile, Listing
from engine.remediation.user_actions import BindingsWithActions, UserAction
from engine.reports.incidents.views.step_commands import (
    certificate_command,
    cleanup_command,
    session_command,
    step_command,
)
from engine.reports.incidents.views.undo_commands import describe_undo
from tests.cluster_harness import PAYMENTS, PROCESS_INSTANCE
from tests.guarded_examples import EXAMPLES, FREE_DISK, REVERT, RUN_COMMAND
from tests.unit.agents.checked_site import DB
from tests.unit.agents.test_database_fixes import HOLDER, WAITERS, DatabaseSite

FLAG = UserAction("flag-off", ("flag", "off"), alert="Slow", undo=("flag", "on"))
UNIT, COMPOSE = Systemd("web.service"), Compose("shop", "web", max_replicas=3)
RESTART = "systemctl reset-failed web.service; systemctl restart web.service"
ACTIONS = {
    type(it): it
    for it in (
        *EXAMPLES,
        replace(RUN_COMMAND, binding=FLAG.trigger.binding),
        RestartService(DB, PROCESS_INSTANCE),
        RollBack(DB, PROCESS_INSTANCE, "v1"),
        RedeployRelease(DB, "v2"),
        SetParameter(DB, RuntimeParameterKind.REPLICAS, "1", "2"),
        EndSession(DB, "7", 1),
        FlushCache(DB, PROCESS_INSTANCE),
        GenericAction(DB, "restore-mode", ObjectRef("path", "/run/shop"), b"state"),
    )
}


def command_of(action):
    resources = BindingsWithActions({DB: COMPOSE}, [FLAG])
    return step_command(replace(action, service=DB), DatabaseSite().state_machine, resources)


@pytest.mark.parametrize("kind", get_args(Repair))
def test_every_kind_of_action_states_what_it_runs(kind):
    assert command_of(ACTIONS[kind])


def test_the_undo_of_a_users_command_shows_the_undo_command():
    assert command_of(replace(RUN_COMMAND, binding=FLAG.trigger.binding, is_undo=True)) == "flag on"


def test_a_sessions_statement_follows_the_database_that_the_check_has_read():
    site = DatabaseSite()
    site.show([HOLDER, *WAITERS])
    findings = site.windows[0].checks.critical(site.now_ms)
    assert {it.session.store_type for it in findings if it.session} == {"postgres"}
    cancel = StopQuery(DB, ObjectRef("session", "7"))
    assert session_command(cancel, "mysql") == "KILL QUERY 7"
    assert session_command(cancel, "http") == (
        "SELECT pg_cancel_backend(7) (PostgreSQL) or KILL QUERY 7 (MySQL)"
    )


def undo_of(binding, kind, name, *restores):
    """Return the undo of a part that the tracker has seen with each of ``restores`` in turn."""
    tracker = ChangeTracker(b"key", lambda it: it.replace("hunter2", "***"))
    for index, restore in enumerate(restores):
        content = f"PASSWORD=hunter2-{index}".encode()
        part = Part(
            service=PAYMENTS,
            kind=kind,
            name=name,
            content=content,
            version=f"v{index}",
            restore=restore,
        )
        tracker.update({"files": PartsReading(parts=(part,))}, (index + 1) * 600_000)
    return describe_undo(REVERT, binding, tracker.output.changes)


def test_the_undo_of_a_file_names_its_real_path_its_check_and_the_reload():
    check = json.dumps(["web", "-t", "--password=hunter2"])
    file = {"file": "/etc/web/real.conf", "validate": check, "activate": "reload"}
    assert undo_of(replace(UNIT, user=True), ChangeKind.CONFIG, "/etc/web/a.conf", file, file) == (
        "restore /etc/web/real.conf, then web -t --password=***, then "
        "systemctl --user reload-or-restart web.service (a restart if the unit is down)"
    )


def test_the_undo_of_two_releases_points_the_link_to_the_one_before_both():
    links = ({"link": "/srv/current", "target": f"releases/{it}"} for it in (1, 2, 3))
    assert undo_of(UNIT, ChangeKind.RELEASE, "/srv/current", *links) == (
        f"point /srv/current to releases/1, then {RESTART}"
    )


def test_the_undo_of_a_unit_file_reloads_systemd_first():
    file = {"file": "/etc/systemd/system/web.service"}
    found = undo_of(UNIT, ChangeKind.UNIT, file["file"], file, file)
    assert found == f"restore {file['file']}, then systemctl daemon-reload; {RESTART}"


def test_the_undo_of_an_image_recreates_the_containers():
    image = {"docker": "image"}
    assert undo_of(COMPOSE, ChangeKind.RELEASE, "image", image, image) == (
        "recreate the containers of payments with the saved image v0"
    )


@pytest.mark.parametrize(
    ("category", "count", "expected"),
    [
        (Category.ROTATED_LOGS, 1, "delete /var/log/a/0 ("),
        (Category.ROTATED_LOGS, 3, "delete up to 3 listed files in /var/log/a, oldest first"),
        (Category.JOURNAL, 3, "journalctl --directory=/var/log/a --vacuum-files=<all but the 3 "),
        (Category.BUILD_CACHE, 1, "docker builder prune --all --force --keep-storage <"),
    ],
)
def test_a_cleanup_shows_its_files_or_its_tool(category, count, expected):
    files = tuple(ListedFile(1, f"/var/log/a/{it}", 10) for it in range(count))
    listing = Listing(mount="/var", category=category, files=files, goal_bytes=1)
    action = replace(FREE_DISK, category=category.value)
    assert cleanup_command(action, listing.reading()).startswith(expected)


def test_a_certificate_fix_shows_its_first_step_and_how_the_service_is_reloaded():
    fix = CertificateFix(source=CertificateSource.CERTBOT, served="ab", first_step="certbot renew")
    assert certificate_command(RenewCertificate(PAYMENTS, "ab"), UNIT, fix).startswith(
        "certbot renew, then systemctl reload web.service"
    )
    reload = ReloadService(PAYMENTS, PROCESS_INSTANCE, "cd")
    assert "SIGHUP for nginx" in certificate_command(
        reload, Supervisord("/run/supervisor.sock", "web"), None
    )
