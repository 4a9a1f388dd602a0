"""``fleet show`` and ``fleet set`` with ``--connect``, against an engine's real listener."""

import asyncio
import re
from collections.abc import AsyncGenerator
from pathlib import Path

import pytest
import pytest_asyncio

from engine.cli import CommandError
from engine.cli.access.accept_invitation import accept
from main import make_parser
from tests.unit.server.nodes.instance import Instance

SETTINGS = """
name = "{name}"

[[service]]
name = "jobs"
resource = {{ type = "aws", region = "us-east-1", kind = "sqs", name = "jobs" }}
"""


@pytest_asyncio.fixture
async def engine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> AsyncGenerator[Instance]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "laptop"))
    instance = Instance(tmp_path, monkeypatch)
    async with instance.running():
        await instance.command("access invite ana --role admin")
        await accept(re.findall(r"access accept (\S+)", capsys.readouterr().out)[0], "prod")
        yield instance


@pytest.fixture
def file(engine: Instance) -> Path:
    path = engine.directory / "prod.toml"
    path.write_text(SETTINGS.format(name=engine.state_machine.manifest.name))
    return path


async def fleet(*words: str) -> None:
    args = make_parser().parse_args(["fleet", *words, "--connect", "prod"])
    await asyncio.to_thread(args.run, args)


async def test_the_deployed_services_are_recorded_and_shown(
    engine: Instance, file: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    engine.paths.settings.write_text(deployed := f"# deployed\n{file.read_text()}")
    await fleet("set", str(file))
    assert [it.name for it in engine.state_machine.manifest.service if it.bound] == ["jobs"]
    assert engine.paths.settings.read_text() == deployed
    assert "warning" not in capsys.readouterr().err
    await fleet("show")
    assert "  jobs  " in capsys.readouterr().out


async def test_a_file_is_refused_until_it_is_deployed(engine: Instance, file: Path) -> None:
    engine.paths.settings.write_text(file.read_text().replace("us-east-1", "us-west-2"))
    with pytest.raises(CommandError, match="Deploy this file first"):
        await fleet("set", str(file))
    assert engine.state_machine.manifest.spec("jobs") is None
    engine.paths.settings.write_text(file.read_text())
    await fleet("set", str(file))
    assert engine.state_machine.manifest.spec("jobs") is not None


async def test_unknown_settings_cause_a_warning(
    file: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    await fleet("set", str(file))
    assert "does not report its settings" in capsys.readouterr().err
