"""The post office's faults and the expected response to each."""

import re
import time
from collections.abc import Callable

import msgspec
import pytest

from tests.fleet.commands import by_hand
from tests.fleet.post_office import PostOffice

DETECTION_TIMEOUT_S = 30
QUIET_S = 15


class Fault(msgspec.Struct, frozen=True):
    """A fault and the expected response."""

    breaks: Callable[[PostOffice], object]
    service: str
    """The service to be named as the cause, and to be restarted if ``escalation_text`` is empty."""
    escalation_text: str = ""
    """The expected escalation text, if only a person can fix the fault."""
    fix: Callable[[PostOffice], object] = lambda _: None
    restarts: bool = False
    """Whether a restart may be tried although only a person can fix the fault."""
    timeout_s: int = DETECTION_TIMEOUT_S
    """Time allowed for detection. A leak has no effect until memory runs out."""
    hurts: Callable[[PostOffice], object] = PostOffice.is_hurt
    """A check, independent of the swarm, of whether the fault has taken effect."""


FAULTS = {
    "kill": Fault(lambda it: it.kill("rates"), "rates"),
    "kill-silent": Fault(lambda it: it.kill("scale"), "scale"),
    "kill-worker": Fault(lambda it: it.kill("sorter"), "sorter"),
    # After a fix that worked, only a dead or halted process is restarted again without approval.
    # So the restart that fails comes first, and the halted process last.
    "release": Fault(
        PostOffice.release,
        "counter",
        "the failure persists after an attempt to restart counter",
        PostOffice.withdraw_release,
        restarts=True,
    ),
    "leak": Fault(
        PostOffice.leak,
        "counter",
        timeout_s=90,
        hurts=lambda it: (
            not (it.directory / "leak").exists()
        ),  # The service deletes this file at startup.
    ),
    "hang": Fault(lambda it: it.hang("counter"), "counter"),
    "hang-below": Fault(lambda it: it.hang("rates"), "rates"),
    "disk": Fault(PostOffice.fill_disk, "counter", "a disk is full", PostOffice.free_disk),
    "lock": Fault(PostOffice.lock_book, "counter", "blocked by a lock", PostOffice.unlock_book),
    "credential": Fault(
        lambda it: it.bank.set_response(401, "API key expired"),
        "rates",
        "a password or key is rejected",
        lambda it: it.bank.set_response(200, "100"),
    ),
    "dependency": Fault(
        lambda it: it.bank.set_response(500, "Internal Server Error"),
        "rates",
        "returns errors",
        lambda it: it.bank.set_response(200, "100"),
    ),
}

JOB = Fault(
    PostOffice.fail_job,
    "closing",
    "nobody was paged",  # No paging target is configured.
    PostOffice.do_job,
    hurts=lambda it: "the till is open" in (it.directory / "closing.log").read_text(),
)
"""Faults for supervisord only. A Compose project has no manually started jobs."""


def check_fault(office: PostOffice, fault: Fault) -> None:
    """Inject ``fault``. Assert that it is detected, diagnosed and only fixed or escalated."""
    by_hand(lambda: not office.is_hurt(), 20, "customers are not served before it")
    before, after = office.pids(), len(office.read_output())
    fault.breaks(office)
    by_hand(lambda: fault.hurts(office), 20, "it has hurt nobody")
    office.wait_for(("  detected  ",), fault.timeout_s, after)
    # A diagnosis without a suspect is acceptable, but the first suspect named must be correct.
    diagnosed = office.wait_for(("diagnosed", "diagnosis-", " ("), 60, after)
    assert re.search(rf"diagnosis-\d: {fault.service} ", diagnosed), diagnosed
    if fault.escalation_text:
        office.wait_for(("notice", f"{fault.service}: ", fault.escalation_text), 100, after)
        office.wait_for(("  escalated  ",), 30, after)
        expected = {fault.service} if fault.restarts else set()
    else:
        office.wait_for(("certificate",), 30, after)
        office.wait_for(("closed", ": resolved, "), 60, after)
        expected = {fault.service}
    now = office.pids()
    assert {name for name in before if now.get(name) != before[name]} == expected
    fault.fix(office)


def check_fault_nightly(office: PostOffice, name: str, cache: pytest.Cache, passed_at: str) -> None:
    """Test the fault ``name`` unless it passed in an interrupted run, then expect no incident."""
    passed = cache.get(passed_at, [])
    if name in passed:
        pytest.skip("it passed in the run that was cut off")
    after = len(office.read_output())
    check_fault(office, FAULTS[name])
    if FAULTS[name].escalation_text:
        office.wait_for(("closed",), 100, after)
    # A fix resets the baseline, and that must cause no false alarm.
    after = len(office.read_output())
    time.sleep(QUIET_S)
    assert "  detected  " not in office.read_output()[after:]
    passed = [*passed, name]
    cache.set(passed_at, [] if len(passed) == len(FAULTS) else passed)
