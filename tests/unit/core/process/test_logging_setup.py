"""Logging of Incident Commander's own processes."""

from pathlib import Path

import structlog

from engine.core.process.logging_setup import logging_to


def test_an_error_is_logged_with_its_location_but_without_the_data_being_processed(
    tmp_path: Path,
) -> None:
    log = tmp_path / "log"
    with logging_to(log, "actuator"):
        try:
            held = "hush-hush"
            raise ValueError(str(len(held)))
        except ValueError:
            structlog.get_logger().exception("strange")
    assert "test_logging_setup.py" in log.read_text()
    assert held not in log.read_text()
