"""The README's animation shows each frame in turn, and stores what stays only once."""

import io
import re
from xml.etree import ElementTree

from rich.console import Console

from lab.bench.console_animation import animate


def picture(*lines):
    console = Console(record=True, width=30, file=io.StringIO())
    for line in lines:
        console.print(line)
    return console.export_svg()


def opacities(svg, text):
    """Return the steps of the one layer that has ``text``."""
    (layer,) = (
        it
        for it in ElementTree.fromstring(svg).iter()
        if it.get("class") == "layer" and text in it.itertext()
    )
    name = re.search(r"animation-name: (\w+)", layer.get("style"))[1]
    return re.findall(r"([\d.]+)% \{ opacity: (\d)", re.search(rf"@keyframes {name} .*", svg)[0])


def test_each_text_is_visible_in_its_own_frames():
    svg = animate([picture("shop", it) for it in ("healthy", "[red]a<b", "[red]a<b", "healthy")])

    assert opacities(svg, "shop") == [("0.000", "1")]
    assert opacities(svg, "a<b") == [("0.000", "0"), ("25.000", "1"), ("75.000", "0")]
    assert opacities(svg, "healthy") == [("0.000", "1"), ("25.000", "0"), ("75.000", "1")]
