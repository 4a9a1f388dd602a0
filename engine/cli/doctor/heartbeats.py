"""The part of ``doctor`` that shows each job's heartbeat URL and its last success."""

import time
from collections.abc import Iterator
from pathlib import Path

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.cli.common.redacted_output import reveal
from engine.config.loader import settings_of
from engine.core.codec import Malformed
from engine.core.net.token import read_token
from engine.core.paths import DataPaths
from engine.core.quantities import format_duration
from engine.observe.checks.synthetic.collectors import STATE_DIRECTORY
from engine.observe.checks.synthetic.heartbeats import ping_finding, ping_path
from engine.observe.checks.synthetic.read.heartbeats import SECRET_FILE, load_pings


def examine_heartbeats(root: Path) -> Iterator[DoctorFinding]:
    """Report the heartbeat URLs of the instance whose data directory is ``root``."""
    paths = DataPaths(root)
    try:
        settings = settings_of(paths)
    except OSError, Malformed:
        return  # Other checks report unreadable settings.
    if settings is None or not (jobs := [it for it in settings.checks.heartbeat if not it.files]):
        return
    state_dir = paths.actuator / STATE_DIRECTORY
    try:
        secret = read_token(state_dir / SECRET_FILE)
    except Malformed as error:
        fix = "restart the instance, and run doctor as its user"
        yield DoctorFinding("heartbeat", DoctorStatus.WARN, str(error), fix)
        return
    host, _, port = settings.checks.heartbeat_listen.rpartition(":")
    host = {"0.0.0.0": "127.0.0.1", "[::]": "[::1]"}.get(host, host)  # noqa: S104
    states, now_ms = load_pings(state_dir).jobs, time.time_ns() // 1_000_000
    for job in jobs:
        url = reveal(f"http://{host}:{port}{ping_path(secret, job.name)}")
        state = states.get(job.name)
        if state is None or not (state.succeeded_ms or state.failure):
            fix = f"end the job with: curl -fsS -m 10 --retry 3 {url}/$?"
            yield DoctorFinding(
                "heartbeat", DoctorStatus.WARN, f"{job.name}: no ping yet at {url}", fix
            )
        elif finding := ping_finding(job, state, now_ms):
            yield DoctorFinding(
                "heartbeat", DoctorStatus.WARN, f"{finding.summary} Its URL is {url}"
            )
        else:
            age = format_duration(now_ms - state.succeeded_ms)
            yield DoctorFinding(
                "heartbeat", DoctorStatus.OK, f"{job.name}: succeeded {age} ago at {url}"
            )
