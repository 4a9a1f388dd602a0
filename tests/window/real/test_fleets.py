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
TIMEOUT_MS = 60_000


def test_the_worst_fleet_is_listed_first_and_opens(qtbot: QtBot, tmp_path: Path) -> None:
    engines = {name: LiveEngine(tmp_path / name) for name in ("books", "shop")}
    known = [FleetEndpoint(name, name, engine.locator) for name, engine in engines.items()]
    opened: list[str] = []
    poller = FleetPoller(lambda: known, lambda: incident_states.START_MS)
    window = FleetsWindow(poller, lambda it: opened.append(it.name))
    qtbot.addWidget(window)
    for engine in engines.values():
        engine.start()
    try:
        states = {"books": incident_states.calm(), "shop": waiting_plan()}
        window.begin()

        def stand() -> list[str]:
            items = [
                window.list.topLevelItem(row) for row in range(window.list.topLevelItemCount())
            ]
            return [f"{item.text(0)} {item.text(1)}" for item in items if item is not None]

        def is_listed() -> None:
            for name, state in states.items():  # A real engine keeps publishing too.
                engines[name].publish(state)
            assert stand() == ["✖ user impact shop", "● healthy books"], poller.rows()

        qtbot.waitUntil(is_listed, timeout=TIMEOUT_MS)
        window.list.setCurrentItem(window.list.topLevelItem(0))
        QTest.keyClick(window.list, Qt.Key.Key_Return)
        assert opened == ["shop"]
    finally:
        window.close()
        for engine in engines.values():
            engine.stop()
