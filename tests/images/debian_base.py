"""A base image built from Debian's packages and conda-forge's Python, for machines without access to an image registry."""

import shutil
from pathlib import Path

from tests.fleet.docker_machine import DockerMachine
from tests.programs import MACHINE_PATH

SUITE = "trixie"
PACKAGES = "ca-certificates,netbase,tzdata"
UNNEEDED = ("usr/share/doc", "usr/share/man", "usr/share/locale", "var/lib/apt/lists")
SEARCHED = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def make_base(machine: DockerMachine, name: str, directory: Path) -> None:
    """Import the image ``name`` with this machine's CA certificates, so builds reach the same hosts."""
    root = directory / SUITE
    options = ("--variant=minbase", f"--include={PACKAGES}")
    machine.run("debootstrap", *options, SUITE, str(root), PATH=MACHINE_PATH)
    for unneeded in UNNEEDED:
        shutil.rmtree(root / unneeded)
    # Debian's own Python is too old.
    machine.run(
        *("micromamba", "create", "--quiet", "--yes", f"--prefix={root}/opt/python"),
        *("--relocate-prefix=/opt/python", "--override-channels", "--channel=conda-forge"),
        *("python=3.15", "pip"),
        PATH=MACHINE_PATH,
    )
    for program in ("python", "python3", "pip"):
        (root / "usr/local/bin" / program).symlink_to(f"/opt/python/bin/{program}")
    trusted = "etc/ssl/certs/ca-certificates.crt"
    shutil.copy(f"/{trusted}", root / trusted)
    (root / "etc/pip.conf").write_text(f"[global]\ncert = /{trusted}\n")
    archive = directory / "base.tar"
    without = ("--exclude=./dev", "--exclude=./var/cache/apt/archives/*.deb")
    machine.run("tar", "--directory", str(root), *without, "--create", f"--file={archive}", ".")
    settings = ("--change", f"ENV PATH={SEARCHED}", "--change", "ENV LANG=C.UTF-8")
    machine.run("docker", "import", *settings, str(archive), name)
    shutil.rmtree(root)
    archive.unlink()
