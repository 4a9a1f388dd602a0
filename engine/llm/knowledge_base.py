"""Client for an Amazon Bedrock knowledge base, using the Retrieve API."""

from collections.abc import Callable
from functools import partial
from typing import Any

from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.llm.bedrock_errors import bedrock_error
from engine.llm.lazy_client import LazyBotoClient
from engine.llm.search_request import SemanticSearchHit

MAX_PASSAGE_CHARACTERS = 20_000
"""Maximum number of characters kept from a passage."""


class KnowledgeBase:
    """Client for one Bedrock knowledge base."""

    def __init__(self, name: str, client_of: Callable[[str], Any]) -> None:
        """Configure the client. The caller must apply its own timeout to queries.

        Args:
            name: The knowledge base id, or the path of an SSM parameter that holds it, since a
                deployment may recreate the knowledge base.
            client_of: Function that creates the boto3 client for an AWS service.
        """
        self.name = name
        self._client = LazyBotoClient(partial(client_of, "bedrock-agent-runtime"))
        self._parameters = LazyBotoClient(partial(client_of, "ssm"))

    async def passages(self, text: str, limit: int) -> list[SemanticSearchHit]:
        """Return the passages that match ``text``, best first. Several may be from one document.

        Raises:
            LlmCallError: The query failed.
        """
        answer = await run_in_daemon_thread(self._ask, text, limit)
        found = (_hit(it) for it in answer.get("retrievalResults") or ())
        return [it for it in found if it.location]

    def _ask(self, text: str, limit: int) -> dict[str, Any]:
        # Import boto3 only when needed, because that takes half a second.
        from engine.core.aws.clients import AWS_ERRORS, error_code

        try:
            answer: dict[str, Any] = self._client.made().retrieve(
                knowledgeBaseId=self._id(),
                retrievalQuery={"text": text},
                retrievalConfiguration={"vectorSearchConfiguration": {"numberOfResults": limit}},
            )
        except AWS_ERRORS as error:
            raise bedrock_error(
                error_code(error), "knowledge base", "bedrock:Retrieve", str(error)
            ) from None
        return answer

    def _id(self) -> str:
        if not self.name.startswith("/"):
            return self.name
        return str(self._parameters.made().get_parameter(Name=self.name)["Parameter"]["Value"])


def _hit(result: dict[str, Any]) -> SemanticSearchHit:
    """Convert a retrieval result to a hit with its document's address, for any source type."""
    location = result.get("location") or {}
    parts = [it for it in location.values() if isinstance(it, dict)]
    source_uri = next(
        (str(it[key]) for it in parts for key in ("uri", "url", "id") if it.get(key)), ""
    )
    text = str((result.get("content") or {}).get("text", ""))[:MAX_PASSAGE_CHARACTERS]
    return SemanticSearchHit(source_uri, text, float(result.get("score") or 0.0))
