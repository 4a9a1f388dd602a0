"""Custom key bindings: valid keys are accepted, and invalid ones get a one-line error."""

from pathlib import Path

import pytest
from PySide6.QtCore import Qt
from PySide6.QtTest import QTest
from pytestqt.qtbot import QtBot

from controlroom.shared.keymap import BadKeymap, read_keymap
from controlroom.window.actions import ACTIONS, action_ids
from controlroom.window.qt.run import WindowOptions, check_keys, open_window
from controlroom.window.transport import Mode
from tests.window.real.test_window import TIMEOUT_MS, recording

pytestmark = pytest.mark.window


def test_every_key_in_the_table_is_valid_and_unique() -> None:
    check_keys({action.id: action.keys for action in ACTIONS})

    everything = [keys for action in ACTIONS for keys in action.keys.split()]
    assert len(everything) == len(set(everything))


def test_an_invalid_key_name_is_rejected() -> None:
    with pytest.raises(BadKeymap, match=r"pause: 'Pling' is not a valid key; examples:"):
        check_keys({"pause": "P Pling"})


def test_a_custom_key_triggers_its_action(qtbot: QtBot, tmp_path: Path) -> None:
    file = tmp_path / "keys.toml"
    file.write_text('[keys]\npause = "p"\n[window]\npause = "Ctrl+P"\n')
    keys = read_keymap(file, action_ids(), "window")
    window = open_window(WindowOptions(recording=recording(), keys=keys))
    window.resize(480, 360)
    window.begin()
    qtbot.waitUntil(lambda: window.view.frames > 0, timeout=TIMEOUT_MS)
    window.activateWindow()
    qtbot.waitUntil(window.isActiveWindow, timeout=TIMEOUT_MS)
    transport = window.session.transport

    QTest.keyClick(window, Qt.Key.Key_P)
    assert transport.shown(window._clock_s()).mode is Mode.PLAYING
    QTest.keyClick(window, Qt.Key.Key_P, Qt.KeyboardModifier.ControlModifier)
    assert transport.shown(window._clock_s()).mode is Mode.PAUSED

    window.close()
    window.deleteLater()
