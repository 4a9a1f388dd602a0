"""A virtual X display (Xvfb) for headless machines, which is killed when this process exits."""

import os
import select
import shutil
import subprocess

from engine.core.process.parent_watch import die_with_parent_hook

PACKAGES = "xvfb libxcb-cursor0 libxcb-icccm4 libxcb-image0 libxcb-keysyms1 libxkbcommon-x11-0"
INSTALL_COMMAND = f"apt-get install --no-install-recommends {PACKAGES}"
START_TIMEOUT_S = 20.0


class NoScreen(RuntimeError):
    """No virtual display could be started. The message includes the install command."""


def start_screen(size: str = "1600x1000x24") -> tuple[subprocess.Popen[bytes], str]:
    """Start Xvfb and return its process and display name. The caller must stop the process.

    Raises:
        NoScreen: Xvfb is not installed or did not start.
    """
    program = shutil.which("Xvfb")
    if program is None:
        raise NoScreen(f"the virtual display server Xvfb is not installed. Run: {INSTALL_COMMAND}")
    reader, writer = os.pipe()
    argv = [program, "-displayfd", str(writer), "-screen", "0", size]
    argv += ["-nolisten", "tcp", "+extension", "GLX", "+render", "-noreset"]
    process = subprocess.Popen(
        argv,
        pass_fds=[writer],
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        preexec_fn=die_with_parent_hook(os.getpid()),
    )
    os.close(writer)
    try:
        return process, _display(reader)
    except NoScreen:
        process.kill()
        process.wait()
        raise
    finally:
        os.close(reader)


def _display(reader: int) -> str:
    output = b""
    # Use poll, because select cannot handle descriptors above 1023.
    waiting = select.poll()
    waiting.register(reader, select.POLLIN)
    while not output.endswith(b"\n"):
        part = os.read(reader, 16) if waiting.poll(START_TIMEOUT_S * 1000) else b""
        if not part:
            raise NoScreen(f"the virtual display server Xvfb did not start. Run: {INSTALL_COMMAND}")
        output += part
    return f":{output.decode().strip()}"
