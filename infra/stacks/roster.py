"""Two classes kept for third-party CDK apps. This project's own app creates no Bedrock agents."""

from dataclasses import dataclass

from engine.core.types import AgentRole


@dataclass(frozen=True)
class BedrockAgentTool:
    """A tool that a Bedrock agent may call, with the name, type and description of each parameter."""

    name: str
    what: str
    parameters: tuple[tuple[str, str, str], ...]


@dataclass(frozen=True)
class BedrockAgentSpec:
    """The definition of one Bedrock agent, including whether it uses the reasoning model."""

    role: AgentRole
    instruction: str
    tools: tuple[str, ...]
    reasons: bool
