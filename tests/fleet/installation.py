"""An installation by root on a throwaway systemd machine, with its code in a closed home directory."""

import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.fleet.systemd_machine import SystemdMachine, needs_systemd, systemd_machine
from tests.until import wait_until

ROOT = Path(__file__).resolve().parents[2]
NEEDS = needs_systemd("useradd", "setpriv", "ss", "curl")
PROGRAM = ("main.py", "assets", "chaos", "controlroom", "engine", "infra", "lab")
HOME = "/srv/ops"
"""A home directory that other users cannot enter, like root's."""
CODE, CONFIG = f"{HOME}/code", f"{HOME}/kept.toml"
DATA = f"{HOME}/.local/state/incident-commander/kept"
UNIT = "incident-commander-kept.service"
STORED_VENV = "/srv/venv"
TIMEOUT_S = 240
SETTINGS = """name = "kept"
automation.low = "auto"
[[service]]
name = "web"
release = "1"
resource = { type = "systemd", unit = "web.service" }
"""
INSTALL = f"""
from pathlib import Path
if Path("engine/cli/install").is_dir():
    from engine.cli.install.systemd import install_units
    from engine.cli.common.prompts import TerminalPrompter
else:  # An earlier release.
    from engine.cli.install_systemd import install_units
    from engine.cli.prompts import TerminalPrompter
raise SystemExit(install_units(Path("{CONFIG}"), TerminalPrompter(take_defaults=True)))
"""
SYSTEM_CALLS = """
import ctypes as _ctypes, os as _os
_libc = _ctypes.CDLL(None)
vars(_os).setdefault("pidfd_open", lambda pid, flags=0: _libc.syscall(434, pid, flags))
vars(_os).setdefault("memfd_create", lambda name, flags: _libc.memfd_create(name.encode(), flags))
vars(_os).setdefault("MFD_CLOEXEC", 1)
"""
"""What earlier releases need from ``os``, and a portable build of Python lacks."""


class Installation:
    """The commands of the machine's administrator."""

    def __init__(self, machine: SystemdMachine, shared: Path) -> None:
        self.machine, self.shared = machine, shared
        self.python = sys.executable

    def shell(self, script: str, home: str = HOME) -> str:
        """Run a script as root. In it, ``ic`` is the installed program."""
        program = f'ic() {{ {self.python} {CODE}/main.py "$@"; }}'
        return self.machine.run("env", f"HOME={home}", "sh", "-ec", f"{program}\n{script}")

    def use_stored_python_path(self) -> None:
        """Put this Python at the path that the stored units name, where every user can start it."""
        prefixes = Path(sys.prefix).resolve(), Path(sys.base_prefix).resolve()
        parents = {str(parent) for prefix in prefixes for parent in prefix.parents}
        self.machine.run("chmod", "o+x", *parents)  # Only in the machine's copy of the files.
        self.machine.run("ln", "--symbolic", str(prefixes[0]), STORED_VENV)
        self.python = f"{STORED_VENV}/bin/python"

    def unpack(self, commit: str = "") -> None:
        """Replace the program's files with those of ``commit``, by default of the working tree."""
        archive = self.shared / "code.tar"
        pack = ("git", "archive", commit, "-o") if commit else ("tar", "-cf")
        subprocess.run([*pack, archive, *PROGRAM], cwd=ROOT, check=True)
        self.shell(f"rm -rf {CODE}; mkdir {CODE}; tar -xof {archive} -C {CODE}")
        if commit:
            self.machine.run("tee", "--append", f"{CODE}/engine/__init__.py", given=SYSTEM_CALLS)
        self.shell(f"{sys.executable} -m compileall -q {CODE}/engine")

    def install(self, settings: str = SETTINGS) -> None:
        """Install the units, as the last step of ``connect --install`` does, and wait for all agents."""
        self.machine.run("tee", CONFIG, given=settings)
        self.shell(f"chmod 600 {CONFIG}; cd {CODE}; {sys.executable} -c {shlex.quote(INSTALL)}")
        self.wait_until_healthy()

    def doctor(self) -> str:
        """Return the output of ``doctor``."""
        return self.shell(f"ic doctor --data-dir {DATA} 2>&1 || true")

    def wait_for(self, script: str) -> None:
        """Wait until a script succeeds."""
        wait_until(
            lambda: (
                self.shell(f"if ({script}) >/dev/null; then echo yes; else sleep 1; fi") == "yes"
            ),
            TIMEOUT_S,
        )

    def wait_until_healthy(self) -> None:
        """Wait until all agents are healthy."""
        self.wait_for(f"ic doctor --data-dir {DATA} | grep '5 of 5 agents are healthy'")

    def pid_of(self, unit: str) -> str:
        """Return the main process of a unit."""
        return self.shell(f"systemctl show --property=MainPID --value {unit}")

    def crash_and_wait_for_fix(self) -> None:
        """Kill the monitored service, and wait until its incident is resolved."""
        self.machine.kill("web.service")
        self.wait_for("ic incident list | grep -i resolved")
        assert self.pid_of("web.service") != "0"

    def processes(self, pattern: str) -> dict[str, str]:
        """Return the user of each process whose command line contains ``pattern``, by PID."""
        rows = self.machine.run("ps", "-ww", "-eo", "pid,user:32,args").splitlines()
        return {it.split()[0]: it.split()[1] for it in rows if pattern in it}

    def accessible(self, pid: str, test: str, data: str = DATA) -> set[str]:
        """Return the files that pass ``test``, such as -r, with the user, groups and mounts of a process."""
        rows = (it.partition(":") for it in self.shell(f"cat /proc/{pid}/status").splitlines())
        status = {name: values.split() for name, _, values in rows}
        groups = ",".join({*status["Groups"], *status["Gid"]})
        user = f"setpriv --reuid={status['Uid'][0]} --regid={status['Gid'][0]} --groups={groups}"
        loop = f'while read it; do if [ {test} "$it" ]; then echo "$it"; fi; done'
        files = f"find {data} -type f -o -type d"
        found = self.shell(f"{files} | nsenter --target {pid} --mount {user} sh -c '{loop}'")
        return {it.removeprefix(data).lstrip("/") for it in found.splitlines()}

    def ports_of_root(self) -> list[str]:
        """Return the listening TCP sockets that a process of root holds."""
        roots = [pid for pid, user in self.processes("").items() if user == "root"]
        rows = self.shell("ss -Hltnp").splitlines()
        return [it for it in rows if any(f"pid={pid}," in it for pid in roots)]


@contextmanager
def installation() -> Iterator[Installation]:
    """Yield a machine with one running service. Its logs are printed at the end."""
    with (
        tempfile.TemporaryDirectory(prefix="systemd-") as directory,
        systemd_machine(Path(directory)) as machine,
    ):
        machine.run("ip", "link", "set", "lo", "up")
        machine.install("web.service", "[Service]\nExecStart=/bin/sleep 9000\n")
        machine.run("systemctl", "start", "web.service")
        machine.run("mkdir", "--mode=0700", "--parents", HOME)
        host = Installation(machine, Path(directory))
        try:
            yield host
        finally:
            journal = "journalctl --output cat --lines 30 --unit 'incident-commander*' || true"
            sys.stdout.write(host.shell(f"{journal}; find /srv -name '*.err' | xargs -r tail -n 4"))
