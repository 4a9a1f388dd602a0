"""LLM client for OpenAI-compatible servers such as Ollama, vLLM, llama.cpp and hosted APIs.

The response is streamed, so an interrupted or endless response can be detected.
"""

import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from typing import NamedTuple

import aiohttp
import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.io.http_body import read_up_to
from engine.llm.chat import NO_TOOL_SUPPORT, Turn, TurnReply
from engine.llm.model import EmbeddingResult, LlmCallError, LlmReply, Prompt, TokenUsage
from engine.llm.openai_responses import ModelResponse, extra_fields, prompt_fields, turn_fields
from engine.llm.openai_turns import CompletionMessage, assistant_message, completion_fields
from engine.llm.provider_errors import with_provider_message
from engine.llm.truncation import TruncationDetector, is_truncated, truncation_error

MAX_RESPONSE_BYTES = 256 << 10
MAX_ERROR_BYTES = 16 << 10
MAX_JSON_VALUES = 50_000
"""Maximum number of JSON values in a response. A list of 1,000 models has 10,000."""
CONNECT_S = 10.0
NEWER_LIMIT = "max_completion_tokens"
REASONING_EFFORT = "reasoning_effort"
QUOTA_EXHAUSTED_CODE = "insufficient_quota"
"""Error code for an exhausted quota.

It has the same HTTP status as a rate limit, but retrying does not help.
"""
MIN_EMBEDDED_CHARACTERS = 200
"""A text that is too long to embed is halved repeatedly, down to this many characters."""
MAX_COMPATIBILITY_RETRIES = 4
"""Maximum number of retries that drop or rename a parameter the server has rejected."""
_TOO_LONG = re.compile(
    r"context[ _](?:length|size|window)|\bn_ctx\b|prompt is too long|inputs` tokens", re.IGNORECASE
)
"""Matches error messages about the prompt length. Only some servers have an error code for this."""
_CONTEXT_SIZE = re.compile(
    r"context[ _](?:length|size|window)\D{0,30}(\d{3,9})"  # vLLM, SGLang, LM Studio, OpenAI
    r"|(\d{3,9}) maximum"  # Mistral, Anthropic
    r"|n_ctx \((\d{3,9})\)"  # LM Studio with llama.cpp
    r"|must be <= (\d{3,9})",  # TGI
    re.IGNORECASE,
)
_RESPONSES_API = re.compile(r"v1/responses|responses (?:api|endpoint)", re.IGNORECASE)
_NO_TOOLS = re.compile(
    r"not support (?:tool|function)|enable-auto-tool-choice|--jinja",  # Ollama, vLLM, llama.cpp
    re.IGNORECASE,
)


class _Tokens(msgspec.Struct):
    prompt_tokens: int = 0
    completion_tokens: int = 0
    total_tokens: int | None = None

    @property
    def billed(self) -> TokenUsage:
        """The billed tokens. Gemini counts its hidden reasoning only in the total."""
        output = max(self.completion_tokens, (self.total_tokens or 0) - self.prompt_tokens)
        return TokenUsage(self.prompt_tokens, output)


class _Delta(msgspec.Struct):
    content: str | None = None


class _Choice(msgspec.Struct):
    delta: _Delta | None = None
    message: _Delta | None = None
    finish_reason: str | None = None


class _Chunk(msgspec.Struct):
    choices: tuple[_Choice, ...] = ()
    usage: _Tokens | None = None
    error: object = None


class _CompletionChoice(msgspec.Struct):
    message: CompletionMessage
    finish_reason: str | None = None


class _Completion(msgspec.Struct):
    choices: tuple[_CompletionChoice, ...] = ()
    usage: _Tokens | None = None


class _Error(msgspec.Struct):
    message: str = ""
    type: str | None = ""
    code: object = None
    n_ctx: int = 0


class _Errors(msgspec.Struct):
    error: _Error | str = ""


class _Listed(msgspec.Struct):
    id: str


class _Vector(msgspec.Struct):
    embedding: tuple[float, ...] = ()


class _Vectors(msgspec.Struct):
    data: tuple[_Vector, ...] = ()
    usage: _Tokens | None = None


class _Models(msgspec.Struct):
    data: tuple[_Listed, ...] = ()


class OpenAiErrorResponse(NamedTuple):
    """An HTTP error response from the LLM server."""

    status: int
    error: _Error
    again_s: float


class OpenAiModel:
    """Client for one model on an OpenAI-compatible server."""

    def __init__(
        self,
        url: str,
        model: str,
        key: Callable[[], str],
        session: aiohttp.ClientSession,
        timeout_s: float,
        extra_body: Mapping[str, object] | None = None,
    ) -> None:
        """Use ``model`` at ``url``, or the server's first model if ``model`` is empty.

        ``key`` is called on each request and returns the API key, or an empty string for none.
        ``extra_body`` has further fields for each chat completion request.
        """
        self._url = url.rstrip("/").removesuffix("/responses")
        self._uses_responses = self._url != url.rstrip("/")
        """Whether requests go to the Responses API, because ``url`` or an error has named it."""
        self._model = model
        self._key = key
        self._session = session
        self._timeout_s = timeout_s
        self._extra_body = dict(extra_body or {})
        self._tool_fields: dict[str, object] = {}
        """Fields that the server has demanded in requests with tools."""
        self._truncation = TruncationDetector()
        self._extras = {"response_format", "stream_options"}
        """Optional parameters that the server has not rejected.

        Answers are validated with or without them.
        """
        self._limit = "max_tokens"
        """Name of the parameter for the answer's token limit.

        OpenAI's newer models use a different one.
        """

    async def name(self) -> str:
        """Return the model's name, querying the server if none is configured.

        Raises:
            LlmCallError: The server is unreachable or has no model.
        """
        if not self._model:
            async with self._request("GET", "/models", None) as response:
                if response.status != 200:
                    raise LlmCallError(
                        f"the LLM server returned {response.status} for /models; set model in [llm]"
                    )
                listed = _decoded(await read_up_to(MAX_RESPONSE_BYTES, response.content), _Models)
            names = [it.id for it in listed.data if "embed" not in it.id.lower()]
            if not names:
                raise LlmCallError(
                    "the LLM server has no model; load one, for example: ollama pull qwen3"
                )
            self._model = names[0]
        return self._model

    async def write(self, prompt: Prompt) -> LlmReply:
        """Send ``prompt`` to the model and return its reply.

        Raises:
            LlmCallError: The call failed or the reply was interrupted.
        """
        model = await self.name()
        answer = await self._write(model, prompt)
        for _ in range(MAX_COMPATIBILITY_RETRIES):
            if not isinstance(answer, OpenAiErrorResponse) or not self._concedes(answer):
                break
            answer = await self._write(model, prompt)
        if isinstance(answer, OpenAiErrorResponse):
            raise _to_call_error(answer, prompt)
        return answer

    async def take_turn(self, turn: Turn) -> TurnReply:
        """Send a conversation with tools to the model, and return the model's next message.

        The response is not streamed, because servers differ in how they stream tool calls.

        Raises:
            LlmCallError: The call failed or was interrupted.
        """
        answer = await self._take_turn(turn)
        for _ in range(MAX_COMPATIBILITY_RETRIES):
            if not isinstance(answer, OpenAiErrorResponse) or not self._adapt_tool_request(answer):
                break
            answer = await self._take_turn(turn)
        if not isinstance(answer, OpenAiErrorResponse):
            return answer
        if _NO_TOOLS.search(answer.error.message):
            raise LlmCallError(NO_TOOL_SUPPORT)
        raise _to_call_error(answer, turn.as_prompt())

    async def _take_turn(self, turn: Turn) -> TurnReply | OpenAiErrorResponse:
        if self._uses_responses:
            answer = await self._respond(turn_fields(turn))
            if isinstance(answer, OpenAiErrorResponse):
                return answer
            why = self._truncation.check(turn, answer.billed) or _cut_off_reason(
                answer.finish_reason
            )
            return TurnReply(answer.message, answer.billed, why)
        body = {"model": await self.name(), self._limit: turn.max_tokens, **completion_fields(turn)}
        body |= self._tool_fields | self._extra_body
        async with self._request("POST", "/chat/completions", body) as response:
            if response.status != 200:
                return await _error_response(response, self._key())
            completion = _decoded(
                await read_up_to(MAX_RESPONSE_BYTES, response.content), _Completion
            )
        if not completion.choices:
            raise LlmCallError("the LLM server returned no answer", may_be_billed=True, again_s=1)
        choice = completion.choices[0]
        usage = completion.usage.billed if completion.usage else None
        why = self._truncation.check(turn, usage) or _cut_off_reason(choice.finish_reason)
        return TurnReply(assistant_message(choice.message), usage, why)

    async def _respond(self, fields: Mapping[str, object]) -> ModelResponse | OpenAiErrorResponse:
        body = {"model": await self.name(), **fields, **extra_fields(self._extra_body)}
        async with self._request("POST", "/responses", body) as response:
            if response.status != 200:
                return await _error_response(response, self._key())
            data = await read_up_to(MAX_RESPONSE_BYTES, response.content)
        if (answer := _decoded(data, ModelResponse)).error:
            why = with_provider_message(
                "the LLM server failed during the answer", _error_in(data, self._key()).message
            )
            raise LlmCallError(why, may_be_billed=True, again_s=1)
        return answer

    async def embed(self, text: str) -> EmbeddingResult:
        """Return the embedding of ``text``.

        Raises:
            LlmCallError: The server returned no embedding.
        """
        body = {"model": await self.name(), "input": text}
        async with self._request("POST", "/embeddings", body) as response:
            status, answer = response.status, await read_up_to(MAX_RESPONSE_BYTES, response.content)
        if status != 200:
            error = _error_in(answer, self._key())
            if len(text) > MIN_EMBEDDED_CHARACTERS and _is_too_long(error):
                return await self.embed(text[: len(text) // 2])
            raise _to_call_error(OpenAiErrorResponse(status, error, 0), Prompt("", text, {}, 0))
        found = _decoded(answer, _Vectors)
        if not found.data or not found.data[0].embedding:
            raise LlmCallError("the LLM server returned no embedding", may_be_billed=True)
        return EmbeddingResult(
            found.data[0].embedding, found.usage.prompt_tokens if found.usage else 0
        )

    def _concedes(self, refused: OpenAiErrorResponse) -> bool:
        """Drop or rename the parameter that the server rejected, and return whether to retry."""
        if self._changes_api(refused):
            return True
        if refused.status not in (400, 422):
            return False
        if self._renames_limit(refused):
            return True
        error_message = refused.error.message.lower()
        unwanted = {it for it in self._extras if it in error_message}
        if "schema" in error_message:
            unwanted |= self._extras & {"response_format"}
        self._extras -= unwanted
        return bool(unwanted)

    def _adapt_tool_request(self, refused: OpenAiErrorResponse) -> bool:
        """Change the field that the server rejected beside tools, and return whether to retry.

        OpenAI's newer models accept tools only without reasoning. Other models reject the field or
        its value, or reason less with it, so it is sent only after an error has named it.
        A model that cannot stop reasoning accepts tools only through the Responses API.
        """
        if self._uses_responses:
            return False
        is_named = refused.status == 400 and REASONING_EFFORT in refused.error.message
        if is_named and REASONING_EFFORT not in self._tool_fields | self._extra_body:
            self._tool_fields[REASONING_EFFORT] = "none"
            return True
        is_value_refused = bool(self._tool_fields) and (
            is_named or "'none'" in refused.error.message
        )
        return self._renames_limit(refused) or self._changes_api(
            refused, is_needed=is_value_refused
        )

    def _changes_api(self, refused: OpenAiErrorResponse, *, is_needed: bool = False) -> bool:
        """Use the Responses API if the error names it, and return whether to retry."""
        if self._uses_responses or refused.status not in (400, 404):
            return False
        self._uses_responses = is_needed or bool(_RESPONSES_API.search(refused.error.message))
        return self._uses_responses

    def _renames_limit(self, refused: OpenAiErrorResponse) -> bool:
        """Use the newer name of the token limit if the server asks for it, and return whether to retry."""
        if NEWER_LIMIT not in refused.error.message.lower() or self._limit == NEWER_LIMIT:
            return False
        self._limit = NEWER_LIMIT
        return True

    async def _write(self, model: str, prompt: Prompt) -> LlmReply | OpenAiErrorResponse:
        if self._uses_responses:
            answer = await self._respond(
                prompt_fields(prompt, has_schema="response_format" in self._extras)
            )
            if isinstance(answer, OpenAiErrorResponse):
                return answer
            return _reply(answer.message.text, answer.billed, answer.finish_reason, prompt)
        body: dict[str, object] = {
            "model": model,
            "messages": [
                {"role": "system", "content": prompt.system},
                {"role": "user", "content": prompt.user},
            ],
            self._limit: prompt.max_tokens,
            "stream": True,
        }
        schema = {"name": "answer", "strict": True, "schema": prompt.schema}
        extras: dict[str, object] = {
            "response_format": {"type": "json_schema", "json_schema": schema},
            "stream_options": {"include_usage": True},
        }
        body |= {name: it for name, it in extras.items() if name in self._extras}
        body |= self._extra_body
        async with self._request("POST", "/chat/completions", body) as response:
            if response.status != 200:
                return await _error_response(response, self._key())
            return await _read(response, prompt, self._key())

    @asynccontextmanager
    async def _request(
        self, method: str, path: str, body: object
    ) -> AsyncGenerator[aiohttp.ClientResponse]:
        """Send one HTTP request and yield the response. Error messages never include the URL."""
        key = self._key()
        # Small servers drop idle connections, and a request on a reused one would be lost.
        headers = {"Content-Type": "application/json", "Connection": "close"}
        if key:
            headers["Authorization"] = f"Bearer {key}"
        try:
            async with self._session.request(
                method,
                self._url + path,
                headers=headers,
                data=None if body is None else msgspec.json.encode(body),
                allow_redirects=False,
                timeout=aiohttp.ClientTimeout(total=self._timeout_s, sock_connect=CONNECT_S),
            ) as response:
                yield response
        except aiohttp.ClientConnectorError:
            raise LlmCallError("the LLM server is unreachable; check that it is running") from None
        except TimeoutError:
            why = f"no complete answer within {self._timeout_s:.0f} s; raise timeout_s in [llm]"
            raise LlmCallError(why, may_be_billed=True) from None
        except (aiohttp.ClientError, OSError) as error:
            why = f"the answer was interrupted ({type(error).__name__})"
            raise LlmCallError(why, may_be_billed=True, again_s=1) from None


async def _error_response(response: aiohttp.ClientResponse, key: str) -> OpenAiErrorResponse:
    data = await read_up_to(MAX_ERROR_BYTES, response.content)
    after = response.headers.get("Retry-After", "")
    return OpenAiErrorResponse(response.status, _error_in(data, key), _seconds(after))


async def _read(response: aiohttp.ClientResponse, prompt: Prompt, key: str) -> LlmReply:
    texts, usage, finish = list[str](), None, ""
    size = 0
    async for data in _events(response):
        size += len(data)
        if size > MAX_RESPONSE_BYTES:
            raise LlmCallError("the answer exceeds the size limit", may_be_billed=True)
        chunk = _decoded(data, _Chunk)
        if chunk.error:
            error = _error_in(msgspec.json.encode({"error": chunk.error}), key)
            if _is_too_long(error):  # LM Studio reports this error after the stream has started.
                raise _to_call_error(OpenAiErrorResponse(400, error, 0), prompt)
            why = with_provider_message("the LLM server failed during the answer", error.message)
            raise LlmCallError(why, may_be_billed=True, again_s=1)
        for choice in chunk.choices[:1]:
            part = choice.delta or choice.message
            texts.append((part.content if part is not None else "") or "")
            finish = choice.finish_reason or finish
        if chunk.usage is not None:
            usage = chunk.usage.billed
    if not finish:
        raise LlmCallError("the answer was interrupted", may_be_billed=True, again_s=1)
    return _reply("".join(texts), usage, finish, prompt)


def _reply(text: str, usage: TokenUsage | None, finish: str, prompt: Prompt) -> LlmReply:
    why = _cut_off_reason(finish)
    if usage is not None and is_truncated(usage, prompt):
        why = truncation_error(usage, prompt)
    wants_room = finish == "length"
    return LlmReply(text, usage, is_whole=not why, why_not=why, wants_room=wants_room)


def _cut_off_reason(finish: str | None) -> str:
    if finish is None or finish in ("stop", "tool_calls"):
        return ""
    return f"the answer was cut off ({finish[:20]})"


async def _events(response: aiohttp.ClientResponse) -> AsyncIterator[bytes]:
    """Yield the data of each server-sent event, or the whole body if the server does not stream."""
    if "event-stream" not in response.headers.get("Content-Type", ""):
        yield await read_up_to(MAX_RESPONSE_BYTES, response.content)
        return
    pending = bytearray()
    async for part in response.content.iter_any():
        pending += part
        lines: list[bytearray] = []
        if b"\n" in part:
            *lines, pending = pending.split(b"\n")
        if len(pending) > MAX_RESPONSE_BYTES:
            raise LlmCallError("the answer exceeds the size limit", may_be_billed=True)
        for line in lines:
            data = bytes(line.removeprefix(b"data:").strip())
            if line.startswith(b"data:") and data != b"[DONE]":
                yield data


def _decoded[T](data: bytes, kind: type[T]) -> T:
    try:
        return bounded_json.read(data, kind, MAX_JSON_VALUES)
    except Malformed:
        raise LlmCallError(
            "the LLM server's response is not OpenAI-compatible", may_be_billed=True
        ) from None


def _error_in(data: bytes, key: str) -> _Error:
    """Parse an error body, which may hold a JSON object, a JSON string or plain text.

    The API ``key`` is removed, because some servers repeat the request in an error.
    """
    try:
        found = bounded_json.read(data, _Errors, MAX_JSON_VALUES).error
    except Malformed:
        found = ""
    error = _Error(found or data.decode(errors="replace")) if isinstance(found, str) else found
    error.message = error.message.replace(key, "[API key]") if key else error.message
    return error


def _is_too_long(error: _Error) -> bool:
    known = error.type == "exceed_context_size_error" or error.code == "context_length_exceeded"
    return known or bool(_TOO_LONG.search(error.message))


def _context_size_in(error: _Error, prompt: Prompt) -> int:
    """Return the model's context size in tokens, as stated in a "prompt too long" error.

    If the error states none, return a size that would hold half of ``prompt`` plus the answer.
    """
    found = _CONTEXT_SIZE.search(error.message)
    reported_tokens = int(next(it for it in found.groups() if it)) if found else 0
    return error.n_ctx or reported_tokens or prompt.tokens // 2 + prompt.max_tokens


def _to_call_error(refused: OpenAiErrorResponse, prompt: Prompt) -> LlmCallError:
    status, error = refused.status, refused.error
    if status in (400, 413, 422, 500) and _is_too_long(error):
        room = _context_size_in(error, prompt)
        why = f"the prompt does not fit into the model's context of about {room} tokens"
        return LlmCallError(why, context_tokens=room)
    if status == 402 or QUOTA_EXHAUSTED_CODE in (error.type, error.code):
        return LlmCallError(
            "the quota is used up or payment is required; check your plan with the LLM provider"
        )
    returned = with_provider_message(f"the LLM server returned {status}", error.message)
    match status:
        case 401 | 403:
            return LlmCallError("the LLM server rejected the API key; check key_file in [llm]")
        case 404:
            return LlmCallError(
                with_provider_message(
                    "the LLM server has no such model, or url lacks /v1", error.message
                )
            )
        case 429:
            return LlmCallError(
                "the LLM server is rate-limiting requests", again_s=refused.again_s or 2
            )
        case 408 | 500 | 502 | 503 | 504:
            return LlmCallError(returned, again_s=refused.again_s or 1)
        case _:
            return LlmCallError(returned)


def _seconds(text: str) -> float:
    return min(float(text), 600.0) if text.isascii() and text.isdigit() else 0.0
