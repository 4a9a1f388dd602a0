"""Exits and logs show whether a worker has failed."""

import pytest

from engine.core.lifecycle import UNEXPECTED_EXIT
from engine.core.redaction import redact_example
from engine.integrations.docker import state as docker
from engine.integrations.docker.replicas import COMPLETED, DEPENDS_ON, has_quit
from engine.integrations.systemd.exits import with_purpose
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.walk.errors import decisive_error
from engine.observe.walk.model import LogLine
from engine.server.inspection import _keeps_crashing
from engine.server.walks.failing_work import failing_span_s
from tests.unit.remediation.orchestrators.test_systemd_on_demand import EXITED, read_state


@pytest.mark.parametrize(
    ("changes", "ran_s", "is_packaged", "must_run"),
    [
        ({}, 600, False, True),
        ({}, 20, False, False),
        ({}, 600, True, False),
        ({"Restart": "on-failure"}, 20, False, True),
        ({"Restart": "on-failure"}, 20, True, False),
        ({"Restart": "on-failure"}, 600, True, True),
        ({"Type": "oneshot"}, 600, False, False),
        ({"ConditionResult": "no"}, 600, False, False),
        ({"UnitFileState": "disabled"}, 600, False, False),
        ({"UnitFileState": "static", "WantedBy": "app.target"}, 600, False, True),
    ],
)
def test_only_an_enabled_long_running_unit_must_run(changes, ran_s, is_packaged, must_run):
    unit = EXITED | {"Type": "simple", "UnitFileState": "enabled"} | changes
    seen = with_purpose(read_state(**unit), unit, 1_000 * ran_s, is_packaged=is_packaged)
    assert (seen.exit == UNEXPECTED_EXIT) is must_run


def test_only_a_long_running_container_with_a_restart_policy_must_run():
    def quits(policy="on-failure", minutes=30, by_hand=False, condition="service_started"):
        times = {
            "started_at": "2026-01-01T00:00:00Z",
            "finished_at": f"2026-01-01T00:{minutes:02}:00Z",
        }
        state = docker.DockerContainerState("exited", False, **times)
        host = docker.HostConfig(docker.RestartPolicy(policy))
        own, other = (
            docker.DockerContainer("a", "a", "", state, 0, docker.Config(labels=it), host)
            for it in ({docker.SERVICE: "w"}, {DEPENDS_ON: f"w:{condition}:false"})
        )
        return has_quit(own, docker.ContainerExit("code 0", by_hand), [own, other])

    assert quits()
    assert not any((quits("no"), quits(minutes=1), quits(condition=COMPLETED)))
    assert not any((quits(by_hand=True), quits(by_hand=None)))


@pytest.mark.parametrize(
    ("ages_s", "is_loop"),
    [((5, 1), True), ((260, 160, 60), True), ((66, 63, 60), False), ((90_000, 9_000, 1), False)],
)
def test_the_times_of_the_crashes_decide_what_is_a_loop(ages_s, is_loop):
    times = tuple(10**9 - 1_000 * it for it in ages_s)
    state = ObservedState(
        True, started_ms=times[-1], restarts=len(times), last_exit="code 1", crashes_ms=times
    )
    assert _keeps_crashing(state, 10**9) is is_loop


@pytest.mark.parametrize(
    ("log", "fails"),
    [
        ("rErErE", True),
        ("rsrErErErErE", True),
        ("rsrErErE", False),
        ("rErErErErErs", False),
        ("ErrrrErrrrE", False),
        ("EEEEE" + " " * 60, False),
        ("", False),
    ],
)
def test_work_fails_only_while_no_job_succeeds(log, fails):
    texts = {
        "r": "INFO Task received",
        "s": "INFO Task succeeded",
        "E": "ERROR KeyError: a",
        " ": "",
    }
    lines = [LogLine(len(log) - at, texts[it]) for at, it in enumerate(log)]
    assert bool(failing_span_s(lines)) is fails


@pytest.mark.parametrize(
    "line",
    [
        "Failed to process message send('Erika', n=(1, 2)) with unhandled exception.",
        "default: mail.send('Erika') (0b7c7a5e-1111-4222-8333-123456789abc)",
        'WARN: {"class":"send","args":[[1],"Erika"]}',
        "Task send raised: kwargs={'to': 'Erika'}",
        'Error performing send with arguments: "Erika"',
    ],
)
def test_a_quote_names_the_task_without_its_arguments(line):
    assert "Erika" not in redact_example(line)
    assert "send" in redact_example(line)


def test_the_path_in_a_failed_call_is_no_argument_of_a_task():
    line = "PHP message: fopen(/srv/a.txt): Permission denied"
    assert redact_example(line) == line


def test_an_exception_that_a_logger_has_split_is_quoted_with_its_message():
    parts = ("PermissionError", ": ", "[Errno 13] Permission denied: '/srv/a'")
    assert decisive_error([f"[WARNING/Main] {it}" for it in parts]).paths == ("/srv/a",)
