"""Loading of the LLM API key from AWS, a 0600 file or the environment, for the LLM worker only."""

import os
from collections.abc import Mapping
from contextlib import AbstractContextManager
from pathlib import Path

from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.codec import Malformed
from engine.core.process.child_config import hidden_environment, read_secret_file
from engine.llm.settings import LlmConfig


def read_key(llm: LlmConfig, environment: Mapping[str, str] = os.environ) -> str:
    """Return the LLM API key, or an empty string if none is configured.

    Raises:
        Malformed: The key is missing, or other users can read its file.
    """
    if llm.key_variable:
        key = AWS_SECRETS.read(llm.key_variable) or environment.get(llm.key_variable, "")
        if found := key.strip():
            return found
        raise Malformed(
            f"${llm.key_variable} is empty; set it to the API key, or change key_variable in [llm]"
        )
    return read_secret_file(Path(llm.key_file).expanduser(), "key") if llm.key_file else ""


def withhold_api_key(llm: LlmConfig | None) -> AbstractContextManager[Mapping[str, str]]:
    """Return a context that removes the API key from this process's environment.

    This keeps child processes from inheriting the key. The context yields the removed variable, to
    be passed only to the LLM worker.
    """
    return hidden_environment([llm.key_variable] if llm is not None else [])
