"""Runs a service's own program so that it cannot affect the machine.

The program's writes are discarded. It has its own network and processes, and reaches no socket,
FIFO or device of the machine. ``sandbox_init.py`` builds this view.
"""

import errno
import json
import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.observe.host.as_user import default_variables, run_as
from engine.observe.host.users import User, controller_of

ROOT = User(0, 0)
_CAPABILITIES = {"cap_chown": 0, "cap_dac_override": 1, "cap_fowner": 3}
_CAPABILITIES |= {"cap_setgid": 6, "cap_setuid": 7}
"""The only capabilities that root can keep. Their effects end at the sandbox."""


class SandboxUnavailableError(OSError):
    """This process cannot create a sandbox that has what the program needs."""


class ExecutionContext(NamedTuple):
    """The environment and the rights with which a service starts."""

    user: User = ROOT
    variables: Mapping[str, str] = {}
    directory: str = "/"
    capabilities: tuple[str, ...] = tuple(_CAPABILITIES)
    hidden: tuple[str, ...] = ()
    """The paths that the service cannot see."""


class SandboxResult(msgspec.Struct, frozen=True):
    """The exit code of a program, and its output together with its errors."""

    returncode: int
    output: str
    omitted: tuple[str, ...] = ()
    """The mounts that the sandbox lacked."""
    used_placeholder: bool = False
    """Whether the program got an address for a host name that may not exist."""


def run_in_sandbox(
    argv: Sequence[str], context: ExecutionContext, timeout_s: float, inputs: Iterable[str] = ()
) -> SandboxResult:
    """Run a program, which is known to read the files in ``inputs``.

    Raises:
        PermissionError: Root would run another user's program or input.
        SandboxUnavailableError: The program did not run, or may have failed because of the sandbox.
        OSError: The program did not end in time.
    """
    if os.geteuid() != 0:
        raise SandboxUnavailableError(errno.EPERM, "only root can create a sandbox")
    paths = [it for it in (argv[0], *inputs) if it.startswith("/")]
    for path in () if context.user.uid else paths:
        if other := controller_of([path]):
            name = default_variables(other).get("USER", f"uid {other.uid}")
            reason = f"{name} can change {path}"
            raise PermissionError(errno.EPERM, f"{reason}, which is therefore not tested as root")
    request = context._asdict() | {
        "argv": list(argv),
        "variables": {**default_variables(context.user), **context.variables},
        "capabilities": [it for name, it in _CAPABILITIES.items() if name in context.capabilities],
        "lifetime_s": int(timeout_s) + 2,
    }
    init = (sys.executable, "-I", "-S", "-B", str(Path(__file__).with_name("sandbox_init.py")))
    try:
        done = run_as(None, init, timeout_s, stdin=json.dumps(request).encode())
        result = msgspec.json.decode(done.stdout or b"null", type=SandboxResult | None)
    except TimeoutError:
        raise TimeoutError(errno.ETIMEDOUT, f"the test took more than {timeout_s:g} s") from None
    except msgspec.DecodeError:
        raise OSError(errno.EIO, "the sandbox returned an invalid result") from None
    if result is None:
        reason = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise SandboxUnavailableError(errno.ENOTSUP, f"the test cannot run in a sandbox ({reason})")
    needed = " ".join((*paths, result.output if result.returncode else ""))
    if lacking := next((it for it in result.omitted if it in needed), None):
        raise SandboxUnavailableError(errno.ENOTSUP, f"the sandbox cannot show the mount {lacking}")
    return result
