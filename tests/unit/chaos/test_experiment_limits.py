"""Experiment files are limited in size and cannot expand through YAML aliases."""

from pathlib import Path

import pytest

from chaos.drill.experiment_files import EXPERIMENTS_DIR, MAX_FILE_BYTES, parse, read_experiment
from engine.core.codec import Malformed
from tests.parser_limits import assert_held_at_its_limit

GOOD = (EXPERIMENTS_DIR / "leak.yaml").read_bytes()


def aliases(form: str) -> bytes:
    """Return YAML with nine levels of aliases, each referring to the previous one ten times."""
    names = [
        f"a{level}: &a{level} {form.format(', '.join([f'*a{level - 1}'] * 10))}"
        for level in range(1, 10)
    ]
    return "\n".join(["a0: &a0 {x: 1, y: 2}", *names, ""]).encode()


@pytest.mark.parametrize(
    "text",
    [aliases("[{}]"), aliases("{{<<: [{}]}}"), b"a: &a [*a]\n"],
    ids=["lists", "merged tables", "itself"],
)
def test_aliases_cannot_expand_to_millions_of_values(text: bytes) -> None:
    with pytest.raises(Malformed, match="the YAML aliases expand to more than"):
        parse(text + GOOD, "leak")


@pytest.mark.parametrize(
    "text", [b"[" * 30_000, b"a: " + b"1" * 5_000, b""], ids=["deep", "number", "empty"]
)
def test_an_invalid_experiment_is_malformed(text: bytes) -> None:
    with pytest.raises(Malformed, match="experiment leak"):
        parse(text, "leak")


def test_the_longest_experiment_is_read_in_time() -> None:
    def build(share: float) -> bytes:
        more = int((MAX_FILE_BYTES - len(GOOD) - 20) * share)
        return GOOD + b"\nmore: [" + b"1," * (more // 2) + b"]\n"

    assert_held_at_its_limit(lambda text: parse(text, "leak"), build)


def test_a_longer_file_is_refused_by_name(tmp_path: Path) -> None:
    path = tmp_path / "leak.yaml"
    path.write_bytes(GOOD + b"#" * MAX_FILE_BYTES)
    with pytest.raises(Malformed, match=r"leak\.yaml: the file is larger than 32\.0 KiB"):
        read_experiment(path)
