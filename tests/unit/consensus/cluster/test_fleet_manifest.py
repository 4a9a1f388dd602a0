"""An invalid service name in a manifest is reported with a replacement that still matches telemetry."""

import re
from pathlib import Path

import pytest

from engine.core.codec import Malformed
from engine.observe.fleet.manifest import read_manifest
from engine.observe.telemetry.service_names import ServiceNames

FLEET = """
name = "shop"
[objective]
subject = "{name}"
availability_permille = 990
latency_ms = 1000
hold_ms = 5000
[[service]]
name = "{name}"
kind = "http"
release = "1"
"""


def written(directory: Path, name: str) -> Path:
    path = directory / "fleet.toml"
    path.write_text(FLEET.format(name=name))
    return path


@pytest.mark.parametrize(
    ("name", "instead"),
    [
        ("OrderService", "order-service"),
        ("shop.payments", "shop-payments"),
        ("HTTPGateway", "http-gateway"),
        ("S3Proxy", "s3-proxy"),
        ("Köln Shop", "koln-shop"),
        ("orders_", "orders"),
    ],
)
def test_an_invalid_name_is_reported_with_a_replacement_that_matches_telemetry(
    tmp_path: Path, name: str, instead: str
) -> None:
    with pytest.raises(Malformed, match=re.escape(f"change the name {name!r} to {instead!r}: ")):
        read_manifest(written(tmp_path, name))

    (service,) = read_manifest(written(tmp_path, instead)).service
    assert ServiceNames([service.name]).match(name) == instead


def test_a_name_without_latin_letters_is_reported_without_a_replacement(tmp_path: Path) -> None:
    with pytest.raises(
        Malformed, match="change the name '注文': a name can have up to 64 lower-case letters"
    ):
        read_manifest(written(tmp_path, "注文"))


def test_only_the_first_of_many_invalid_names_are_reported(tmp_path: Path) -> None:
    path = written(tmp_path, "web")
    more = [f'[[service]]\nname = "Web{n}"\nkind = "http"\nrelease = "1"\n' for n in range(6)]
    path.write_text(path.read_text() + "".join(more))

    with pytest.raises(Malformed, match="'Web3' to 'web3' and 2 more: "):
        read_manifest(path)
