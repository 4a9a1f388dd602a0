"""The reasons, besides migrations and secrets, for which an undo needs approval. No I/O."""

import re
from collections.abc import Iterable
from typing import NamedTuple

from engine.core.types import ChangeKind
from engine.observe.changes.access_rules import lifts_restriction
from engine.observe.changes.data_settings import may_move_data
from engine.observe.changes.observer import ContentFormat, Part, WriteAccess
from engine.observe.changes.restored_secrets import removes_credential
from engine.observe.changes.statements import statements_of

ACCESS_RULE = "access-rule"
ALARM_ONLY = "alarm-only"
BUILD_OUTPUT = "build-output"
CLOUD_SETTING = "cloud-setting"
DATA_LOCATION = "data-location"
DATA_STORE_VERSION = "data-store-version"
FILE_PERMISSIONS = "file-permissions"
"""Marks an undo in which a saved file differs only in its owner or mode."""
IN_PLACE = "in-place"
"""Marks the undo of a deployment that writes into the running release, and may not have ended."""
LOCKFILES = "lockfiles"
MOUNTS = "mounts"
PATH_PERMISSIONS = "path-permissions"
"""Marks an undo that restores only the owner and mode of one path."""
POSSIBLE_MIGRATION = "possible-migration"
"""Marks the undo of a release that has run with data whose format is not compared."""
REFUSED_REQUESTS = "refused-requests"
"""The agents add this risk, ``ALARM_ONLY`` and ``IN_PLACE`` by the effect of a change."""
RESTORED_SECRET = "restored-secret"  # noqa: S105 - An id.
"""Marks a rollback. The undo of a saved state has a field for this."""
PERMISSIONS = "rights"
"""Marks an undo that changes what a service may do, or who can reach it."""
SERVICE_DATA = "service-data"
STORE_SNAPSHOT = "store-snapshot"
"""Marks a restore of permissions after which the data store is made to save."""
SUBMODULES = "submodules"
UNCOMPARED_RELEASE = "uncompared-release"
UNTESTED_CONFIGURATION = "untested-configuration"
UNUSED_VERSION = "unused-version"
WEAKER_PROTECTION = "weaker-protection"

MIN_NEW_RECORDS = 3
"""A writable settings file that gains this many entries at once may be where the service stores them."""
_KINDS_WITH_RULES = (ChangeKind.CONFIG, ChangeKind.ENVIRONMENT, ChangeKind.UNIT)
_UNIT_PERMISSIONS = re.compile(
    r"(?:user|group|supplementary_groups|ambient_capabilities|add_capability|add_device|device_allow"
    r"|publish_port|network|podman_args) "
)
_QUADLET_GRANTS_NOTHING = re.compile(
    r"(?:image|exec|entrypoint|environment\w*|health\w+|log\w+|memory|pull|stop\w+|working_dir) "
)
_USER_VARIABLE = re.compile(
    r"(?<![a-z\d])(?:p?[ug]id|(?:user|group)_id|umask|run_as\w*) (?:\d+|root|true|false)\b"
)
"""Many images take their user from a variable."""
_LONG_OPTION = re.compile(
    r"(?<!\S)(?:-[ug]|--(?:user|group|[ug]id))[= ]?\d+(?!\S)|"
    r"(?<!\S)--(?!log)[a-z][\w.-]*+(?![= ]\d+[a-zA-Z]{0,3}(?!\S))(?:[= ][^-\s]\S*)?"
)
_RUNS_CONTAINER = re.compile(r"\b(?:docker|podman|nerdctl) (?:container )?(?:run|create) ")
_CONTAINER_OPTION = re.compile(
    r" (?!-e |--env |-m |--memory|--cpu|--health|--log|--stop|--restart)(--?[a-z][\w-]*(?: (?!-)\S+)?)"
)
"""An option with its value, unless it is known to grant nothing."""


class _Wording(NamedTuple):
    reason: str
    consequence: str


_WORDING = {
    ACCESS_RULE: _Wording(
        "the undo may remove an access restriction or a maintenance page",
        "If the change was intended, the clients that it locked out get access again.",
    ),
    ALARM_ONLY: _Wording(
        "only the approximate time of the failure points to the change",
        "Check that the failure has no other cause.",
    ),
    CLOUD_SETTING: _Wording(
        "the undo overrides a setting of a cloud resource that may be intended",
        "Check that nobody needs the new value, and that no data depends on it.",
    ),
    BUILD_OUTPUT: _Wording(
        "the checkout has build output that the undo does not rebuild",
        "Run the build again afterwards, or the service may keep running the newer code.",
    ),
    DATA_LOCATION: _Wording(
        "the undo changes a setting that may select where data is stored or how long it is kept",
        "If it does, the service may delete data, or no longer see what it has written since the change, so copy that first.",
    ),
    DATA_STORE_VERSION: _Wording(
        "the undo changes the version of a data store",
        "The earlier version may be unable to read the data, so take a backup first.",
    ),
    FILE_PERMISSIONS: _Wording(
        "the undo changes the owner or mode of a file",
        "Check that the change was not intended.",
    ),
    IN_PLACE: _Wording(
        "the deployment has not restarted the service, so it may still be in progress",
        "Check that its last step has run.",
    ),
    LOCKFILES: _Wording(
        "the undo changes a lockfile, but not the installed dependencies",
        "Install the dependencies again afterwards.",
    ),
    MOUNTS: _Wording(
        "the undo changes which volumes or directories are mounted",
        "The service may no longer see the data that it has written since the change.",
    ),
    PATH_PERMISSIONS: _Wording(
        "the fix changes the owner or mode of a path",
        "If the change was intended, users that it locked out get access again.",
    ),
    POSSIBLE_MIGRATION: _Wording(
        "the new version may have migrated the data in its volume or database",
        "The earlier version may be unable to read the data, so take a backup first.",
    ),
    REFUSED_REQUESTS: _Wording(
        "the requests are rejected or get a fixed answer, which may be intended",
        "If the change added an access restriction or a maintenance page, the undo removes it.",
    ),
    RESTORED_SECRET: _Wording(
        "the rollback restores an earlier secret",
        "Check that it was not replaced because it had leaked.",
    ),
    PERMISSIONS: _Wording(
        "the undo changes the rights of the service, or who can reach it",
        "If the change restricted its user, mounts, ports or networks, the undo lifts that restriction.",
    ),
    SERVICE_DATA: _Wording(
        "the undo reverts a file that the service itself may have written",
        "The service loses any data that it stored there, but a copy is kept in actuator/replaced/.",
    ),
    STORE_SNAPSHOT: _Wording(
        "the fix then makes the data store save a snapshot, so that it accepts writes again",
        "The snapshot replaces the last one on disk, and can need as much memory as the data.",
    ),
    SUBMODULES: _Wording(
        "the undo changes a git submodule",
        "Its files are reset too, but nothing that was built or installed from them.",
    ),
    UNCOMPARED_RELEASE: _Wording(
        "the lockfiles and submodules of the two releases could not be compared",
        "If they differ, install the dependencies again afterwards.",
    ),
    UNTESTED_CONFIGURATION: _Wording(
        "the restored configuration cannot be tested first",
        "The test would run as root, but another user can change the server's program or files.",
    ),
    UNUSED_VERSION: _Wording(
        "the earlier version was not seen running",
        "Check that it works, because all instances get it.",
    ),
    WEAKER_PROTECTION: _Wording(
        "the undo removes a protection that the change added",
        "Users or clients that the change locked out get access again.",
    ),
}
RISK_REASONS = {risk: wording.reason for risk, wording in _WORDING.items()}


def undo_risks(current: Part | None, saved: Part | None) -> tuple[str, ...]:
    """Return the sorted ids of the risks of replacing ``current`` by ``saved``, another version of it.

    None stands for a part that does not exist.
    """
    found = set(current.replacement_risks if current else ())
    if current is not None and saved is not None:
        now, then = current.fingerprints, saved.fingerprints
        found |= {it for it in {*now, *then} if now.get(it, "") != then.get(it, "")}
        if unread := {
            it for it in found & {LOCKFILES, SUBMODULES} if it not in now or it not in then
        }:
            found = found - unread | {UNCOMPARED_RELEASE}
        if CLOUD_SETTING in then and not saved.is_loaded:
            found.add(UNUSED_VERSION)
        if _widens_access(current, saved):
            found.add(WEAKER_PROTECTION)
        elif _differs_only_in_access(current, saved):
            found.add(FILE_PERMISSIONS)
    if _permissions_in(current) != _permissions_in(saved):
        found.add(PERMISSIONS)
    if may_move_data(current, saved):
        found.add(DATA_LOCATION)
    if removes_credential(current, saved):
        found.add(WEAKER_PROTECTION)
    if _lifts_restriction(current, saved):
        found.add(ACCESS_RULE)
    if current is not None and _may_lose_data(current, saved):
        found.add(SERVICE_DATA)
    return tuple(sorted(found))


def merged_risks(groups: Iterable[Iterable[str]]) -> tuple[str, ...]:
    """Return the ids of all groups, sorted and without duplicates."""
    return tuple(sorted({it for group in groups for it in group}))


def risk_reason(risk: str) -> str:
    """Return why an undo needs approval, as a clause. A newer release may report an unknown id."""
    return RISK_REASONS.get(risk, f"the undo has the risk {risk}")


def risk_warning(risk: str) -> str:
    """Return the sentences that a person reads before approving an undo."""
    reason = risk_reason(risk)
    consequence = _WORDING[risk].consequence if risk in _WORDING else ""
    return f"{reason[0].upper()}{reason[1:]}. {consequence}".rstrip()


def granting_options(command: Iterable[str]) -> list[str]:
    """Return a command's numeric user and group, and its long options that set no quantity or log."""
    return _LONG_OPTION.findall(" ".join(command))


def _permissions_in(part: Part | None) -> set[str]:
    """Return what a part says about the user of its service, and the options of a container that it runs."""
    if part is None or part.kind not in (*_KINDS_WITH_RULES, ChangeKind.KUBERNETES):
        return set()
    found: set[str] = set()
    for parents, text in statements_of(part.content.replace(b"\\\n", b" ")):
        found.update(_USER_VARIABLE.findall(text))
        if part.kind is not ChangeKind.UNIT:
            continue
        is_quadlet = parents[:1] in (("container",), ("pod",))
        if _UNIT_PERMISSIONS.match(text) or (
            is_quadlet and not _QUADLET_GRANTS_NOTHING.match(text)
        ):
            found.add(text)
        elif _RUNS_CONTAINER.search(text):
            found.update(_CONTAINER_OPTION.findall(text))
    return found


def _lifts_restriction(current: Part | None, saved: Part | None) -> bool:
    parts = filter(None, (current, saved))
    if any(it.kind not in _KINDS_WITH_RULES or it.format is ContentFormat.SECRET for it in parts):
        return False
    now, then = (it.content if it else b"" for it in (current, saved))
    return lifts_restriction(now, then, current.restricting_includes if current else ())


def _may_lose_data(current: Part, saved: Part | None) -> bool:
    then = saved.content if saved else b""
    if not current.write_access or current.content == then:
        return False
    if saved is None and "created" not in current.restore:
        return False  # An undo leaves a file that was only discovered.
    if saved and saved.restore.get("real_path") != current.restore.get("real_path"):
        return False  # The file came with its release, in whose directory it stays.
    if current.write_access is WriteAccess.DATA:
        return True
    new, old = (sum(1 for _ in statements_of(it)) for it in (current.content, then))
    return new - old >= MIN_NEW_RECORDS


def _differs_only_in_access(current: Part, saved: Part) -> bool:
    now, then = current.restore, saved.restore
    return current.content == saved.content and any(
        now[it] != then[it] for it in ("mode", "uid", "gid") if it in now and it in then
    )


def _widens_access(current: Part, saved: Part) -> bool:
    """Check whether the saved mode, ACL, owner or group of a file admits a user who is now locked out."""
    now, then = current.restore, saved.restore
    if "mode" not in now or "mode" not in then:
        return False
    mode, saved_mode = int(now["mode"], 8), int(then["mode"], 8)
    if saved_mode & ~mode & 0o066:
        return True
    had_acl, has_acl = ("posix_acl_access" in it.get("attributes", "") for it in (then, now))
    if had_acl and not has_acl:
        return True
    owners = ("uid", "gid") if saved_mode & 0o060 else ("uid",)
    return not mode & 0o004 and any(then.get(it) not in {now.get(it), "0"} for it in owners)
