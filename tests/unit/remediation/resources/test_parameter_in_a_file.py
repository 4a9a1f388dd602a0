"""A runtime parameter whose command is ``cat FILE`` is read without starting a process."""

from pathlib import Path

import pytest

from engine.core.types import RuntimeParameterKind
from engine.observe.platforms.custom_parameters import CustomParameter
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.remediation.resources.parameter_reader import read_parameter


def parameter_in(file: Path) -> CustomParameter:
    read, change = ("/bin/cat", str(file)), ("/bin/true", "{value}")
    return CustomParameter(RuntimeParameterKind.CACHE_MB, read, change, (64, 128))


async def test_the_value_is_read_without_a_process(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (file := tmp_path / "size").write_text("64 full\n")
    monkeypatch.delattr("subprocess.Popen")

    assert await read_parameter(parameter_in(file)) == ("64", True)


@pytest.mark.parametrize("name", ["missing", "."])
async def test_an_unreadable_file_gives_the_error_of_the_command(tmp_path: Path, name: str) -> None:
    with pytest.raises(StateUnavailableError, match="/bin/cat exited with code 1"):
        await read_parameter(parameter_in(tmp_path / name))
