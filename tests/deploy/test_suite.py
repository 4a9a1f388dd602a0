"""Running the health checks: retries, timeouts and start order."""

import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Any, cast

import pytest

from engine.core.net.token import load_or_create_token
from engine.core.paths import DataPaths
from engine.stream.link import EngineUnavailable
from engine.stream.local_instances import register, target_of
from infra.deploy.health.suite import (
    DeployCheckContext,
    DeployCheckFailed,
    DeployCheckObservation,
    DeployHealthCheck,
    run_checks,
)
from infra.deploy.health.swarm import find_engine_instance
from infra.deploy.run import DeployCheckVerdict
from infra.environments import load_environment

SIGHT = DeployCheckContext(
    load_environment("local"), cast("Any", None), {}, "b1", frozenset(), Path()
)


def test_a_check_that_waits_for_others_starts_first_and_is_reported_in_order() -> None:
    begun = threading.Event()

    def waits(_: DeployCheckContext) -> DeployCheckObservation:
        begun.set()
        return DeployCheckObservation("they came")

    def other(_: DeployCheckContext) -> DeployCheckObservation:
        return DeployCheckObservation("yes" if begun.wait(5) else "it had not begun")

    reported_names: list[str] = []
    found = run_checks(
        SIGHT,
        (DeployHealthCheck("other", other), DeployHealthCheck("waits", waits, begins_first=True)),
        lambda finding: reported_names.append(finding.name),
    )

    assert [finding.evidence for finding in found] == ["yes", "they came"]
    assert reported_names == ["other", "waits"]


def test_one_failure_is_enough_where_a_rollback_waits_for_it() -> None:
    never = threading.Event()
    calls: list[str] = []

    def refuse(name: str) -> DeployHealthCheck:
        def ask(_: DeployCheckContext) -> DeployCheckObservation:
            calls.append(name)
            raise DeployCheckFailed("503")

        return DeployHealthCheck(name, ask, tries=2)

    swarm = DeployHealthCheck(
        "swarm",
        lambda _: DeployCheckObservation(str(never.wait(60))),
        timeout_s=60,
        begins_first=True,
    )
    checks = (refuse("lambda"), refuse("http"), swarm)
    began = time.monotonic()

    found = run_checks(SIGHT, checks, hurried=True)

    assert [finding.verdict for finding in found] == [
        DeployCheckVerdict.FAILED,
        DeployCheckVerdict.FAILED,
        DeployCheckVerdict.NOT_CHECKED,
    ]
    assert found[2].evidence == "skipped because lambda, http failed"
    assert calls == ["lambda", "lambda", "http"]
    assert time.monotonic() - began < 30
    calls.clear()
    run_checks(SIGHT, checks[:2])
    assert calls == ["lambda", "lambda", "http", "http"], "a person who asks wants to know it all"
    never.set()


def test_a_check_that_needs_a_second_try_is_degraded_and_reports_why() -> None:
    answers = [DeployCheckFailed("503"), None]

    def ask(_: DeployCheckContext) -> DeployCheckObservation:
        if (error := answers.pop(0)) is not None:
            raise error
        return DeployCheckObservation("200")

    [finding] = run_checks(SIGHT, (DeployHealthCheck("http", ask, tries=2),))

    assert (finding.verdict, finding.tries) == (DeployCheckVerdict.DEGRADED, 2)
    assert finding.evidence == "200 (previous attempt: 503)"


def test_a_hanging_check_times_out_without_blocking_others() -> None:
    never = threading.Event()
    began = time.monotonic()

    [finding] = run_checks(
        SIGHT,
        (
            DeployHealthCheck(
                "hangs",
                lambda _: DeployCheckObservation(str(never.wait(60))),
                timeout_s=0.1,
                tries=1,
            ),
        ),
    )

    assert finding.verdict is DeployCheckVerdict.FAILED
    assert "no response within 0 s" in finding.evidence
    assert time.monotonic() - began < 30
    assert all(thread.daemon for thread in threading.enumerate() if thread.name == "health")
    never.set()


def test_the_checked_swarm_is_that_of_the_deployed_build(tmp_path: Path) -> None:
    home = tmp_path / "volumes" / "fs-1" / "own" / "engine"
    registry, roots = home / ".local" / "state" / "incident-commander" / "runs", {}
    waiting = [sys.executable, "-c", "print(flush=True); input()"]
    tasks = {
        build: subprocess.Popen(
            waiting, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={"IC_BUILD": build}
        )
        for build in ("old", "new")
    }
    try:
        for build in ("new", "old"):  # The build registered last is the one being replaced.
            # Popen can return before the kernel shows the new program's environment.
            assert tasks[build].stdout.readline()
            roots[build] = DataPaths(tmp_path / build).make()
            roots[build].stream_address.write_text(f"ws://127.0.0.1:1/{build}")
            load_or_create_token(roots[build].stream_token)
            register(roots[build], tasks[build].pid, registry)

        assert target_of(find_engine_instance(tmp_path, "new").paths).url.endswith("/new")
        with pytest.raises(EngineUnavailable, match="no engine of build b3 is running"):
            find_engine_instance(tmp_path, "b3")
    finally:
        for task in tasks.values():
            task.communicate(b"\n")
