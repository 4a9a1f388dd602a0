"""Starting a drill from the window: select it, confirm it and send the signed command."""

import time

from PySide6.QtWidgets import QWidget

from controlroom.shared import drills
from controlroom.shared.store import ScreenStore
from controlroom.window.qt.command_sender import WindowCommandSender
from controlroom.window.qt.dialogs import ConfirmDialog, OptionListDialog


class DrillDialogs:
    """The dialogs for selecting and confirming a drill.

    They open over the given parent widget, and pass the confirmed command to a sender that signs
    and sends it.
    """

    def __init__(self, hand: WindowCommandSender, container: QWidget, store: ScreenStore) -> None:
        self._hand = hand
        self._container = container
        self._store = store

    def offer(self) -> None:
        """Open the list of drills, or show why no drill can be started now."""
        if not self._hand.may_order():
            return
        live = self._store.live
        if reason := drills.drill_blocker(live):
            self._hand.show_message(f"drill: {reason}", False)
            return
        found = {offer.name: offer for offer in drills.available_drills(live)}
        box = OptionListDialog(
            self._container,
            "Start a drill?",
            [(offer.name, offer.summary) for offer in found.values()],
        )
        box.chosen.connect(lambda name: self._confirm(found[name]))
        self._hand.open(box)

    def _confirm(self, offer: drills.DrillChoice) -> None:
        seed = drills.seed_of(time.time_ns() // 1_000_000)
        about = drills.describe_drill(offer, seed, self._store.live)
        question = ConfirmDialog(
            self._container, drills.CONFIRMATION_TITLE, about, drills.drill_blocker
        )
        self._hand.ask(question, "drill", lambda by, now_ms: by.drill(offer.name, seed, now_ms))
