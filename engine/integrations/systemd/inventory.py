"""Conversion of ``systemctl show`` output to services and omissions. No I/O."""

from collections.abc import Callable

from engine.integrations.systemd import selection
from engine.integrations.systemd.selection import Unit, UnitFacts
from engine.integrations.systemd.state import units_in
from engine.observe.platforms.discovered import DiscoveredService, one_line
from engine.observe.topology.model import Omission

PROPERTIES = (
    "Id", "LoadState", "ActiveState", "SubState", "Result", "Type", "MainPID", "FragmentPath",
    "UnitFileState", "Requires", "Wants", "BindsTo", "TriggeredBy", "SourcePath", "ControlGroup",
    "Description", "DefaultDependencies", "Before", "BusName", "Delegate", "Restart", "PIDFile",
)  # fmt: skip
"""The properties to query. The command line is left out because it may contain passwords."""


def services(printed: str, *, of_user: bool = False) -> tuple[DiscoveredService, ...]:
    """Return the services that the output of ``systemctl show '*.service'`` shows by itself."""

    def facts_of(unit: Unit) -> UnitFacts:
        return UnitFacts(pids=main_pid_of(unit), is_user_unit=of_user)

    return select_units(printed, facts_of)[0]


def main_pid_of(unit: Unit) -> tuple[int, ...]:
    """Return a unit's ``MainPID``, if it has one."""
    pid = unit.get("MainPID", "")
    return (int(pid),) if pid.isdecimal() and int(pid) else ()


def select_units(
    printed: str, facts_of: Callable[[Unit], UnitFacts], owner: str = ""
) -> tuple[tuple[DiscoveredService, ...], tuple[Omission, ...]]:
    """Return the services and the noteworthy omissions among the units of one systemd.

    ``owner`` is the user whose systemd it is, if that is another user.
    """
    found, omissions = list[DiscoveredService](), list[Omission]()
    for unit in units_in(printed):
        is_absent = (unit.get("LoadState"), unit.get("ActiveState")) == ("not-found", "inactive")
        if is_absent or not unit.get("Id"):
            continue
        facts = facts_of(unit)
        is_loaded = unit.get("LoadState") in ("loaded", "bad-setting") and unit.get("FragmentPath")
        reason = (
            selection.reason_to_omit(unit, facts) if is_loaded else "It has no valid unit file."
        )
        if not reason:
            found.append(_service(unit, facts, owner))
        elif selection.is_noteworthy(unit, facts):
            subject = f"{unit['Id']} of {owner}" if owner else unit["Id"]
            omissions.append(Omission(one_line(subject), reason))
    return tuple(found), tuple(sorted(omissions, key=lambda it: it.subject))


def _service(unit: Unit, facts: UnitFacts, owner: str) -> DiscoveredService:
    name, is_job = unit["Id"], selection.is_job(unit, facts)
    wanted = " ".join(unit.get(it, "") for it in ("Requires", "Wants", "BindsTo")).split()
    resource: dict[str, str | int] = {"type": "systemd", "unit": name}
    if facts.is_user_unit:
        resource |= {"user": True, "owner": owner} if owner else {"user": True}
    return DiscoveredService(
        name=name.removesuffix(".service").removesuffix("@-"),
        location=f"systemd {owner or '--user'}" if facts.is_user_unit else "systemd",
        resource=resource,
        state=_state(unit, is_job=is_job),
        job=is_job,
        pid=next(iter(facts.pids), 0),
        more_pids=facts.pids[1:],
        program=name.removesuffix(".service"),
        after=tuple(it.removesuffix(".service") for it in wanted if it.endswith(".service")),
    )


def _state(unit: Unit, *, is_job: bool) -> str:
    match unit.get("ActiveState"):
        case "active" | "reloading":
            return ""
        case "inactive" if is_job:
            return "completed"
        case "inactive" if ".socket" in unit.get("TriggeredBy", ""):
            return "idle"
        case "inactive":
            return "stopped"
        case "activating" if unit.get("Result", "success") != "success":
            return "restarting"
        case "failed":
            return f"down ({unit.get('Result', 'failed')})"
        case other:
            return str(other)
