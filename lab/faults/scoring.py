"""The scores of ``inspect --json`` on generated faults. No I/O."""

import re
import statistics
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from lab.faults.planning import Action, Fault
from lab.faults.usage import DNS_PORT, host_of, port_of
from lab.scorecard.recording import ActionRecord, NotificationRecord, PushRecord

FINE_EXIT_CODES = (0, 1)
FALSE_CLAIMS: dict[Action, str] = {
    "remove": r"firewall|permission",
    "corrupt": r"firewall|permission",
    "forbid": r"firewall|does not exist",
    "block": r"nothing listens|does not exist",
    "refuse": r"does not exist",
    "strand": r"nothing listens|does not exist|does not respond|is down|unreachable",
    "hang": r"firewall|nothing listens|does not exist|crashed|not running|has exited",
    "move": r"firewall",
    "occupy": r"firewall",
}
"""What a cause must not claim about each action, even if the cause names the right object."""
_CONNECTION = r"connect|listen|reach|resolve|refuse|timed? ?out|no answer|not (?:answer|respond)"
_ROUTE = r"\brout(?:e|er|es|ers)\b|backend"
_ACCESS = (
    r"permission|not permitted|EACCES|cannot (?:read|write|open|enter|create)|(?:read|writ)able"
)
_READ_ONLY = r"read-only|EROFS|cannot (?:write|create)"
_LOGIN = r"password|authenticat|access denied|log ?in|(?:database|role) \S+ does not exist|unknown database"
DIRECT_EFFECTS: dict[Action, str] = {
    "variable": f"{_CONNECTION}|{_ROUTE}|{_LOGIN}",
    "label": f"{_CONNECTION}|{_ROUTE}|certificate",
    "command": f"{_CONNECTION}|{_ROUTE}|certificate",
    "user": f"{_ACCESS}|{_ROUTE}",
    "healthcheck": _ROUTE,
    "read-only": _READ_ONLY,
    "mount": f"{_ACCESS}|{_READ_ONLY}|{_ROUTE}|certificate|n.t exist|missing|no such|empty",
    "publish": f"{_CONNECTION}|publish",
    "leave": f"{_CONNECTION}|{_ROUTE}|network",
    "disconnect": f"{_CONNECTION}|{_ROUTE}|network",
    "duplicate": f"{_CONNECTION}|ambiguous",
    "owner": _ACCESS,
    "mode": _ACCESS,
}
"""What each container fault can do to the changed service, besides stopping it or its health check."""
SPECIFIC_CLAIMS: dict[str, set[str]] = {
    r"loopback": {"address"},
    r"connects to port|another port|wrong port|publishes": {"port", "address", "publish"},
    r"cannot resolve": {"host", "leave", "disconnect"},
    r"shares? no network|lacks that alias": {"leave", "disconnect"},
    r"has that name too|ambiguous": {"duplicate"},
    r"rejects the login|wrong password": {"password", "value"},
    r"runs as|permission": {"user", "owner", "mode", "mount"},
    r"is read-only": {"read-only", "mount"},
    r"recreated its files": {"mount", "value"},
}
"""The only actions, or changed parts of a setting, for which each claim can be true."""
_NEVER_GENERATED = (
    r"firewall|out of memory|memory limit|is full|expired|new image|external dependency"
)
_EXIT = r"crash|not running|has exited|(?:is|keeps) restarting|restart loop|(?:is|was) stopped"
_NO_START = rf"{_EXIT}|\bexit|\bstart|{_CONNECTION}|{_ROUTE}"
_CRASH = re.compile(r"crashed|not running|has exited", re.IGNORECASE)
_FILE = re.compile(r"(?<![\w./-])/(?:etc|home|opt|root|srv|usr|var(?!/run/))/")
_ASIDE = re.compile(r"Listening without a known caller:.*|routes it to [^\s,)]+")
"""A list of other listeners or a site's route can contain the broken address without blaming it."""


class Inspection(msgspec.Struct, frozen=True):
    """One run of ``inspect --json``."""

    exit_code: int
    duration_s: float
    output: dict[str, Any]
    """Empty if the command printed no JSON object."""
    stderr: str = ""
    recording: bytes = b""
    """The content of the file that ``inspect --record`` has written."""


class Baseline(msgspec.Struct, frozen=True, tag=True):
    """The inspection of the healthy fleet."""

    inspection: Inspection


class Monitoring(msgspec.Struct, frozen=True):
    """What the installed product sent and did from the injection of a fault on. Times are Unix seconds."""

    injected_at: float
    ended_at: float
    pushes: tuple[PushRecord, ...] = ()
    webhooks: tuple[NotificationRecord, ...] = ()
    reports: tuple[str, ...] = ()
    """The output of ``incident show`` for each incident."""
    actions: tuple[ActionRecord, ...] = ()
    is_fixed: bool = False
    """Whether all visits succeeded again after an action of the product."""
    false_alarms: tuple[str, ...] = ()
    """The incidents that opened before the injection, while the fleet was healthy."""


class RepairRun(msgspec.Struct, frozen=True):
    """The repairs that ``inspect`` printed for one fault, and what failed after they had run."""

    commands: tuple[str, ...]
    errors: tuple[str, ...] = ()
    failed_visits: dict[str, str] = {}
    failed_after_restart: dict[str, str] = {}

    @property
    def failure(self) -> str:
        """Why the repair does not count, or an empty string."""
        if self.errors:
            return self.errors[0]
        if self.failed_visits:
            return "visits still fail"
        return "visits fail after a restart" if self.failed_after_restart else ""


class Attempt(msgspec.Struct, frozen=True, tag=True):
    """One injected fault. It has an inspection only if visits failed before and after ``inspect``."""

    fault: Fault
    failed_visits: dict[str, str] = {}
    down_units: tuple[str, ...] = ()
    """The units that the fault stopped or hung."""
    inspection: Inspection | None = None
    touched_units: tuple[str, ...] = ()
    """The units whose processes, sockets or files the fault changed."""
    monitoring: Monitoring | None = None
    repair: RepairRun | None = None
    unhealthy_units: tuple[str, ...] = ()
    """The Compose services whose health check did not pass."""
    unit_aliases: dict[str, tuple[str, ...]] = {}
    """The other names and the addresses of each Compose service."""
    beside: Fault | None = None
    """Another fault that was present at the same time."""

    @property
    def counts(self) -> bool:
        """Whether the fault failed visits until the end, or until the product fixed it."""
        return self.inspection is not None or bool(self.monitoring and self.monitoring.is_fixed)


def together(first: Attempt, second: Attempt) -> Attempt:
    """Return the attempt of the first fault, after the second was injected on top of it."""
    return Attempt(
        first.fault,
        second.failed_visits if first.failed_visits else {},
        tuple(sorted({*first.down_units, *second.down_units})),
        touched_units=tuple(sorted({*first.touched_units, *second.touched_units})),
        beside=second.fault,
    )


class Score(msgspec.Struct, frozen=True):
    """The result of ``inspect`` for one fault."""

    is_object_named: bool
    wrong_causes: tuple[str, ...]
    is_reported_fine: bool
    duration_s: float
    has_repair: bool = False
    repair_failure: str = ""


class _Object(msgspec.Struct, frozen=True):
    kind: str = ""
    name: str = ""


class _Finding(msgspec.Struct, frozen=True):
    check: str = ""
    severity: str = ""
    object: _Object | None = None
    summary: str = ""
    details: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        return "\n".join([self.object.name if self.object else "", self.summary, *self.details])


class _Cause(msgspec.Struct, frozen=True):
    is_confirmed: bool = False
    object: _Object | None = None
    summary: str = ""
    next_command: str = ""
    is_repair: bool = False

    @property
    def text(self) -> str:
        return f"{self.object.name if self.object else ''}\n{self.summary}"


class _Walk(msgspec.Struct, frozen=True):
    target: str = ""
    state: str = ""
    summary: str = ""
    cause: _Cause | None = None


class _Output(msgspec.Struct, frozen=True):
    findings: tuple[_Finding, ...] = ()
    walks: tuple[_Walk, ...] = ()


def score_fault(
    attempt: Attempt,
    inspection: Inspection,
    healthy: Inspection,
    known_problems: Sequence[str] = (),
) -> Score:
    """Score one inspection. Findings and causes that the ``healthy`` fleet also has do not count."""
    fault = attempt.fault
    now, before = (msgspec.convert(it.output, _Output) for it in (inspection, healthy))
    old_findings = {(it.check, it.severity, it.object) for it in before.findings}
    old_causes = {(it.target, it.cause.object) for it in before.walks if it.cause}
    findings = [
        it
        for it in now.findings
        if it.severity != "info"
        and (it.check, it.severity, it.object) not in old_findings
        and not (it.object and _is_known(it.object.name, known_problems))
    ]
    causes = [
        it.cause
        for it in now.walks
        if it.cause
        and (it.target, it.cause.object) not in old_causes
        and not _is_known(it.target, known_problems)
    ]
    statements: list[_Cause | _Finding] = [*causes, *findings]
    is_named = any(_names_change(it.text, attempt) for it in statements)
    if fault.action == "hang":  # The stopped processes are the broken thing, too.
        objects = [it.object for it in statements if it.object and it.object.kind == "service"]
        is_named = is_named or any(names_unit(it.name, fault.unit) for it in objects)
    wrong = [
        it.summary
        for it in causes
        if it.is_confirmed and is_wrong(it.summary, it.object.name if it.object else "", attempt)
    ]
    # A fleet with old problems never exits with 0 or 1, so only a new critical finding reports it.
    is_unchanged = inspection.exit_code == healthy.exit_code and not any(
        it.severity == "critical" for it in findings
    )
    is_fine = bool(inspection.output) and (inspection.exit_code in FINE_EXIT_CODES or is_unchanged)
    repair = (True, attempt.repair.failure) if attempt.repair else (False, "")
    return Score(is_named, tuple(dict.fromkeys(wrong)), is_fine, inspection.duration_s, *repair)


def printed_repairs(inspection: Inspection) -> list[str]:
    """Return the different commands that an inspection marks as repairs."""
    causes = (it.cause for it in msgspec.convert(inspection.output, _Output).walks)
    return list(dict.fromkeys(it.next_command for it in causes if it and it.is_repair))


def is_wrong(cause: str, subject: str, attempt: Attempt) -> bool:
    """Check whether a confirmed cause is wrong. ``subject`` is the cause's object, or "" if unknown.

    A cause is right if it names the broken object, or if it names a service that the fault stopped
    or hung and blames no other file. In both cases, it must claim nothing that the fault rules out.
    """
    if other := attempt.beside:
        alone = (replace(attempt, fault=it, beside=None) for it in (attempt.fault, other))
        return all(is_wrong(cause, subject, it) for it in alone)
    text = f"{subject}\n{cause}"
    is_down = any(names_unit(text, it) for it in attempt.down_units)
    claims = re.sub(r"“.*?”|\S*/\S*", "", cause)  # Quotations and paths claim nothing.
    if attempt.fault.kind == "container":
        return not _fits_container_fault(text, claims, attempt)
    if re.search(FALSE_CLAIMS[attempt.fault.action], claims, re.IGNORECASE):
        return True
    if _CRASH.search(claims) and not attempt.down_units:
        return True
    if names_target(text, attempt.fault) or (
        attempt.fault.kind == "route" and "firewall" in claims
    ):
        return False
    return not is_down or _FILE.search(subject or cause) is not None


def _fits_container_fault(text: str, claims: str, attempt: Attempt) -> bool:
    """Check whether a cause names the changed thing, or a direct effect on a changed service."""

    def named(units: Sequence[str]) -> set[str]:
        return {it for it in units if _names_service(text, it, attempt.unit_aliases.get(it, ()))}

    changed, down = named(attempt.touched_units), named(attempt.down_units)
    unhealthy = named(attempt.unhealthy_units)
    ruled_out = [_NEVER_GENERATED]
    done = {attempt.fault.action, attempt.fault.part}
    ruled_out += (claim for claim, needed in SPECIFIC_CLAIMS.items() if needed.isdisjoint(done))
    ruled_out += [] if down else [_EXIT]
    ruled_out += [] if down or unhealthy else ["unhealthy"]
    if re.search("|".join(ruled_out), claims, re.IGNORECASE):
        return False
    if _names_change(text, attempt):
        return True
    effects = [DIRECT_EFFECTS[attempt.fault.action]]
    effects += [_NO_START] if changed & down else []
    effects += ["health|starting"] if changed & unhealthy else []
    return bool(changed and re.search("|".join(effects), text, re.IGNORECASE))


def _names_change(text: str, attempt: Attempt) -> bool:
    """Check whether ``text`` names the broken thing, and for a container also its service or project."""
    fault = attempt.fault
    owners = (fault.unit.rpartition("-")[0], *attempt.unit_aliases.get(fault.unit, ()))
    return names_target(text, fault) and (
        fault.kind != "container" or fault.action == "duplicate" or any(it in text for it in owners)
    )


def _names_service(text: str, key: str, aliases: Sequence[str]) -> bool:
    """Check whether ``text`` names a Compose service. Within its project, the short name will do."""
    project, _, name = key.rpartition("-")
    return any(names_unit(text, it) for it in (key, *aliases, *([name] if project in text else [])))


def false_alarms(healthy: Inspection, known_problems: Sequence[str]) -> list[str]:
    """Return the healthy fleet's critical findings and sites that are down, except known problems."""
    output = msgspec.convert(healthy.output, _Output)
    critical = [it for it in output.findings if it.severity == "critical"]
    reported = {it.object.name for it in critical if it.object}
    down = [it for it in output.walks if it.state == "down" and it.target not in reported]
    return [
        *(it.summary for it in critical if not _is_known(it.text, known_problems)),
        *(it.summary for it in down if not _is_known(it.target, known_problems)),
    ]


def _is_known(text: str, known_problems: Sequence[str]) -> bool:
    return any(re.search(it, text) for it in known_problems)


def names_target(text: str, fault: Fault) -> bool:
    """Check whether ``text`` names the broken thing. Its directory or its service does not count."""
    text = _ASIDE.sub("", text)
    if fault.kind == "container":
        return any(re.search(it, text) for it in fault.patterns)
    if fault.kind == "route":
        return re.search(rf"{re.escape(fault.target.rstrip('/'))}(?![\w-])", text) is not None
    is_local = bool(fault.unit)
    return any(
        re.search(pattern, text)
        for it in (fault.target, *fault.aliases)
        for pattern in _patterns(it, is_local=is_local)
    )


def _patterns(name: str, *, is_local: bool) -> Iterator[str]:
    if not (port := port_of(name)):
        yield rf"(?<![\w./-]){re.escape(name)}(?![\w/-]|\.\w)"
        return
    hosts = [re.escape(name.rpartition(":")[0])]
    if host_of(name).startswith(("127.", "::1")):
        hosts += [r"localhost", r"127\.0\.0\.1", r"\[::1?\]", r"0\.0\.0\.0", r"\*"]
        is_local = True
    yield rf"(?<![\w.])(?:{'|'.join(hosts)}):{port}(?!\d)"
    if port == DNS_PORT:  # A resolver is named by its address alone.
        yield rf"(?<![\w.]){hosts[0]}(?![\w:]|\.\w)"
    elif is_local:
        yield rf"(?:(?<![\w.\]]):|(?i:port) ){port}(?!\d)"
    else:  # The server itself can listen on the same port as another host.
        yield rf"(?<![\w.]){hosts[0]}(?!\w|\.\w).*(?i:port) {port}(?!\d)"


def names_unit(text: str, unit: str) -> bool:
    """Check whether ``text`` names a unit, as systemd or the product spells it."""
    name = unit.removesuffix(".service")
    spellings = "|".join(map(re.escape, (name, re.sub(r"[@.]", "-", name), name.partition("@")[0])))
    return (
        re.search(rf"(?i)(?<![\w/-])(?:{spellings})(?:\.service)?(?![\w/-]|\.\w)", text) is not None
    )


def describe(score: Score) -> str:
    """Return a score as one line. Capitals mark a wrong result."""
    parts = ["named" if score.is_object_named else "MISSED"]
    parts += ["REPORTED FINE"] if score.is_reported_fine else []
    parts += [f"WRONG CAUSE ({it})" for it in score.wrong_causes]
    if score.has_repair:
        parts.append(
            f"REPAIR FAILED ({score.repair_failure})" if score.repair_failure else "repaired"
        )
    return ", ".join([*parts, f"{score.duration_s:.1f} s"])


def totals(scores: Sequence[Score]) -> dict[str, float]:
    """Return the totals of a run."""
    return {
        "faults": len(scores),
        "object_named": sum(it.is_object_named for it in scores),
        "confirmed_cause_wrong": sum(bool(it.wrong_causes) for it in scores),
        "down_but_reported_fine": sum(it.is_reported_fine for it in scores),
        "repair_printed": sum(it.has_repair for it in scores),
        "repair_failed": sum(bool(it.repair_failure) for it in scores),
        "median_inspect_s": round(statistics.median([it.duration_s for it in scores] or [0]), 2),
    }
