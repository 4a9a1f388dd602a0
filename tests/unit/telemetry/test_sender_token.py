"""The senders' token can be set in advance and is the same for every instance."""

from pathlib import Path

import pytest

from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.observe.telemetry.sender_token import sender_token

TOKEN = "s" * 40


def test_a_token_file_is_created_once_and_used_by_every_instance(tmp_path: Path) -> None:
    file = tmp_path / "senders.token"
    runs = [DataPaths(tmp_path / name).make() for name in ("first", "second")]

    shown = {sender_token(paths, str(file)) for paths in runs}

    assert len(shown) == 1
    assert file.stat().st_mode & 0o777 == 0o600
    assert {paths.ingest_token.read_text().strip() for paths in runs} == shown
    assert all(paths.ingest_token.stat().st_mode & 0o777 == 0o600 for paths in runs)


def test_the_token_can_come_from_an_environment_variable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    paths = DataPaths(tmp_path / "run").make()
    monkeypatch.setenv("SENDERS", f"{TOKEN}\n")

    assert sender_token(paths, variable="SENDERS") == TOKEN


@pytest.mark.parametrize(("value", "why"), [("", "is not set"), ("secret", "token of at least 32")])
def test_a_variable_without_a_valid_token_gives_the_fix_and_hides_its_value(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, value: str, why: str
) -> None:
    monkeypatch.setenv("SENDERS", value)

    with pytest.raises(Malformed, match=why) as error:
        sender_token(DataPaths(tmp_path), variable="SENDERS")

    assert "run: export SENDERS=" in str(error.value)
    assert not value or value not in str(error.value)
