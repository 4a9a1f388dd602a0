"""Client for Amazon Titan text embeddings."""

import json
from typing import Any

from engine.core.aws.daemon_thread import aside
from engine.llm.bedrock_errors import refused
from engine.llm.lazy_client import MakeClient, OneClient
from engine.llm.model import Embedded, NotWritten

MOST_BYTES = 1 << 20
"""Maximum size of a response. The longest vector has 1,024 numbers."""


class Titan:
    """Client for one Amazon Titan embedding model."""

    def __init__(self, name: str, make_client: MakeClient) -> None:
        """Use the model id ``name``. The caller must apply its own timeout to requests."""
        self.name = name
        self._client = OneClient(make_client)

    async def embed(self, text: str) -> Embedded:
        """Return the embedding of ``text``.

        Raises:
            NotWritten: The call failed or returned no embedding.
        """
        answer = await aside(self._ask, text)
        vector, tokens = answer.get("embedding"), answer.get("inputTextTokenCount")
        if not isinstance(vector, list) or not vector:
            raise NotWritten(
                f"{self.name} gave no vector: is it a Titan model?", may_be_billed=True
            )
        return Embedded(tuple(map(float, vector)), int(tokens or 0))

    def _ask(self, text: str) -> dict[str, Any]:
        # Import boto3 only when needed, because that takes half a second.
        from engine.core.aws.clients import AWS_ERRORS, code_of

        try:
            answer = self._client.made().invoke_model(
                modelId=self.name,
                body=json.dumps({"inputText": text}),
                accept="application/json",
                contentType="application/json",
            )
            found: dict[str, Any] = json.loads(answer["body"].read(MOST_BYTES))
        except AWS_ERRORS as error:
            raise refused(code_of(error), said=str(error)) from None
        except (ValueError, RecursionError):
            raise NotWritten(f"{self.name} is not understood", may_be_billed=True) from None
        return found
