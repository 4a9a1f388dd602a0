"""The package, the program and the Helm chart have one version, which no release has used."""

import re
import tomllib
from pathlib import Path

from engine import VERSION

ROOT = Path(__file__).resolve().parents[2]
RELEASED = ("0.1.0", "0.5.0")


def test_the_package_and_the_chart_have_the_programs_version() -> None:
    assert tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"] == VERSION
    chart = (ROOT / "charts/incident-commander/Chart.yaml").read_text()
    assert re.findall(r"(?m)^(?:version|appVersion): (.*)", chart) == [VERSION, VERSION]


def test_the_version_is_higher_than_every_released_one() -> None:
    _, *earlier = re.findall(r"(?m)^## \[(.*?)\]", (ROOT / "CHANGELOG.md").read_text())
    for released in {*RELEASED, *earlier}:
        assert [*map(int, VERSION.split("."))] > [*map(int, released.split("."))]
