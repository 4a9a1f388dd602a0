"""Custom key bindings, and the errors of ``main.py console`` when it cannot start."""

import argparse
import os
import subprocess
import sys
from pathlib import Path

import pytest

from controlroom.cli import console as cli_console
from controlroom.console.app import remappable_key_ids
from controlroom.shared.keymap import BadKeymap, read_keymap

KNOWN = {"approve", "quit"}


def _file(tmp_path: Path, content: str | bytes) -> Path:
    path = tmp_path / "keys.toml"
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    return path


def test_a_keymap_shows_which_key_does_what(tmp_path: Path) -> None:
    path = _file(tmp_path, '[keys]\napprove = "A"\nquit = "x,ctrl+q"\n')

    assert read_keymap(path, KNOWN) == {"approve": "A", "quit": "x,ctrl+q"}


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ('[keys]\nfly = "f"\n', "unknown action 'fly'; valid actions: approve, quit"),
        ("[keys]\napprove = 3\n", "must be a key in quotes"),
        ('[keys]\napprove = " "\n', "must be a key in quotes"),
        ('keys = "x"\n', "only two tables"),
        ('[colours]\nred = "x"\n', "only two tables"),
        ("[keys\n", "keys.toml"),
        (b"\xff\xfe\x00", "keys.toml"),
    ],
)
def test_a_wrong_keymap_gets_one_clear_error(
    tmp_path: Path, content: str | bytes, expected: str
) -> None:
    with pytest.raises(BadKeymap) as caught:
        read_keymap(_file(tmp_path, content), KNOWN)

    assert expected in str(caught.value)
    assert "keys.toml" in str(caught.value)


def test_every_key_has_a_name_to_remap_it_by() -> None:
    expected = {"approve", "refuse", "freeze", "thaw", "take-over", "note", "pause", "copy", "quit"}

    assert expected <= remappable_key_ids()


def _args(*words: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    cli_console.add_arguments(parser)
    return parser.parse_args(words)


def test_a_missing_terminal_is_reported_with_the_fix(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli_console.run(_args()) == 2
    assert "use --plain" in capsys.readouterr().err


def test_a_terminal_whose_errors_go_elsewhere_shows_no_console() -> None:
    near, far = os.openpty()
    console = [sys.executable, "main.py", "console"]
    root = Path(__file__).resolve().parents[3]
    try:
        result = subprocess.run(
            console,
            cwd=root,
            stdin=far,
            stdout=far,
            stderr=subprocess.PIPE,
            timeout=20,
            check=False,
        )
    finally:
        os.close(near)
        os.close(far)

    assert result.returncode == 2
    assert b"use --plain" in result.stderr


def test_an_unencrypted_remote_address_is_rejected(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli_console.run(_args("--connect", "ws://192.0.2.7:80", "--plain")) == 2
    assert "unencrypted" in capsys.readouterr().err
