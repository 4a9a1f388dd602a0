"""Runs health checks, each with its own timeout and with retries for transient errors.

A check sends real requests and returns its evidence. It raises ``Unwell`` for a wrong response, and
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
from typing import NamedTuple, TypeVar

from botocore.exceptions import BotoCoreError, ClientError

from infra.deploy.cloud import Cloud, CloudFailed
from infra.deploy.run import Finding, Verdict
from infra.environments import Environment
from infra.names import Names

__all__ = ["Check", "Seen", "Sight", "Unwell", "run_checks"]

PAUSE_S = 0.3
MAX_EVIDENCE = 300

Answer = TypeVar("Answer")


class Unwell(Exception):
    """A health check received a wrong response. The message describes it."""


class Seen(NamedTuple):
    """The evidence and verdict from one attempt of a health check."""

    evidence: str
    verdict: Verdict = Verdict.OK


@dataclass(frozen=True)
class Sight:
    """The deployment details that health checks use."""

    environment: Environment
    cloud: Cloud
    outputs: dict[str, str]
    """All outputs of the stacks, by key."""
    build: str
    """The build identifier that the deployment should report."""
    kinds: frozenset[str]
    """The resource types in the assembly."""
    emulator: Path
    """The emulator's directory, for emulated environments."""

    @property
    def names(self) -> Names:
        """The environment's resource names."""
        return Names(self.environment)

    def output(self, key: str) -> str:
        """Return the stack output ``key``.

        Raises:
            Unwell: No stack has this output.
        """
        if key not in self.outputs:
            raise Unwell(f"no stack has the output {key}")
        return self.outputs[key]


@dataclass(frozen=True)
class Check:
    """A health check with its name, timeout and number of attempts."""

    name: str
    ask: Callable[[Sight], Seen]
    timeout_s: float = 10.0
    tries: int = 3
    begins_first: bool = False
    """Whether to start the check in the background before the others, because it mostly waits."""


def run_checks(
    sight: Sight,
    checks: Sequence[Check],
    told: Callable[[Finding], None] = lambda _: None,
    *,
    hurried: bool = False,
) -> tuple[Finding, ...]:
    """Run the checks and return their results in order.

    Args:
        sight: The deployment details for the checks.
        checks: The checks to run.
        told: Called with each check's result.
        hurried: Whether a failure triggers a rollback. If so, after the first failure unfinished
            background checks are skipped and the others get one attempt.
    """
    begun = {
        check.name: _in_thread(partial(_asked, sight, check))
        for check in checks
        if check.begins_first
    }
    found: list[Finding] = []
    for check in checks:
        early = begun.get(check.name)
        failed = [one.name for one in found if one.verdict is Verdict.FAILED] if hurried else []
        if early is not None and failed and not early.done():
            why = f"not waited for: {', '.join(failed)} failed"
            finding = Finding(check.name, Verdict.NOT_CHECKED, why)
        elif early is not None:
            finding = early.result()
        else:
            finding = _asked(sight, replace(check, tries=1) if failed else check)
        found.append(finding)
        told(finding)
    return tuple(found)


def _asked(sight: Sight, check: Check) -> Finding:
    """Run a check up to ``tries`` times and return its result."""
    why = ""
    for tried in range(1, check.tries + 1):
        if tried > 1:
            time.sleep(PAUSE_S * tried)
        began = time.perf_counter()
        try:
            seen = _in_thread(partial(check.ask, sight)).result(check.timeout_s)
        except concurrent.futures.TimeoutError:
            why = f"no answer in {check.timeout_s:.0f} s"
            continue
        except (Unwell, CloudFailed, ClientError, BotoCoreError, OSError) as error:
            why = " ".join(str(error).split()) or type(error).__name__
            continue
        took_ms = round(1000 * (time.perf_counter() - began), 1)
        verdict, evidence = seen.verdict, seen.evidence
        if tried > 1 and verdict is Verdict.OK:
            verdict, evidence = Verdict.DEGRADED, f"{evidence} (before: {why})"
        return Finding(check.name, verdict, evidence[:MAX_EVIDENCE], took_ms, tried)
    return Finding(check.name, Verdict.FAILED, why[:MAX_EVIDENCE], 0.0, check.tries)


def _in_thread(work: Callable[[], Answer]) -> "concurrent.futures.Future[Answer]":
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
