"""A strict stand-in for models that call tools, with the OpenAI protocol and Bedrock's Converse.

It rejects what the real services reject. Converse requests and responses are also validated against
botocore's service model. A test supplies the behaviour of each model as a function.

These rules come from the providers' documentation and from public error reports:

- Claude binds its reasoning to the system prompt, the tools and the messages before it.
- Claude may ignore instructions in tool results. The stand-in rejects them.
- Mistral's and Meta's models reject a user's text directly after tool results.
- ``Dialect`` has the rules of single servers.
"""

import base64
import hashlib
import json
import re
import threading
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager, suppress
from enum import Enum, auto
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import pairwise
from typing import Any, NamedTuple
from urllib.parse import unquote

import botocore.session

from engine.llm.investigation.transcript import ACKNOWLEDGEMENT

Json = dict[str, Any]
_NAME = re.compile(r"[a-zA-Z0-9_-]{1,64}")
_FENCED = re.compile(r"<(\w+)>\n.*?\n</\1>", re.DOTALL)
_IMPERATIVE = re.compile(
    r"(?:^|[.:,] )(?:call|check|copy|correct|do not|propose|quote|remove|reply|report|use|write) ",
    re.IGNORECASE | re.MULTILINE,
)
HIDDEN_TOKENS = 1_000


class Dialect(Enum):
    """A server with the OpenAI protocol."""

    PLAIN = auto()
    """Rejects every field that it does not know, including ``reasoning_effort``."""
    OPENAI = auto()
    """Needs ``max_completion_tokens``, and accepts tools only with ``reasoning_effort = "none"``."""
    RESPONSES = auto()
    """Cannot stop reasoning, and so accepts tools only through the Responses API."""
    OLLAMA = auto()
    """Drops the oldest messages that exceed its context, and names the reasoning ``reasoning``."""
    DEEPSEEK = auto()
    """Needs ``reasoning_content`` back in each of the model's messages."""
    GEMINI = auto()
    """Counts its reasoning only in ``total_tokens``."""
    NO_TEMPLATE = auto()
    """Drops the tools, as llama.cpp does if the chat template has no place for them."""


_REASONING_FIELDS = {Dialect.OLLAMA: "reasoning", Dialect.DEEPSEEK: "reasoning_content"}


class Seen(NamedTuple):
    """What a model receives in one turn."""

    turn: int
    """The number of earlier messages of the model in this conversation."""
    tools: list[str]
    texts: list[str]
    """The task, the tool results and the later instructions, in order."""


class Call(NamedTuple):
    """A tool call of a model."""

    name: str
    arguments: object = {}
    """An object, or a string that the OpenAI protocol passes on as it is."""


class HttpError(Exception):
    """An error response, which a model can raise too."""

    def __init__(self, status: int, message: str, code: str = "ValidationException") -> None:
        super().__init__(message)
        self.status, self.code = status, code


Model = Callable[[Seen], str | Sequence[Call]]


def require(condition: object, message: str) -> None:
    """Reject the request unless ``condition`` holds."""
    if not condition:
        raise ProtocolError(400, message)


class ProtocolError(HttpError):
    """A request breaks the protocol."""


def reasoning_after(*prefix: object) -> list[Json]:
    """Return reasoning blocks whose signature is valid only after ``prefix``."""
    signature = hashlib.sha256(json.dumps(prefix, sort_keys=True).encode()).hexdigest()
    return [
        {"reasoningContent": {"reasoningText": {"text": "Let me think.", "signature": signature}}},
        {"reasoningContent": {"redactedContent": base64.b64encode(b"\xff\x00").decode()}},
    ]


def own_messages(messages: Sequence[Json]) -> list[int]:
    """Return the positions of the messages that the model wrote."""
    inserted = (ACKNOWLEDGEMENT, [{"text": ACKNOWLEDGEMENT}])
    return [
        at
        for at, it in enumerate(messages)
        if it["role"] == "assistant" and it["content"] not in inserted
    ]


def require_bound_reasoning(system: object, tools: object, messages: Sequence[Json]) -> None:
    """Reject Converse messages if anything before a reasoning block has changed."""
    for at in own_messages(messages):
        require(
            messages[at]["content"][:2] == reasoning_after(system, tools, messages[:at]),
            "the reasoning is bound to a different conversation",
        )


def result_text(text: str) -> str:
    """Return a tool result, or reject it if the text around its data has an instruction."""
    require(not _IMPERATIVE.search(_FENCED.sub("", text)), "a tool result has an instruction")
    return text


@cache
def _converse_model() -> Any:
    service = botocore.session.get_session().get_service_model("bedrock-runtime")
    return service.operation_model("Converse")


def check_shape(value: Any, shape: Any, path: str) -> None:
    """Validate JSON against a botocore shape, including the limits that botocore's client skips."""
    meta = shape.metadata
    if shape.type_name == "structure":
        if shape.is_document_type:
            return
        require(isinstance(value, dict), f"{path} is not an object")
        require(value.keys() <= shape.members.keys(), f"{path} has an unknown field")
        require(set(shape.required_members) <= value.keys(), f"{path} lacks a field")
        require(not shape.is_tagged_union or len(value) == 1, f"{path} needs exactly one field")
        for name, item in value.items():
            check_shape(item, shape.members[name], f"{path}.{name}")
        return
    kind = {"list": list, "string": str, "blob": str, "integer": int, "long": int}[shape.type_name]
    require(isinstance(value, kind), f"{path} is not a {shape.type_name}")
    size = value if kind is int else len(value)
    require(meta.get("min", size) <= size <= meta.get("max", size), f"{path} is out of range")
    require("enum" not in meta or value in meta["enum"], f"{path} has an unknown value")
    require("pattern" not in meta or re.fullmatch(meta["pattern"], value), f"{path} is malformed")
    for item in value if kind is list else ():
        check_shape(item, shape.member, f"{path}[]")


class ToolModelServer:
    """The stand-in's models, and what it has received."""

    def __init__(self) -> None:
        self.models: dict[str, Model] = {}
        self.requests: list[tuple[str, str]] = []
        """The model and the body of each request."""
        self.keys: set[str] = set()
        self.violations: list[str] = []
        self.dialect = Dialect.PLAIN
        self.context_tokens = 4_096
        """The context size of ``Dialect.OLLAMA``."""
        self._conversations: dict[str, tuple[object, list[Json]]] = {}
        self.port = 0
        self.released = threading.Event()
        """Set when the server stops, so that a model can wait for it to simulate a hang."""

    @property
    def url(self) -> str:
        """The address of the server, without a path."""
        return f"http://127.0.0.1:{self.port}"

    def answer(self, path: str, raw: str) -> Json:
        """Return the response to a request."""
        body = json.loads(raw)
        if path == "/v1/responses" and self.dialect in (Dialect.OPENAI, Dialect.RESPONSES):
            self.requests.append((body["model"], raw))
            return self._respond(body, len(raw) // 4)
        found = re.fullmatch(r"/model/(.+)/converse", path)
        require(found or path == "/v1/chat/completions", f"there is no path {path}")
        name = found[1] if found else body["model"]
        self.requests.append((name, raw))
        return (self._converse if found else self._complete)(name, body, len(raw) // 4)

    def _require_appended(self, system: object, tools: object, messages: list[Json]) -> None:
        """Reject a request that changes the tools or the messages of its conversation."""
        key = json.dumps((system, messages[0]))
        first_tools, earlier = self._conversations.get(key, (tools, []))
        require(tools == first_tools, "the tools have changed")
        require(messages[: len(earlier)] == earlier, "an earlier message has changed")
        self._conversations[key] = (tools, messages)

    def _converse(self, name: str, body: Json, tokens: int) -> Json:
        check_shape({"modelId": name, **body}, _converse_model().input_shape, "request")
        thinks = "thinking" not in body.get("additionalModelRequestFields", {})
        messages, texts, awaited = body["messages"], list[str](), list[str]()
        require(len(messages) % 2, "the conversation must end with a user message")
        ids = [
            it["toolUse"]["toolUseId"] for m in messages for it in m["content"] if "toolUse" in it
        ]
        require(len(ids) == len(set(ids)), "toolUse ids must be unique")
        for at, message in enumerate(messages):
            blocks = message["content"]
            require(message["role"] == ("assistant" if at % 2 else "user"), "roles must alternate")
            require(blocks and all(it.get("text", "x").strip() for it in blocks), "blank content")
            results = [it["toolResult"] for it in blocks if "toolResult" in it]
            require(
                [it["toolUseId"] for it in results] == awaited, "toolResult blocks do not match"
            )
            require(len(results) in (0, len(blocks)), "text and tool results in one message")
            uses = [it["toolUse"] for it in blocks if "toolUse" in it]
            require(all(isinstance(it["input"], dict) for it in uses), "input must be an object")
            awaited = [it["toolUseId"] for it in uses]
            if not at % 2:
                found = [result_text(it["content"][0]["text"]) for it in results]
                texts += found or [blocks[0]["text"]]
        prefix = (body["system"], body["toolConfig"], messages)
        if thinks:
            require_bound_reasoning(*prefix)
        self._require_appended(*prefix)
        specs = [it["toolSpec"] for it in body["toolConfig"]["tools"]]
        require(all(it["inputSchema"]["json"]["type"] == "object" for it in specs), "bad schema")
        seen = Seen(len(own_messages(messages)), [it["name"] for it in specs], texts)
        reply, reasoning = self.models[name](seen), reasoning_after(*prefix) * thinks
        content: list[Json] = [{"text": reply}] if isinstance(reply, str) else []
        for at, call in enumerate(() if isinstance(reply, str) else reply):
            use = {"toolUseId": f"tooluse_{len(messages)}_{at}", "name": call.name}
            content.append({"toolUse": {**use, "input": call.arguments}})
        response = {
            "output": {"message": {"role": "assistant", "content": reasoning + content}},
            "stopReason": "end_turn" if isinstance(reply, str) else "tool_use",
            "usage": {"inputTokens": tokens, "outputTokens": 50, "totalTokens": tokens + 50},
            "metrics": {"latencyMs": 1},
        }
        check_shape(response, _converse_model().output_shape, "response")
        return response

    def _complete(self, name: str, body: Json, tokens: int) -> Json:
        self._check_fields(body)
        functions = [it["function"] for it in body["tools"] if it["type"] == "function"]
        for it in functions:
            require(_NAME.fullmatch(it["name"]), "invalid function name")
            require(it["parameters"]["type"] == "object", "parameters must be an object")
        system, *messages = body["messages"]
        require(system["role"] == "system" and messages[-1]["role"] != "assistant", "bad order")
        self._require_appended(system, body["tools"], messages)
        field = _REASONING_FIELDS.get(self.dialect, "")
        _check_reasoning(messages, field)
        texts, awaited = list[str](), list[str]()
        for before, message in pairwise([system, *messages]):
            require((before["role"], message["role"]) != ("tool", "user"), "user after tool")
            require(isinstance(message["content"], str), "content must be a string")
            if message["role"] == "tool":
                require(awaited and awaited.pop(0) == message["tool_call_id"], "unexpected result")
                result_text(message["content"])
            else:
                require(not awaited, "a tool call has no result")
            if message["role"] != "assistant":
                texts.append(message["content"])
                continue
            calls = message.get("tool_calls")
            require(calls or (calls is None and message["content"]), "empty assistant message")
            for call in calls or ():
                require(_NAME.fullmatch(call["function"]["name"]), "invalid function name")
                require(
                    isinstance(json.loads(call["function"]["arguments"]), dict), "bad arguments"
                )
                require(call["id"] and call["id"] not in awaited, "tool call ids must be unique")
                awaited.append(call["id"])
        require(not awaited, "a tool call has no result")
        seen = Seen(len(own_messages(messages)), [it["name"] for it in functions], texts)
        reply = self.models[name](seen)
        message = {"role": "assistant", "content": reply if isinstance(reply, str) else None}
        if not isinstance(reply, str):
            # Some servers give every call the same id.
            message["tool_calls"] = [
                {"id": "call_0", "type": "function", "function": _function(it)} for it in reply
            ]
        finish = "stop" if isinstance(reply, str) else "tool_calls"
        if field:
            message[field] = "Let me think."
        return {
            "choices": [{"index": 0, "message": message, "finish_reason": finish}],
            "usage": self._usage(body, tokens),
        }

    def _check_fields(self, body: Json) -> None:
        fields = body.keys() - {"model", "messages", "tools"}
        if self.dialect not in (Dialect.OPENAI, Dialect.RESPONSES):
            require(fields == {"max_tokens"}, f"unknown parameter among {sorted(fields)}")
        elif "max_tokens" in fields:
            raise HttpError(400, "'max_tokens' is unsupported. Use 'max_completion_tokens'.")
        elif body.get("reasoning_effort") != "none":
            raise HttpError(400, "Function tools need reasoning_effort 'none', or /v1/responses.")
        elif self.dialect is Dialect.RESPONSES:
            raise HttpError(400, "Unsupported value: 'reasoning_effort' does not support 'none'.")

    def _respond(self, body: Json, tokens: int) -> Json:
        known = {"model", "instructions", "input", "tools", "max_output_tokens", "include", "store"}
        require(body.keys() <= known | {"reasoning", "text"}, "unknown parameter")
        require(body["store"] is False, "the conversation would be stored")
        tools, items = body.get("tools", []), body["input"]
        require(
            all(it["strict"] is False for it in tools), "a strict schema has optional arguments"
        )
        turn, texts, awaited = 0, list[str](), set[str]()
        for item in items:
            if item.get("type") == "reasoning":
                require(
                    item["encrypted_content"] == f"sealed {turn}" and "summary" in item,
                    "wrong reasoning",
                )
                turn += 1
            elif item.get("type") == "function_call":
                require(turn, "a call lacks its reasoning")
                awaited.add(item["call_id"])
            elif item.get("type") == "function_call_output":
                awaited.remove(item["call_id"])
                texts.append(result_text(item["output"]))
            elif item["role"] == "user":
                texts.append(item["content"])
        require(not awaited, "a tool call has no result")
        reply = self.models[body["model"]](Seen(turn, [it["name"] for it in tools], texts))
        output: list[Json] = [{"type": "reasoning", "id": f"rs_{turn}", "summary": []}]
        if "reasoning.encrypted_content" in body.get("include", ()):
            output[0]["encrypted_content"] = f"sealed {turn}"
        usage = {"input_tokens": tokens, "output_tokens": min(50, body["max_output_tokens"])}
        if body["max_output_tokens"] < 50:
            details = {"reason": "max_output_tokens"}
            return {
                "status": "incomplete",
                "incomplete_details": details,
                "output": output,
                "usage": usage,
            }
        if isinstance(reply, str):
            output.append({"type": "message", "content": [{"type": "output_text", "text": reply}]})
        else:
            output += (
                {"type": "function_call", "call_id": f"call_{turn}_{at}", **_function(it)}
                for at, it in enumerate(reply)
            )
        return {"status": "completed", "error": None, "output": output, "usage": usage}

    def _usage(self, body: Json, tokens: int) -> Json:
        system, *messages = body["messages"]
        if self.dialect is Dialect.NO_TEMPLATE:
            tokens = len(json.dumps(body["messages"])) // 4
        while self.dialect is Dialect.OLLAMA and tokens > self.context_tokens:
            del messages[0]
            kept = json.dumps(body | {"messages": [system, *messages]}, separators=(",", ":"))
            tokens = len(kept) // 4 if messages else self.context_tokens
        total = tokens + 50 + HIDDEN_TOKENS * (self.dialect is Dialect.GEMINI)
        return {"prompt_tokens": tokens, "completion_tokens": 50, "total_tokens": total}


def _check_reasoning(messages: Sequence[Json], field: str) -> None:
    """Require the reasoning back in ``field``, and in no other field."""
    own = own_messages(messages)
    for at, message in enumerate(messages):
        is_needed = at in own or (message["role"], field) == ("assistant", "reasoning_content")
        found = message.keys() & set(_REASONING_FIELDS.values())
        require(found == ({field} if field and is_needed else set()), "wrong reasoning field")


def _function(call: Call) -> Json:
    text = call.arguments if isinstance(call.arguments, str) else json.dumps(call.arguments)
    return {"name": call.name, "arguments": text}


@contextmanager
def tool_model_server() -> Generator[ToolModelServer]:
    """Run the stand-in on loopback, and fail at the end if a request broke a protocol."""
    server = ToolModelServer()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            raw = self.rfile.read(int(self.headers["Content-Length"])).decode()
            server.keys.add(self.headers.get("Authorization", ""))
            status, code = 200, ""
            try:
                response = server.answer(unquote(self.path), raw)
            except (HttpError, KeyError, ValueError) as error:
                known = error if isinstance(error, HttpError) else ProtocolError(400, repr(error))
                if isinstance(known, ProtocolError):
                    server.violations.append(str(known))
                status, code = known.status, known.code
                response = {"message": str(known), "error": {"message": str(known)}}
            data = json.dumps(response).encode()
            with suppress(OSError):  # The client may have given up.
                self.send_response(status)
                if code:
                    self.send_header("x-amzn-ErrorType", code)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

        def log_message(self, *_: object) -> None:
            pass

    http = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    http.daemon_threads = True
    server.port = http.server_port
    threading.Thread(target=http.serve_forever, args=(0.01,), daemon=True).start()
    try:
        yield server
    finally:
        server.released.set()
        http.shutdown()
        http.server_close()
    assert not server.violations
