"""A small window that lists all fleets, worst first. Each fleet opens in its own 3D window process."""

import asyncio
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime

from PySide6.QtCore import Qt, QTimer
from PySide6.QtGui import QCloseEvent
from PySide6.QtWidgets import QApplication, QHeaderView, QMainWindow, QTreeWidget, QTreeWidgetItem

from controlroom.shared.fleet_poller import FleetEndpoint, FleetPoller
from controlroom.shared.fleets import URGENCY_LABELS, FleetRow
from controlroom.window.qt.fonts import load_fonts
from controlroom.window.qt.style import SHEET

REFRESH_MS = 500
STOP_TIMEOUT_S = 3.0
TITLES = ("status", "fleet", "since", "action needed", "summary")
_LIST = """
QTreeWidget { background: #04060d; color: #e6eeff; border: none; font-family: Inter; font-size: 13px; }
QTreeWidget::item { padding: 6px; }
QTreeWidget::item:selected { background: rgba(86, 180, 233, 90); }
QHeaderView::section { background: #080f1f; color: #8ea3c9; border: none; padding: 6px; }
"""


class FleetsWindow(QMainWindow):
    """The fleet list window. Calls ``open_fleet`` when the user activates a row."""

    def __init__(self, watch: FleetPoller, open_fleet: Callable[[FleetEndpoint], object]) -> None:
        super().__init__()
        self.setWindowTitle("Incident Commander: fleets")
        self.setStyleSheet(SHEET + _LIST)
        self._watch = watch
        self._open_fleet = open_fleet
        self._shown: Sequence[FleetRow] = ()
        self._rows: Sequence[FleetRow] = ()
        """The latest rows, written by the polling thread and drawn by the GUI thread."""
        self._stop = threading.Event()
        self._poll_thread = threading.Thread(target=self._poll_fleets, name="fleets", daemon=True)
        self.list = QTreeWidget(self)
        self.list.setRootIsDecorated(False)
        self.list.setHeaderLabels(TITLES)
        self.list.header().setSectionResizeMode(QHeaderView.ResizeMode.ResizeToContents)
        self.list.itemActivated.connect(self._activated)
        self.setCentralWidget(self.list)
        self.resize(900, 360)
        self._timer = QTimer(self)
        self._timer.timeout.connect(self.paint)

    def begin(self) -> None:
        """Start polling the fleets and show the window."""
        self._poll_thread.start()
        self._timer.start(REFRESH_MS)
        self.show()

    def closeEvent(self, event: QCloseEvent) -> None:
        """Stop polling. The 3D windows opened from this list stay open."""
        self._timer.stop()
        self._stop.set()
        if self._poll_thread.is_alive():
            self._poll_thread.join(STOP_TIMEOUT_S)
        super().closeEvent(event)

    def paint(self) -> None:
        """Draw the status of all fleets. Returns early if nothing has changed."""
        rows = self._rows
        if rows == self._shown:
            return
        self._shown = rows
        chosen = self.list.currentItem()
        key = chosen.data(0, Qt.ItemDataRole.UserRole) if chosen is not None else ""
        self.list.clear()
        for row in rows:
            since = f"{datetime.fromtimestamp(row.since_ms / 1_000):%m-%d %H:%M}"  # noqa: DTZ006 -- the viewer's clock
            cells = [
                URGENCY_LABELS[row.urgency],
                row.name,
                since if row.since_ms else "",
                row.action_needed,
                row.what,
            ]
            item = QTreeWidgetItem(self.list, cells)
            item.setData(0, Qt.ItemDataRole.UserRole, row.key)
            if row.key == key:
                self.list.setCurrentItem(item)

    def _activated(self, item: QTreeWidgetItem) -> None:
        fleet = self._watch.fleet(item.data(0, Qt.ItemDataRole.UserRole))
        if fleet is not None:
            self._open_fleet(fleet)

    def _poll_fleets(self) -> None:
        asyncio.run(self._follow())

    async def _follow(self) -> None:
        watching = asyncio.create_task(self._watch.run())
        while not (self._stop.is_set() or watching.done()):
            self._rows = self._watch.rows()
            await asyncio.wait({watching}, timeout=REFRESH_MS / 1_000)
        watching.cancel()
        with suppress(asyncio.CancelledError):
            await watching


def run_fleets(watch: FleetPoller, words_for: Callable[[FleetEndpoint], Sequence[str]]) -> int:
    """Show the fleet list until it is closed, and return the exit code.

    The given callback returns the command-line arguments that open a fleet's 3D window.
    """
    app = QApplication(sys.argv[:1])
    load_fonts()
    opened: list[subprocess.Popen[bytes]] = []

    def open_fleet(fleet: FleetEndpoint) -> None:
        opened[:] = [it for it in opened if it.poll() is None]
        program = sys.argv[0]
        us = [sys.executable, program] if program.endswith(".py") else [program]
        opened.append(subprocess.Popen([*us, *words_for(fleet)], start_new_session=True))

    window = FleetsWindow(watch, open_fleet)
    # The list's refresh timer runs Python code regularly, which lets these handlers run.
    signal.signal(signal.SIGINT, lambda *_: window.close())
    signal.signal(signal.SIGTERM, lambda *_: window.close())
    window.begin()
    return app.exec()
