"""The window's fleet list shows the worst fleet first, and each fleet can be opened."""

from pathlib import Path

import pytest
from PySide6.QtCore import Qt
from PySide6.QtTest import QTest
from pytestqt.qtbot import QtBot

from controlroom.shared.fleet_poller import FleetEndpoint, FleetPoller
from controlroom.window.qt.fleets import FleetsWindow
from tests import incident_states
from tests.console.test_console import waiting_plan
from tests.window.real.engine import LiveEngine

pytestmark = pytest.mark.window
WITHIN_MS = 15_000


def test_the_worst_fleet_is_listed_first_and_opens(qtbot: QtBot, tmp_path: Path) -> None:
    engines = {name: LiveEngine(tmp_path / name) for name in ("books", "shop")}
    known = [FleetEndpoint(name, name, engine.place) for name, engine in engines.items()]
    opened: list[str] = []
    window = FleetsWindow(
        FleetPoller(lambda: known, lambda: incident_states.START_MS),
        lambda it: opened.append(it.name),
    )
    qtbot.addWidget(window)
    for engine in engines.values():
        engine.start()
    try:
        engines["books"].publish(incident_states.calm())
        engines["shop"].publish(waiting_plan())
        window.begin()

        def stand() -> list[str]:
            items = [
                window.list.topLevelItem(row) for row in range(window.list.topLevelItemCount())
            ]
            return [f"{item.text(0)} {item.text(1)}" for item in items if item is not None]

        qtbot.waitUntil(
            lambda: stand() == ["✖ user impact shop", "● healthy books"], timeout=WITHIN_MS
        )
        window.list.setCurrentItem(window.list.topLevelItem(0))
        QTest.keyClick(window.list, Qt.Key.Key_Return)
        assert opened == ["shop"]
    finally:
        window.close()
        for engine in engines.values():
            engine.stop()
