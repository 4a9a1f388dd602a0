"""The drop-in file that repeats an ACL entry on a directory that systemd creates. No I/O."""

import shlex
import stat

from engine.observe.walk.repairs import Barrier


def _drop_in_commands(it: Barrier, unit: str, name: str) -> list[str]:
    if not it.reset_by.endswith("DirectoryMode"):
        return []
    # systemd sets the mode before each command, and the mode's group bits are the ACL's mask.
    lines = ["[Service]", f"ExecStartPost=-setfacl -m u:{it.user}:x {it.path}"]
    if not it.reset_mode & stat.S_IXGRP:
        lines.append(f"{it.reset_by}={it.reset_mode | stat.S_IXGRP:04o}")
    directory = f"/etc/systemd/system/{unit}.d"
    write = f"printf '%s\\n' {shlex.join(lines)} >>{directory}/{name}"
    return [f"mkdir -p {directory}", write, "systemctl daemon-reload"]


START_GRANT = _drop_in_commands
