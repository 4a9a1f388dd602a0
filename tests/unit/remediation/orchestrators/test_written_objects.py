"""Parsing of Kubernetes quantities and syntax checks of configuration files."""

import pytest

from engine.integrations.kubernetes.diagnosis.value_parsing import (
    has_valid_syntax,
    parse_quantity,
)


@pytest.mark.parametrize(
    ("text", "number"), [("500m", 0.5), ("2", 2.0), ("8Gi", 8.0 * 1_024**3), ("much", 0.0)]
)
def test_a_quantity_is_a_number(text: str, number: float) -> None:
    assert parse_quantity(text) == number


@pytest.mark.parametrize(
    ("name", "text", "is_good"),
    [
        ("a.json", '{"sink": glog}', False),
        ("a.json", '// remark\n{"sink": 1}', True),
        ("a.yaml", "a: b: c", False),
        ("a.yaml", "a: {{ value }}: c", True),
        ("a.yml", "a: &a [1]\n---\nb: 2", True),
        ("a.yml", "", True),
        ("Corefile", "a: b: c", True),
    ],
)
def test_a_file_is_checked_against_the_syntax_that_its_name_implies(
    name: str, text: str, is_good: bool
) -> None:
    assert has_valid_syntax(name, text) is is_good
