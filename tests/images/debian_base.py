"""A base image built from Debian packages, for machines without access to an image registry."""

import shutil
from pathlib import Path

from tests.fleet.docker_machine import DockerMachine
from tests.programs import MACHINE_PATH

SUITE = "testing"
"""The Python of Debian 13 is too old."""
PACKAGES = "python3,python3-pip,ca-certificates,netbase,tzdata"
UNNEEDED = ("usr/share/doc", "usr/share/man", "usr/share/locale", "var/lib/apt/lists")
SEARCHED = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def make_base(machine: DockerMachine, name: str, folder: Path) -> None:
    """Import the image ``name`` with this machine's CA certificates, so builds reach the same hosts."""
    root = folder / SUITE
    options = ("--variant=minbase", f"--include={PACKAGES}")
    machine.run("debootstrap", *options, SUITE, str(root), PATH=MACHINE_PATH)
    for unneeded in UNNEEDED:
        shutil.rmtree(root / unneeded)
    # As in the official image, pip installs next to the interpreter, which is named `python`.
    for mark in root.glob("usr/lib/python3*/EXTERNALLY-MANAGED"):
        mark.unlink()
    (root / "usr/local/bin/python").symlink_to("/usr/bin/python3")
    trusted = "etc/ssl/certs/ca-certificates.crt"
    shutil.copy(f"/{trusted}", root / trusted)
    (root / "etc/pip.conf").write_text(f"[global]\ncert = /{trusted}\n")
    archive = folder / "base.tar"
    without = ("--exclude=./dev", "--exclude=./var/cache/apt/archives/*.deb")
    machine.run("tar", "--directory", str(root), *without, "--create", f"--file={archive}", ".")
    settings = ("--change", f"ENV PATH={SEARCHED}", "--change", "ENV LANG=C.UTF-8")
    machine.run("docker", "import", *settings, str(archive), name)
    shutil.rmtree(root)
    archive.unlink()
