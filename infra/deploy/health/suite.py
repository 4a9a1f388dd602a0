"""Runs health checks, each with its own timeout and with retries for transient errors.

A check sends real requests and returns its evidence. It raises ``DeployCheckFailed`` for a wrong response, and
network or AWS errors count the same. The result is that of the last attempt, with the number of
attempts. A check that needed a retry is reported as degraded.
"""

import concurrent.futures
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from botocore.exceptions import BotoCoreError, ClientError

from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.deploy.run import DeployCheckResult, DeployCheckVerdict
from infra.environments import Environment
from infra.names import ResourceNames

RETRY_DELAY_S = 0.3
MAX_EVIDENCE_LENGTH = 300


class DeployCheckFailed(Exception):
    """A health check received a wrong response. The message describes it."""


class DeployCheckObservation(NamedTuple):
    """The evidence and verdict from one attempt of a health check."""

    evidence: str
    verdict: DeployCheckVerdict = DeployCheckVerdict.OK


@dataclass(frozen=True)
class DeployCheckContext:
    """The deployment details that health checks use."""

    environment: Environment
    cloud: AwsAccountClient
    outputs: dict[str, str]
    """All outputs of the stacks, by key."""
    build: str
    """The build identifier that the deployment should report."""
    kinds: frozenset[str]
    """The resource types in the assembly."""
    emulator: Path
    """The emulator's directory, for emulated environments."""

    @property
    def names(self) -> ResourceNames:
        """The environment's resource names."""
        return ResourceNames(self.environment)

    def output(self, key: str) -> str:
        """Return the stack output ``key``.

        Raises:
            DeployCheckFailed: No stack has this output.
        """
        if key not in self.outputs:
            raise DeployCheckFailed(f"no stack has the output {key}")
        return self.outputs[key]


@dataclass(frozen=True)
class DeployHealthCheck:
    """A health check with its name, timeout and number of attempts."""

    name: str
    ask: Callable[[DeployCheckContext], DeployCheckObservation]
    timeout_s: float = 10.0
    tries: int = 3
    begins_first: bool = False
    """Whether to start the check in the background before the others, because it mostly waits."""


def run_checks(
    sight: DeployCheckContext,
    checks: Sequence[DeployHealthCheck],
    on_result: Callable[[DeployCheckResult], None] = lambda _: None,
    *,
    hurried: bool = False,
) -> tuple[DeployCheckResult, ...]:
    """Run the checks and return their results in order.

    Args:
        sight: The deployment details for the checks.
        checks: The checks to run.
        on_result: Called with each check's result.
        hurried: Whether a failure triggers a rollback. If so, after the first failure unfinished
            background checks are skipped and the others get one attempt.
    """
    begun = {
        check.name: _in_thread(partial(_run_with_retries, sight, check))
        for check in checks
        if check.begins_first
    }
    found: list[DeployCheckResult] = []
    for check in checks:
        early = begun.get(check.name)
        failed = (
            [one.name for one in found if one.verdict is DeployCheckVerdict.FAILED]
            if hurried
            else []
        )
        if early is not None and failed and not early.done():
            why = f"skipped because {', '.join(failed)} failed"
            finding = DeployCheckResult(check.name, DeployCheckVerdict.NOT_CHECKED, why)
        elif early is not None:
            finding = early.result()
        else:
            finding = _run_with_retries(sight, replace(check, tries=1) if failed else check)
        found.append(finding)
        on_result(finding)
    return tuple(found)


def _run_with_retries(sight: DeployCheckContext, check: DeployHealthCheck) -> DeployCheckResult:
    """Run a health check, retrying up to the given number of attempts, and return its result."""
    why = ""
    for tried in range(1, check.tries + 1):
        if tried > 1:
            time.sleep(RETRY_DELAY_S * tried)
        began = time.perf_counter()
        try:
            seen = _in_thread(partial(check.ask, sight)).result(check.timeout_s)
        except concurrent.futures.TimeoutError:
            why = f"no response within {check.timeout_s:.0f} s"
            continue
        except (DeployCheckFailed, CloudFailed, ClientError, BotoCoreError, OSError) as error:
            why = " ".join(str(error).split()) or type(error).__name__
            continue
        took_ms = round(1000 * (time.perf_counter() - began), 1)
        verdict, evidence = seen.verdict, seen.evidence
        if tried > 1 and verdict is DeployCheckVerdict.OK:
            verdict, evidence = DeployCheckVerdict.DEGRADED, f"{evidence} (previous attempt: {why})"
        return DeployCheckResult(
            check.name, verdict, evidence[:MAX_EVIDENCE_LENGTH], took_ms, tried
        )
    return DeployCheckResult(
        check.name, DeployCheckVerdict.FAILED, why[:MAX_EVIDENCE_LENGTH], 0.0, check.tries
    )


def _in_thread[Answer](work: Callable[[], Answer]) -> concurrent.futures.Future[Answer]:
    """Run ``work`` in a daemon thread and return a future for its result.

    A hung check can then be abandoned. An executor is not used, because its threads are joined at
    interpreter exit, which would block Ctrl-C.
    """
    future: concurrent.futures.Future[Answer] = concurrent.futures.Future()

    def answer() -> None:
        try:
            future.set_result(work())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=answer, name="health", daemon=True).start()
    return future
