"""The output of ``join`` and ``operator invite`` is readable by users."""

import contextvars
import json
from types import SimpleNamespace

import pytest
import structlog

from engine.cli.common import extras
from engine.core.process.logging_setup import log_plain_text, log_to_stderr


def test_a_node_at_a_terminal_logs_plain_text(capsys: pytest.CaptureFixture[str]) -> None:
    def warn() -> None:
        log_plain_text()
        log_to_stderr("place")
        structlog.get_logger().warning("bus_error", why="refused\x1b[2J")
        structlog.get_logger().warning("epoch_begins", epoch=1)

    configured = structlog.get_config()
    try:
        contextvars.copy_context().run(warn)
    finally:
        structlog.configure(**configured)

    assert capsys.readouterr().err.endswith(" warning: bus error: why refused [2J\n")


@pytest.mark.parametrize(
    ("origin", "advice"),
    [
        (None, "uv tool install ours==1.2"),
        (
            {"url": "https://secret@git.example/ic", "vcs_info": {"vcs": "git", "commit_id": "ab"}},
            "uv tool install 'ours @ git+https://git.example/ic@ab'",
        ),
        (
            {"url": "file:///srv/ours.whl"},
            "copy /srv/ours.whl to that machine, then run: uv tool install ./ours.whl",
        ),
    ],
)
def test_an_invitation_names_the_source_of_this_copy(
    monkeypatch: pytest.MonkeyPatch, origin: dict[str, object] | None, advice: str
) -> None:
    text = None if origin is None else json.dumps(origin)
    ours = SimpleNamespace(name="ours", version="1.2", read_text=lambda _: text)
    monkeypatch.setattr(extras, "INSTALLED", True)
    monkeypatch.setattr(extras, "_distribution", lambda: ours)

    assert extras.remote_install_hint() == advice
