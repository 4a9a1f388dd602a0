"""The fonts bundled for the window. They are in ``assets/fonts``, with their licences."""

from functools import lru_cache
from pathlib import Path

from PySide6.QtGui import QFont, QFontDatabase

FONT_DIR = Path(__file__).resolve().parents[3] / "assets" / "fonts"
FILES = ("Inter-Regular.otf", "Inter-SemiBold.otf", "JetBrainsMono-Regular.ttf")
SANS, MONO = "Inter", "JetBrains Mono"
BODY, SMALL, LARGE, CAPTION, TITLE = 12, 10, 17, 26, 15
"""Font sizes in logical pixels. Qt scales them on high-DPI displays."""


class FontMissing(ValueError):
    """A font cannot be loaded. The message names the file."""


def load_fonts() -> tuple[str, ...]:
    """Register the fonts with Qt and return their family names. Requires a ``QGuiApplication``.

    Raises:
        FontMissing: A file is missing or is not a valid font.
    """
    families: list[str] = []
    for name in FILES:
        number = QFontDatabase.addApplicationFont(str(FONT_DIR / name))
        if number < 0:
            raise FontMissing(f"{FONT_DIR / name}: cannot load this font; restore the file")
        families += QFontDatabase.applicationFontFamilies(number)
    return tuple(dict.fromkeys(families))


@lru_cache(maxsize=32)
def font(size: int = BODY, *, mono: bool = False, bold: bool = False) -> QFont:
    """Return one of the window's fonts at a height of ``size`` pixels."""
    found = QFont(MONO if mono else SANS)
    found.setPixelSize(size)
    if bold:
        found.setWeight(QFont.Weight.DemiBold)
    if not mono:
        # Use tabular digits, so that a changing number does not shift the text next to it.
        found.setFeature(QFont.Tag("tnum"), 1)
    return found
