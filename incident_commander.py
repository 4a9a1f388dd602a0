"""The entry point of the installed ``incident-commander`` command, which runs ``main.py``.

A wheel contains the whole source tree in one package, with this file as its ``__init__.py``. Paths
relative to ``__file__`` therefore work in both a checkout and a wheel, and our ``engine`` and
``main`` do not clash with other packages' names.
"""

import runpy
import sys
from pathlib import Path

__all__ = ["run"]


def run() -> None:
    """Run ``main.py`` with this process's arguments."""
    sys.path.insert(0, str(Path(__file__).resolve().parent))
    runpy.run_module("main", run_name="__main__", alter_sys=True)
