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

from main import VERSION
from tests.fleet.commands import ROOT, Up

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
STORY = [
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


def said_by(*command: str | Path, **more: str) -> str:
    done = subprocess.run(
        command, cwd=ROOT, env=os.environ | more, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("wheel")
    build = (SCRIPTS / "uv", "build", "--quiet", "--wheel", "--out-dir", folder, ROOT)
    said_by(*build, GITHUB_SERVER_URL="https://example.com", GITHUB_REPOSITORY="ana/ours")
    return next(folder.glob("*.whl"))


def test_a_wheel_holds_all_that_runs_in_one_package_and_nothing_else(wheel: Path) -> None:
    tracked = said_by(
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
    assert f"({at}/blob/v{VERSION}/docs/how-to/operations.md)" in page
    assert f"]({at}/raw/v{VERSION}/docs/pictures/" in page
    assert not re.findall(r"\]\((?!https://|#)[^)]*\)", page)


def lines_in_the_readme() -> dict[str, str]:
    """Return the README's installation commands by the tool that each needs."""
    table = (
        (ROOT / "README.md").read_text().partition("| with | one line |\n")[2].partition("\n\n")[0]
    )
    return dict(re.findall(r"^\| ([^|]+) \| `([^`]+)`", table, re.MULTILINE))


def by_uvx(line: str, source: str) -> list[str]:
    """Return the words of ``line`` up to our command, using ``source`` and the local Python."""
    words = shlex.split(line.replace("git+ADDRESS", source))
    assert words[0] == "uvx"
    own = words.index("incident-commander") + 1
    return [str(SCRIPTS / "uvx"), "--python", sys.executable, *words[1:own]]


def test_a_viewer_installs_from_the_repository_with_one_line(tmp_path: Path) -> None:
    line = next(line for needed, line in lines_in_the_readme().items() if "Mac" in needed)
    uv, *words = shlex.split(line.replace("ADDRESS", f"file://{ROOT}"))
    places = {"UV_TOOL_DIR": str(tmp_path / "tools"), "UV_TOOL_BIN_DIR": str(tmp_path)}

    said_by(SCRIPTS / uv, *words, "--python", sys.executable, **places)

    assert "INVITATION" in said_by(tmp_path / "incident-commander", "operator", "accept", "--help")


def test_the_line_with_helm_names_values_that_the_chart_takes() -> None:
    words = shlex.split(lines_in_the_readme()["Helm, in a checkout"])
    chart, values = ROOT / words[3], {}
    for name, value in (it.split("=") for it in words if "=" in it):
        *path, last = name.split(".")
        place = values
        for step in path:
            place = place.setdefault(step, {})
        place[last] = value

    assert words[:2] == ["helm", "install"]
    assert set(values) <= set(yaml.safe_load((chart / "values.yaml").read_text()))
    assert (
        values["image"].keys()
        <= yaml.safe_load((chart / "values.yaml").read_text())["image"].keys()
    )


@pytest.mark.fleet
@pytest.mark.world
@pytest.mark.timeout(900)
def test_one_line_runs_the_demo_from_an_empty_directory(
    wheel: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("UV_CACHE_DIR", said_by(SCRIPTS / "uv", "cache", "dir").strip())
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    program = by_uvx(lines_in_the_readme()["uv"], str(wheel))
    assert said_by(*program, "--version") == f"incident-commander {VERSION}\n"
    assert f'version = "{VERSION}"' in (ROOT / "pyproject.toml").read_text()

    up = Up(tmp_path, "--plain", program=program)
    try:
        assert "missing (extra shop): downloading them into" in up.said[0]
        for number in (1, 2, 3):
            up.wait_for(f"Incident {number} is over", 180)
        up.wait_for("verify the drill's ledger: incident-commander admin verify ", 5)
    finally:
        # uvx relies on the terminal to send Ctrl-C to both processes.
        code, left = up.end(signal.SIGTERM)

    story = up.output.read_text()
    rest = story
    for text in STORY:
        _, found, rest = rest.partition(text)
        assert found, f"{text!r} is missing or out of order in:\n{story}"
    # A refused health check and the exit status race each other, and both race the detection.
    # On a slow machine, the first state that the console receives can already show the fault.
    for text in ("swarm         ready", "payments is broken", "exited: signal 9"):
        assert text in story.partition("Incident 1 is over")[0], story
    assert (code, left) == (0, set())
    assert not up.paths.root.exists()
