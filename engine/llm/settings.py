"""The ``[llm]`` settings: which LLMs to use, and the budget.

The API key is not part of the settings; see ``engine.llm.credentials``.
"""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any
from urllib.parse import urlsplit

import msgspec

from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.process.child_config import read_child_config, write_child_config
from engine.llm.prices import Dollars, Price
from engine.migrations.settings import read_aliased_toml

LOOPBACK = frozenset({"127.0.0.1", "::1", "localhost"})
CHEAP_ON_BEDROCK = "us.anthropic.claude-haiku-5-5"
FALLBACK_ON_BEDROCK = "us.anthropic.claude-opus-5-5"
_GEOGRAPHIES = {
    "us-gov-": "us-gov",
    "us-": "us",
    "eu-": "eu",
    "ap-northeast-1": "jp",
    "ap-northeast-3": "jp",
    "ap-southeast-2": "au",
    "ap-southeast-4": "au",
}
"""The geography of the Claude inference profile for each region prefix.

Any region can use the global profile.
"""
GUARDRAIL, KNOWLEDGE_BASE = "IC_GUARDRAIL", "IC_KNOWLEDGE_BASE"
"""Environment variables through which a deployment passes its guardrail and knowledge base to the LLM worker."""
HARNESS = "IC_HARNESS"
"""The environment variable through which a deployment passes its AgentCore harness to the LLM worker."""
_HARNESS = re.compile(
    r"arn:[\w-]+:bedrock-agentcore:[a-z0-9-]+:\d{12}:harness/[\w-]{1,60}|/[\w./-]{1,1000}"
)
_GUARDRAIL = re.compile(r"[\w:/.-]{1,2048}:(?:DRAFT|\d{1,8})")
_KNOWLEDGE_BASE = re.compile(r"[0-9A-Za-z]{1,10}|/[\w./-]{1,1000}")
_VARIABLE = re.compile(r"[A-Za-z_][A-Za-z0-9_]{0,99}")
_RESERVED_FIELDS = frozenset(
    {"model", "messages", "tools", "stream", "n", "max_tokens", "max_completion_tokens"}
)
"""The request fields on which the protocol and the budget depend."""


class LlmBudget(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Spending limits in dollars per incident, day and month."""

    incident: Dollars = 0.5
    """The spending limit for one incident, in US dollars."""
    day: Dollars = 5.0
    """The spending limit for one day, in US dollars."""
    month: Dollars = 50.0
    """The spending limit for one month, in US dollars."""


class InvestigationConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """When a model investigates an incident with read-only tools, and the limits of one investigation."""

    automatic: bool = False
    """Whether to investigate each incident whose cause the agents have not found."""
    max_steps: Annotated[int, msgspec.Meta(ge=1, le=50)] = 15
    """Maximum number of tool calls for each model."""
    timeout_s: Annotated[int, msgspec.Meta(ge=1, le=3_600)] = 300
    """Time limit for the whole investigation, in seconds."""
    max_tokens: Annotated[int, msgspec.Meta(ge=1_000, le=10_000_000)] = 400_000
    """Maximum number of input and output tokens. Each step sends the earlier steps again."""
    max_cost_usd: Dollars = 0.5
    """Maximum cost in US dollars. The limits in ``budget_usd`` apply as well."""


class LlmConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The LLM settings, from the ``[llm]`` table."""

    url: str = ""
    """URL of an OpenAI-compatible server, such as Ollama, vLLM or llama.cpp."""
    bedrock: bool = False
    """Whether to use Amazon Bedrock.

    If ``url`` is also set, Bedrock is the fallback for answers that fail validation.
    """
    model: str = ""
    """The model to try first. Defaults to the server's first model, or a cheap model on Bedrock."""
    fallback_model: str = msgspec.field(name="strong", default="")
    """The fallback model for answers that fail validation.

    Defaults to none, or a strong model on Bedrock.
    """
    key_file: str = ""
    """Path of a file with mode 0600 that holds the server's API key."""
    key_variable: str = ""
    """Name of the environment variable that holds the API key, as an alternative to ``key_file``."""
    profile: str = ""
    """The AWS profile for Bedrock calls. The default credentials are used if it is empty."""
    guardrail: str = ""
    """A Bedrock guardrail, as ``ID:VERSION``, applied to prompts and answers."""
    knowledge_base: str = ""
    """A Bedrock knowledge base for semantic runbook search, given by its id or the path of an SSM parameter that holds the id."""
    embedding: str = ""
    """The embedding model that re-ranks keyword search results: a Titan model with ``bedrock``, otherwise a model on the server."""
    timeout_s: Annotated[int, msgspec.Meta(ge=5, le=900)] = msgspec.field(
        name="within_s", default=120
    )
    """Timeout in seconds for one LLM answer."""
    budget: LlmBudget = msgspec.field(name="most", default=LlmBudget())
    """The spending limits, in US dollars."""
    price: dict[str, Price] = {}
    """Prices by model name, for models that are missing or outdated in the bundled table."""
    send_logs: bool = False
    """Whether an investigation may send redacted log lines to the model. A local address can be a proxy, so it needs this too."""
    investigation: InvestigationConfig = InvestigationConfig()
    """When a model investigates an incident, and within which limits."""
    harness: str = ""
    """A Bedrock AgentCore harness in which the Bedrock models investigate, given by its ARN or the path of a deployment's SSM parameter."""
    extra_body: dict[str, Any] = {}
    """Further fields for each chat request to the server at ``url``, such as ``reasoning_effort`` or ``temperature``."""

    def __post_init__(self) -> None:
        """Reject settings that name no LLM provider, are malformed or would expose the API key."""
        if not self.url and not self.bedrock:
            raise ValueError(
                'set url = "http://127.0.0.1:11434/v1" for an LLM server, or bedrock = true'
            )
        if self.key_file and self.key_variable:
            raise ValueError("set key_file or key_variable, not both")
        if self.key_variable and not _VARIABLE.fullmatch(self.key_variable):
            # Do not echo the value: it may be the key itself, which must not reach a log.
            raise ValueError(
                "key_variable must be the name of an environment variable, not the key"
            )
        if self.url:
            self._check_url()
        if self.extra_body and not self.url:
            raise ValueError("extra_body needs url; it does not apply to Bedrock")
        if reserved := sorted(_RESERVED_FIELDS & self.extra_body.keys()):
            raise ValueError(f"extra_body cannot set {reserved[0]}; remove it")
        if self.guardrail and not (self.bedrock and _GUARDRAIL.fullmatch(self.guardrail)):
            raise ValueError('guardrail must be "ID:VERSION", and needs bedrock = true')
        if self.knowledge_base and not (
            self.bedrock and _KNOWLEDGE_BASE.fullmatch(self.knowledge_base)
        ):
            raise ValueError(
                "knowledge_base must be an id of up to ten characters or an SSM parameter "
                "path, and needs bedrock = true"
            )
        if self.harness:
            self._check_harness()

    def _check_harness(self) -> None:
        if not (self.bedrock and _HARNESS.fullmatch(self.harness)):
            raise ValueError(
                "harness must be the ARN of an AgentCore harness or an SSM parameter path, and "
                "needs bedrock = true"
            )
        if self.harness.startswith("arn:") and not self.guardrail:
            raise ValueError('a harness that is given by its ARN needs guardrail = "ID:VERSION"')

    def _check_url(self) -> None:
        try:
            parts = urlsplit(self.url)
            good = parts.scheme in ("http", "https") and bool(parts.hostname)
        except ValueError:
            parts, good = urlsplit(""), False
        if not good:
            raise ValueError("url is not valid; use a URL such as http://127.0.0.1:11434/v1")
        if parts.username or parts.password or parts.query:
            raise ValueError(
                "url contains a secret; put the secret in a file and set key_file to its path"
            )
        has_key = bool(self.key_file or self.key_variable)
        if has_key and parts.scheme == "http" and not self.is_here:
            raise ValueError("url must use https, or the API key would be sent in clear text")

    @property
    def is_here(self) -> bool:
        """Whether the LLM server is on this machine."""
        return urlsplit(self.url).hostname in LOOPBACK

    @property
    def embeds_here(self) -> bool:
        """Whether embeddings are computed on this machine and are therefore free."""
        return bool(self.embedding) and not self.bedrock and self.is_here

    def on_bedrock(self, region: str) -> tuple[str, str]:
        """Return the first-choice and fallback Bedrock models for ``region``; "" means none.

        The defaults depend on the region because an inference profile works only in its own geography.
        """
        cheap, fallback_model = self.cheap_on_bedrock, self.fallback_on_bedrock
        return (
            cheap if self.model else _profile_for_region(region, cheap),
            fallback_model if self.fallback_model else _profile_for_region(region, fallback_model),
        )

    @property
    def cheap_on_bedrock(self) -> str:
        """The Bedrock model to try first, by default a US inference profile.

        Empty if Bedrock is not used, or if the user's own LLM server is tried first.
        """
        return "" if self.url or not self.bedrock else self.model or CHEAP_ON_BEDROCK

    @property
    def fallback_on_bedrock(self) -> str:
        """The fallback Bedrock model, by default a US inference profile. Empty if Bedrock is not used."""
        return (self.fallback_model or FALLBACK_ON_BEDROCK) if self.bedrock else ""


def _profile_for_region(region: str, profile: str) -> str:
    """Return the id of a Bedrock inference profile with the geography prefix for ``region``.

    For example, ``us.`` becomes ``eu.``. If ``region`` is empty, ``profile`` is returned unchanged.
    """
    if not region or not profile:
        return profile
    geography = next((it for begins, it in _GEOGRAPHIES.items() if region.startswith(begins)), "")
    return f"{geography or 'global'}.{profile.partition('.')[2]}"


def with_deployment_defaults(llm: LlmConfig, environment: Mapping[str, str]) -> LlmConfig:
    """Fill in the Bedrock guardrail, knowledge base and harness from environment variables, if unset."""
    if not llm.bedrock:
        return llm
    return msgspec.structs.replace(
        llm,
        guardrail=llm.guardrail or environment.get(GUARDRAIL, ""),
        knowledge_base=llm.knowledge_base or environment.get(KNOWLEDGE_BASE, ""),
        harness=llm.harness or environment.get(HARNESS, ""),
    )


def read_llm_config(path: Path) -> LlmConfig | None:
    """Read the ``[llm]`` table from a TOML file, or return None if there is none.

    Raises:
        Malformed: The file or the table is invalid.
    """
    try:
        file = read_aliased_toml(path, "settings")
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Malformed(f"cannot read {path}: {error.strerror}") from None
    found = file.tables.get("models")
    try:
        return None if found is None else msgspec.convert(found, LlmConfig)
    except msgspec.ValidationError as error:
        why = file.as_written(f"models: {error}")
        raise Malformed(f"{path}: {why}; see docs/how-to/llm.md for the format") from None


def write_worker_config(paths: DataPaths, llm: LlmConfig) -> None:
    """Save the LLM settings in the data directory for the LLM worker's next start."""
    write_child_config(paths.llm_worker_config, llm)


def read_worker_config(paths: DataPaths) -> LlmConfig:
    """Read the LLM settings that were saved in the data directory for the LLM worker.

    Raises:
        Malformed: The file is missing or invalid.
    """
    return read_child_config(paths.llm_worker_config, LlmConfig)
