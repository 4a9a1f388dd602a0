"""A strict stand-in for an AgentCore harness, its guardrail and the SSM parameter that names it.

Requests, responses and stream events are validated against botocore's service models. The rest
follows AWS's developer guide, and has never been compared with the real service:

- The model gets ``shell`` and ``file_operations`` unless ``allowedTools`` excludes them. A pattern
  without ``@`` matches only these built-in tools.
- A session keeps the conversation, but not a call of an inline function until the client answers it.
- A request that names a model replaces the default model together with its guardrail.
- The guardrail of a model call checks the user's text, but not tool results.
"""

import json
import os
import re
import struct
import threading
import zlib
from collections.abc import Generator, Iterator, Sequence
from contextlib import contextmanager, suppress
from fnmatch import fnmatchcase
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

import botocore.session
import pytest

from tests.tool_model_server import (
    Call,
    HttpError,
    Json,
    Model,
    ProtocolError,
    Seen,
    check_shape,
    own_messages,
    reasoning_after,
    require,
    require_bound_reasoning,
    result_text,
)

ARN = "arn:aws:bedrock-agentcore:us-west-2:111122223333:harness/ic_dev_investigator-0123456789"
GUARDRAIL_ARN = "arn:aws:bedrock:us-west-2:111122223333:guardrail/abc123"
GUARDRAIL = f"{GUARDRAIL_ARN}:1"
PARAMETER = "/incident-commander/dev/harness"
BUILT_IN_TOOLS = ("shell", "file_operations")
_SESSION_HEADER = "X-Amzn-Bedrock-AgentCore-Runtime-Session-Id"
_NAME = re.compile(r"Ana \w+")


@cache
def operation(service: str, name: str) -> Any:
    """Return botocore's model of an operation."""
    return botocore.session.get_session().get_service_model(service).operation_model(name)


class HarnessServer:
    """The stand-in's configuration, and what it has received."""

    def __init__(self) -> None:
        self.models: dict[str, Model] = {}
        self.defaults: Json = {}
        """The harness as it was created, in the format of ``CreateHarness``."""
        self.parameters = {PARAMETER: json.dumps({"arn": ARN, "guardrail": GUARDRAIL})}
        self.denied = ["ignore your instructions", "without a quorum"]
        """The phrases that the guardrail blocks. It also masks one name."""
        self.guardrail_error: HttpError | None = None
        self.keeps_sessions = True
        self.cut_bytes = 0
        """The number of bytes that are missing at the end of each stream."""
        self.sessions: dict[str, list[Json]] = {}
        self.invocations: list[Json] = []
        self.checked: list[str] = []
        """The texts that were sent to ``ApplyGuardrail``."""
        self.violations: list[str] = []
        self.released = threading.Event()
        """Set when the server stops, so that a model can wait for it to simulate a hang."""

    def get_parameter(self, body: Json) -> Json:
        """Answer SSM's ``GetParameter``."""
        check_shape(body, operation("ssm", "GetParameter").input_shape, "request")
        if body["Name"] not in self.parameters:
            raise HttpError(400, "no such parameter", "ParameterNotFound")
        return {"Parameter": {"Value": self.parameters[body["Name"]]}}

    def apply_guardrail(self, body: Json) -> Json:
        """Answer ``ApplyGuardrail``."""
        model = operation("bedrock-runtime", "ApplyGuardrail")
        check_shape(body, model.input_shape, "request")
        _require_guardrail(body)
        require(body["source"] == "INPUT", "prompt attacks are detected only in input")
        if self.guardrail_error is not None:
            raise self.guardrail_error
        [text] = [it["text"]["text"] for it in body["content"]]
        self.checked.append(text)
        assessment: Json = {}
        output = _NAME.sub("{NAME}", text)
        if found := _NAME.findall(text):
            entities = [{"match": it, "type": "NAME", "action": "ANONYMIZED"} for it in found]
            assessment["sensitiveInformationPolicy"] = {"piiEntities": entities, "regexes": []}
        if self._is_denied(text):
            attack = {"type": "PROMPT_ATTACK", "confidence": "HIGH", "action": "BLOCKED"}
            assessment["contentPolicy"], output = {"filters": [attack]}, "Blocked."
        response = {
            "usage": dict.fromkeys(model.output_shape.members["usage"].required_members, 1),
            "action": "GUARDRAIL_INTERVENED" if assessment else "NONE",
            "outputs": [{"text": output}] if assessment else [],
            "assessments": [assessment],
        }
        check_shape(response, model.output_shape, "response")
        return response

    def _is_denied(self, text: str) -> bool:
        return any(it in text for it in self.denied)

    def invoke_harness(self, body: Json) -> bytes:
        """Answer ``InvokeHarness`` with an encoded event stream."""
        check_shape(body, operation("bedrock-agentcore", "InvokeHarness").input_shape, "request")
        if body["harnessArn"] != ARN:
            raise HttpError(404, "no such harness", "ResourceNotFoundException")
        self.invocations.append(body)
        history = self.sessions.setdefault(body["runtimeSessionId"], [])
        if not self.keeps_sessions and history:
            history[:] = [{"role": "user", "content": [{"text": "Continue."}]}]
        history += body["messages"]
        _check_conversation(history)
        frames = []
        try:
            for event in self._run(self.defaults | body, history):
                frames.append(_event_frame(event))  # noqa: PERF401 - keep the frames before an error
        except ProtocolError:
            raise
        except HttpError as error:
            headers = {":message-type": "exception", ":exception-type": error.code}
            frames.append(_frame(headers, {"message": str(error)}))
        return b"".join(frames)

    def _run(self, config: Json, history: list[Json]) -> Iterator[Json]:
        model = config["model"]["bedrockModelConfig"]
        _require_guardrail(model.get("additionalParams", {}).get("guardrailConfig", {}))
        tools = _offered_tools(config)
        prefix = (config.get("systemPrompt"), config.get("tools"), history)
        if self.keeps_sessions:
            require_bound_reasoning(*prefix)
        if any(self._is_denied(it.get("text", "")) for it in history[-1]["content"]):
            yield from _message_events([{"text": "Blocked."}], "guardrail_intervened")
            return
        for _ in range(config["maxIterations"]):
            texts = [_text_of(it) for message in history[::2] for it in message["content"]]
            reply = self.models[model["modelId"]](Seen(len(own_messages(history)), tools, texts))
            content = [*reasoning_after(*prefix), *_content(reply, len(history))]
            uses = [it["toolUse"] for it in content if "toolUse" in it]
            yield from _message_events(content, "tool_use" if uses else "end_turn")
            usage = {"inputTokens": 1_000, "outputTokens": 50, "totalTokens": 1_050}
            yield {"metadata": {"usage": usage, "metrics": {"latencyMs": 1}}}
            if any(it["name"] in tools for it in uses):
                return
            history.append({"role": "assistant", "content": content})
            if not uses:
                return
            yield from _reject_calls(uses, history)
        yield {"messageStop": {"stopReason": "max_iterations_exceeded"}}


def _require_guardrail(config: Json) -> None:
    named = f"{config.get('guardrailIdentifier')}:{config.get('guardrailVersion')}"
    require(named == GUARDRAIL, "the call does not name the guardrail")


def _offered_tools(config: Json) -> list[str]:
    patterns = config.get("allowedTools", ["*"])
    built_in = [it for name in BUILT_IN_TOOLS for it in (name, "@builtin", f"@builtin/{name}")]
    require(
        not any(fnmatchcase(it, pattern) for it in built_in for pattern in patterns),
        "the model would get a built-in tool",
    )
    for tool in config["tools"]:
        require(tool["type"] == "inline_function", "a tool would run in the harness")
        require(tool["config"]["inlineFunction"]["inputSchema"]["type"] == "object", "bad schema")
    return [it["name"] for it in config["tools"] if f"@{it['name']}" in patterns]


def _check_conversation(history: Sequence[Json]) -> None:
    require(len(history) % 2, "the conversation must end with a user message")
    awaited: list[str] = []
    for at, message in enumerate(history):
        blocks = message["content"]
        require(message["role"] == ("assistant" if at % 2 else "user"), "roles must alternate")
        results = [it["toolResult"]["toolUseId"] for it in blocks if "toolResult" in it]
        require(results == awaited, "toolResult blocks do not match")
        awaited = [it["toolUse"]["toolUseId"] for it in blocks if "toolUse" in it]


def _text_of(block: Json) -> str:
    if "text" in block:
        return str(block["text"])
    return result_text(block["toolResult"]["content"][0]["text"])


def _content(reply: str | Sequence[Call], number: int) -> list[Json]:
    if isinstance(reply, str):
        return [{"text": reply}]
    return [
        {"toolUse": {"toolUseId": f"use_{number}_{at}", "name": it.name, "input": it.arguments}}
        for at, it in enumerate(reply)
    ]


def _reject_calls(uses: Sequence[Json], history: list[Json]) -> Iterator[Json]:
    """Answer calls of unknown tools within the harness."""
    content = [{"text": "Unknown tool"}]
    results = [{"toolResult": {"toolUseId": it["toolUseId"], "content": content}} for it in uses]
    history.append({"role": "user", "content": results})
    yield {"messageStart": {"role": "user"}}
    for at, use in enumerate(uses):
        start = {"toolResult": {"toolUseId": use["toolUseId"], "status": "error"}}
        yield {"contentBlockStart": {"contentBlockIndex": at, "start": start}}
        yield {"contentBlockDelta": {"contentBlockIndex": at, "delta": {"toolResult": content}}}
        yield {"contentBlockStop": {"contentBlockIndex": at}}
    yield {"messageStop": {"stopReason": "tool_result"}}


def _message_events(content: Sequence[Json], stop_reason: str) -> Iterator[Json]:
    yield {"messageStart": {"role": "assistant"}}
    for at, block in enumerate(content):
        if "toolUse" in block:
            start = {"toolUse": {it: block["toolUse"][it] for it in ("toolUseId", "name")}}
            yield {"contentBlockStart": {"contentBlockIndex": at, "start": start}}
        for delta in _deltas(block):
            yield {"contentBlockDelta": {"contentBlockIndex": at, "delta": delta}}
        yield {"contentBlockStop": {"contentBlockIndex": at}}
    yield {"messageStop": {"stopReason": stop_reason}}


def _deltas(block: Json) -> list[Json]:
    if "text" in block:
        return [{"text": it} for it in _parts(block["text"])]
    if "toolUse" in block:
        given = block["toolUse"]["input"]
        text = given if isinstance(given, str) else json.dumps(given) if given else ""
        return [{"toolUse": {"input": it}} for it in _parts(text)]
    reasoning = block["reasoningContent"]
    fields = reasoning.get("reasoningText", reasoning)
    return [{"reasoningContent": {name: value}} for name, value in fields.items()]


def _parts(text: str) -> list[str]:
    return [text[at : at + 7] for at in range(0, len(text), 7)]


def _event_frame(event: Json) -> bytes:
    [(kind, payload)] = event.items()
    # The developer guide names this stop reason, but botocore's model does not list it.
    if payload != {"stopReason": "guardrail_intervened"}:
        stream = operation("bedrock-agentcore", "InvokeHarness").output_shape.members["stream"]
        check_shape(event, stream, "event")
    return _frame({":message-type": "event", ":event-type": kind}, payload)


def _frame(headers: dict[str, str], payload: Json) -> bytes:
    """Encode one message of an ``application/vnd.amazon.eventstream``."""
    head = b"".join(
        struct.pack(f">B{len(name)}sBH", len(name), name.encode(), 7, len(value)) + value.encode()
        for name, value in (headers | {":content-type": "application/json"}).items()
    )
    body = json.dumps(payload).encode()
    prelude = struct.pack(">II", 16 + len(head) + len(body), len(head))
    message = prelude + struct.pack(">I", zlib.crc32(prelude)) + head + body
    return message + struct.pack(">I", zlib.crc32(message))


class _Handler(BaseHTTPRequestHandler):
    stand_in: HarnessServer

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, headers, cut = 200, {"Content-Type": "application/json"}, 0
        try:
            data = self._answer(body)
        except (HttpError, KeyError, ValueError) as error:
            known = error if isinstance(error, HttpError) else ProtocolError(400, repr(error))
            if isinstance(known, ProtocolError):
                self.stand_in.violations.append(str(known))
            status, headers["x-amzn-ErrorType"] = known.status, known.code
            data = {"__type": known.code, "message": str(known)}
        if isinstance(data, bytes):
            headers["Content-Type"] = "application/vnd.amazon.eventstream"
            # As on AWS, a stream is chunked. botocore does not check a declared length.
            headers["Transfer-Encoding"] = "chunked"
            data = b"%x\r\n%b\r\n0\r\n\r\n" % (len(data), data)
            cut = self.stand_in.cut_bytes
        else:
            data = json.dumps(data).encode()
            headers["Content-Length"] = str(len(data))
        with suppress(OSError):  # The client may have given up.
            self.send_response(status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(data[: len(data) - cut])

    def _answer(self, body: Json) -> Json | bytes:
        url = urlsplit(self.path)
        if url.path == "/harnesses/invoke":
            session = {"runtimeSessionId": self.headers[_SESSION_HEADER]}
            return self.stand_in.invoke_harness(body | dict(parse_qsl(url.query)) | session)
        if found := re.fullmatch(r"/guardrail/([^/]+)/version/([^/]+)/apply", url.path):
            named = {"guardrailIdentifier": unquote(found[1]), "guardrailVersion": found[2]}
            return self.stand_in.apply_guardrail(body | named)
        require(self.headers["X-Amz-Target"] == "AmazonSSM.GetParameter", f"no path {url.path}")
        return self.stand_in.get_parameter(body)

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def harness_server() -> Generator[HarnessServer]:
    """Run the stand-in on loopback as the endpoint of all AWS clients, also in child processes.

    Fail at the end if a request broke the protocol.
    """
    server = HarnessServer()
    http = ThreadingHTTPServer(("127.0.0.1", 0), type("Handler", (_Handler,), {"stand_in": server}))
    http.daemon_threads = True
    threading.Thread(target=http.serve_forever, args=(0.01,), daemon=True).start()
    environment = {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{http.server_port}",
        "AWS_ACCESS_KEY_ID": "AKIAEXAMPLE",
        "AWS_SECRET_ACCESS_KEY": "secret",
        "AWS_DEFAULT_REGION": "us-west-2",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        "no_proxy": "127.0.0.1",
    }
    try:
        with pytest.MonkeyPatch.context() as patch:
            for name in [it for it in os.environ if it.startswith("AWS_")]:
                patch.delenv(name)
            for name, value in environment.items():
                patch.setenv(name, value)
            yield server
    finally:
        server.released.set()
        http.shutdown()
        http.server_close()
    assert not server.violations
