"""Installs the pinned optional packages (extras) that a command needs.

In a checkout they go into the current environment. An installed copy's environment may be shared,
read-only or part of a cache, so its extras go into a separate directory. That directory is appended
to the import path of this process and its children.
"""

import importlib
import importlib.metadata
import importlib.util
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Iterable
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from urllib.parse import unquote, urlsplit

from engine.cli import CommandError
from engine.core.installation import COMMAND, INSTALLED, PACKAGE

PIP_ENVIRONMENT = {
    "PIP_DISABLE_PIP_VERSION_CHECK": "1",
    "PIP_RETRIES": "1",
    "PIP_ROOT_USER_ACTION": "ignore",
}
"""Defaults for pip, which the user's environment overrides. Offline, pip would retry for a minute."""


REPOSITORY = Path(__file__).resolve().parents[3]
PINS = REPOSITORY / "requirements"
ENTRY = "incident_commander:run"
"""The console-script entry point of an installed copy."""


def missing(packages: Iterable[str]) -> list[str]:
    """Return the import names in ``packages`` that are not installed."""
    return [name for name in packages if not _is_installed(name)]


def _is_installed(package: str) -> bool:
    try:
        return importlib.util.find_spec(package) is not None
    except ModuleNotFoundError:  # The parent package is missing too.
        return False


def install_command(extras: Iterable[str] = ()) -> str:
    """Return the shell command that installs this program's missing dependencies and its ``extras``.

    The command uses the source that the program was installed from: a URL or a package index.
    """
    extras = tuple(extras)
    ours = _distribution()
    if ours is None:
        return (
            "this container image cannot install more packages; install the program outside "
            "a container"
        )
    wanted = f"{ours.name}[{','.join(extras)}]" if extras else ours.name
    wanted = shlex.quote(wanted + _origin(ours))
    if Path(sys.prefix).parent.name.startswith("archive-v"):
        # A `uvx` environment is part of its cache and must not be changed, so rerun this command in
        # a new one.
        return f"uvx --from {wanted} {shlex.join((PACKAGE, *sys.argv[1:]))}"
    python = shlex.quote(sys.executable)
    if importlib.util.find_spec("pip") is None:
        return f"uv pip install --python {python} {wanted}"
    return f"{python} -m pip install {wanted}"


def remote_install_hint() -> str:
    """Return how to install this copy of the program on another machine."""
    ours = _distribution() if INSTALLED else None
    if ours is None:
        return "install it from the same source as here (docs/getting-started/install.md)"
    origin = _origin(ours)
    if origin.startswith((" @ file:", " @ git+file:")):
        source = unquote(urlsplit(json.loads(ours.read_text("direct_url.json") or "")["url"]).path)
        name = shlex.quote(f"./{Path(source).name}")
        return f"copy {source} to that machine, then run: uv tool install {name}"
    # This line is sent to another person, so remove any password or token from the URL.
    origin = re.sub(r"(https?://)[^/@]*@", r"\1", origin)
    return f"uv tool install {shlex.quote(ours.name + (origin or f'=={ours.version}'))}"


def _distribution() -> importlib.metadata.Distribution | None:
    """Return the installed Python distribution that provides this program, or None.

    It is found by its console script, because its name depends on who published it.
    """
    scripts = importlib.metadata.entry_points(group="console_scripts", name=PACKAGE)
    return next((it.dist for it in scripts if it.value == ENTRY), None)


def _origin(ours: importlib.metadata.Distribution) -> str:
    """Return the `` @ URL`` suffix with which pip reinstalls this program from where it came from.

    Return "" if the program was installed from a package index.
    """
    text = ours.read_text("direct_url.json")
    if text is None:
        return ""
    origin = json.loads(text)
    version = origin.get("vcs_info")
    if version is None:
        return f" @ {origin['url']}"
    return f" @ {version['vcs']}+{origin['url']}@{version['commit_id']}"


def ensure(extras: Iterable[str], packages: Iterable[str], *, install: bool) -> None:
    """Make sure that ``packages`` can be imported.

    Args:
        extras: The extras whose pinned requirements provide the packages.
        packages: Import names.
        install: Whether missing packages may be installed.

    Raises:
        CommandError: Packages are missing, and installing them is not allowed or fails.
    """
    packages, extras = list(packages), list(extras)
    lacking = missing(packages)
    if not lacking:
        return
    problem = f"{', '.join(lacking)} missing (extra {', '.join(extras)})"
    if INSTALLED:
        _use_extras_dir(extras, problem, install=install)
    else:
        if not install:
            raise CommandError(f"{problem}: run make venv, or omit --no-install")
        if sys.prefix == sys.base_prefix:
            raise CommandError(f"{problem}: run make venv, then use .venv/bin/python {COMMAND}")
        print(f"{problem}: installing them into {sys.prefix} (once)", flush=True)
        _install(_pins_of(extras), problem, "make venv")
    importlib.invalidate_caches()
    if still := missing(packages):
        raise CommandError(f"{', '.join(still)} still missing after the installation")


def use_downloaded_aws() -> None:
    """Make boto3 importable if ``--aws`` has downloaded it, for a command whose settings may need it."""
    with suppress(CommandError, ImportError):
        ensure(("aws",), ("boto3",), install=False)


def _pins_of(extras: Iterable[str]) -> str:
    """Return hash-pinned pip requirements for the optional ``extras``, without the base packages."""
    base = {_name_of(pin) for pin in _pins("base")}
    found = dict.fromkeys(pin for extra in extras for pin in _pins(extra))
    return "\n".join(pin for pin in found if _name_of(pin) not in base)


def _pins(extra: str) -> list[str]:
    text = (PINS / f"{extra}.txt").read_text(encoding="utf-8")
    return [line for line in text.replace("\\\n", " ").splitlines() if line]


def _name_of(pin: str) -> str:
    return pin.partition("==")[0]


def _use_extras_dir(extras: list[str], problem: str, *, install: bool) -> None:
    """Make the optional ``extras`` importable from a cache directory, installing them on first use.

    Raises:
        CommandError: The directory is missing, and installing is not allowed or fails.
    """
    remedy = install_command(extras)
    if not all((PINS / f"{extra}.txt").is_file() for extra in extras):
        raise CommandError(f"{problem}: {remedy}")
    import platformdirs  # `doctor` imports this module even without dependencies.

    pins = _pins_of(extras)
    # Packages are specific to a Python version and a CPU architecture.
    fits = sha256(f"{sysconfig.get_platform()} {pins}".encode()).hexdigest()[:12]
    name = "-".join((*extras, sys.implementation.cache_tag or "", fits))
    directory = platformdirs.user_cache_path("incident-commander") / "extras" / name
    if not directory.is_dir():
        if not install:
            raise CommandError(f"{problem}: {remedy}, or omit --no-install")
        print(f"{problem}: downloading them into {directory} (once)", flush=True)
        try:
            directory.parent.mkdir(parents=True, exist_ok=True)
            _install_into(directory, pins, problem, remedy)
        except OSError as error:
            raise CommandError(
                f"{problem}, and they cannot be saved: {error}. Set XDG_CACHE_HOME to a "
                f"writable directory, or run: {remedy}"
            ) from None
    sys.path.append(str(directory))
    os.environ["PYTHONPATH"] = os.pathsep.join(
        filter(None, (os.environ.get("PYTHONPATH"), str(directory)))
    )


def _install_into(directory: Path, pins: str, problem: str, remedy: str) -> None:
    """Install pinned pip requirements into the given directory atomically."""
    with tempfile.TemporaryDirectory(dir=directory.parent, prefix="part-") as scratch:
        whole = Path(scratch, "packages")
        _install(pins, problem, remedy, "--no-deps", "--target", str(whole))
        # If another process finished first, use its directory.
        with suppress(OSError):
            whole.rename(directory)


def _install(pins: str, problem: str, remedy: str, *options: str) -> None:
    """Install pinned pip requirements and show the installer's output.

    Raises:
        CommandError: There is no installer, or it failed.
    """
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "pins.txt")
        file.write_text(pins, encoding="utf-8")
        argv = [*installer(remedy), "--require-hashes", "--requirement", str(file), *options]
        if subprocess.run(argv, env={**PIP_ENVIRONMENT, **os.environ}).returncode:
            raise CommandError(
                f"{problem}, and the installation failed (see the output above). Retry when "
                "this machine can reach its package index"
            )


def installer(remedy: str) -> list[str]:
    """Return the command that installs Python packages: pip, else uv, else Python's bundled pip wheel.

    Raises:
        CommandError: None of them is available.
    """
    if importlib.util.find_spec("pip") is not None:
        return [sys.executable, "-m", "pip", "install"]
    # `uvx` sets UV to the path of uv.
    uv = os.environ.get("UV") or shutil.which("uv")
    if uv is not None:
        return [uv, "pip", "install", "--python", sys.executable]
    bundled = importlib.util.find_spec("ensurepip")
    own = Path(bundled.origin).with_name("_bundled") if bundled and bundled.origin else None
    # Debian and Fedora store the wheel in another directory.
    directory = sysconfig.get_config_var("WHEEL_PKG_DIR") or own
    for wheel in Path(directory).glob("pip-*.whl") if directory else ():
        return [sys.executable, str(wheel / "pip"), "install"]
    raise CommandError(
        f"cannot install the packages, because neither pip nor uv was found: {remedy}"
    )
