"""The wheel contains only runtime files, and its command runs the demo from any directory."""

import os
import re
import shlex
import signal
import subprocess
import sys
import sysconfig
import zipfile
from pathlib import Path

import pytest
import yaml

from chaos.drill.finished_drills import read_finished_drills
from main import VERSION
from tests.fleet.commands import ROOT, Up, environment

SCRIPTS = Path(sysconfig.get_path("scripts"))
PINS = tuple(f"requirements/{name}.txt" for name in ("aws", "base", "shop"))
IMAGE = ("Dockerfile", ".dockerignore", *PINS)
"""Files needed to build the container image, also from an installed copy."""
PACKED = (
    "assets",
    "chaos",
    "controlroom",
    "engine",
    "infra",
    "lab",
    "main.py",
    "py.typed",
    "requirements/deploy.txt",
    *IMAGE,
)
EXPECTED_TIMELINE = [
    "automation: low auto, medium auto, high auto (auto for all risks: a drill)",
    "Incident 1 of 3: a crash",
    "detected      ",
    "confirmed     ",
    "diagnosed     ",
    "proposed      ",
    "voted         ",
    "decided       ",
    "certificate   ",
    "acted         ",
    "closed        shop/",  # Followed by payments or checkout, whichever was affected first.
    ": resolved, ",
    "drill finished: ✓ passed",
    "Incident 2 of 3: a bad release",
    "Incident 2 is over",
    "Incident 3 of 3: a database lock",
    "Incident 3 is over",
]
"""The expected output, in order."""


def command_output(*command: str | Path, **more: str) -> str:
    done = subprocess.run(
        command, cwd=ROOT, env=os.environ | more, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("wheel")
    build = (SCRIPTS / "uv", "build", "--quiet", "--wheel", "--out-dir", directory, ROOT)
    command_output(*build, GITHUB_SERVER_URL="https://example.com", GITHUB_REPOSITORY="ana/ours")
    return next(directory.glob("*.whl"))


def test_a_wheel_holds_all_that_runs_in_one_package_and_nothing_else(wheel: Path) -> None:
    tracked = command_output(
        "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", *PACKED
    )
    here = {name for name in tracked.split("\0") if (ROOT / name).is_file()}

    with zipfile.ZipFile(wheel) as archive:
        packed = {name for name in archive.namelist() if ".dist-info/" not in name}

    assert "assets/fleets/shop.toml" in here
    assert packed == {f"incident_commander/{name}" for name in here | {"__init__.py"}}


def test_the_package_page_links_to_the_files_of_its_version(wheel: Path) -> None:
    with zipfile.ZipFile(wheel) as archive:
        name = next(it for it in archive.namelist() if it.endswith(".dist-info/METADATA"))
        page = archive.read(name).decode()

    at = "https://example.com/ana/ours"
    assert f"Project-URL: Source, {at}\n" in page
    assert f"({at}/blob/v{VERSION}/docs/README.md)" in page
    assert f"]({at}/raw/v{VERSION}/docs/pictures/" in page
    assert not re.findall(r"\]\((?!https://|#)[^)]*\)", page)


def install_commands() -> dict[str, str]:
    """Return the manual's installation commands by the tool that each needs."""
    page = (ROOT / "docs/getting-started/install.md").read_text()
    table = page.partition("| with | one line |\n")[2].partition("\n\n")[0]
    return dict(re.findall(r"^\| ([^|]+) \| `([^`]+)`", table, re.MULTILINE))


def by_uvx(line: str, source: str) -> list[str]:
    """Return the words of ``line`` up to our command, using ``source`` and the local Python."""
    words = shlex.split(line.replace("git+ADDRESS", source))
    assert words[0] == "uvx"
    own = words.index("incident-commander") + 1
    return [str(SCRIPTS / "uvx"), "--python", sys.executable, *words[1:own]]


def test_a_viewer_installs_from_the_repository_with_one_line(tmp_path: Path) -> None:
    line = next(line for needed, line in install_commands().items() if "Mac" in needed)
    uv, *words = shlex.split(line.replace("ADDRESS", f"file://{ROOT}"))
    uv_variables = {"UV_TOOL_DIR": str(tmp_path / "tools"), "UV_TOOL_BIN_DIR": str(tmp_path)}

    command_output(SCRIPTS / uv, *words, "--python", sys.executable, **uv_variables)

    assert "INVITATION" in command_output(
        tmp_path / "incident-commander", "access", "accept", "--help"
    )


def test_the_line_with_helm_names_values_that_the_chart_takes() -> None:
    page = (ROOT / "docs/getting-started/install.md").read_text().replace("\\\n", "")
    words = shlex.split(re.search(r"(?m)^helm install .*", page)[0], comments=True)
    chart, values = ROOT / words[3], {}
    for name, value in (it.split("=") for it in words if "=" in it):
        *path, last = name.split(".")
        parent = values
        for step in path:
            parent = parent.setdefault(step, {})
        parent[last] = value

    assert words[:2] == ["helm", "install"]
    assert set(values) <= set(yaml.safe_load((chart / "values.yaml").read_text()))
    assert (
        values["image"].keys()
        <= yaml.safe_load((chart / "values.yaml").read_text())["image"].keys()
    )


@pytest.mark.fleet
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_one_line_runs_the_demo_from_an_empty_directory(
    wheel: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("UV_CACHE_DIR", command_output(SCRIPTS / "uv", "cache", "dir").strip())
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    program = by_uvx(install_commands()["uv"], str(wheel))
    assert command_output(*program, "--version") == f"incident-commander {VERSION}\n"
    assert f'version = "{VERSION}"' in (ROOT / "pyproject.toml").read_text()

    up = Up(tmp_path, "--plain", program=program)
    try:
        assert "missing (extra shop): downloading them into" in up.lines[0]
        for number in (1, 2, 3):
            up.wait_for(f"Incident {number} is over", 180)
        up.wait_for("verify the drill's ledger: incident-commander admin verify ", 5)
        assert [it.failure for it in read_finished_drills(up.paths)] == [""] * 3
    finally:
        # uvx relies on the terminal to send Ctrl-C to both processes.
        code, left = up.end(signal.SIGTERM)

    timeline = up.output.read_text()
    rest = timeline
    for text in EXPECTED_TIMELINE:
        _, found, rest = rest.partition(text)
        assert found, f"{text!r} is missing or out of order in:\n{timeline}"
    # A refused health check and the exit status race each other, and both race the detection.
    # On a slow machine, the first state that the console receives can already show the fault.
    for text in ("swarm         ready", "payments is broken", "exited: signal 9"):
        assert text in timeline.partition("Incident 1 is over")[0], timeline
    assert (code, left) == (0, set())
    assert not up.paths.root.exists()


@pytest.mark.fleet
@pytest.mark.alone
@pytest.mark.timeout(1200)
def test_the_tour_runs_from_a_git_url_and_ends_with_its_results(tmp_path):
    program = by_uvx(install_commands()["uv"], f"git+file://{ROOT}")
    caches = {
        "UV_CACHE_DIR": command_output(SCRIPTS / "uv", "cache", "dir").strip(),
        "XDG_CACHE_HOME": str(tmp_path / "cache"),
    }

    done = subprocess.run(
        [*program, "demo", "--tour"],
        cwd=tmp_path,
        env=environment(tmp_path / "state") | caches,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )

    lines = done.stdout.splitlines()
    assert done.returncode == 0, done.stdout + done.stderr
    assert len(lines) <= 80
    assert ["✓ passed" in it for it in lines[-5:]] == [False, True, True, True, True]
    assert re.search(r"quarantined +\S+ signed two conflicting messages", done.stdout)
    assert done.stdout.count("agents signed: ") >= 4
