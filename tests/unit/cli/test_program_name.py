"""Messages use the command name that the user can actually run."""

import ast
import io
import subprocess
import sys
from pathlib import Path

import pytest

from engine.cli.program import platform_error, use_utf8_output


def test_a_pipe_on_windows_gets_every_character(monkeypatch: pytest.MonkeyPatch) -> None:
    written = io.BytesIO()
    monkeypatch.setattr(sys, "platform", "win32")
    for name in ("stdout", "stderr"):
        monkeypatch.setattr(sys, name, io.TextIOWrapper(written, encoding="cp1252"))

    use_utf8_output()
    sys.stdout.write("gateway→orders")
    sys.stdout.flush()

    assert written.getvalue().decode() == "gateway→orders"


@pytest.mark.parametrize(
    ("platform", "reason"),
    [
        ("linux", ""),
        ("darwin", "this command needs Linux, but this machine runs macOS"),
        ("win32", "this command needs Linux, but this machine runs Windows"),
    ],
)
def test_another_platform_is_one_sentence(platform: str, reason: str) -> None:
    assert platform_error(platform).partition(". ")[0] == reason


def test_ui_clients_do_not_need_linux() -> None:
    assert not platform_error("darwin", "console")
    assert not platform_error("win32", None)


def test_an_older_python_gets_one_error_instead_of_a_syntax_error() -> None:
    main = Path(__file__).resolve().parents[3] / "main.py"
    ast.parse(main.read_text(), feature_version=(3, 11))
    program = f"import runpy, sys; sys.version_info = (3, 13, 5); runpy.run_path({str(main)!r})"

    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)

    assert done.returncode == 1
    assert done.stderr.startswith("Python 3.14 or later is required")


def test_an_executor_script_can_import_the_api_on_the_system_python():
    api = Path(__file__).resolve().parents[3] / "incident_commander.py"

    assert ast.parse(api.read_text(), feature_version=(3, 11)).body
