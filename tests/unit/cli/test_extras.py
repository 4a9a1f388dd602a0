"""An installed copy prints the command that installs missing extras into its environment."""

import importlib.util
import json
import subprocess
import sys
import zipfile
from hashlib import sha256
from pathlib import Path

import pytest

from engine.cli import CommandError
from engine.cli.common import extras
from engine.cli.common.extras import ensure, install_command, installer, missing


@pytest.fixture
def installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Create the metadata of a package that was installed under a different distribution name."""
    facts = tmp_path / "somebodys_name-1.dist-info"
    facts.mkdir()
    (facts / "METADATA").write_text("Metadata-Version: 2.1\nName: somebodys-name\nVersion: 1\n")
    command = "incident-commander = incident_commander:run"
    (facts / "entry_points.txt").write_text(f"[console_scripts]\n{command}\n")
    monkeypatch.syspath_prepend(tmp_path)
    return facts


def test_a_part_of_a_missing_package_is_missing() -> None:
    assert missing(["json", "no_such_package.part"]) == ["no_such_package.part"]


def test_a_package_from_an_index_is_named_as_in_that_index(installed: Path) -> None:
    assert install_command(["aws", "deploy"]) == (
        f"{sys.executable} -m pip install 'somebodys-name[aws,deploy]'"
    )


def test_no_index_is_asked_for_a_package_that_did_not_come_from_it(installed: Path) -> None:
    (installed / "direct_url.json").write_text('{"url": "file:///tmp/ours.whl"}')

    assert install_command() == (
        f"{sys.executable} -m pip install 'somebodys-name @ file:///tmp/ours.whl'"
    )


def test_a_copy_that_nobody_installed_names_no_package() -> None:
    assert "pip install" not in install_command(["window"])


@pytest.mark.parametrize(
    ("origin", "address"),
    [
        ({"url": "file:///tmp/ours.whl", "archive_info": {}}, "file:///tmp/ours.whl"),
        (
            {"url": "https://example.com/ours", "vcs_info": {"vcs": "git", "commit_id": "c0ffee"}},
            "git+https://example.com/ours@c0ffee",
        ),
    ],
)
def test_a_cached_environment_is_not_modified_and_a_new_one_is_suggested(
    installed: Path, monkeypatch: pytest.MonkeyPatch, origin: dict[str, object], address: str
) -> None:
    (installed / "direct_url.json").write_text(json.dumps(origin))
    monkeypatch.setattr(sys, "prefix", "/cache/archive-v0/x1")

    monkeypatch.setattr(extras, "PINS", installed)
    monkeypatch.setattr(extras, "INSTALLED", True)
    monkeypatch.setattr(sys, "argv", ["incident-commander", "window", "--connect", "prod"])

    with pytest.raises(CommandError) as refused:
        ensure(["window"], ["no_such_package"], install=True)

    assert str(refused.value).endswith(
        f"uvx --from 'somebodys-name[window] @ {address}' incident-commander window --connect prod"
    )


@pytest.fixture
def pinned(installed: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Create an installed copy whose extra ``shop`` needs one small package from a local index."""
    wheel = tmp_path / "index" / "little_thing-1-py3-none-any.whl"
    wheel.parent.mkdir()
    facts = "little_thing-1.dist-info"
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr("little_thing.py", "")
        archive.writestr(
            f"{facts}/METADATA", "Metadata-Version: 2.1\nName: little-thing\nVersion: 1\n"
        )
        archive.writestr(
            f"{facts}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
        )
        archive.writestr(f"{facts}/RECORD", "")
    pins = tmp_path / "requirements"
    pins.mkdir()
    base = "of-the-base==1 \\\n    --hash=sha256:" + "0" * 64 + "\n"
    (pins / "base.txt").write_text(base)
    digest = sha256(wheel.read_bytes()).hexdigest()
    (pins / "shop.txt").write_text(f"{base}little-thing==1 \\\n    --hash=sha256:{digest}\n")
    monkeypatch.setattr(extras, "PINS", pins)
    monkeypatch.setattr(extras, "INSTALLED", True)
    monkeypatch.setattr(sys, "path", sys.path.copy())
    monkeypatch.setenv("PYTHONPATH", "")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(wheel.parent))
    return wheel


def test_an_installed_copy_fetches_what_is_missing_once_and_leaves_its_environment_alone(
    pinned: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    ensure(["shop"], ["little_thing"], install=True)

    assert "little_thing missing (extra shop): downloading them into" in capfd.readouterr().out
    # Child processes find the package too.
    location = subprocess.run(
        [sys.executable, "-c", "import little_thing; print(little_thing.__file__)"],
        capture_output=True,
        text=True,
        check=True,
    )
    assert str(pinned.parents[1] / "cache") in location.stdout

    pinned.unlink()
    sys.path.pop()
    assert missing(["little_thing"])
    ensure(["shop"], ["little_thing"], install=False)


def test_a_later_command_finds_the_packages_that_aws_has_downloaded(pinned, monkeypatch):
    (extras.PINS / "shop.txt").rename(extras.PINS / "aws.txt")
    monkeypatch.setattr(extras, "missing", lambda _: missing(["little_thing"]))
    extras.use_downloaded_aws()
    assert missing(["little_thing"])
    ensure(["aws"], ["little_thing"], install=True)
    sys.path.pop()

    extras.use_downloaded_aws()

    assert not missing(["little_thing"])


def test_an_unreachable_index_is_reported_and_leaves_no_partial_install(pinned: Path) -> None:
    pinned.unlink()

    with pytest.raises(CommandError, match="Retry when this machine can reach its package index"):
        ensure(["shop"], ["little_thing"], install=True)

    assert not list((pinned.parents[1] / "cache" / "incident-commander" / "extras").iterdir())


def test_a_read_only_location_suggests_an_alternative(
    pinned: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(pinned))

    with pytest.raises(
        CommandError,
        match=r"XDG_CACHE_HOME to a writable directory, or run: .*somebodys-name\[shop\]",
    ):
        ensure(["shop"], ["little_thing"], install=True)


def test_without_a_pip_of_its_own_it_takes_uv_or_the_one_that_python_brings(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    find = importlib.util.find_spec
    monkeypatch.setattr(
        importlib.util, "find_spec", lambda name: None if name == "pip" else find(name)
    )
    monkeypatch.setenv("UV", "/somewhere/uv")
    assert installer("")[:3] == ["/somewhere/uv", "pip", "install"]

    monkeypatch.delenv("UV")
    monkeypatch.setenv("PATH", "")
    python, pip, _ = installer("")
    assert python == sys.executable
    assert "pip/__main__.py" in zipfile.ZipFile(Path(pip).parent).namelist()
