"""Polkit and sudo rules that allow restarting only the bound units. No I/O."""

import json
import re
from collections.abc import Iterable, Iterator

from engine.integrations.systemd.binding import Systemd
from engine.observe.platforms.permission import ACCOUNT, RequiredPermission

VERBS = ("restart", "reset-failed")
_SUFFIXES = r"\.(service|socket|timer|target|path|mount|automount|swap|slice|scope|device)\Z"

_POLKIT = """polkit.addRule(function (action, subject) {{
    if (action.id == "org.freedesktop.systemd1.manage-units" && subject.user == {user} &&
        {units}.indexOf(action.lookup("unit")) >= 0 &&
        {verbs}.indexOf(action.lookup("verb")) >= 0)
        return polkit.Result.YES;
}});
"""


def permissions(bindings: Iterable[Systemd], user: str) -> Iterator[RequiredPermission]:
    """Yield the permissions that ``user`` needs for system units. User units need none."""
    units = [it.unit for it in bindings if not it.user]
    if units and user != "root":
        rules_path = f"/etc/polkit-1/rules.d/50-{ACCOUNT}.rules"
        yield RequiredPermission("restart systemd units", rules_path, polkit_rule(units, user))
        what = "restart systemd units if polkit is older than 0.106 and does not support rules"
        yield RequiredPermission(what, f"/etc/sudoers.d/{ACCOUNT}", sudoers_line(units, user))


def polkit_rule(units: Iterable[str], user: str) -> str:
    """Return a polkit rule that lets ``user`` restart only ``units``."""
    named = sorted({it if re.search(_SUFFIXES, it) else f"{it}.service" for it in units})
    return _POLKIT.format(
        user=json.dumps(user), units=json.dumps(named), verbs=json.dumps(list(VERBS))
    )


def sudoers_line(units: Iterable[str], user: str) -> str:
    """Return a sudoers line that lets ``user`` restart only ``units``, as a fallback for polkit."""
    escaped = [re.sub(r"([,:=\\])", r"\\\1", unit) for unit in sorted(set(units))]
    commands = ", ".join(f"/usr/bin/systemctl {verb} {unit}" for unit in escaped for verb in VERBS)
    return f"{user} ALL=(root) NOPASSWD: {commands}\n"
