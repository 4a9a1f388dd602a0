"""SSM command documents are parsed and rendered as AWS does it, for any content."""

import json
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from infra.stacks.documents import DOCUMENTS, UNIT_PATTERN
from lab.aws_emulator.documents import BadParameters, read_content, render_script


def document(**changes: object) -> str:
    content = {
        "schemaVersion": "2.2",
        "parameters": {
            "unit": {"type": "String", "allowedPattern": f"^{UNIT_PATTERN}$"},
            "mode": {"type": "String", "default": "slow", "allowedValues": ["slow", "fast"]},
        },
        "mainSteps": [
            {
                "name": "run",
                "action": "aws:runShellScript",
                "inputs": {"runCommand": ["restart '{{ unit }}' {{mode}}"]},
            }
        ],
    }
    return json.dumps(content | changes)


def test_parameters_are_filled_in_and_defaults_taken() -> None:
    content = read_content(document())

    assert render_script(content, {"unit": ["web"]}) == ["restart 'web' slow"]
    assert render_script(content, {"unit": ["web"], "mode": ["fast"]}) == ["restart 'web' fast"]


@pytest.mark.parametrize(
    ("given_parameters", "message"),
    [
        ({}, "unit is missing"),
        ({"unit": ["a b"]}, "does not match"),
        ({"unit": ["web\n"]}, "does not match"),
        ({"unit": ["web"], "mode": ["odd"]}, "not allowed"),
        ({"unit": ["web"], "more": ["x"]}, "has no parameter more"),
    ],
)
def test_invalid_parameters_are_rejected(
    given_parameters: dict[str, list[str]], message: str
) -> None:
    with pytest.raises(BadParameters, match=message):
        render_script(read_content(document()), given_parameters)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "not a command document"),
        ("[]", "not a command document"),
        ("x" * 70_000, "at most 65536"),
        (
            document(mainSteps=[{"name": "x", "action": "aws:runPowerShellScript"}]),
            "the emulator does not support",
        ),
    ],
)
def test_an_invalid_document_is_rejected(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        read_content(text)


@given(text=st.text(max_size=200))
def test_any_text_is_a_document_or_one_clear_error(text: str) -> None:
    try:
        content = read_content(text)
    except ValueError as error:
        message = str(error)
    else:
        message = content.schema_version

    assert message


@given(word=st.text(max_size=70))
def test_no_accepted_parameter_can_escape_its_shell_quotes(word: str) -> None:
    pattern = f"^{UNIT_PATTERN}$"
    if re.fullmatch(pattern, word):
        assert not set(word) & set("'\"`$\\;&|<>(){} \n\t")
        assert not word.startswith("-")
        script = render_script(read_content(document()), {"unit": [word]})
        assert script == [f"restart '{word}' slow"]
    else:
        with pytest.raises(BadParameters):
            render_script(read_content(document()), {"unit": [word]})


def test_our_own_documents_can_be_run() -> None:
    for one in DOCUMENTS:
        for _, _, pattern in one.parameters:
            assert re.fullmatch(pattern, "nginx.service")
