"""Support for custom SSM documents, which ministack lacks.

The call's parameters are substituted into the document's ``aws:runShellScript`` steps, and the
result is passed to ``AWS-RunShellScript``, which ministack runs inside the instance. Because
parameters end up in a shell, they are validated as on AWS: a value that violates ``allowedPattern``
or ``allowedValues`` is rejected (AWS Systems Manager user guide, "Data elements and parameters").
"""

import json
import re
import time
from collections.abc import Mapping
from typing import Any

import msgspec

from lab.aws_emulator.ministack_hooks import (
    AwsJsonRequest,
    AwsJsonResponse,
    intercept,
    json_response,
)

SHELL = "AWS-RunShellScript"
MAX_DOCUMENTS = 500
MAX_CONTENT = 64 * 1024
"""Maximum document size that AWS allows."""
_PLACEHOLDER = re.compile(r"\{\{\s*([A-Za-z0-9_]{1,64})\s*\}\}")


class DocumentParameter(msgspec.Struct, frozen=True, rename="camel"):
    """A parameter that an SSM document declares."""

    type: str
    default: str | None = None
    allowed_pattern: str | None = None
    allowed_values: tuple[str, ...] = ()


class _Inputs(msgspec.Struct, frozen=True, rename="camel"):
    run_command: tuple[str, ...] = ()


class DocumentStep(msgspec.Struct, frozen=True, rename="camel"):
    """A step of an SSM document. Only shell script steps are supported."""

    name: str
    action: str
    inputs: _Inputs = _Inputs()


class DocumentContent(msgspec.Struct, frozen=True, rename="camel"):
    """An SSM command document, schema version 2.2."""

    schema_version: str
    main_steps: tuple[DocumentStep, ...]
    description: str = ""
    parameters: dict[str, DocumentParameter] = {}


class BadParameters(ValueError):
    """The given parameters are invalid for the SSM document."""


def read_content(text: str) -> DocumentContent:
    """Parse an SSM command document from JSON.

    Raises:
        ValueError: The text is too long, is not a command document, or has an unsupported step.
    """
    if len(text) > MAX_CONTENT:
        raise ValueError(f"a document may have at most {MAX_CONTENT} characters")
    try:
        content = msgspec.json.decode(text.encode(), type=DocumentContent)
    except (msgspec.DecodeError, UnicodeEncodeError) as error:
        raise ValueError(f"not a command document: {error}") from None
    for step in content.main_steps:
        if step.action != "aws:runShellScript":
            raise ValueError(f"step {step.name}: the emulator does not support {step.action}")
    return content


def render_script(content: DocumentContent, given: Mapping[str, list[str]]) -> list[str]:
    """Return an SSM document's shell commands with the given parameters substituted.

    Raises:
        BadParameters: A parameter is unknown, missing or not allowed.
    """
    unknown = sorted(set(given) - set(content.parameters))
    if unknown:
        raise BadParameters(f"the document has no parameter {', '.join(unknown)}")
    values = {
        name: _validate_parameter(name, parameter, given.get(name))
        for name, parameter in content.parameters.items()
    }

    def fill(placeholder: re.Match[str]) -> str:
        if placeholder[1] not in values:
            raise BadParameters(
                f"the document uses the parameter {placeholder[1]} but does not declare it"
            )
        return values[placeholder[1]]

    return [
        _PLACEHOLDER.sub(fill, line)
        for step in content.main_steps
        for line in step.inputs.run_command
    ]


def _validate_parameter(name: str, parameter: DocumentParameter, given: list[str] | None) -> str:
    if given is None and parameter.default is None:
        raise BadParameters(f"parameter {name} is missing")
    value = given[0] if given else str(parameter.default)
    if parameter.allowed_values and value not in parameter.allowed_values:
        raise BadParameters(f"parameter {name}: {value!r} is not allowed")
    if parameter.allowed_pattern and not re.fullmatch(parameter.allowed_pattern, value):
        raise BadParameters(f"parameter {name}: {value!r} does not match its pattern")
    return value


class Documents:
    """Store and API handler for the custom SSM documents of one emulator."""

    def __init__(self) -> None:
        self._contents: dict[str, tuple[DocumentContent, str]] = {}

    async def answer(self, request: AwsJsonRequest) -> AwsJsonResponse | None:
        """Handle a request that manages documents. Return None for any other request."""
        action = request.action
        if action == "ListDocuments":
            names = [{"Name": name} for name in sorted(self._contents)]
            return json_response(200, {"DocumentIdentifiers": names})
        if action not in {"CreateDocument", "DeleteDocument", "GetDocument", "DescribeDocument"}:
            return None
        name = str(request.data.get("Name", request.data.get("name", "")))
        if action == "CreateDocument":
            return self._create(name, str(request.data.get("Content", "")))
        if name not in self._contents:
            return _error_response("InvalidDocument", f"Document {name} does not exist")
        if action == "DeleteDocument":
            del self._contents[name]
            return json_response(200, {})
        if action == "GetDocument":
            text = self._contents[name][1]
            return json_response(200, {"Name": name, "Content": text, "DocumentType": "Command"})
        return json_response(200, {"Document": self._described(name)})

    def rewrite(self, request: AwsJsonRequest) -> AwsJsonRequest | AwsJsonResponse:
        """Translate a ``SendCommand`` for a custom document into one for ``AWS-RunShellScript``."""
        name = str(request.data.get("DocumentName", ""))
        if request.action != "SendCommand" or name not in self._contents:
            return request
        given = request.data.get("Parameters") or {}
        try:
            lines = render_script(self._contents[name][0], given)
        except BadParameters as error:
            return _error_response("InvalidParameters", str(error))
        return request.with_data(
            {**request.data, "DocumentName": SHELL, "Parameters": {"commands": lines}}
        )

    def _create(self, name: str, text: str) -> AwsJsonResponse:
        if name in self._contents:
            return _error_response("DocumentAlreadyExists", f"Document {name} exists")
        if len(self._contents) >= MAX_DOCUMENTS:
            return _error_response("DocumentLimitExceeded", f"at most {MAX_DOCUMENTS} documents")
        try:
            self._contents[name] = (read_content(text), text)
        except ValueError as error:
            return _error_response("InvalidDocumentContent", str(error))
        return json_response(200, {"DocumentDescription": self._described(name)})

    def _described(self, name: str) -> dict[str, Any]:
        content = self._contents[name][0]
        return {
            "Name": name,
            "Status": "Active",
            "DocumentType": "Command",
            "SchemaVersion": content.schema_version,
            "CreatedDate": time.time(),
        }


def _error_response(code: str, message: str) -> AwsJsonResponse:
    return (
        400,
        {"Content-Type": "application/x-amz-json-1.1"},
        json.dumps({"__type": code, "message": message}).encode(),
    )


def install() -> Documents:
    """Add support for custom documents to the emulator's SSM service."""
    documents = Documents()
    intercept("ssm", documents.answer, documents.rewrite)
    return documents
