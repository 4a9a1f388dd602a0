"""Encodings and size limits of user-written TOML files."""

from pathlib import Path

import pytest

from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.core.io.toml_files import MAX_BYTES, MAX_DOTS, MAX_PARTS, parse_toml, read_toml
from engine.observe.fleet.manifest import MAX_SERVICES
from tests.parser_limits import assert_held_at_its_limit

TEXT = 'name = "Zahlungen für Käufer"\r\n[service]\r\nport = 8080\r\n'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
def test_a_file_with_a_byte_order_mark_is_parsed(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "settings.toml"
    path.write_bytes(f"\ufeff{TEXT}".encode(encoding))

    assert read_toml(path) == {"name": "Zahlungen für Käufer", "service": {"port": 8080}}


def test_a_truncated_utf16_file_is_rejected_with_its_encoding(tmp_path: Path) -> None:
    path = tmp_path / "settings.toml"
    path.write_bytes(f"\ufeff{TEXT}".encode("utf-16-le")[:-3])

    with pytest.raises(Malformed, match=r"line 3 is not valid UTF-16-LE\. Save the file as UTF-8"):
        read_toml(path)


def test_a_file_in_a_legacy_code_page_is_rejected_with_the_line_number(tmp_path: Path) -> None:
    path = tmp_path / "settings.toml"
    path.write_bytes(b"a = 1\n" + TEXT.encode("cp1252"))

    with pytest.raises(
        Malformed, match=r"settings\.toml: line 2 is not valid UTF-8\. Save the file"
    ):
        read_toml(path)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("#" * (MAX_BYTES + 1), "larger than 1.0 MiB; remove what"),
        ("a=[" + "1," * MAX_PARTS + "]", f"the limit is {MAX_PARTS}; remove some"),
        ("\n" + "a." * (MAX_DOTS + 1) + "a=1", f"line 2: a key has more than {MAX_DOTS} dots"),
        (
            '["a"' + ' . "b c"' * (MAX_DOTS + 1) + "]",
            f"line 1: a key has more than {MAX_DOTS} dots",
        ),
        ("a = " + "1" * 5_000, "invalid TOML"),
    ],
    ids=["long", "many parts", "dots", "quoted dots", "long number"],
)
def test_an_oversized_file_is_rejected_with_its_name_and_the_limit(
    tmp_path: Path, text: str, why: str
) -> None:
    path = tmp_path / "settings.toml"
    path.write_text(text)

    with pytest.raises(Malformed, match=rf"settings\.toml: .*{why}"):
        read_toml(path)


def test_worst_case_toml_is_parsed_in_time() -> None:
    def tables(share: float) -> str:
        return "".join(f"[a.b{it}]\n" for it in range(int(MAX_PARTS * share / 2)))

    assert_held_at_its_limit(parse_toml, tables)


def test_the_largest_fleet_is_read_in_time(tmp_path: Path) -> None:
    def build(share: float) -> Path:
        count = int(MAX_SERVICES * share)
        services = "".join(
            f'[[service]]\nname = "Service{it}"\nhealth = "http://127.0.0.1:{it + 1}/health"\n'
            f"log = '/var/log/{it}'\n"
            f"calls = {[f'service-{(it + more) % count}' for more in range(1, 13)]}\n"
            for it in range(count)
        )
        path = tmp_path / f"{count}.toml"
        path.write_text(services)
        return path

    assert_held_at_its_limit(read_settings, build)
