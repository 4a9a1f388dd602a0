"""Records an inspection of this machine, and replays it without the machine."""

import asyncio
import os
import re
import time
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.agents.recording.host_redaction import HostRedactor
from engine.agents.recording.inspection_file import InspectionRecording
from engine.core.codec import Malformed
from engine.core.process.release import version_running
from engine.core.redaction import MASK
from engine.integrations.aws.scope import AwsConfig
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.synthetic.settings import FlowConfig, SecretConfig
from engine.observe.host import clock
from engine.observe.host.recording import RecordingHost, ReplayingHost, observing
from engine.observe.topology.model import SystemMap
from engine.server.account_inspection import inspect_account
from engine.server.inspection import Inspection, inspect_machine

_TIME_ZONE = re.compile(r"<[\w+-]{1,10}>-?\d{1,2}:\d\d")


class InspectionRequest(msgspec.Struct, frozen=True):
    """The arguments of ``inspect_machine`` for one machine alone."""

    config: ChecksConfig = ChecksConfig()
    supervisord: tuple[str, ...] = ()
    credentials_dir: str = ""
    target: str = ""
    learned_dir: str = ""
    aws: AwsConfig | None = None

    def run(self) -> Inspection:
        """Inspect the current host, or the AWS account that it can reach."""
        if self.aws is not None:
            return inspect_account(self.aws, self.config, self.target)
        accounts, learned = (
            Path(it) if it else None for it in (self.credentials_dir, self.learned_dir)
        )
        return asyncio.run(
            inspect_machine(self.config, self.supervisord, accounts, self.target, None, learned)
        )


class Replay(NamedTuple):
    """The result of a replay, and how it compares with the recorded result."""

    inspection: Inspection
    gaps: list[str]
    """The questions that the recording cannot answer."""
    differences: list[str]
    """The lines of the outline that are lost (-) and new (+)."""


def record_inspection(request: InspectionRequest) -> tuple[Inspection, InspectionRecording]:
    """Inspect this machine, and return the result with a redacted recording.

    Raises:
        Malformed: The request's target is no site and no service of this machine.
    """
    with observing(host := RecordingHost()):
        found = request.run()
    redactor = HostRedactor(
        outline(found), repr((found.report.findings, found.causes, found.walks))
    )
    answers = redactor.recording(host.recording)
    stored = replace(request, config=_for_replay(request.config))
    return found, InspectionRecording(
        release=version_running(),
        request=redactor.value(msgspec.json.decode(msgspec.json.encode(stored, enc_hook=str))),
        time_zone=clock.time_zone(),
        outline=redactor.value(outline(found)),
        host=answers,
    )


def _for_replay(config: ChecksConfig) -> ChecksConfig:
    """Remove the settings that may be private and that only a reading uses."""
    plugins = tuple(replace(it, run=it.run[:1]) for it in config.command)
    return replace(config, command=plugins, flow=tuple(map(_without_inputs, config.flow)))


def _without_inputs(flow: FlowConfig) -> FlowConfig:
    steps = (replace(it, method=it.verb, headers={}, form=None, json=None) for it in flow.step)
    secrets = dict.fromkeys(flow.secrets, SecretConfig(env=MASK))
    return replace(flow, step=tuple(steps), secrets=secrets)


def replay_inspection(recording: InspectionRecording, target: str = "") -> Replay:
    """Inspect a recorded machine. Nothing touches this one. ``target`` replaces the recorded one.

    Raises:
        Malformed: The recording's settings are invalid, or the target is not on its machine.
    """
    try:
        request_fields = recording.request | ({"target": target} if target else {})
        request = msgspec.convert(request_fields, InspectionRequest)
    except msgspec.ValidationError as error:
        raise Malformed(f"The recording's settings cannot be used: {error}") from None
    host = ReplayingHost(recording.host)
    with _time_zone(recording.time_zone), observing(host):
        found = request.run()
    before, now = recording.outline, HostRedactor().value(outline(found))
    lost, new = (
        (f"- {it}" for it in before if it not in now),
        (f"+ {it}" for it in now if it not in before),
    )
    return Replay(found, host.gaps, [] if target else [*lost, *new])


def outline(found: Inspection) -> list[str]:
    """Return what an inspection has concluded, one fact in each line, without figures and wording."""
    return sorted(set(_facts(found)))


def _facts(found: Inspection) -> Iterator[str]:
    report = found.report
    system_map = report.system_map or SystemMap()
    yield from (f"service {it.name}: {it.kind}" for it in found.services)
    yield from (f"call {it.caller} -> {it.callee}" for it in system_map.connections)
    yield from (f"route {it.name} -> {to}" for it in system_map.sites for to in it.callees)
    yield from (f"site {it.name}: {it.state}" for it in report.sites)
    yield from (f"unavailable {it.name}" for it in report.collectors if it.error)
    for finding in report.findings:
        if finding.severity >= FindingSeverity.WARNING:
            subject = f"{finding.object.kind} {finding.object.name}"
            yield f"finding {finding.check}: {finding.severity.name.lower()}, {subject}"
    for decided in found.causes:
        subject = f"{decided.object.kind} {decided.object.name}"
        yield f"cause {decided.id}: {decided.strength.name.lower()}, {subject}"
    for walk in found.walks:
        yield f"walk {walk.target}: {walk.state}"
        if cause := walk.cause:
            strength = "confirmed" if cause.is_confirmed else "suspected"
            subject = f"{cause.object.kind} {cause.object.name}"
            yield f"walk {walk.target}: {strength} {cause.check}, {subject}"


@contextmanager
def _time_zone(value: str) -> Generator[None]:
    """Use the recorded machine's time zone, in which its logs are dated."""
    own = os.environ.get("TZ")
    os.environ["TZ"] = value if _TIME_ZONE.fullmatch(value) else "UTC0"
    time.tzset()
    try:
        yield
    finally:
        del os.environ["TZ"]
        os.environ.update({} if own is None else {"TZ": own})
        time.tzset()
