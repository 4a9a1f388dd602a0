"""A fake Bedrock server: ``Retrieve``, Titan embeddings and ``Converse`` with its validation."""

import json
import re
import threading
from collections.abc import Generator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import unquote

import boto3
from botocore.config import Config

from tests.vectors import vector


class Invalid(Exception):
    """A request that a model rejects."""


class BedrockServer:
    """The fake's documents, received requests and pending failures."""

    def __init__(self) -> None:
        self.documents: dict[str, str] = {}
        """Documents by URI. Each is one passage."""
        self.requests: list[tuple[str, dict[str, Any]]] = []
        self.faults: list[tuple[int, str]] = []
        """Status and error code of the next responses. Later requests succeed."""
        self.without_vector = False
        """Whether responses omit the vector, as in some emulators."""
        self.silent = threading.Event()
        """Set while the server does not respond."""
        self.reason = ""
        """Error message of the next failures. If empty, the error code is used."""
        self.port = 0

    def client(self, service: str) -> Any:
        """Return a boto3 client for ``service`` that calls only this server."""
        return boto3.client(
            service,
            region_name="us-east-1",
            endpoint_url=f"http://127.0.0.1:{self.port}",
            aws_access_key_id="AKIAEXAMPLE",
            aws_secret_access_key="secret",
            config=Config(retries={"total_max_attempts": 1}, read_timeout=5),
        )

    def answer(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        """Return Bedrock's response to a well-formed request."""
        if found := re.fullmatch(r"/knowledgebases/([^/]+)/retrieve", path):
            return self._retrieve(found[1], body)
        if found := re.fullmatch(r"/model/(.+)/converse", path):
            return self._converse(found[1], body)
        text = body["inputText"]
        if self.without_vector:
            return {"results": [{"outputText": text}]}
        return {"embedding": vector(text), "inputTextTokenCount": len(text.split())}

    def _converse(self, model: str, body: dict[str, Any]) -> dict[str, Any]:
        """Answer ``Converse``. Claude thinks unless that is disabled; other models lack the field."""
        fields = body.get("additionalModelRequestFields", {})
        if fields and "anthropic" not in model:
            raise Invalid("Malformed input request: extraneous key [thinking] is not permitted")
        if "serviceTier" in body and "nova" in model:
            raise Invalid("The provided service tier is not supported for this model")
        thinks = "anthropic" in model and fields.get("thinking", {}).get("type") != "disabled"
        content_block = (
            {"reasoningContent": {"reasoningText": {"text": "hm"}}} if thinks else {"text": "well"}
        )
        return {
            "output": {"message": {"role": "assistant", "content": [content_block]}},
            "stopReason": "max_tokens" if thinks else "end_turn",
            "usage": {"inputTokens": 9, "outputTokens": 3, "totalTokens": 12},
            "metrics": {"latencyMs": 1},
        }

    def _retrieve(self, _name: str, body: dict[str, Any]) -> dict[str, Any]:
        max_results = body["retrievalConfiguration"]["vectorSearchConfiguration"]["numberOfResults"]
        question = vector(body["retrievalQuery"]["text"])
        scored = [
            (sum(a * b for a, b in zip(question, vector(text), strict=True)), address, text)
            for address, text in self.documents.items()
        ]
        return {
            "retrievalResults": [
                {
                    "content": {"type": "TEXT", "text": text},
                    "location": {"type": "S3", "s3Location": {"uri": address}},
                    "score": score,
                }
                for score, address, text in sorted(scored, reverse=True)[:max_results]
                if score > 0
            ]
        }


@contextmanager
def bedrock_server() -> Generator[BedrockServer]:
    """Run a fake Bedrock server on loopback."""
    server = BedrockServer()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            path = unquote(self.path)
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            server.requests.append((path, body))
            while server.silent.wait(0.01):
                pass
            status, code = server.faults.pop(0) if server.faults else (200, "")
            try:
                response_body = (
                    {"message": server.reason or code} if code else server.answer(path, body)
                )
            except Invalid as error:
                status, code, response_body = 400, "ValidationException", {"message": str(error)}
            data = json.dumps(response_body).encode()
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
        server.silent.clear()
        http.shutdown()
        http.server_close()
