"""Client for Amazon Titan text embeddings."""

import json
from typing import Any

from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.llm.bedrock_errors import bedrock_error
from engine.llm.lazy_client import LazyBotoClient, MakeClient
from engine.llm.model import EmbeddingResult, LlmCallError

MAX_RESPONSE_BYTES = 1 << 20
"""Maximum size of a response. The longest vector has 1,024 numbers."""


class TitanEmbeddingProvider:
    """Client for one Amazon Titan embedding model."""

    def __init__(self, name: str, make_client: MakeClient) -> None:
        """Use the model id ``name``. The caller must apply its own timeout to requests."""
        self.name = name
        self._client = LazyBotoClient(make_client)

    async def embed(self, text: str) -> EmbeddingResult:
        """Return the embedding of ``text``.

        Raises:
            LlmCallError: The call failed or returned no embedding.
        """
        answer = await run_in_daemon_thread(self._ask, text)
        vector, tokens = answer.get("embedding"), answer.get("inputTextTokenCount")
        if not isinstance(vector, list) or not vector:
            raise LlmCallError(
                f"{self.name} returned no embedding; check that it is a Titan embedding model",
                may_be_billed=True,
            )
        return EmbeddingResult(tuple(map(float, vector)), int(tokens or 0))

    def _ask(self, text: str) -> dict[str, Any]:
        # Import boto3 only when needed, because that takes half a second.
        from engine.core.aws.clients import AWS_ERRORS, error_code

        try:
            answer = self._client.made().invoke_model(
                modelId=self.name,
                body=json.dumps({"inputText": text}),
                accept="application/json",
                contentType="application/json",
            )
            found: dict[str, Any] = json.loads(answer["body"].read(MAX_RESPONSE_BYTES))
        except AWS_ERRORS as error:
            raise bedrock_error(error_code(error), detail=str(error)) from None
        except ValueError, RecursionError:
            raise LlmCallError(
                f"{self.name} returned an invalid response", may_be_billed=True
            ) from None
        return found
