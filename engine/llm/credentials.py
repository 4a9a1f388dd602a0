"""Loading of the LLM API key from AWS, a 0600 file or the environment, for the LLM worker only."""

import os
from collections.abc import Mapping
from contextlib import AbstractContextManager
from pathlib import Path

from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.codec import Malformed
from engine.core.process.child_config import hidden_environment, read_secret_file
from engine.llm.settings import LlmConfig


def read_key(models: LlmConfig, environment: Mapping[str, str] = os.environ) -> str:
    """Return the LLM API key, or an empty string if none is configured.

    Raises:
        Malformed: The key is missing, or other users can read its file.
    """
    if models.key_variable:
        key = AWS_SECRETS.read(models.key_variable) or environment.get(models.key_variable, "")
        if found := key.strip():
            return found
        raise Malformed(
            f"${models.key_variable} is empty; set it to the API key, or change key_variable "
            "in [llm]"
        )
    return read_secret_file(Path(models.key_file).expanduser(), "key") if models.key_file else ""


def withhold_api_key(models: LlmConfig | None) -> AbstractContextManager[Mapping[str, str]]:
    """Return a context that removes the API key from this process's environment.

    This keeps child processes from inheriting the key. The context yields the removed variable, to
    be passed only to the LLM worker.
    """
    return hidden_environment([models.key_variable] if models is not None else [])
