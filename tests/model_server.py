"""A fake OpenAI-compatible server that copies evidence and can simulate each kind of failure.

Run ``python -m tests.model_server`` to try ``main.py ask`` without a model.
"""

import asyncio
import json
import re
import sys
from collections import deque
from collections.abc import AsyncGenerator, Callable, Generator, Mapping
from concurrent.futures import Future
from contextlib import asynccontextmanager, contextmanager, suppress
from threading import Thread

from aiohttp import web

from tests.vectors import vector

EVIDENCE = re.compile(r"^(E\d+) (.+)$", re.MULTILINE)
FENCED = re.compile(r"^<(\w+)>\n(.*?)\n</\1>$", re.MULTILINE | re.DOTALL)
CONTEXT_TOKENS = 4_096

REFUSED_SCHEMAS = {
    "no-schema": (400, {"error": {"message": "response_format json_schema is not supported"}}),
    "as TGI": (
        422,
        (
            "Failed to deserialize the JSON body into the target type: response_format: "
            "missing field `value` at line 1 column 168"
        ),
    ),
    "as DeepSeek": (
        422,
        (
            "Failed to deserialize the JSON body into the target type: response_format: "
            "response_format.type `json_schema` is unavailable now at line 32 column 1"
        ),
    ),
}
"""How servers reject a schema, by fault: the status, and a JSON object or plain text."""
TOO_LONG = {
    "llama.cpp": lambda tokens: {
        "error": {
            "code": 400,
            "message": "the request exceeds the available context size, try increasing it",
            "type": "exceed_context_size_error",
            "n_prompt_tokens": tokens,
            "n_ctx": CONTEXT_TOKENS,
        }
    },
    "vLLM": lambda tokens: {
        "error": {
            "message": f"This model's maximum context length is {CONTEXT_TOKENS} tokens. However, you requested "
            f"{tokens} tokens. Please reduce the length of the messages or completion.",
            "type": "BadRequestError",
            "param": None,
            "code": 400,
        }
    },
    "older vLLM": lambda tokens: {
        "object": "error",
        "message": f"This model's maximum context length is {CONTEXT_TOKENS} tokens. However, you requested "
        f"{tokens} tokens",
        "type": "BadRequestError",
        "param": None,
        "code": 400,
    },
    "LM Studio": lambda tokens: {
        "error": f"Trying to keep the first {tokens} tokens when context the overflows. However, the model is loaded "
        f"with context length of only {CONTEXT_TOKENS} tokens, which is not enough."
    },
    "newer LM Studio": lambda _: {
        "error": "The number of tokens to keep from the initial prompt is greater than the context length. "
        "Try to load the model with a larger context length, or provide a shorter input"
    },
}
"""Each server's response to a prompt that is too long."""

Writer = Callable[[str], Mapping[str, object]]
"""A function that builds an answer from the user message."""


def copyist(prompt: str) -> Mapping[str, object]:
    """Return an answer that only repeats the first pieces of evidence."""
    found = EVIDENCE.findall(prompt)[:3]
    return answer(*((text[:500], [name]) for name, text in found))


def gullible(prompt: str) -> Mapping[str, object]:
    """Return an answer that repeats untrusted text as if it were evidence."""
    words = " ".join(FENCED.findall(prompt)[-1][1].split())
    names = [name for name, _ in EVIDENCE.findall(prompt)]
    return answer((words[:500], names[:1]))


def answer(*sentences: tuple[str, list[str]], **more: object) -> Mapping[str, object]:
    """Return an answer in the requested format."""
    return {"sentences": [{"text": text, "evidence": names} for text, names in sentences], **more}


class ModelServer:
    """The fake's received requests and next responses."""

    def __init__(self) -> None:
        self.writer: Writer = copyist
        self.requests: list[dict[str, object]] = []
        self.keys: list[str] = []
        self.faults: deque[str] = deque()
        """Failures of the next requests. Later requests succeed."""
        self.url = ""
        self.models = ["little-1"]
        self.speaks_as = "llama.cpp"
        """The server whose error for a too long prompt is imitated."""
        self.fails_in_stream = False
        """Whether that error is sent after the response has started, as LM Studio does."""

    async def list_models(self, _request: web.Request) -> web.Response:
        return web.json_response({"object": "list", "data": [{"id": it} for it in self.models]})

    async def complete(self, request: web.Request) -> web.StreamResponse:
        body = await request.json()
        self.requests.append(body)
        self.keys.append(request.headers.get("Authorization", ""))
        fault = self.faults.popleft() if self.faults else ""
        prompt = "\n".join(it["content"] for it in body["messages"])
        tokens = len(prompt) // 4
        if fault == "busy":
            return web.json_response(
                {"error": {"message": "slow down"}}, status=429, headers={"Retry-After": "1"}
            )
        if fault == "no-money":
            error = {"message": "You exceeded your current quota", "type": "insufficient_quota"}
            return web.json_response({"error": error}, status=429)
        if fault in REFUSED_SCHEMAS and "response_format" in body:
            self.faults.appendleft(fault)
            status, error_body = REFUSED_SCHEMAS[fault]
            if isinstance(error_body, str):
                return web.Response(text=error_body, status=status)
            return web.json_response(error_body, status=status)
        if fault == "no-options" and "stream_options" in body:
            self.faults.appendleft(fault)
            error_detail = {"type": "extra_forbidden", "loc": ["body", "stream_options"]}
            return web.json_response({"detail": [error_detail]}, status=422)
        if fault == "newer" and "max_tokens" in body:
            self.faults.appendleft(fault)
            words = "Unsupported parameter: 'max_tokens'. Use 'max_completion_tokens' instead."
            return web.json_response({"error": {"message": words}}, status=400)
        if fault == "overflow" or tokens > CONTEXT_TOKENS:
            too_long_error = TOO_LONG[self.speaks_as](tokens)
            if not self.fails_in_stream:
                return web.json_response(too_long_error, status=400)
            response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
            await response.prepare(request)
            await response.write(b"event: error\n")
            await _send(response, too_long_error)
            return response
        return await self._stream(request, body, fault, tokens)

    async def embed(self, request: web.Request) -> web.Response:
        """Return the same vectors as ``tests.bedrock_server``."""
        body = await request.json()
        self.requests.append(body)
        if len(body["input"]) > 4 * CONTEXT_TOKENS // 10:
            return web.json_response(TOO_LONG[self.speaks_as](len(body["input"])), status=400)
        usage = {"prompt_tokens": len(body["input"].split())}
        found = {"object": "embedding", "index": 0, "embedding": vector(body["input"])}
        return web.json_response({"object": "list", "data": [found], "usage": usage})

    async def _stream(
        self, request: web.Request, body: dict[str, object], fault: str, tokens: int
    ) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
        await response.prepare(request)
        messages = body["messages"]
        assert isinstance(messages, list)
        text = json.dumps(self.writer(messages[-1]["content"]))
        if fault in ("cut-off", "breaks-off"):
            text = text[: len(text) // 2]
        for at in range(0, len(text), 40):
            await _send(response, {"choices": [{"delta": {"content": text[at : at + 40]}}]})
        if fault == "breaks-off":
            assert request.transport is not None
            request.transport.close()
            return response
        if fault == "hangs":
            await asyncio.sleep(60)
        reason = "length" if fault == "cut-off" else "stop"
        await _send(response, {"choices": [{"delta": {}, "finish_reason": reason}]})
        # Ollama silently drops the start of a prompt that is too long.
        read = 50 if fault == "truncates" else tokens
        usage = {"prompt_tokens": read, "completion_tokens": len(text) // 4}
        await _send(response, {"choices": [], "usage": usage})
        await response.write(b"data: [DONE]\n\n")
        return response


async def _send(response: web.StreamResponse, chunk: object) -> None:
    await response.write(b"data: " + json.dumps(chunk).encode() + b"\n\n")


@asynccontextmanager
async def open_model_server(port: int = 0) -> AsyncGenerator[ModelServer]:
    """Run the server on a loopback port."""
    server = ModelServer()
    app = web.Application()
    app.router.add_get("/v1/models", server.list_models)
    app.router.add_post("/v1/embeddings", server.embed)
    app.router.add_post("/v1/chat/completions", server.complete)
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.2)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", port)
    await site.start()
    assert runner.addresses
    server.url = f"http://127.0.0.1:{runner.addresses[0][1]}/v1"
    try:
        yield server
    finally:
        await runner.cleanup()


@contextmanager
def served(writer: Writer) -> Generator[str]:
    """Run a server in a thread and yield its address, for commands with their own event loop."""
    loop, ready = asyncio.new_event_loop(), Future[str]()
    end = asyncio.Event()

    async def serve() -> None:
        async with open_model_server() as server:
            server.writer = writer
            ready.set_result(server.url)
            await end.wait()

    thread = Thread(target=loop.run_until_complete, args=(serve(),))
    thread.start()
    try:
        yield ready.result(30)
    finally:
        loop.call_soon_threadsafe(end.set)
        thread.join()
        loop.close()


async def main() -> None:
    """Serve until Ctrl-C."""
    async with open_model_server(11_500) as server:
        sys.stdout.write(f'[models]\nurl = "{server.url}"\n')
        sys.stdout.flush()
        await asyncio.Event().wait()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        asyncio.run(main())
