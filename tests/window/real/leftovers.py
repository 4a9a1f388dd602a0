"""Detection of objects leaked by a closed window, modelled on pyvistaqt's own tests."""

import gc
import threading
from typing import NamedTuple

from PySide6.QtCore import QEvent, QTimer
from PySide6.QtWidgets import QApplication
from vtkmodules.vtkCommonCore import vtkObjectBase

TRIES = 5


class Leftovers(NamedTuple):
    """The IDs of the objects that are alive at one moment."""

    vtk: frozenset[int]
    threads: frozenset[int | None]
    widgets: frozenset[int]

    @classmethod
    def now(cls) -> Leftovers:
        """Return the objects that are alive now."""
        vtk = frozenset(id(it) for it in _living(vtkObjectBase))
        threads = frozenset(it.ident for it in threading.enumerate())
        return cls(vtk, threads, frozenset(id(it) for it in QApplication.topLevelWidgets()))

    @staticmethod
    def settled_since(before: Leftovers) -> list[str]:
        """Describe the new objects that survive a few event loop iterations."""
        found: list[str] = []
        for _ in range(TRIES):
            QApplication.sendPostedEvents(None, QEvent.Type.DeferredDelete)
            QApplication.processEvents()
            gc.collect()
            found = _new_since(before)
            if not found:
                return []
        return found


def _new_since(before: Leftovers) -> list[str]:
    found = [type(it).__name__ for it in _living(vtkObjectBase) if id(it) not in before.vtk]
    found += [it.name for it in threading.enumerate() if it.ident not in before.threads]
    found += [
        type(it).__name__
        for it in QApplication.topLevelWidgets()
        if id(it) not in before.widgets and it.isVisible()
    ]
    found += ["QTimer" for it in _living(QTimer) if _is_active(it)]
    return found


def _living[Kind](kind: type[Kind]) -> list[Kind]:
    """Return all objects of a kind by exact type, because ``__class__`` raises on a dead weak proxy."""
    return [it for it in gc.get_objects() if issubclass(type(it), kind)]


def _is_active(timer: QTimer) -> bool:
    try:
        return timer.isActive()
    except RuntimeError:  # Qt has deleted it already.
        return False
